//! The ACLs and client quotas of the clusters. An ACL for one topic is on that topic's chain. All other ACLs and all quotas are on every chain.
//!
//! A change that fails on one chain is reported as failed and stays on the others. It can be repeated.

use super::{Answers, Asked, NO_CLUSTER, NO_ROUTE, Next, Then, keep, lists};
use crate::{limits, snapshot::ChainIndex, support::error};
use pointsman_wire::{ApiKey, value::Struct};
use std::collections::BTreeMap;

const TOPIC: i64 = 2;
const LITERAL: i64 = 3;
const DESCRIBE_ACLS: ApiKey = ApiKey(29);

/// Whether a resource of an ACL, or a filter, concerns a chain. Version 0 has no pattern types.
fn belongs(asked: &Asked, chain: ChainIndex, of: &Struct, [kind, name, pattern]: [&str; 3]) -> bool {
    let is_literal_topic = of.int(kind) == TOPIC && of.get(pattern).as_int().unwrap_or(LITERAL) == LITERAL;
    of.opt_str(name)
        .filter(|name| is_literal_topic && *name != "*")
        .is_none_or(|topic| asked.shows(chain, topic))
}

/// Whether a resource has the pattern type that a filter without a name asks for. A renamed cluster lists all types.
fn has_pattern_type(filter: &Struct, resource: &Struct) -> bool {
    let wanted = filter.int("PatternTypeFilter");
    wanted < LITERAL
        || !filter.get("ResourceNameFilter").is_null()
        || resource.get("PatternType").as_int().unwrap_or(LITERAL) == wanted
}

const CREATION: [&str; 3] = ["ResourceType", "ResourceName", "ResourcePatternType"];
const RESOURCE: [&str; 3] = ["ResourceType", "ResourceName", "PatternType"];
const FILTER: [&str; 3] = ["ResourceTypeFilter", "ResourceNameFilter", "PatternTypeFilter"];

fn result(code: i16, text: Option<&str>) -> Struct {
    Struct::new().with("ErrorCode", code).with("ErrorMessage", text)
}

/// The first error stays. `answer`: `None` if the chain gave none.
fn note_error(into: &mut Struct, answer: Option<&Struct>) {
    if into.int("ErrorCode") == 0 {
        into.set("ErrorCode", answer.map_or(error::BROKER_NOT_AVAILABLE, |answer| answer.i16("ErrorCode")));
        into.set("ErrorMessage", answer.map_or(Some(NO_CLUSTER), |answer| answer.opt_str("ErrorMessage")));
    }
}

/// A text that is the same for structures whose `fields` are the same.
fn key(of: &Struct, fields: &[&str]) -> String {
    fields.iter().map(|name| format!("{:?}", of.get(name))).collect::<Vec<_>>().join(" ")
}

fn acl_key(acl: &Struct) -> String {
    key(acl, &RESOURCE) + &key(acl, &["Principal", "Host", "Operation", "PermissionType"])
}

pub(super) fn describe(asked: &Asked, request: Struct) -> Next {
    let (of, filter) = (asked.clone(), request.clone());
    lists::every(asked, request, move |mut answers| {
        for (chain, answer) in of.chains().zip(&mut answers) {
            answer.iter_mut().for_each(|answer| {
                keep(answer, "Resources", |r| {
                    belongs(&of, chain, r, RESOURCE) && has_pattern_type(&filter, r)
                });
            });
        }
        let answer = lists::listed(answers, "Resources");
        let mut resources: BTreeMap<String, Struct> = BTreeMap::new();
        for resource in answer.structs("Resources") {
            let known = resources.entry(key(resource, &RESOURCE)).or_insert_with(|| resource.clone());
            known.set("Acls", [known.array("Acls"), resource.array("Acls")].concat());
            lists::unique(known, "Acls", acl_key);
        }
        answer.with("Resources", resources.into_values().collect::<Vec<_>>())
    })
}

/// Sends each chain its entries in the first of the two arrays. The second has their results in the same order; each is added to the result
/// with the entry's number.
fn change(
    asked: &Asked,
    [entries, answered]: [&'static str; 2],
    by_chain: BTreeMap<ChainIndex, Vec<(usize, Struct)>>,
    mut results: Vec<Struct>,
) -> Next {
    let (mut calls, mut numbers) = (Vec::new(), Vec::new());
    for (chain, own) in by_chain.into_iter().filter(|(_, own)| !own.is_empty()) {
        let (own_numbers, own): (Vec<usize>, Vec<Struct>) = own.into_iter().unzip();
        calls.push(asked.call(chain, Struct::new().with(entries, own)));
        numbers.push(own_numbers);
    }
    let then = move |answers: Answers| {
        for (numbers, answer) in numbers.into_iter().zip(&answers) {
            let mut theirs = answer.iter().flat_map(|answer| answer.structs(answered));
            for number in numbers {
                let their = theirs.next();
                note_error(&mut results[number], their);
                if let Some((all, their)) = results[number].array_mut("MatchingAcls").zip(their) {
                    all.extend_from_slice(their.array("MatchingAcls"));
                }
            }
        }
        for result in &mut results {
            lists::failures_first(result, "MatchingAcls");
            lists::unique(result, "MatchingAcls", acl_key);
        }
        Next::Answer(Struct::new().with(answered, results))
    };
    Next::Ask(calls, Then::new(then))
}

#[expect(clippy::needless_pass_by_value, reason = "the table has one type of functions")]
pub(super) fn create(asked: &Asked, request: Struct) -> Next {
    let mut by_chain: BTreeMap<ChainIndex, Vec<(usize, Struct)>> = BTreeMap::new();
    let mut results = vec![result(error::INVALID_REQUEST, Some(NO_ROUTE)); request.array("Creations").len()];
    for (number, acl) in request.structs("Creations").enumerate() {
        for chain in asked.chains().filter(|chain| belongs(asked, *chain, acl, CREATION)) {
            by_chain.entry(chain).or_default().push((number, acl.clone()));
            results[number] = result(0, None);
        }
    }
    change(asked, ["Creations", "Results"], by_chain, results)
}

/// A filter may match ACLs of topics that clients do not see. So the matches are listed first, and the visible ones are deleted one by one.
#[expect(clippy::needless_pass_by_value, reason = "the table has one type of functions")]
pub(super) fn delete(asked: &Asked, request: Struct) -> Next {
    let count = request.array("Filters").len();
    if count > limits::MESH_ACL_FILTERS {
        let text = format!("a request to a mesh may have {} filters at most", limits::MESH_ACL_FILTERS);
        return Next::Answer(
            Struct::new().with("FilterResults", vec![result(error::INVALID_REQUEST, Some(&text)); count]),
        );
    }
    let (mut calls, mut called) = (Vec::new(), Vec::new());
    for (number, filter) in request.structs("Filters").enumerate() {
        for chain in asked.chains().filter(|chain| belongs(asked, *chain, filter, FILTER)) {
            calls.push(asked.call_api(chain, DESCRIBE_ACLS, i16::MAX, filter.clone()));
            called.push((number, chain, filter.clone()));
        }
    }
    let asked = asked.clone();
    let then = move |answers: Answers| {
        let mut results = vec![result(0, None).with("MatchingAcls", Vec::<Struct>::new()); count];
        let mut by_chain: BTreeMap<ChainIndex, Vec<(usize, Struct)>> = BTreeMap::new();
        for ((number, chain, filter), answer) in called.into_iter().zip(&answers) {
            note_error(&mut results[number], answer.as_ref());
            let resources = answer.iter().flat_map(|answer| answer.structs("Resources"));
            let resources = resources.filter(|resource| has_pattern_type(&filter, resource));
            for resource in resources.filter(|resource| belongs(&asked, chain, resource, RESOURCE)) {
                let filters = resource.structs("Acls").map(|acl| (number, exact_filter(resource, acl)));
                by_chain.entry(chain).or_default().extend(filters);
            }
        }
        change(&asked, ["Filters", "FilterResults"], by_chain, results)
    };
    Next::Ask(calls, Then::new(then))
}

fn exact_filter(resource: &Struct, acl: &Struct) -> Struct {
    let filter =
        acl.clone().with("PrincipalFilter", acl.str("Principal")).with("HostFilter", acl.str("Host"));
    FILTER
        .into_iter()
        .zip(RESOURCE)
        .fold(filter, |filter, (to, from)| filter.with(to, resource.get(from).clone()))
}

/// Brokers list the parts of an entity in any order.
fn entity_key(entry: &Struct) -> String {
    let mut parts: Vec<String> =
        entry.structs("Entity").map(|part| key(part, &["EntityType", "EntityName"])).collect();
    parts.sort();
    parts.concat()
}

/// Where clusters differ, the first chain that has quotas for an entity counts.
pub(super) fn describe_quotas(asked: &Asked, request: Struct) -> Next {
    lists::every(asked, request, |answers| {
        let mut answer = lists::listed(answers, "Entries");
        lists::unique(&mut answer, "Entries", entity_key);
        answer
    })
}

pub(super) fn alter_quotas(asked: &Asked, request: Struct) -> Next {
    let unanswered = |entry: &Struct| {
        result(error::BROKER_NOT_AVAILABLE, Some(NO_CLUSTER)).with("Entity", entry.get("Entity").clone())
    };
    let unanswered =
        Struct::new().with("Entries", request.structs("Entries").map(unanswered).collect::<Vec<_>>());
    lists::every(asked, request, move |answers| {
        let answers = answers.into_iter().map(|answer| answer.or_else(|| Some(unanswered.clone())));
        let mut answer = lists::listed(answers.collect(), "Entries");
        lists::failures_first(&mut answer, "Entries");
        lists::unique(&mut answer, "Entries", entity_key);
        answer
    })
}
