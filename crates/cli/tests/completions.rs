//! The scripts for shells and the manual page, read by those that read them. Programs that cannot be had here are skipped.

use pointsman_testkit::{
    process::{run, run_dir},
    skip::skipped,
    tools,
};
use std::{
    io::Write,
    process::{Command, Output, Stdio},
};

fn printed(args: &[&str]) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_pointsman")).args(args).output().expect("the binary");
    assert!(output.status.success() && output.stderr.is_empty(), "{args:?}: {output:?}");
    String::from_utf8(output.stdout).expect("text")
}

/// What a program says to a text.
fn given_to(mut command: Command, args: &[&str], text: &str) -> Output {
    command.args(args).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("it starts");
    child.stdin.take().expect("an input").write_all(text.as_bytes()).expect("it reads");
    child.wait_with_output().expect("it ends")
}

/// The lines that a shell prints when it runs `ask` with these words, and with its completion script as input.
fn completed(shell: &str, options: &[&str], ask: &str, words: &[&str]) -> Option<Vec<String>> {
    let mut command = tools::shell(shell).map_err(|why| skipped(shell, &why)).ok()?;
    // Its own settings would change the answer.
    command.env("HOME", run_dir()).env_remove("XDG_CONFIG_HOME").env_remove("XDG_DATA_HOME");
    let script = printed(&["completions", shell]);
    let output = given_to(command, &[options, &["-c", ask], words].concat(), &script);
    assert!(output.status.success() && output.stderr.is_empty(), "{shell} {words:?}: {output:?}");
    Some(String::from_utf8_lossy(&output.stdout).lines().map(str::to_owned).collect())
}

#[test]
#[ignore = "needs shells"]
fn bash_completes_commands_options_and_files() {
    let ask = "source /dev/stdin; COMP_WORDS=(pointsman \"$@\"); COMP_CWORD=$#; compopt() { :; }; \
               _pointsman pointsman \"${COMP_WORDS[-1]}\" \"${COMP_WORDS[-2]}\"; printf '%s\\n' \"${COMPREPLY[@]}\"";
    let completed = |words: &[&str]| completed("bash", &[], ask, &[&["_"], words].concat());
    let Some(commands) = completed(&["c"]) else { return };
    assert_eq!(commands, ["check", "clients", "connections", "certs", "convert", "completions"]);
    let of = |words: &[&str]| completed(words).expect("it was there");
    assert_eq!(of(&["check", "--l"]), ["--live"]);
    assert_eq!(of(&["convert", "k"]), ["kroxylicious"]);
    assert_eq!(of(&["completions", ""]), ["-h", "--help", "bash", "elvish", "fish", "powershell", "zsh"]);
    assert_eq!(of(&["migrate", "r"]), ["retire"]);
    assert_eq!(of(&["breaker", "open", "--m"]), ["--mode"]);
    assert_eq!(of(&["run", "-c", "Cargo.t"]), ["Cargo.toml"]);
    assert_eq!(of(&["status", "--admin", "x"]), [""]);
}

#[test]
#[ignore = "needs shells"]
fn fish_completes_commands_options_and_files() {
    let ask = "source -; complete -C \"$argv[1]\"";
    let completed = |line: &str| {
        // A description follows each word.
        let word = |line: &String| line.split('\t').next().unwrap_or_default().to_owned();
        Some(completed("fish", &[], ask, &[line])?.iter().map(word).collect::<Vec<_>>())
    };
    let Some(commands) = completed("pointsman c") else { return };
    assert_eq!(commands, ["certs", "check", "clients", "completions", "connections", "convert"]);
    let of = |line: &str| completed(line).expect("it was there");
    assert_eq!(of("pointsman check --l"), ["--live"]);
    assert_eq!(of("pointsman convert k"), ["kroxylicious"]);
    assert_eq!(of("pointsman run -c Cargo.t"), ["Cargo.toml"]);
    assert_eq!(of("pointsman convert envoy Cargo.t"), ["Cargo.toml"]);
    assert_eq!(of("pointsman completions "), ["bash", "elvish", "fish", "powershell", "zsh"]);
}

/// What the script gives to the functions of zsh's completion system, which needs a terminal itself.
#[test]
#[ignore = "needs shells"]
fn zsh_completes_commands_options_and_files() {
    // The modules of an unpacked zsh are beside its libraries.
    let ask = "
        module_path+=(${^${(s.:.)LD_LIBRARY_PATH}}/zsh/$ZSH_VERSION)
        compdef() { }
        is-at-least() { }
        _describe() { print -l ${${(P)4}%%:*} }
        given=(\"$@\")
        _arguments() { print -l -- \"$@\"; state=pointsman; line=($given) }
        source /dev/stdin
        _pointsman_commands
        _pointsman
        true";
    let completed = |words: &[&str]| completed("zsh", &["-f"], ask, &[&["_"], words].concat());
    let Some(commands) = completed(&["c"]) else { return };
    assert!(
        ["check", "clients", "connections", "certs", "convert", "completions"]
            .iter()
            .all(|c| commands.iter().any(|word| word == c))
    );
    let of = |words: &[&str]| completed(words).expect("it was there").join("\n");
    assert!(of(&["check", ""]).contains("\n--live[Also connect to every cluster,"));
    assert!(of(&["convert", ""]).contains("The other proxy:(envoy kroxylicious "));
    assert!(of(&["run", "-c", ""]).contains("]:FILE:_files\n"));
}

#[test]
#[ignore = "needs groff"]
fn the_manual_page_has_every_command_and_no_faults() {
    let page = printed(&["man"]);
    if let Err(why) = run("groff", Command::new("groff").arg("--version")) {
        return skipped("groff", &why);
    }
    let output = given_to(Command::new("groff"), &["-man", "-ww", "-Tutf8", "-P-cbou"], &page);
    assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    for words in [
        "pointsman convert envoy envoy.yaml",
        "--advertise <NAME>",
        "--connection-rate",
        "POINTSMAN_CONFIG",
        "   switch\n",
    ] {
        assert!(text.contains(words), "expected {words:?} in\n{text}");
    }
}
