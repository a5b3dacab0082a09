//! ShareFetch and ShareAcknowledge (KIP-932). The client has one share session on its connection, and each chain has one for its own
//! partitions. A chain that loses its session gets a new one, and the others keep theirs with the records that they have acquired.

use super::{Answers, Asked, Call, Next, Then, by_topic_id, join, partitions_by_id};
use crate::{
    access::acl::Rights, groups::cross_chain::member::Partitions, limits, snapshot::ChainIndex,
    support::error,
};
use pointsman_wire::{
    ApiKey,
    value::{Struct, Value},
};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// The epochs of the requests that open and close a session.
const OPEN: i32 = 0;
const CLOSE: i32 = -1;
/// `ShareAcquireMode` of a client that takes no more records than it asks for (KIP-1206).
const RECORD_LIMIT: i64 = 1;
/// How long each of several chains may wait for records, because the response waits for the slowest. It is 0 while records come, and
/// grows with each empty response.
const WAIT_MS: i64 = 25;

/// The share session of a client connection.
#[derive(Debug, Clone, Default)]
pub(crate) struct ShareCell(Arc<Mutex<Option<ShareSession>>>);

#[derive(Debug, Default)]
struct ShareSession {
    /// Group and member.
    owner: [String; 2],
    /// The rights by which its partitions were admitted.
    rights: Option<Arc<Rights>>,
    /// The epoch of the client's next request.
    epoch: i32,
    chains: BTreeMap<ChainIndex, ChainSession>,
    /// Fetches without records, in a row.
    empty_responses: u32,
}

#[derive(Debug, Default)]
struct ChainSession {
    /// The epoch of the next request to the chain.
    epoch: i32,
    partitions: Partitions,
}

/// What a request says about one chain.
#[derive(Default)]
struct Part {
    named: BTreeMap<([u8; 16], i32), Struct>,
    forgotten: Partitions,
}

impl ShareCell {
    fn lock(&self) -> MutexGuard<'_, Option<ShareSession>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn begin(&self, asked: &Asked, mut request: Struct) -> Next {
        let mut cell = self.lock();
        let (mut parts, unknown) = take_parts(asked, &mut request);
        let session = match enter(&mut cell, asked, &request, &mut parts) {
            Ok(session) => session,
            Err(code) => return Next::Answer(Struct::new().with("ErrorCode", code)),
        };
        let closes = request.i32("ShareSessionEpoch") == CLOSE;
        let mut refused = failed(&unknown, error::UNKNOWN_TOPIC_ID);
        let (mut calls, mut concerned) = (Vec::new(), Vec::new());
        for (chain, part) in parts {
            let of_chain = session.chains.entry(chain).or_default();
            let mut partitions: Partitions = part.named.keys().copied().collect();
            if asked.key == ApiKey::SHARE_FETCH {
                partitions.extend(&of_chain.partitions);
            }
            // Records of a lost session cannot be acknowledged. They are delivered again.
            if of_chain.epoch == OPEN && (closes || asked.key != ApiKey::SHARE_FETCH || part.acknowledges()) {
                refused.extend(failed(&partitions, error::NOT_LEADER_OR_FOLLOWER));
            } else {
                calls.push(asked.call(chain, of_chain.request(&request, part)));
                concerned.push((chain, partitions));
            }
        }
        session.divide_limits(&mut calls);
        session.empty_responses =
            session.empty_responses.saturating_add((asked.key == ApiKey::SHARE_FETCH).into());
        if closes {
            *cell = None;
        }
        let cell = self.clone();
        Next::Ask(calls, Then::new(move |answers| Next::Answer(cell.merge(&concerned, answers, refused))))
    }

    fn merge(
        &self,
        concerned: &[(ChainIndex, Partitions)],
        answers: Answers,
        mut refused: Vec<Struct>,
    ) -> Struct {
        let mut cell = self.lock();
        let (mut served, mut endpoints) = (Vec::new(), BTreeMap::new());
        for ((chain, partitions), answer) in concerned.iter().zip(answers) {
            let answer =
                answer.unwrap_or_else(|| Struct::new().with("ErrorCode", error::SHARE_SESSION_NOT_FOUND));
            match answer.i16("ErrorCode") {
                0 => {
                    endpoints.extend(
                        answer.structs("NodeEndpoints").map(|node| (node.int("NodeId"), node.clone())),
                    );
                    served.push(answer);
                }
                error::SHARE_SESSION_NOT_FOUND
                | error::INVALID_SHARE_SESSION_EPOCH
                | error::SHARE_SESSION_LIMIT_REACHED => {
                    refused.extend(failed(partitions, error::NOT_LEADER_OR_FOLLOWER));
                    if let Some(lost) = cell.as_mut().and_then(|session| session.chains.get_mut(chain)) {
                        lost.epoch = OPEN;
                    }
                }
                _ => {
                    *cell = None;
                    return answer;
                }
            }
        }
        let lock_timeout =
            served.iter().map(|answer| answer.int("AcquisitionLockTimeoutMs")).filter(|ms| *ms > 0).min();
        served.push(Struct::new().with("Responses", refused));
        let answer = join(served, "Responses");
        let partitions = answer.structs("Responses").flat_map(|topic| topic.structs("Partitions"));
        let acquired: usize = partitions.map(|partition| partition.array("AcquiredRecords").len()).sum();
        if let Some(session) = cell.as_mut().filter(|_| acquired > 0) {
            session.empty_responses = 0;
        }
        let endpoints: Vec<Struct> = endpoints.into_values().collect();
        answer.with("NodeEndpoints", endpoints).with("AcquisitionLockTimeoutMs", lock_timeout.unwrap_or(0))
    }
}

/// Takes the partitions out of a request: by chain, and those of unknown topics.
fn take_parts(asked: &Asked, request: &mut Struct) -> (BTreeMap<ChainIndex, Part>, Partitions) {
    let (mut parts, mut unknown) = (BTreeMap::<ChainIndex, Part>::new(), Partitions::new());
    for topic in request.structs("Topics") {
        let id = topic.uuid("TopicId");
        let named = topic.structs("Partitions").map(|p| ((id, p.i32("PartitionIndex")), p.clone()));
        match asked.chain_of_id(id) {
            Some(chain) => parts.entry(chain).or_default().named.extend(named),
            None => unknown.extend(named.map(|(partition, _)| partition)),
        }
    }
    for partition in partitions_by_id(request, "ForgottenTopicsData") {
        if let Some(chain) = asked.chain_of_id(partition.0) {
            parts.entry(chain).or_default().forgotten.insert(partition);
        }
    }
    request.remove("Topics");
    request.remove("ForgottenTopicsData");
    (parts, unknown)
}

/// Applies a request to its session, and adds a part for each chain that it concerns without naming it.
fn enter<'a>(
    cell: &'a mut Option<ShareSession>,
    asked: &Asked,
    request: &Struct,
    parts: &mut BTreeMap<ChainIndex, Part>,
) -> Result<&'a mut ShareSession, i16> {
    let owner = ["GroupId", "MemberId"].map(|name| request.str(name).to_owned());
    let (epoch, fetches) = (request.i32("ShareSessionEpoch"), asked.key == ApiKey::SHARE_FETCH);
    match epoch {
        OPEN if !fetches => return Err(error::INVALID_SHARE_SESSION_EPOCH),
        OPEN if parts.values().any(Part::acknowledges) => return Err(error::INVALID_REQUEST),
        OPEN => {
            *cell = Some(ShareSession {
                owner: owner.clone(),
                rights: asked.rights.clone(),
                ..ShareSession::default()
            });
        }
        _ => {}
    }
    let session = cell.as_mut().filter(|session| session.owner == owner && session.is_valid(asked));
    let session = session.ok_or(error::SHARE_SESSION_NOT_FOUND)?;
    if epoch != CLOSE && epoch != session.epoch {
        return Err(error::INVALID_SHARE_SESSION_EPOCH);
    }
    let sizes = session.chains.values().map(|chain| chain.partitions.len());
    if sizes.chain(parts.values().map(|part| part.named.len())).sum::<usize>() > limits::SHARE_PARTITIONS {
        return Err(error::SHARE_SESSION_LIMIT_REACHED);
    }
    session.epoch = next(session.epoch);
    for (chain, part) in parts.iter().filter(|_| fetches) {
        let partitions = &mut session.chains.entry(*chain).or_default().partitions;
        partitions.extend(part.named.keys());
        partitions.retain(|partition| !part.forgotten.contains(partition));
    }
    for (chain, of_chain) in &session.chains {
        if epoch == CLOSE || (fetches && !of_chain.partitions.is_empty()) {
            parts.entry(*chain).or_default();
        }
    }
    Ok(session)
}

impl ShareSession {
    /// After a change of the client's rights it has to name its partitions again.
    fn is_valid(&self, asked: &Asked) -> bool {
        self.rights.as_ref().map(Arc::as_ptr) == asked.rights.as_ref().map(Arc::as_ptr)
    }

    /// Divides the time and the bytes of a fetch among several chains. With a strict record limit they take turns.
    fn divide_limits(&self, calls: &mut [Call]) {
        let Ok(count @ 2..) = i64::try_from(calls.len()) else { return };
        for (number, Call { body, .. }) in (0..).zip(calls) {
            body.set(
                "MaxWaitMs",
                body.int("MaxWaitMs").min(WAIT_MS * ((1 << self.empty_responses.min(16)) - 1)),
            );
            body.set("MaxBytes", body.int("MaxBytes").min(limits::SPLIT_FETCH.into()) / count);
            // Not by the epoch alone: brokers of a chain take turns by theirs, and some would never get one.
            let turn = (i64::from(self.epoch) * 0x9e37_79b9) >> 16;
            if body.int("ShareAcquireMode") == RECORD_LIMIT && number != turn % count {
                for limit in ["MaxWaitMs", "MinBytes", "MaxBytes", "MaxRecords", "BatchSize"] {
                    body.set(limit, 0);
                }
            }
        }
    }
}

impl ChainSession {
    fn request(&mut self, request: &Struct, mut part: Part) -> Struct {
        if self.epoch == OPEN {
            let named = |index: i32| Struct::new().with("PartitionIndex", index);
            let named = self.partitions.iter().map(|partition| (*partition, named(partition.1))).collect();
            part = Part { named, forgotten: Partitions::new() };
        }
        let epoch = if request.i32("ShareSessionEpoch") == CLOSE { CLOSE } else { self.epoch };
        self.epoch = next(self.epoch);
        let named = part.named.into_iter().map(|((topic, _), partition)| (topic, partition.into()));
        let forgotten = part.forgotten.into_iter().map(|(topic, index)| (topic, index.into()));
        request
            .clone()
            .with("ShareSessionEpoch", epoch)
            .with("Topics", by_topic_id(named.collect()))
            .with("ForgottenTopicsData", by_topic_id(forgotten.collect()))
    }
}

impl Part {
    fn acknowledges(&self) -> bool {
        self.named.values().any(|partition| !partition.array("AcknowledgementBatches").is_empty())
    }
}

fn next(epoch: i32) -> i32 {
    epoch.checked_add(1).unwrap_or(1)
}

fn failed(partitions: &Partitions, code: i16) -> Vec<Struct> {
    let leader = Struct::new().with("LeaderId", -1).with("LeaderEpoch", -1);
    let entry = Struct::new()
        .with("ErrorCode", code)
        .with("AcknowledgeErrorCode", code)
        .with("CurrentLeader", leader);
    let entry = |index: i32| Value::from(entry.clone().with("PartitionIndex", index));
    by_topic_id(partitions.iter().map(|(topic, index)| (*topic, entry(*index))).collect())
}
