//! Answers that repeat what a request names, each with an error.

use super::ruling::Ruling;
use pointsman_wire::value::{Struct, Value};

/// An array of a request, and the one that answers it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Echo {
    /// In the request.
    pub(super) asked: &'static str,
    /// In the answer.
    pub(super) answered: &'static str,
    /// Fields that are copied, with their names in request and answer. Elements that are no structures have the name "".
    pub(super) copied: &'static [(&'static str, &'static str)],
    /// The field of the error.
    pub(super) error: &'static str,
    /// Numbers that are not known: −1.
    pub(super) unknown: &'static [&'static str],
    /// The array that stands in each element, if there is one.
    pub(super) within: Option<&'static Echo>,
}

/// Nothing but the error.
pub(super) const PLAIN: Echo =
    Echo { asked: "", answered: "", copied: &[], error: "ErrorCode", unknown: &[], within: None };

/// The partitions of a topic by their numbers alone.
pub(super) const NUMBERS: Echo =
    Echo { asked: "Partitions", answered: "Partitions", copied: &[("", "PartitionIndex")], ..PLAIN };
/// The partitions of a topic as structures with a `PartitionIndex`.
pub(super) const PARTITIONS: Echo = Echo { copied: &[("PartitionIndex", "PartitionIndex")], ..NUMBERS };
/// Topics with partitions.
pub(super) const TOPICS: Echo = Echo {
    asked: "Topics",
    answered: "Topics",
    copied: &[("Name", "Name"), ("TopicId", "TopicId")],
    within: Some(&PARTITIONS),
    ..PLAIN
};

impl Echo {
    /// An element of the answer: that of the request, with an error. What an answer does not have is left out when it is written.
    pub(super) fn refuse(&self, element: &Value, code: i16) -> Struct {
        let mut answered = Struct::new().with(self.error, code);
        self.unknown.iter().for_each(|field| answered.set(field, -1));
        let fields = element.as_struct();
        for (from, to) in self.copied {
            match fields {
                Some(fields) if fields.has(from) => answered.set(to, fields.get(from).clone()),
                Some(_) => {}
                None => answered.set(to, element.clone()),
            }
        }
        if let Some((within, fields)) = self.within.zip(fields) {
            answered.set(within.answered, within.refuse_each(fields, code));
        }
        answered
    }

    /// All elements of the request.
    pub(super) fn refuse_each(&self, request: &Struct, code: i16) -> Vec<Struct> {
        request.array(self.asked).iter().map(|element| self.refuse(element, code)).collect()
    }

    /// The request as a whole.
    pub(super) fn refuse_all(&self, request: &Struct, code: i16) -> Ruling {
        let answer = Struct::new().with("ErrorCode", code);
        if self.answered.is_empty() {
            return Ruling::Answer(answer);
        }
        Ruling::Answer(answer.with(self.answered, self.refuse_each(request, code)))
    }

    /// Takes those elements out of the request for which `refusal` has an error.
    pub(super) fn sift(&self, request: &mut Struct, refusal: impl FnMut(&Value) -> Option<i16>) -> Ruling {
        let (refused, left) = self.take(request, refusal);
        Ruling::parts(self.answered, refused, left)
    }

    /// Removes refused elements from the request. Returns their answers, and whether any element is left.
    pub(super) fn take(
        &self,
        request: &mut Struct,
        mut refusal: impl FnMut(&Value) -> Option<i16>,
    ) -> (Vec<Struct>, bool) {
        let mut refused = Vec::new();
        let Some(elements) = request.array_mut(self.asked) else { return (refused, true) };
        elements.retain(|element| match refusal(element) {
            Some(code) => {
                refused.push(self.refuse(element, code));
                false
            }
            None => true,
        });
        (refused, !elements.is_empty())
    }
}

/// The name of an element: its own text, or that of a field.
pub(super) fn name<'a>(element: &'a Value, field: &str) -> &'a str {
    match element {
        Value::String(name) => name,
        Value::Struct(fields) => fields.str(field),
        _ => "",
    }
}
