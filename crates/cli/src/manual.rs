//! Shell completions and the manual page, from the definition of the command line.

#[cfg(test)]
mod reference;

use crate::args;
use clap::{Arg, Command, CommandFactory};
use clap_complete::Shell;
use clap_mangen::{
    Man,
    roff::{Roff, roman},
};
use std::io;

/// The script that completes commands and options in a shell.
pub(crate) fn script(shell: Shell) -> String {
    // The parser takes any topic there.
    let actions = |words: Arg| words.value_parser(["back", "retire", "status", "cancel"]);
    let mut root = args::Command::command().mut_subcommand("migrate", |it| it.mut_arg("words", actions));
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut root, "pointsman", &mut script);
    let mut script = String::from_utf8_lossy(&script).into_owned();
    // For fish, clap_complete leaves out the values of positional arguments.
    for command in root.get_subcommands().filter(|_| shell == Shell::Fish) {
        for value in command.get_positionals().flat_map(Arg::get_possible_values) {
            let (name, value) = (command.get_name(), value.get_name());
            script +=
                &format!("complete -c pointsman -f -n 'test (commandline -opc)[-1] = {name}' -a {value}\n");
        }
    }
    script
}

/// One manual page for all commands, in roff.
pub(crate) fn page() -> io::Result<String> {
    let (root, mut out) = (definition(), Vec::new());
    let man = Man::new(root.clone());
    man.render_title(&mut out)?;
    man.render_name_section(&mut out)?;
    sections(&man, &mut out)?;
    let mut page = String::from_utf8_lossy(&out).into_owned() + ".SH COMMANDS\n";
    for command in root.get_subcommands() {
        page += &subsection(command)?;
        for action in command.get_subcommands() {
            let own = |arg: Arg| if is_inherited(&arg) { arg.hide(true) } else { arg };
            page += &subsection(&action.clone().mut_args(own))?;
        }
    }
    Ok(page)
}

fn definition() -> Command {
    let mut root = args::Command::command().disable_help_subcommand(true);
    root.build();
    root
}

/// Whether the command above an action has this argument too.
fn is_inherited(arg: &Arg) -> bool {
    arg.is_global_set() || arg.get_id() == "help"
}

fn sections(man: &Man, out: &mut Vec<u8>) -> io::Result<()> {
    man.render_synopsis_section(out)?;
    man.render_description_section(out)?;
    man.render_options_section(out)
}

/// The page of a command, with paragraphs in place of its headings.
fn subsection(command: &Command) -> io::Result<String> {
    let mut out = Vec::new();
    let name = command.get_bin_name().unwrap_or_default().trim_start_matches("pointsman ");
    Roff::new().control("SS", [name]).to_writer(&mut out)?;
    sections(&Man::new(command.clone()), &mut out)?;
    if let Some(examples) = command.get_after_help() {
        let lines = [roman(examples.to_string())];
        Roff::new().control("PP", []).control("nf", []).text(lines).control("fi", []).to_writer(&mut out)?;
    }
    let text = String::from_utf8_lossy(&out);
    Ok(text.lines().flat_map(|line| [if line.starts_with(".SH") { ".PP" } else { line }, "\n"]).collect())
}
