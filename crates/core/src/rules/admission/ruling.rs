//! What becomes of a request.

use crate::support::work::{Late, Work};
use pointsman_wire::value::{Struct, Value};
use std::{fmt, sync::Arc};

/// Bytes that a refusal takes for each byte that named it: a partition has 4 of them, and takes a structure of two or three fields.
const PER_BYTE: usize = 64;

/// What becomes of a request.
#[derive(Debug)]
pub enum Ruling {
    /// It goes on as it is, and so does its answer.
    Pass,
    /// It goes on, and its answer is changed.
    Change {
        /// Whether the request was changed too.
        edited: bool,
        /// How its answer is changed.
        amendment: Amendment,
    },
    /// It goes nowhere: this is the answer. Fields that its version does not have are left out.
    Answer(Struct),
    /// A local answer that is not ready yet.
    Later(Arc<Late>),
    /// A local answer that is costly to make.
    Work(Work<Struct>),
}

/// A change of an answer, which is in the client's identifiers.
pub struct Amendment {
    /// `None`: the answer need not be decoded.
    change: Option<Edit>,
    /// Whether the answer is screened for reserved names first.
    pub(crate) screens: bool,
    holds: usize,
}

type Edit = Box<dyn FnOnce(&mut Struct) + Send + Sync>;

impl Amendment {
    /// Only screens the answer.
    pub(crate) const SCREEN: Self = Self { change: None, screens: true, holds: 0 };

    /// Whether [`apply`](Self::apply) does anything.
    pub(crate) fn has_change(&self) -> bool {
        self.change.is_some()
    }

    /// This change.
    pub(crate) fn new(change: impl FnOnce(&mut Struct) + Send + Sync + 'static) -> Self {
        Self { change: Some(Box::new(change)), screens: false, holds: 0 }
    }

    /// This change after an earlier one.
    pub(crate) fn after(self, earlier: Option<Self>) -> Self {
        let Some(earlier) = earlier else { return self };
        let (holds, screens) = (self.holds + earlier.holds, self.screens || earlier.screens);
        let both = Self::new(|answer| {
            earlier.apply(answer);
            self.apply(answer);
        });
        Self { holds, screens, ..both }
    }

    /// Makes the change.
    pub fn apply(self, answer: &mut Struct) {
        if let Some(change) = self.change {
            change(answer);
        }
    }

    /// Bytes that it takes until then, more or less.
    pub fn holds(&self) -> usize {
        self.holds
    }

    /// This amendment with the memory for parts removed from a request of `request` bytes.
    #[must_use]
    pub fn out_of(self, request: usize) -> Self {
        Self { holds: PER_BYTE * request, ..self }
    }
}

impl fmt::Debug for Amendment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Amendment")
    }
}

impl Ruling {
    /// Refused as a whole, with an error that stands outside everything else.
    pub(super) fn refused(code: i16) -> Self {
        // What an answer with an error has in the place of a producer id.
        let no_producer = Struct::new().with("ProducerId", -1).with("ProducerEpoch", -1);
        Self::Answer(no_producer.with("ErrorCode", code))
    }

    /// The request stays, its answer is changed.
    pub(super) fn amend(change: impl FnOnce(&mut Struct) + Send + Sync + 'static) -> Self {
        Self::Change { edited: false, amendment: Amendment::new(change) }
    }

    /// Some of the request's elements were taken out, and are answered with these elements of an array; `left`: others are still there.
    pub(crate) fn parts(array: &'static str, refused: Vec<Struct>, left: bool) -> Self {
        match (refused.is_empty(), left) {
            (true, _) => Self::Pass,
            (false, false) => Self::Answer(Struct::new().with(array, refused)),
            (false, true) => Self::Change {
                edited: true,
                amendment: Amendment::new(move |answer| append(answer, array, refused)),
            },
        }
    }
}

/// Adds elements to an array of an answer, which may have none yet.
pub(super) fn append(answer: &mut Struct, array: &'static str, elements: Vec<Struct>) {
    if elements.is_empty() {
        return;
    }
    let elements = elements.into_iter().map(Value::Struct);
    match answer.array_mut(array) {
        Some(there) => there.extend(elements),
        None => answer.set(array, Value::Array(elements.collect())),
    }
}

/// Keeps the elements of an array that `keep` says.
pub(super) fn retain(answer: &mut Struct, array: &str, keep: impl Fn(&Struct) -> bool) {
    if let Some(elements) = answer.array_mut(array) {
        elements.retain(|element| element.as_struct().is_none_or(&keep));
    }
}
