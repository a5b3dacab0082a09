//! The report of a conversion: what was carried over, what was not, and why.

/// In the order of the file.
#[derive(Debug, Default)]
pub(super) struct Report {
    /// What has its counterpart, where that is not plain to see.
    pub(super) taken: Vec<String>,
    /// What is missing, and changes what clients can do or who can read what. Also printed to standard error.
    pub(super) missed: Vec<String>,
    /// What is not there and not needed.
    pub(super) left: Vec<String>,
}

impl Report {
    /// The parts that are not empty, with their headings.
    pub(super) fn parts(&self) -> impl Iterator<Item = (&'static str, &[String])> {
        let parts = [
            ("Carried over:", &self.taken),
            ("MISSING, and clients will notice:", &self.missed),
            ("Not carried over:", &self.left),
        ];
        parts
            .into_iter()
            .filter(|(_, notes)| !notes.is_empty())
            .map(|(heading, notes)| (heading, notes.as_slice()))
    }

    /// How many things were not carried over.
    pub(super) fn absent(&self) -> usize {
        self.missed.len() + self.left.len()
    }
}
