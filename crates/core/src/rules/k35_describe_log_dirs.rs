//! DescribeLogDirs: the directories of the broker that the addressed slot stands for, and of no other.

use super::{Fail, Route, Rule};
use crate::support::error;
use pointsman_wire::value::Struct;

pub(super) const RULE: Rule = Rule::new(35, Route::Slot(refusal), Fail::Replay);

/// The answer when it is not known which broker is meant: up to version 2 an empty one alone says that it is refused. Or when that
/// broker cannot be reached: an error of its directories, beside which tools still show those of other brokers.
fn refusal(_: &Struct, code: i16) -> Struct {
    match code {
        error::BROKER_NOT_AVAILABLE => {
            Struct::new().with("Results", vec![Struct::new().with("ErrorCode", code)])
        }
        _ => Struct::new().with("ErrorCode", code),
    }
}
