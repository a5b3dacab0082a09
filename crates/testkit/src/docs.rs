//! The commands that the documentation tells its readers to run, so that tests can run them or read their options.

use std::{
    fs,
    path::{Path, PathBuf},
};

/// A command of a page.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Documented {
    /// The page and the line.
    pub place: String,
    /// The command, in one line and without its comment.
    pub line: String,
}

/// Every command in a block of shell commands: of the README, of `docs/` and of the examples.
pub fn commands() -> Result<Vec<Documented>, String> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let mut pages = vec![root.join("README.md"), root.join("ARCHITECTURE.md"), root.join("CONTRIBUTING.md")];
    find(&root.join("docs"), &mut pages)?;
    find(&root.join("examples"), &mut pages)?;
    let mut found = Vec::new();
    for page in pages {
        let text = fs::read_to_string(&page).map_err(|e| format!("{}: {e}", page.display()))?;
        let name = page.strip_prefix(&root).unwrap_or(&page).display().to_string();
        found.extend(of_page(&name, &text));
    }
    Ok(found)
}

fn find(directory: &Path, pages: &mut Vec<PathBuf>) -> Result<(), String> {
    let failed = |e| format!("{}: {e}", directory.display());
    let mut entries: Vec<PathBuf> =
        fs::read_dir(directory).map_err(failed)?.filter_map(|entry| Some(entry.ok()?.path())).collect();
    entries.sort();
    for path in entries {
        if path.is_dir() {
            find(&path, pages)?;
        } else if path.extension().is_some_and(|kind| kind == "md") {
            pages.push(path);
        }
    }
    Ok(())
}

fn of_page(name: &str, text: &str) -> Vec<Documented> {
    let mut found: Vec<Documented> = Vec::new();
    let (mut in_shell, mut fenced, mut continues) = (false, false, false);
    for (number, line) in text.lines().enumerate() {
        if let Some(kind) = line.trim_start().strip_prefix("```") {
            fenced = !fenced;
            in_shell = fenced && kind == "sh";
            continue;
        }
        let line = without_comment(line).trim();
        if !in_shell || line.is_empty() {
            continue;
        }
        let (line, more) = line.strip_suffix('\\').map_or((line, false), |line| (line.trim_end(), true));
        match found.last_mut().filter(|_| continues) {
            Some(last) => last.line = format!("{} {line}", last.line),
            None => found.push(Documented { place: format!("{name}:{}", number + 1), line: line.to_owned() }),
        }
        continues = more;
    }
    found
}

/// A comment begins with a `#` after a space, outside quotes.
fn without_comment(line: &str) -> &str {
    let mut quote = None;
    let mut before = ' ';
    for (at, c) in line.char_indices() {
        match quote {
            Some(open) if c == open => quote = None,
            Some(_) => {}
            None if c == '\'' || c == '"' => quote = Some(c),
            None if c == '#' && before == ' ' => return &line[..at],
            None => {}
        }
        before = c;
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_found_whole_and_without_comments() {
        let page = "x\n```sh\na --b 'c # d'   # why\n# alone\ne \\\n  f\n```\n```yaml\ng: h\n```\n";
        let found = of_page("p.md", page);
        let command = |place: &str, line: &str| Documented { place: place.into(), line: line.into() };
        assert_eq!(found, [command("p.md:3", "a --b 'c # d'"), command("p.md:5", "e f")]);
    }

    #[cfg(feature = "drills")]
    #[test]
    fn drills_and_matrix_know_the_options_that_the_documentation_names() {
        use crate::{drill, matrix};
        let mut read = 0;
        for Documented { place, line } in commands().expect("the pages") {
            let Some(args) = line.strip_prefix("cargo xtask ") else { continue };
            let args = shlex::split(args).unwrap_or_else(|| panic!("{place}: an open quote"));
            let outcome = match &*args[0] {
                "matrix" => matrix::Options::parse(&args[1..]).map(drop),
                "drill" => drill::list::prepare(&args[1..]).map(drop),
                _ => continue,
            };
            outcome.unwrap_or_else(|e| panic!("{place}: {line}: {e}"));
            read += 1;
        }
        assert!(read > 10, "{read}");
    }
}
