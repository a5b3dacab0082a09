//! The traffic of a whole fleet, out of `GET /v1/rates`.

use super::model::{Counted, Model, Rates};
use crate::status::{list, text};
use serde_json::Value;
use std::sync::Arc;

/// Replaces the rates and connections of one instance by those of its fleet. An `answer` of null changes no figure.
pub(super) fn apply(answer: &Value, model: &mut Model) {
    let instances = list(&answer["instances"]).len();
    if instances == 0 {
        model.counted = Counted::Instance;
        return;
    }
    model.counted = Counted::Fleet { instances, missing: list(&answer["warnings"]).len() };
    let rows = Arc::make_mut(&mut model.status).get_mut("virtual_clusters").and_then(Value::as_array_mut);
    for row in rows.into_iter().flatten().filter(|row| row.is_object()) {
        if let Some(sums) = list(&answer["virtual_clusters"]).iter().find(|sums| sums["name"] == row["name"])
        {
            row["connections"] = sums["connections"].clone();
            model.rates.insert(text(&sums["name"]).into(), rates(sums));
        }
    }
}

fn rates(sums: &Value) -> Rates {
    let rate = |value: &Value| value.as_f64().unwrap_or(0.0);
    let newest = list(&sums["steps"]).last().unwrap_or(&Value::Null);
    Rates {
        received: rate(&newest[3]),
        sent: rate(&newest[4]),
        requests: rate(&sums["requests_per_s"]),
        accepted: rate(&sums["accepted_per_s"]),
        errors: rate(&sums["errors_per_s"]),
        produce_p99: sums["produce_p99_s"].as_f64(),
    }
}
