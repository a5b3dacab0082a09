//! Every request is answered, in order, or its connection closed: whatever brokers and switches do meanwhile, and whatever bytes come.

use crate::{
    bodies::{fetch, good, list_offsets, metadata, produce, with_data},
    harness::{MS, Rig, Sent},
    ids::by_id,
    share::{self, SHARE_FETCH, SHARE_SESSION_NOT_FOUND},
};
use pointsman_core::{rules, session::Peer};
use pointsman_wire::{
    sample::sample,
    schema::Field,
    tables,
    value::{self, Struct, Value},
};
use std::time::Duration;
use uuid::Uuid;

const SEEDS: u64 = 500;
/// Look-ups, retries and held answers are over after so many seconds.
const ROUNDS: usize = 12;
const STEPS: usize = 60;

/// A generator of random numbers (splitmix64), the same for the same seed.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        usize::try_from((z ^ (z >> 31)) % bound as u64).expect("small")
    }
}

type Event = fn(&mut Rig);

/// What may happen to the virtual cluster, in order; afterwards some cluster serves, or none.
const SWITCHES: [&[Event]; 7] = [
    &[],
    &[Rig::switch],
    &[Rig::fence, Rig::switch, Rig::switch_back],
    &[Rig::fence, Rig::no_cluster, Rig::switch],
    &[Rig::no_cluster],
    &[Rig::fence_produces, |rig| rig.drain(false), |rig| rig.drain(true), Rig::fence_consumers, Rig::follow],
    &[Rig::fence_produces, |rig| rig.drain(true), Rig::interrupt, Rig::switch_back],
];

/// One client connection, and what its brokers have not answered yet.
struct Play {
    rig: Rig,
    random: Random,
    open: Vec<Sent>,
    asked: Vec<i32>,
    answered: Vec<i32>,
    /// For whoever looks into a failure.
    history: Vec<String>,
}

impl Play {
    fn step(&mut self) {
        match self.random.below(12) {
            0..=5 => self.ask(),
            6..=9 => self.answer(),
            10 => self.fail(),
            _ => self.rig.wait(100 * MS),
        }
        self.look();
    }

    /// Takes in what came out of the session.
    fn look(&mut self) {
        self.open.extend(self.rig.sent().into_iter().filter(|sent| sent.answered));
        let ended = std::mem::take(&mut self.rig.ended);
        self.open.retain(|sent| !ended.contains(&sent.to));
        self.answered.extend(self.rig.replies().iter().map(|reply| reply.correlation));
    }

    fn ask(&mut self) {
        if !self.rig.session.accepts() {
            return;
        }
        let [first, second] = [0, 0].map(|_| i32::try_from(self.random.below(3)).expect("small"));
        let (orders, lines) = ([first], [second]);
        let all = [("orders", &orders[..]), ("lines", &lines[..])];
        let places = &all[self.random.below(2)..];
        let group = ["g1", "g2"][self.random.below(2)];
        let member = Struct::new().with("GroupId", group).with("MemberId", "m");
        let transaction = Struct::new().with("TransactionalId", "tx").with("ProducerId", 7);
        let (key, version, body) = match self.random.below(16) {
            0 => (0, 9, produce(places, -1, None)),
            1 => (0, 9, produce(places, -1, Some((7, 0, first)))),
            2 => {
                let silent = self.rig.ask(0, 9, &produce(places, 0, None));
                self.history.push(format!("{silent}: api key 0 without acks, {places:?}"));
                return;
            }
            3 => (1, 11, fetch(places)),
            4 => (1, 12, fetch(places).with("MinBytes", 0)),
            5 => (2, 5, list_offsets(places)),
            6 => (3, 9, metadata()),
            7 => (11, 5, member.with("ProtocolType", "consumer")),
            8 => (12, 4, member),
            9 => (16, 4, Struct::new()),
            10 => (1, 16, by_id(fetch(places), "Topics", "Topic", self.rig.virtual_id("orders"))),
            11 => (22, 4, transaction.with("TransactionTimeoutMs", 60_000)),
            12 => (26, 3, transaction.with("Committed", second == 0)),
            13 => (68, 0, member.with("MemberEpoch", first - 1)),
            14 => {
                let places = [("orders", first, false), ("lines", second, false)];
                (SHARE_FETCH.0, SHARE_FETCH.1, share::request(&self.rig, 0, &places, &[]))
            }
            _ => (18, 3, Struct::new()),
        };
        let correlation = self.rig.ask(key, version, &body);
        self.history.push(format!("{correlation}: api key {key}, {places:?}"));
        self.asked.push(correlation);
    }

    /// A broker answers the next request that it got on a connection.
    fn answer(&mut self) {
        if self.open.is_empty() {
            return;
        }
        let to = self.open[self.random.below(self.open.len())].to;
        let first = self.open.iter().position(|sent| sent.to == to).expect("one is there");
        let sent = self.open.remove(first);
        let body = match sent.key {
            1 if sent.version > 12 && self.random.below(2) == 0 => {
                // The topic was made a moment ago.
                by_id(good(&sent), "Responses", "Topic", Uuid::from_u128(7))
            }
            1 if self.random.below(2) == 0 => with_data(&sent, 3),
            78 if self.random.below(3) == 0 => Struct::new().with("ErrorCode", SHARE_SESSION_NOT_FOUND),
            10 => coordinator(&sent),
            _ => good(&sent),
        };
        self.history.push(format!("{to:?} answers api key {}", sent.key));
        self.rig.answer(&sent, &body);
    }

    /// A connection to a broker ends, perhaps before all of it has left.
    fn fail(&mut self) {
        let peers: Vec<Peer> = self.open.iter().map(|sent| sent.to).collect();
        let active = |peer: &&Peer| peer.since == self.rig.peer(0).since;
        let Some(peer) = peers.iter().find(active).copied() else { return };
        let pending = peers.iter().filter(|other| **other == peer).count();
        self.open.retain(|sent| sent.to != peer);
        let unsent = self.random.below(pending + 1);
        self.history.push(format!("{peer:?} goes away, {unsent} of {pending} requests have not left"));
        self.rig.fail(peer.node, unsent);
    }
}

fn coordinator(sent: &Sent) -> Struct {
    let place = |key: &Value| {
        let at = Struct::new().with("Key", key.clone()).with("NodeId", 2);
        at.with("Host", "primary-2.internal").with("Port", 9002)
    };
    let keys = sent.body.array("CoordinatorKeys").iter().map(place).collect::<Vec<_>>();
    Struct::new().with("Coordinators", keys)
}

fn play(seed: u64) {
    let (rig, mut random) = (Rig::new(), Random(seed));
    let mut events = SWITCHES[random.below(SWITCHES.len())].iter();
    let mut play =
        Play { rig, random, open: Vec::new(), asked: Vec::new(), answered: Vec::new(), history: Vec::new() };
    for step in 0..STEPS {
        if play.rig.close.is_some() {
            break;
        }
        play.step();
        if step % 10 == 9
            && play.rig.close.is_none()
            && let Some(event) = events.next()
        {
            event(&mut play.rig);
            play.history.push("the next event of a switch".into());
            play.look();
        }
    }
    // Nothing happens any more, and brokers answer.
    for _ in 0..ROUNDS {
        while play.rig.close.is_none() && !play.open.is_empty() {
            play.answer();
            play.look();
        }
        if play.rig.close.is_none() {
            play.rig.wait(Duration::from_secs(1));
            play.look();
        }
    }
    let Play { rig, asked, answered, history, .. } = play;
    assert!(asked.starts_with(&answered), "seed {seed}: {answered:?} of {asked:?}: {history:#?}");
    match &rig.close {
        Some(close) => assert!(!close.detail.contains("nothing will answer"), "seed {seed}: {close:?}"),
        None => assert_eq!(answered, asked, "seed {seed}: {history:#?}"),
    }
}

#[test]
fn whatever_happens_every_request_is_answered_in_order_or_the_connection_closed() {
    (0..SEEDS).for_each(play);
}

/// Answers everything that leaves, with `answer`, until nothing is open. Returns whether the client has its due.
fn is_settled(rig: &mut Rig, mut answer: impl FnMut(&Sent) -> Vec<u8>) -> bool {
    for _ in 0..ROUNDS {
        for sent in rig.sent().into_iter().filter(|s| s.answered) {
            if rig.close.is_none() {
                rig.respond(sent.to, &answer(&sent));
            }
        }
        if rig.close.is_some() || rig.session.in_flight() == 0 {
            return true;
        }
        rig.wait(Duration::from_secs(1));
    }
    false
}

fn filled(sent: &Sent) -> Vec<u8> {
    let message = tables::response(sent.key, sent.version).expect("offered");
    // Errors would be tried again.
    let mut no_error = |_: &str, field: &Field| field.name.ends_with("ErrorCode").then(|| Value::from(0));
    let body = sample(message, sent.version, &mut no_error);
    value::encode_response(sent.key, sent.version, sent.correlation, &body).expect("encodes")
}

#[test]
fn requests_and_answers_with_a_flipped_byte_are_answered_or_end_the_connection() {
    let mut random = Random(0xf11b);
    for (key, (_, version)) in rules::ours().apis {
        let message = tables::request(key, version).expect("offered");
        let mut topics = ["orders", "lines"].into_iter().cycle();
        let body = sample(message, version, &mut |_, field| match field.name {
            "ReplicaId" | "Acks" => Some(Value::from(-1)),
            "Name" | "TopicName" | "Topic" => topics.next().map(Value::from),
            "Index" | "Partition" | "PartitionIndex" => Some(Value::from(0)),
            _ => None,
        });
        let Ok(frame) = value::encode_request(key, version, 1, Some("client"), &body) else { continue };
        for round in 0..40 {
            let (mut request, in_request) = (frame.clone(), round % 2 == 0);
            if in_request {
                request[12 + random.below(frame.len() - 12)] ^= 1 << random.below(8);
            }
            let mut rig = Rig::new();
            rig.provokes_bad_response = !in_request;
            rig.feed(&request);
            let settled = is_settled(&mut rig, |sent| {
                let mut answer = filled(sent);
                let at = 8 + random.below(answer.len() - 7);
                if let Some(byte) = answer.get_mut(at).filter(|_| !in_request) {
                    *byte ^= 1 << random.below(8);
                }
                answer
            });
            assert!(settled, "api key {key} version {version}, round {round}");
        }
    }
}
