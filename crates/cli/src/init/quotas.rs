//! From the quotas of a cluster to `limits`.

use super::draft::Mapping;
use crate::convert::quoted;
use pointsman_control::{access::one_user::UNLIMITED, live::terms::Quota};
use pointsman_core::limits::TRAFFIC_RULES;

const USER: &str = "user";
/// In Kafka's words and in ours.
const SELECTORS: [(&str, &str); 2] = [(USER, "principal"), ("client-id", "client_id")];
const RATES: [(&str, &str); 2] = [("producer_byte_rate", "produce"), ("consumer_byte_rate", "fetch")];
const LONGEST_NAME: usize = 250;

/// Returns the limits, and the quotas that none can express.
pub(super) fn limits(all: &[Quota], has_logins: bool) -> (Vec<String>, Vec<String>) {
    let (mut limits, mut left) = (Vec::new(), Vec::new());
    for quota in all {
        let can_select = limits.len() < TRAFFIC_RULES
            && quota.entity.iter().all(|(kind, name)| {
                SELECTORS.iter().any(|(known, _)| known == kind)
                    && (has_logins || kind != USER)
                    && name.as_ref().is_none_or(|name| is_plain(name))
            });
        let is_taken = |key: &String| can_select && RATES.iter().any(|(known, _)| known == key);
        let entity = quota
            .entity
            .iter()
            .map(|(kind, name)| format!("{kind} {}", name.as_deref().unwrap_or("<default>").escape_debug()));
        let entity = Vec::from_iter(entity).join(" and ");
        left.extend(quota.values.keys().filter(|key| !is_taken(key)).map(|key| format!("{key} of {entity}")));
        let is_for_all_users = can_select
            && has_logins
            && !quota.entity.contains_key(USER)
            && quota.entity.values().any(Option::is_some);
        let is_shadowed = |key: &&String| {
            is_for_all_users
                && is_taken(key)
                && all.iter().any(|of| of.entity.contains_key(USER) && !of.values.contains_key(*key))
        };
        left.extend(
            quota
                .values
                .keys()
                .filter(is_shadowed)
                .map(|key| format!("{key} of {entity}, for users with a quota of their own,")),
        );
        limits.extend(quota.values.keys().any(is_taken).then(|| limit(quota, all)));
    }
    limits.sort();
    (limits, left)
}

/// Whether a selector can mean just this name.
fn is_plain(name: &str) -> bool {
    (1..=LONGEST_NAME).contains(&name.len())
        && !name.starts_with("User:")
        && !name.contains(|c: char| c == '*' || c.is_control())
}

/// Kafka looks each rate up by itself, and Pointsman takes one limit. So that gets the rates of the quotas behind it.
fn limit(quota: &Quota, all: &[Quota]) -> String {
    let covers = |other: &&Quota| {
        other.entity.iter().all(|(kind, name)| {
            quota.entity.get(kind).is_some_and(|own| name.is_none() || name == own)
                || (name.is_none() && kind != "ip")
        })
    };
    let rank = |other: &&Quota| SELECTORS.map(|(kind, _)| other.entity.get(kind).map(Option::is_some));
    let mut limit = Mapping::default();
    for (kind, key) in SELECTORS {
        limit = limit.with(key, quota.entity.get(kind).map(|name| quoted(name.as_deref().unwrap_or("*"))));
    }
    for (rate, key) in RATES {
        let source =
            all.iter().filter(covers).filter(|other| other.values.contains_key(rate)).max_by_key(rank);
        limit = limit.with(key, source.map(|of| format!("{:.0}B/s", of.values[rate].clamp(1.0, UNLIMITED))));
    }
    limit.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn quota(kind: &str, name: Option<&str>, key: &str, value: f64) -> Quota {
        Quota { entity: [(kind.into(), name.map(Into::into))].into(), values: [(key.into(), value)].into() }
    }

    #[test]
    fn a_limit_has_the_rates_of_its_defaults_and_the_rest_is_named() {
        let all = [
            quota(USER, Some("alice"), "producer_byte_rate", 1_000.0),
            quota(USER, None, "consumer_byte_rate", 5_000.0),
            quota(USER, Some("bob"), "request_percentage", 50.0),
            quota("client-id", Some("a*"), "producer_byte_rate", 1.0),
        ];

        let (taken, left) = limits(&all, true);

        assert_eq!(taken[1..], ["{ principal: alice, produce: 1000B/s, fetch: 5000B/s }"]);
        assert_eq!(left, ["request_percentage of user bob", "producer_byte_rate of client-id a*"]);
        assert_eq!(limits(&all, false).1.len(), all.len());
    }

    #[test]
    fn a_quota_that_the_limit_of_a_user_would_hide_is_named() {
        let all = [
            quota(USER, None, "consumer_byte_rate", 5.0),
            quota("client-id", Some("batch"), "producer_byte_rate", 1.0),
        ];
        assert_eq!(
            limits(&all, true).1,
            ["producer_byte_rate of client-id batch, for users with a quota of their own,"]
        );
    }
}
