//! JoinGroup goes to the coordinator of the group. The subscription of a consumer has a format of the clients
//! (`ConsumerProtocolSubscription`), which brokers do not read.

use super::{Fail, Route, Rule};
use crate::{cluster::topology::CoordinatorKind::Group, support::error};
use bytes::{Buf, Bytes};
use pointsman_wire::value::{Struct, Value};

/// The answer to a group member after a switch. The new cluster does not know the member; this error saves the client a request to the coordinator.
pub(super) const MEMBER: Fail = Fail::TopLevel(error::NOT_COORDINATOR, error::UNKNOWN_MEMBER_ID);

pub(super) const RULE: Rule = Rule::new(11, Route::Coordinator(Group), MEMBER);

/// Removes the topics and the owned partitions from the subscription of a consumer, if it owns any. The member is then assigned nothing, gives up its
/// partitions, and rejoins without any. `says`: the consumer reports what it owns. If not, both are always removed. Returns whether something was
/// removed.
pub(crate) fn strip_claims(request: &mut Struct, says: bool) -> bool {
    if request.str("ProtocolType") != "consumer" {
        return false;
    }
    let mut claimed = false;
    for protocol in request.structs_mut("Protocols") {
        let bare = protocol.bytes("Metadata").and_then(|m| without_claims(m.clone(), says));
        let Some(bare) = bare else { continue };
        protocol.set("Metadata", Value::Bytes(bare));
        claimed = true;
    }
    claimed
}

/// Whether a joining consumer has positions that one log keeps valid. Topics whose names begin with `__` may have no `logs`.
/// `says`: as for [`strip_claims`].
///
/// Unless the chain `is_whole`, only those in a complete copy count.
pub(crate) fn has_positions(request: &Struct, says: bool, logs: &crate::log::Logs, is_whole: bool) -> bool {
    let is_copied = |topic: &[u8]| {
        let all = str::from_utf8(topic).ok().and_then(|topic| logs.of(topic)).unwrap_or_default();
        all.iter().all(|log| log.is_replicated() && !log.is_scattered())
    };
    let has_log = |topic: &[u8]| str::from_utf8(topic).is_ok_and(|topic| logs.of(topic).is_some());
    let mut subscriptions = request.structs("Protocols").filter_map(|protocol| protocol.bytes("Metadata"));
    request.str("ProtocolType") == "consumer"
        && subscriptions.any(|subscription| {
            without_claims(subscription.clone(), says).is_some()
                && (is_whole || subscribed_topics(subscription).all(is_copied))
                && !subscribed_topics(subscription).any(|topic| topic.starts_with(b"__") && !has_log(topic))
        })
}

/// A subscription without topics and owned partitions. `None`: it owns none and that can be trusted, or its format is
/// unknown.
fn without_claims(subscription: Bytes, says: bool) -> Option<Bytes> {
    let mut rest = subscription;
    let version = rest.try_get_i16().ok()?;
    for _ in 0..rest.try_get_i32().ok()? {
        skip_string(&mut rest)?;
    }
    let from = rest.clone();
    let user_data = usize::try_from(rest.try_get_i32().ok()?).unwrap_or(0);
    skip(&mut rest, user_data)?;
    let user_data = from.slice(..4 + user_data);
    let nothing = 0_i32.to_be_bytes();
    if version < 1 {
        return (!says).then(|| [&version.to_be_bytes()[..], &nothing, &user_data, &rest].concat().into());
    }
    let owned = rest.try_get_i32().ok()?;
    for _ in 0..owned {
        skip_string(&mut rest)?;
        let partitions = usize::try_from(rest.try_get_i32().ok()?).ok()?;
        skip(&mut rest, partitions.checked_mul(4)?)?;
    }
    let parts: [&[u8]; 5] = [&version.to_be_bytes(), &nothing, &user_data, &nothing, &rest];
    (owned > 0 || !says).then(|| parts.concat().into())
}

/// The topics of a `ConsumerProtocolSubscription`, which begins with its version and their number.
pub(crate) fn subscribed_topics(bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    let count = bytes.get(2..).and_then(<[u8]>::first_chunk).map_or(0, |count| u32::from_be_bytes(*count));
    let mut rest = bytes.get(6..).unwrap_or_default();
    (0..count).map_while(move |_| {
        let (len, behind) = rest.split_first_chunk()?;
        let (topic, behind) = behind.split_at_checked(u16::from_be_bytes(*len).into())?;
        rest = behind;
        Some(topic)
    })
}

fn skip_string(rest: &mut Bytes) -> Option<()> {
    let len = usize::try_from(rest.try_get_i16().ok()?).ok()?;
    skip(rest, len)
}

fn skip(rest: &mut Bytes, len: usize) -> Option<()> {
    (rest.len() >= len).then(|| rest.advance(len))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn string(text: &str) -> Vec<u8> {
        [&i16::try_from(text.len()).unwrap().to_be_bytes(), text.as_bytes()].concat()
    }

    fn subscription(version: i16, topics: &[&str], owned: &[(&str, &[i32])], rest: &[u8]) -> Bytes {
        let mut bytes = version.to_be_bytes().to_vec();
        bytes.extend(i32::try_from(topics.len()).unwrap().to_be_bytes());
        topics.iter().for_each(|t| bytes.extend(string(t)));
        bytes.extend([0, 0, 0, 2, 7, 7]);
        if version >= 1 {
            bytes.extend(i32::try_from(owned.len()).unwrap().to_be_bytes());
            for (topic, partitions) in owned {
                bytes.extend(string(topic));
                bytes.extend(i32::try_from(partitions.len()).unwrap().to_be_bytes());
                partitions.iter().for_each(|p| bytes.extend(p.to_be_bytes()));
            }
        }
        bytes.extend(rest);
        bytes.into()
    }

    #[test]
    fn claims_are_taken_out_with_the_topics_and_the_rest_stays() {
        let rest = [0, 0, 0, 9, 0, 1, b'r'];
        for version in 1..=3 {
            let claims = subscription(version, &["a", "bc"], &[("a", &[0, 1]), ("bc", &[2])], &rest);
            assert_eq!(without_claims(claims, true), Some(subscription(version, &[], &[], &rest)));
        }
    }

    #[test]
    fn topics_are_taken_out_of_a_subscription_that_is_not_believed() {
        for version in 0..=3 {
            let silent = subscription(version, &["a", "bc"], &[], &[]);
            assert_eq!(without_claims(silent, false), Some(subscription(version, &[], &[], &[])));
        }
    }

    #[test]
    fn who_claims_nothing_and_what_is_no_subscription_is_left_alone() {
        assert_eq!(without_claims(subscription(0, &["a"], &[], &[]), true), None);
        assert_eq!(without_claims(subscription(3, &["a"], &[], &[0, 0, 0, 9, 0xff, 0xff]), true), None);
        let claims = subscription(1, &["a"], &[("a", &[0, 1])], &[]);
        (0..claims.len())
            .for_each(|cut| assert_eq!(without_claims(claims.slice(..cut), true), None, "cut at {cut}"));
        let mut hostile = claims.to_vec();
        let at = hostile.len() - 12;
        hostile[at..at + 4].copy_from_slice(&i32::MAX.to_be_bytes());
        assert_eq!(without_claims(hostile.into(), true), None);
    }
}
