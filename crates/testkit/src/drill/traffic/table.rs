//! The table of several drills: a row for each promise, with the figures of all clients that it was measured with.

pub(crate) const HEAD: &str = "| line | goal | measured | reached |\n| --- | --- | --- | --- |";

/// What was measured of one promise with one client.
#[derive(Debug)]
pub(crate) struct Figure {
    line: String,
    goal: String,
    /// Empty: the figure is of no single client.
    client: String,
    measured: String,
    outcome: Outcome,
}

/// From best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Outcome {
    Skipped,
    WithoutGoal,
    Reached,
    Missed,
}

impl Figure {
    pub(crate) fn new((line, goal): (&str, &str), client: &str, measured: &str, is_reached: bool) -> Self {
        Self {
            line: line.into(),
            goal: goal.into(),
            client: client.into(),
            measured: measured.replace(['\n', '|'], " "),
            outcome: if is_reached { Outcome::Reached } else { Outcome::Missed },
        }
    }

    /// A figure that is only reported.
    pub(crate) fn without_goal(line: &str, client: &str, measured: &str) -> Self {
        Self { outcome: Outcome::WithoutGoal, ..Self::new((line, "none"), client, measured, true) }
    }

    /// The number of these faults, and the first of them.
    pub(crate) fn none_of(line: &str, client: &str, faults: &[String]) -> Self {
        let first = faults.first().map(|first| format!(" ({first})")).unwrap_or_default();
        Self::new((line, "0"), client, &format!("{}{first}", faults.len()), faults.is_empty())
    }

    pub(crate) fn failure(part: &str, client: &str, why: &str) -> Self {
        Self::new((&format!("{part}: runs to its end"), "yes"), client, why, false)
    }

    /// A part whose tools cannot be installed.
    pub(crate) fn skipped(part: &str, why: &str) -> Self {
        Self { outcome: Outcome::Skipped, ..Self::failure(part, "", why) }
    }

    fn text(&self) -> String {
        format!("{} {}", self.client, self.measured).trim().to_owned()
    }
}

pub(crate) fn rows(figures: &[Figure]) -> String {
    let mut rows: Vec<Vec<&Figure>> = Vec::new();
    for figure in figures {
        match rows.iter().position(|row| row[0].line == figure.line) {
            Some(at) => rows[at].push(figure),
            None => rows.push(vec![figure]),
        }
    }
    rows.iter().map(|figures| row(figures)).collect::<Vec<_>>().join("\n")
}

fn row(figures: &[&Figure]) -> String {
    let cell = |figure: &&Figure| {
        if figure.outcome > Outcome::Reached { format!("**{}**", figure.text()) } else { figure.text() }
    };
    let reached = match figures.iter().map(|figure| figure.outcome).max() {
        None | Some(Outcome::WithoutGoal) => "-",
        Some(Outcome::Skipped) => "skipped",
        Some(Outcome::Reached) => "yes",
        Some(Outcome::Missed) => "**no**",
    };
    let measured = figures.iter().map(cell).collect::<Vec<_>>().join(", ");
    format!("| {} | {} | {measured} | {reached} |", figures[0].line, figures[0].goal)
}

/// Where the promises are checked that need no real Kafka, and the counts.
pub(super) fn foot(figures: &[Figure]) -> String {
    format!(
        "\nCPU time and memory: cargo xtask bench --traffic\n\
         Usage in bytes over a failover and a restart, and alerts: cargo xtask test traffic:: prometheus::\n\
         {}",
        counts(figures)
    )
}

pub(crate) fn counts(figures: &[Figure]) -> String {
    let [reached, missed, skipped] = [Outcome::Reached, Outcome::Missed, Outcome::Skipped]
        .map(|outcome| figures.iter().filter(|figure| figure.outcome == outcome).count());
    let skipped = if skipped > 0 { format!(" Parts skipped: {skipped}.") } else { String::new() };
    format!("Goals: {reached} reached, {missed} missed.{skipped}")
}

pub(crate) fn verdict(figures: &[Figure]) -> Result<(), String> {
    let missed = figures.iter().filter(|figure| figure.outcome == Outcome::Missed);
    let faults = missed.map(|figure| format!("{}: {}, expected {}", figure.line, figure.text(), figure.goal));
    faults.reduce(|all, next| all + "\n" + &next).map_or(Ok(()), Err)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_miss_is_in_the_table_and_in_the_last_line_and_fails_the_drill() {
        let figures = [
            Figure::new(("rate", "5"), "java", "5", true),
            Figure::new(("share", "95"), "", "66", false),
            Figure::new(("rate", "5"), "franz", "3", false),
        ];
        let expected = "| rate | 5 | java 5, **franz 3** | **no** |\n\
                        | share | 95 | **66** | **no** |";
        assert_eq!(rows(&figures), expected);
        assert_eq!(foot(&figures).lines().last(), Some("Goals: 1 reached, 2 missed."));
        assert_eq!(verdict(&figures), Err("share: 66, expected 95\nrate: franz 3, expected 5".to_owned()));
        assert_eq!(verdict(&figures[..1]), Ok(()));
    }

    #[test]
    fn a_skipped_part_is_shown_and_counted_and_is_no_miss() {
        let figures = [Figure::skipped("spark", "no pip")];
        assert_eq!(rows(&figures), "| spark: runs to its end | yes | no pip | skipped |");
        assert_eq!(counts(&figures), "Goals: 0 reached, 0 missed. Parts skipped: 1.");
        assert_eq!(verdict(&figures), Ok(()));
    }
}
