//! What a peer sends: the same frames however they arrive, and no message gives a permit beyond the usual length.

use crate::rng::Rng;
use bytes::{Bytes, BytesMut};
use pointsman_core::{
    Now,
    config::{Decide, OnStateLoss},
    fleet::{
        Leader, Member, Peer, PeerId, Report, Roster, View,
        channel::{Ask, Message, TooLong, Versions, frame, take_frame},
    },
    limits::{FAILSAFE_TIMEOUT, FLEET_PERMIT},
};

const NOW: Now = Now::from_secs(5);
const SENDER: PeerId = PeerId(1);

pub(super) fn run(data: &[u8]) {
    let whole = read(data, usize::MAX);
    assert_eq!(read(data, 1 + data.len() % 7), whole);
    let again: Vec<u8> = whole.0.iter().flat_map(|content| frame(content).expect("it was a frame")).collect();
    assert!(data.starts_with(&again));
    let mut member = without_etcd();
    for message in whole.0.iter().filter_map(|content| Message::parse(content)) {
        assert_eq!(Message::parse(&encode(&message)).as_ref(), Some(&message));
        match message {
            Message::Ask(ask) => _ = member.failsafe.vouch(SENDER, ask),
            Message::Vouch(ask) => member.failsafe.on_vouch(SENDER, ask),
            Message::Goodbye(needed) => member.failsafe.on_goodbye(SENDER, needed),
            Message::Lost(clusters) => member.on_lost(SENDER, clusters),
            _ => {}
        }
        assert!(member.serves_until() <= NOW + FLEET_PERMIT);
    }
}

fn read(data: &[u8], piece: usize) -> (Vec<Bytes>, Option<TooLong>) {
    let (mut received, mut frames) = (BytesMut::new(), Vec::new());
    for piece in data.chunks(piece) {
        received.extend_from_slice(piece);
        while let Some(next) = take_frame(&mut received).transpose() {
            match next {
                Ok(content) => frames.push(content),
                Err(error) => return (frames, Some(error)),
            }
        }
        assert!(received.capacity() <= 4 * data.len() + 64, "memory for bytes that have not come");
    }
    (frames, None)
}

/// One of two members, which has just asked the other.
fn without_etcd() -> Member {
    let failsafe_timeout = Some(FAILSAFE_TIMEOUT);
    let peers = [0, 1].map(|id| Peer {
        name: id.to_string().into(),
        id: PeerId(id),
        failsafe_timeout,
        ..Peer::default()
    });
    let mut member = Member::new("0".into(), Decide::Majority, OnStateLoss::Fence, Now::ZERO)
        .with_peer(Some(peers[0].clone()));
    let view = View {
        leader: Some(Leader { instance: "0".into(), election: 1 }),
        roster: Roster { version: 1, members: peers.to_vec(), unknown: None },
        instances: peers
            .map(|peer| (peer.name.clone(), Report { peer: Some(peer), ..Report::default() }))
            .into(),
        ..View::default()
    };
    member.on_view(view, Now::ZERO, Now::ZERO);
    member.tick(NOW);
    assert!(member.failsafe.ask().is_some());
    member
}

fn encode(message: &Message) -> Vec<u8> {
    serde_json::to_vec(message).expect("JSON")
}

pub(super) fn make(rng: &mut Rng) -> Vec<u8> {
    (0..=rng.below(4)).flat_map(|_| frame(&encode(&message(rng))).expect("it is short")).collect()
}

fn message(rng: &mut Rng) -> Message {
    let mut number = || [0, 1, 5, u64::MAX][rng.below(4)];
    let versions = Versions { roster: number(), generation: number() };
    let (ask, number) = (Ask { sent: Now::from_secs(number()), versions }, number());
    match rng.below(8) {
        0 => Message::Ask(ask),
        1 => Message::Vouch(ask),
        2 => Message::Goodbye(versions),
        3 => Message::Pull(number),
        4 => Message::Facts(vec![(number, r#"{"main":[{"in_doubt":7}]}"#.into())]),
        5 => Message::Changed(number),
        6 => Message::Lost(vec!["primary".into()]),
        _ => Message::Suspect("primary".into()),
    }
}
