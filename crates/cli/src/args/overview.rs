//! The list of commands in `pointsman --help`, by task.

use clap::{Command, builder::StyledStr};
use std::fmt::Write;

const GROUPS: [(&str, &[&str]); 7] = [
    ("Set up and run", &["demo", "init", "convert", "check", "run", "reload"]),
    (
        "Watch",
        &[
            "status",
            "top",
            "readiness",
            "replication",
            "offsets",
            "clients",
            "connections",
            "usage",
            "advise",
        ],
    ),
    ("Move clients", &["rehearse", "switch", "failover", "migrate", "evacuate", "leave"]),
    ("Govern traffic", &["reset-offsets", "limit", "breaker"]),
    ("Secure", &["users", "acls", "admins", "rights", "certs"]),
    ("Maintain", &["fleet", "state"]),
    ("Get help", &["completions", "man"]),
];

/// Gives the root command a help with these groups. clap has headings only for options.
pub(super) fn grouped(root: Command) -> Command {
    let (header, mut template) = (*root.get_styles().get_header(), StyledStr::new());
    template.push_str("{about-with-newline}\n{usage-heading} {usage}\n");
    for (heading, names) in GROUPS {
        let entry = |name: &&'static str| {
            Some(Command::new(*name).about(root.find_subcommand(name)?.get_about()?.clone()))
        };
        let mut group = Command::new("group")
            .subcommands(names.iter().filter_map(entry))
            .disable_help_subcommand(true)
            .max_term_width(100)
            .help_template("{subcommands}");
        let list = group.render_help().ansi().to_string();
        let _ = write!(template, "\n{header}{heading}:{header:#}\n{}\n", list.trim_end());
    }
    let _ = write!(template, "\n{header}Options:{header:#}\n{{options}}");
    root.help_template(template)
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn each_command_is_in_one_group() {
        let root = crate::args::Command::command();
        let mut all = Vec::from_iter(root.get_subcommands().map(Command::get_name));
        let mut listed = Vec::from_iter(GROUPS.iter().flat_map(|(_, names)| names.iter().copied()));

        all.sort_unstable();
        listed.sort_unstable();

        assert_eq!(listed, all);
    }

    #[test]
    fn the_help_lists_commands_below_their_task() {
        let help = crate::args::parse(["--help".into()]).expect_err("the help").to_string();

        let (_, moving) = help.split_once("\nMove clients:\n").expect("a heading");

        assert!(moving.starts_with("  rehearse ") && !moving.contains("\n  init "), "{help}");
    }
}
