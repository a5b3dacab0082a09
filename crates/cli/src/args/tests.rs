//! Command lines, and what they are taken for.

use super::*;

/// What a command line is taken for.
pub(super) fn of(line: &str) -> Result<Command, String> {
    parse(line.split_whitespace().map(OsString::from)).map_err(|e| e.to_string())
}

#[test]
fn every_command_is_read() {
    let config = PathBuf::from("p.yaml");
    assert_eq!(of("run -c p.yaml"), Ok(Command::Run { config: config.clone(), takeover: false }));
    assert_eq!(of("check --config=p.yaml"), Ok(Command::Check { config: config.clone(), live: false }));
    assert_eq!(of("check --live -cp.yaml"), Ok(Command::Check { config, live: true }));
    let status = |admin: &str, watch, json| {
        Command::Status(StatusArgs { admin: admin.into(), watch, json, ready: false })
    };
    assert_eq!(of("status"), Ok(status("127.0.0.1:9901", false, false)));
    assert_eq!(of("status --watch --json --admin [::1]:1"), Ok(status("[::1]:1", true, true)));
    let Ok(Command::Status(StatusArgs { ready: true, .. })) = of("status --ready") else {
        panic!("not --ready");
    };
    assert_eq!(of("status --admin localhost:9902"), Ok(status("localhost:9902", false, false)));
    let switch = |to: Option<&str>, virtual_cluster: Option<&str>, force| {
        let (to, virtual_cluster) = (to.map(Into::into), virtual_cluster.map(Into::into));
        Command::Switch(SwitchArgs {
            to,
            virtual_cluster,
            force,
            admin: "127.0.0.1:9901".into(),
            ..SwitchArgs::default()
        })
    };
    let Ok(Command::Switch(all)) = of("switch --to b --dry-run --accept-differences --reason rack-3") else {
        panic!("no switch");
    };
    assert_eq!((all.dry_run, all.accept_differences, all.reason.as_deref()), (true, true, Some("rack-3")));
    assert_eq!(of("switch --to b"), Ok(switch(Some("b"), None, false)));
    assert_eq!(of("switch --force --to=b --virtual-cluster v"), Ok(switch(Some("b"), Some("v"), true)));
    assert_eq!(of("switch --automatic --admin 127.0.0.1:9901"), Ok(switch(None, None, false)));
    let demo =
        |kafka, headless, json| Command::Demo(DemoArgs { kafka, headless, json, ..DemoArgs::default() });
    assert_eq!(of("demo --kafka --headless --json"), Ok(demo(true, true, true)));
    let secure = DemoArgs { secure: true, ..DemoArgs::default() };
    assert_eq!(of("demo --secure"), Ok(Command::Demo(secure)));
    assert!(of("demo --secure --passthrough").is_err());
    let passthrough = DemoArgs { passthrough: true, ..DemoArgs::default() };
    assert_eq!(of("demo --passthrough"), Ok(Command::Demo(passthrough)));
    let both = DemoArgs { passthrough: true, kafka: true, ..DemoArgs::default() };
    assert_eq!(of("demo --passthrough --kafka"), Ok(Command::Demo(both)));
    assert_eq!(of("demo"), Ok(demo(false, false, false)));
    assert_eq!(of("top --admin=h:1"), Ok(Command::Top("h:1".into())));
    assert_eq!(of("reload --admin=h:1"), Ok(Command::Reload("h:1".into())));
    assert_eq!(of("--version"), Ok(Command::Version));
    for general in ["--help", "help", "help help", "help --help"] {
        assert_eq!(of(general), Ok(Command::Help(HELP)), "{general}");
    }
}

#[test]
fn wrong_usage_says_what_was_expected() {
    let cases = [
        ("", "expected a command\nTry `pointsman --help`."),
        (
            "rum",
            "expected a command (run, check, status, switch, reset-offsets, migrate, evacuate, offsets, reload, top, usage, limit, breaker, advise, users, admins, acls, state, certs, convert, demo, completions or man), \
             found `rum`\nTry `pointsman --help`.",
        ),
        ("run -c", "missing argument for option '-c'\nTry `pointsman run --help`."),
        ("check -c x y", "unexpected argument \"y\"\nTry `pointsman check --help`."),
        ("switch", "expected either '--to CLUSTER' or '--automatic'\nTry `pointsman switch --help`."),
        (
            "switch --to b --automatic",
            "expected either '--to CLUSTER' or '--automatic'\nTry `pointsman switch --help`.",
        ),
        ("switch --automatic --force", "'--force' needs '--to CLUSTER'\nTry `pointsman switch --help`."),
        (
            "status --ready --watch",
            "'--ready' goes with neither '--watch' nor '--json'\nTry `pointsman status --help`.",
        ),
        ("status --verbose", "invalid option '--verbose'\nTry `pointsman status --help`."),
        ("switch --automatic --dry-run", "'--dry-run' needs '--to CLUSTER'\nTry `pointsman switch --help`."),
        (
            "status --admin https://x",
            "expected --admin as host:port, http://host:port or https://host:port, found `https://x`\n\
             Try `pointsman status --help`.",
        ),
    ];
    for (line, expected) in cases {
        assert_eq!(of(line), Err(expected.into()), "{line}");
    }
}

#[test]
fn help_fits_a_terminal_and_names_every_command() {
    let listed =
        HELP.split_once("Commands:\n").and_then(|(_, rest)| rest.split_once("\n\n")).expect("a list").0;
    let names: Vec<&str> = listed.lines().filter_map(|line| line.split_whitespace().next()).collect();
    assert_eq!(names.join(", "), COMMANDS.replace(" or", ","));
    for (name, text) in [
        ("run", run::HELP),
        ("check", HELP_CHECK),
        ("status", HELP_STATUS),
        ("switch", HELP_SWITCH),
        ("reload", tools::HELP_RELOAD),
        ("top", tools::HELP_TOP),
        ("users", users::HELP_USERS),
        ("admins", admins::HELP_ADMINS),
        ("acls", acls::HELP_ACLS),
        ("state", state::HELP_STATE),
        ("certs", tools::HELP_CERTS),
        ("convert", tools::HELP_CONVERT),
        ("demo", demo::HELP),
        ("completions", tools::HELP_COMPLETIONS),
        ("man", tools::HELP_MAN),
    ] {
        assert!(HELP.contains(&format!("\n  {name}")), "{name} is not in the general help");
        assert!(text.contains(&format!("Usage: pointsman {name}")), "{name}");
        assert_eq!(of(&format!("{name} --help")), Ok(Command::Help(text)));
        assert_eq!(of(&format!("help {name}")), Ok(Command::Help(text)));
        assert!(text.lines().chain(HELP.lines()).all(|line| line.chars().count() <= 100), "{name}");
    }
}

/// Including those that a container or another machine runs.
#[test]
fn every_command_of_the_documentation_is_understood() {
    let mut read = 0;
    for pointsman_testkit::docs::Documented { place, line } in
        pointsman_testkit::docs::commands().expect("the pages")
    {
        let line = line.replace("<(", " ").replace([')', '|', '>'], " ; ");
        let Some(words) = shlex::split(&line) else { panic!("{place}: {line}") };
        for words in words.split(|word| word == ";") {
            // The words before it run it, such as `docker exec`.
            let Some(at) = words.iter().rposition(|word| word == "pointsman") else { continue };
            let args = &words[at + 1..];
            if args.is_empty()
                || !words[..at].iter().all(|word| RUNNERS.contains(&&**word) || word.contains('-'))
            {
                continue;
            }
            if let Err(error) = parse(args.iter().map(OsString::from)) {
                // Readers of that page have the file in its default place.
                assert!(error.to_string().contains("POINTSMAN_CONFIG"), "{place}: {words:?}: {error}");
            }
            read += 1;
        }
    }
    assert!(read > 25, "{read}");
}

/// Words before `pointsman` where it is the program that is called.
const RUNNERS: [&str; 6] = ["source", "docker", "compose", "exec", "kubectl", "pointsman"];

/// Each command has its section, and each of its options stands there.
#[test]
fn the_page_of_the_command_line_names_every_command_and_option() {
    let file = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/cli.md");
    let page = std::fs::read_to_string(file).expect("docs/reference/cli.md");
    for name in COMMANDS.replace(" or", ",").split(", ") {
        let Ok(Command::Help(help)) = of(&format!("{name} --help")) else { panic!("no help of {name}") };
        let section = page.split_once(&format!("\n## pointsman {name}\n")).expect(name).1;
        let section = section.split("\n## ").next().unwrap_or_default();
        let listed = help.split_once("\nOptions:\n").expect(name).1.split("\n\n").next().unwrap_or_default();
        let options =
            listed.lines().flat_map(|line| line.split([' ', ','])).filter(|word| word.starts_with("--"));
        for option in options.filter(|option| *option != "--help") {
            assert!(section.contains(&format!("`{option}")), "{option} of {name}");
        }
    }
}
