//! The commands of a guide, taken from its page and run in a shell.

use super::{LIMIT, site::Site};
use crate::support::files::read;
use pointsman_testkit::{docs, process::wait_for};
use std::{cell::RefCell, collections::BTreeSet};

pub(super) struct Guide {
    page: String,
    lines: Vec<String>,
    unused: RefCell<BTreeSet<String>>,
}

/// One command of a guide.
pub(super) struct Step(pub(super) String);

impl Guide {
    pub(super) fn open(name: &str) -> Self {
        let page = format!("docs/{name}.md");
        let all = docs::commands().expect("the pages").into_iter();
        let lines =
            Vec::from_iter(all.filter(|found| found.place.starts_with(&page)).map(|found| found.line));
        Self { page, unused: RefCell::new(lines.iter().cloned().collect()), lines }
    }

    /// The shortest command with these words.
    pub(super) fn step(&self, words: &str) -> Step {
        let line = self.lines.iter().filter(|line| line.contains(words)).min_by_key(|line| line.len());
        let line = line.unwrap_or_else(|| panic!("{} has no command with {words:?}", self.page));
        self.unused.borrow_mut().remove(line);
        Step(line.clone())
    }

    /// The first line of YAML that sets `failover` and has these words.
    pub(super) fn failover(&self, words: &str) -> String {
        let text = read(&self.page);
        let line = text.lines().find(|line| line.starts_with("    failover:") && line.contains(words));
        line.unwrap_or_else(|| panic!("{} does not set {words:?}", self.page)).into()
    }

    pub(super) fn assert_all_run(&self) {
        assert!(self.unused.borrow().is_empty(), "{}: no test runs {:#?}", self.page, self.unused.borrow());
    }
}

impl Step {
    pub(super) fn with(&self, name: &str, other: &str) -> Self {
        assert!(self.0.contains(name), "{} lacks {name}", self.0);
        Self(self.0.replace(name, other))
    }

    pub(super) fn run(&self, site: &Site) -> String {
        self.exits(site, &[0])
    }

    pub(super) fn run_twice(&self, site: &Site) {
        self.run(site);
        self.run(site);
    }

    pub(super) fn exits(&self, site: &Site, codes: &[i32]) -> String {
        let (code, printed) = site.shell(&self.0);
        site.note(&format!("$ {}\n{printed}", self.0));
        assert!(codes.contains(&code), "{}: exit code {code}, expected {codes:?}", self.0);
        printed
    }

    pub(super) fn fails_with(&self, site: &Site, words: &str) {
        assert!(self.exits(site, &[1]).contains(words), "{} does not say {words:?}", self.0);
    }

    /// Repeats it until it succeeds.
    pub(super) fn retry(&self, site: &Site) {
        let printed = wait_for(LIMIT, || match site.shell(&self.0) {
            (0, printed) => Ok(printed),
            // On a busy machine, a switch can end after its command has given up.
            (_, printed) if printed.contains("is active already") => Ok(printed),
            (_, printed) => Err(printed),
        });
        site.note(&format!("$ {}\n{}", self.0, printed.unwrap_or_else(|why| panic!("{}: {why}", self.0))));
    }
}
