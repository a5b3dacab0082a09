//! Workloads in shell scripts, environment files, systemd units and Dockerfiles. Nothing is executed.

use super::workload::{Setting, Workload};
use std::path::Path;

const SEPARATORS: [&str; 5] = ["&&", "||", ";", "|", "&"];
/// Long options of `docker run` without a value.
const SWITCHES: [&str; 8] =
    ["--detach", "--init", "--interactive", "--privileged", "--read-only", "--replace", "--rm", "--tty"];
/// What starts a proxy, beside paths and shell scripts.
const PROGRAMS: [&str; 7] = ["docker", "env", "exec", "java", "kafka-proxy", "podman", "sudo"];

/// The commands of a text, each with the environment that it has there, and that environment at the end.
pub(super) fn workloads(text: &str, directory: &Path) -> Vec<Workload> {
    let (mut shell, mut found) = (Workload::default(), Vec::new());
    let is_unit = text.lines().any(|line| ["[Service]", "[Container]"].contains(&line.trim()));
    let lines = lines(text);
    let is_environment = lines.iter().all(|(number, line)| {
        line.is_empty() || line.starts_with("export ") || Setting::assigned(line, *number).is_some()
    });
    for (number, line) in lines {
        let (word, rest) = line.split_once([' ', '=']).unwrap_or((&line, ""));
        match word {
            "export" | "ENV" | "Environment"
                if !words(rest).iter().any(|word| SEPARATORS.contains(&&**word)) =>
            {
                assign(&mut shell, word, rest, number);
            }
            "EnvironmentFile" => shell.include(&directory.join(words(rest).concat().trim_start_matches('-'))),
            "FROM" | "Image" => rest.clone_into(&mut shell.image),
            "COPY" | "ADD" => shell.mount(&words(rest).join(":"), directory),
            // These see the variables of the whole file.
            "ExecStart" | "Exec" | "ENTRYPOINT" | "CMD" => {
                shell.words.extend(serde_json::from_str(rest).unwrap_or_else(|_| words(rest)));
            }
            // Other keys of a unit are no commands.
            _ if is_unit => {}
            _ => match Setting::assigned(&line, number).filter(|_| is_one_value(&line, is_environment)) {
                Some(variable) => shell.set(variable),
                None => run(&mut shell, &line, number, directory, &mut found),
            },
        }
    }
    let main = std::mem::take(&mut shell.words);
    found.push(Workload { is_loose: main.is_empty(), ..command(&shell, &without_shell(main), 1, directory) });
    found
}

/// The words of a command. A backslash continues a line, also after YAML has folded both.
pub(super) fn words(text: &str) -> Vec<String> {
    shlex::split(&text.replace("\\\n", " ").replace(" \\ ", " ")).unwrap_or_default()
}

/// The command inside `sh -c '…'`. Of several, the proxy is the one with most options.
pub(super) fn without_shell(command: Vec<String>) -> Vec<String> {
    match &command[..] {
        [shell, options, script, ..]
            if shell.ends_with("sh") && options.starts_with('-') && options.ends_with('c') =>
        {
            let commands = lines(script).into_iter().flat_map(|(_, line)| commands(&line));
            commands
                .max_by_key(|words| words.iter().filter(|word| word.starts_with("--")).count())
                .unwrap_or_default()
        }
        _ => command,
    }
}

/// Lines with their continuations and numbers, without comments.
fn lines(text: &str) -> Vec<(usize, String)> {
    let mut lines: Vec<(usize, String)> = Vec::new();
    for (index, line) in text.lines().map(str::trim).enumerate().filter(|(_, line)| !line.starts_with('#')) {
        match lines.last_mut().filter(|(_, last)| last.ends_with('\\') || line.starts_with("--")) {
            Some((_, last)) => {
                last.truncate(last.trim_end_matches('\\').len());
                last.extend([" ", line]);
            }
            None => lines.push((index + 1, line.to_owned())),
        }
    }
    lines
}

fn commands(line: &str) -> Vec<Vec<String>> {
    words(line)
        .split(|word| SEPARATORS.contains(&&**word))
        .filter(|words| !words.is_empty())
        .map(<[_]>::to_vec)
        .collect()
}

fn assign(shell: &mut Workload, keyword: &str, text: &str, line: usize) {
    let mut words = words(text);
    if let ("ENV", [name, value @ ..]) = (keyword, &words[..])
        && !name.contains('=')
    {
        words = vec![format!("{name}={}", value.join(" "))];
    }
    for word in words {
        Setting::assigned(&shell.expand(&word), line).into_iter().for_each(|variable| shell.set(variable));
    }
}

/// In an environment file a value has spaces and no quotes. `is_environment`: each line of the file begins with an assignment.
fn is_one_value(line: &str, is_environment: bool) -> bool {
    let all = words(line);
    let Some(first) = all.first() else { return true };
    // `SELECTOR=file: { path: a }`, also with a space before the colon.
    let is_mapping = all.get(1).is_some_and(|second| second.starts_with(['{', ':']) || first.ends_with('{'));
    // `JAAS=a.LoginModule required …;`, `SERVERS=a:1, b:1`.
    let is_list = all.iter().any(|word| word == "required") || first.ends_with(',');
    let is_program = |word: &str| {
        let is_known = PROGRAMS.contains(&word) || SEPARATORS.contains(&word);
        !word.starts_with('-') && (!is_environment || is_known || word.contains('/') || word.ends_with("sh"))
    };
    is_mapping
        || is_list
        || all.iter().find(|word| Setting::assigned(word, 0).is_none()).is_some_and(|word| !is_program(word))
}

fn run(shell: &mut Workload, line: &str, number: usize, directory: &Path, found: &mut Vec<Workload>) {
    for words in commands(line) {
        if let [word, file, ..] = &words[..]
            && [".", "source"].contains(&&**word)
        {
            shell.include(&directory.join(shell.expand(file.trim_end_matches(';'))));
            continue;
        }
        let started = command(shell, &words, number, directory);
        if started.words.is_empty() && started.image == shell.image {
            shell.variables = started.variables;
        } else {
            // Any command sees the environment, `curl` too. So only one with settings of its own counts.
            let has_settings = started.image != shell.image
                || started.variables != shell.variables
                || started
                    .words
                    .iter()
                    .any(|word| word == "server" || word.starts_with("--bootstrap-server-mapping"));
            found.extend(has_settings.then_some(started));
        }
    }
}

fn command(shell: &Workload, words: &[String], line: usize, directory: &Path) -> Workload {
    let mut workload = Workload { name: format!("line-{line}"), words: Vec::new(), ..shell.clone() };
    for word in words {
        let expanded = shell.expand(word);
        match Setting::assigned(&expanded, line).filter(|_| workload.words.is_empty()) {
            Some(variable) => workload.set(variable),
            None if workload.words.is_empty() && ["export", "exec", "env", "sudo"].contains(&&*expanded) => {}
            // `$OPTIONS` holds several words.
            None if word.starts_with('$') && expanded.starts_with('-') => {
                workload.words.extend(self::words(&expanded));
            }
            None => workload.words.push(expanded),
        }
    }
    let is_engine = workload
        .words
        .first()
        .is_some_and(|word| ["docker", "podman"].iter().any(|name| word.ends_with(name)));
    match workload.words.iter().position(|word| is_engine && (word == "run" || word == "create")) {
        Some(at) => container(&workload, &workload.words[at + 1..], line, directory),
        None => workload,
    }
}

/// Reads the words behind `docker run`. A container has only the variables that they pass.
fn container(shell: &Workload, words: &[String], line: usize, directory: &Path) -> Workload {
    let mut workload = Workload { name: shell.name.clone(), ..Workload::default() };
    let mut words = words.iter().map(String::as_str).peekable();
    while let Some(word) = words.next_if(|word| word.starts_with('-')) {
        if SWITCHES.contains(&word) || word[1..].chars().all(|letter| "ditP".contains(letter)) {
            continue;
        }
        let (option, value) = word
            .split_once('=')
            .unwrap_or_else(|| (word, words.next_if(|next| !next.starts_with('-')).unwrap_or_default()));
        match option {
            "-e" | "--env" => {
                let inherited = || Setting::new(value, &shell.expand(&format!("${{{value}}}")), line);
                workload.set(Setting::assigned(value, line).unwrap_or_else(inherited));
            }
            "--env-file" => workload.include(&directory.join(value)),
            "-v" | "--volume" => workload.mount(value, directory),
            "--name" => value.clone_into(&mut workload.name),
            _ => {}
        }
    }
    workload.image = words.next().unwrap_or_default().to_owned();
    workload.words = without_shell(words.map(str::to_owned).collect());
    workload
}
