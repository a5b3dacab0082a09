//! What the command line asks for: the gate, parts of the full run, or tests by name.

use super::{
    parts::{MEASUREMENT, PARTS, Part},
    programs::{Program, Test},
};

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Selection {
    Gate,
    Full(Vec<Part>),
    /// The tests whose names contain one of these texts, or all. It has no measurements.
    Tests(Vec<String>),
}

impl Selection {
    /// Reads the arguments after `ci`.
    pub(super) fn parse(args: &[&str]) -> Result<Self, String> {
        match args {
            [] => Ok(Self::Gate),
            ["--full"] => Ok(Self::Full(PARTS.map(|(part, ..)| part).to_vec())),
            ["--full", lists @ ..] => {
                let names = lists.iter().flat_map(|list| list.split(','));
                names.map(Part::parse).collect::<Result<_, _>>().map(Self::Full)
            }
            [word, ..] => Err(format!("expected nothing, --full [PART]... or --list after `ci`, got {word}")),
        }
    }

    /// The parts that run as a whole.
    pub(super) fn parts(&self) -> &[Part] {
        match self {
            Self::Gate => &[Part::Gate],
            Self::Full(parts) => parts,
            Self::Tests(_) => &[],
        }
    }

    pub(super) fn has(&self, part: Part) -> bool {
        self.parts().contains(&part)
    }

    pub(super) fn has_tests(&self) -> bool {
        matches!(self, Self::Tests(_)) || self.parts().iter().any(|part| part.has_tests())
    }

    pub(super) fn has_test(&self, program: &Program, test: &Test) -> bool {
        let Self::Tests(filters) = self else { return self.has(Part::of(program, test)) };
        !test.mark.as_ref().is_some_and(|mark| mark.starts_with(MEASUREMENT))
            && (filters.is_empty() || filters.iter().any(|filter| test.name.contains(filter)))
    }

    pub(super) fn check_skips(&self, skipped: usize) -> Result<(), String> {
        match self {
            Self::Full(_) if skipped > 0 => {
                Err(format!("--full allows no skip, got {skipped}: install what the lines `skipped:` name"))
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_follow_full_and_a_wrong_name_gets_the_right_ones() {
        let expected = Selection::Full(vec![Part::Seeds, Part::Kafka, Part::Gate]);
        assert_eq!(Selection::parse(&["--full", "seeds,kafka", "gate"]), Ok(expected));
        let error = Selection::parse(&["--full", "seed"]).unwrap_err();
        assert!(error.starts_with("unknown part \"seed\": expected one of gate, lints"), "{error}");
        assert!(Selection::parse(&["seeds"]).unwrap_err().contains("--full [PART]"));
    }

    #[test]
    fn only_the_full_run_fails_for_a_skip() {
        let full = Selection::Full(vec![Part::Gate]);
        assert!(full.check_skips(0).is_ok() && full.check_skips(1).is_err());
        assert!(Selection::Gate.check_skips(1).is_ok());
    }
}
