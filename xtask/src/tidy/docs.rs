//! Rules for what users read: commands exist, links and paths lead somewhere, the book has every page.

use super::{Faults, File};
use std::{fs, path::Path};

pub(super) fn check(root: &Path, files: &[File]) -> Faults {
    let text = |path: &str| files.iter().find(|f| f.path == path).map_or("", |f| f.text.as_str());
    let commands = Commands {
        pointsman: listed(text("docs/reference/cli.md")),
        xtask: matched(text("xtask/src/main.rs")),
    };
    let pages = files.iter().filter(|f| f.path.ends_with(".md"));
    let summary = text("docs/SUMMARY.md");
    let faults = |page| {
        [
            unknown_commands(page, &commands),
            dead_links(root, page),
            dead_paths(root, page),
            unlisted(page, summary),
        ]
    };
    pages.flat_map(faults).flatten().collect()
}

/// The words that may follow `pointsman` and `cargo xtask`.
struct Commands {
    pointsman: Vec<String>,
    xtask: Vec<String>,
}

/// The commands of the command reference, which is generated.
fn listed(page: &str) -> Vec<String> {
    page.lines().filter_map(|line| line.strip_prefix("## pointsman ")).map(str::to_owned).collect()
}

/// The tasks that the dispatch knows: `"name" => …`.
fn matched(source: &str) -> Vec<String> {
    let arms = source.lines().filter_map(|line| line.trim().strip_prefix('"')?.split_once("\" =>"));
    arms.map(|(name, _)| name.to_owned()).collect()
}

/// Commands are looked for in code, where a page means them literally.
fn unknown_commands(page: &File, commands: &Commands) -> Faults {
    let mut faults = Faults::new();
    let mut fenced = false;
    for (number, line) in page.text.lines().enumerate() {
        if line.trim_start().starts_with("```") {
            fenced = !fenced;
            continue;
        }
        let code: Vec<&str> = if fenced { vec![line] } else { line.split('`').skip(1).step_by(2).collect() };
        for (program, known) in [("pointsman", &commands.pointsman), ("cargo xtask", &commands.xtask)] {
            for word in code.iter().filter_map(|code| command_after(code, program)) {
                if !known.iter().any(|k| k == word) {
                    let line = number + 1;
                    faults.push(format!("{}:{line}: `{program}` has no command `{word}`", page.path));
                }
            }
        }
    }
    faults
}

/// The command of a line that calls the program, if it is a word.
fn command_after<'a>(code: &'a str, program: &str) -> Option<&'a str> {
    let code = code.trim().trim_start_matches("$ ").trim_start_matches("./");
    let word = code.strip_prefix(program)?.strip_prefix(' ')?.split_whitespace().next()?;
    word.chars().all(|c| c.is_ascii_lowercase()).then_some(word)
}

/// Links to files or headings that are not there.
fn dead_links(root: &Path, page: &File) -> Faults {
    let directory = root.join(&page.path);
    let directory = directory.parent().unwrap_or(root);
    let mut faults = Faults::new();
    for (number, line) in page.text.lines().enumerate() {
        for link in line.split("](").skip(1).filter_map(|rest| rest.split(')').next()) {
            let elsewhere = link.contains("://") || link.starts_with("mailto:");
            if !elsewhere && !leads_somewhere(directory, page, link) {
                faults.push(format!("{}:{}: `{link}` leads nowhere", page.path, number + 1));
            }
        }
    }
    faults
}

/// Paths from the root of the repository that are not there. The book cannot link to such files, so pages name them in code.
fn dead_paths(root: &Path, page: &File) -> Faults {
    let is_path = |code: &&str| {
        ["crates/", "deploy/", "docs/", "examples/", "xtask/"].iter().any(|top| code.starts_with(top))
            && !code.contains([' ', '*', '{'])
    };
    let mut faults = Faults::new();
    for (number, line) in page.text.lines().enumerate() {
        for path in
            line.split('`').skip(1).step_by(2).filter(is_path).filter(|path| !root.join(path).exists())
        {
            faults.push(format!("{}:{}: `{path}` does not exist", page.path, number + 1));
        }
    }
    faults
}

/// mdBook leaves out a page that its summary does not list.
fn unlisted(page: &File, summary: &str) -> Faults {
    match page.path.strip_prefix("docs/") {
        Some(path) if path != "SUMMARY.md" && !summary.contains(&format!("]({path})")) => {
            vec![format!("{}: expected a line for it in docs/SUMMARY.md", page.path)]
        }
        _ => Faults::new(),
    }
}

/// Whether a link of a page in this directory leads to a file that exists, and to one of its headings.
fn leads_somewhere(directory: &Path, page: &File, link: &str) -> bool {
    let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
    let target = directory.join(path);
    if anchor.is_empty() || !(path.is_empty() || path.ends_with(".md")) {
        return target.exists();
    }
    let other = (!path.is_empty()).then(|| fs::read_to_string(target).unwrap_or_default());
    headings(other.as_deref().unwrap_or(&page.text)).any(|heading| heading == anchor)
}

/// The anchors that GitHub gives the headings of a page.
fn headings(text: &str) -> impl Iterator<Item = String> {
    let prose = text.split("\n```").step_by(2).flat_map(str::lines);
    let titles = prose.filter(|line| line.starts_with('#')).map(|line| line.trim_start_matches('#').trim());
    titles.map(|title| {
        let kept = title.chars().filter(|c| c.is_alphanumeric() || " -_".contains(*c));
        kept.flat_map(char::to_lowercase).map(|c| if c == ' ' { '-' } else { c }).collect()
    })
}

#[cfg(test)]
mod tests {
    use super::{super::file, *};

    #[test]
    fn pages_name_existing_commands_only() {
        let help = "x\n## pointsman run\n\nRun it\n\n## pointsman check\n";
        let dispatch = "match name {\n        \"ci\" => ci::run(rest),\n        _ => Err(),\n";
        let commands = Commands { pointsman: listed(help), xtask: matched(dispatch) };
        let page = "`pointsman run -c x` `pointsman top`, pointsman flies\n```\n$ cargo xtask cover\n./pointsman check\n```\n";

        let faults = unknown_commands(&file("a.md", page), &commands);

        let expected =
            ["a.md:1: `pointsman` has no command `top`", "a.md:3: `cargo xtask` has no command `cover`"];
        assert_eq!(faults, expected);
    }

    #[test]
    fn paths_in_code_exist() {
        let page = file("a.md", "`docs/book.toml`, docs/prose, `docs/*.md`\n`deploy/gone.yaml`\n");
        assert_eq!(dead_paths(&super::super::root(), &page), ["a.md:2: `deploy/gone.yaml` does not exist"]);
    }

    #[test]
    fn the_summary_lists_every_page_of_the_manual() {
        let pages = ["README.md", "docs/SUMMARY.md", "docs/guide/a.md", "docs/reference/a.md"];
        let faults = pages.map(|path| unlisted(&file(path, ""), "- [A](guide/a.md)\n")).concat();
        assert_eq!(faults, ["docs/reference/a.md: expected a line for it in docs/SUMMARY.md"]);
    }

    #[test]
    fn links_lead_to_files_and_headings() {
        let text = "# What `it` does, and why\n```sh\n# no heading\n```\n[a](#what-it-does-and-why) [b](#no-heading) \
                    [c](../../LICENSE#a) [d](https://example.com#x) [e](gone.md)\n[f](glossary.md#slot) [g](glossary.md#gone)\n";
        let expected = ["5: `#no-heading`", "5: `gone.md`", "6: `glossary.md#gone`"];
        let found = dead_links(&super::super::root(), &file("docs/reference/a.md", text));
        assert_eq!(found, expected.map(|link| format!("docs/reference/a.md:{link} leads nowhere")));
    }
}
