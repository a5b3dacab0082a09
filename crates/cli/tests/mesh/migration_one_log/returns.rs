//! A classic member that keeps its position while the topic returns to the home chain of its group.

use super::{
    chains::Chains,
    readers::{ask, each_partition, starts},
};
use crate::support::{ground::PARTITIONS, raw::Raw};
use bytes::Bytes;
use pointsman_wire::Struct;

const GROUP: &str = "g";

/// A new member joins and gets its assignment. Returns its id and generation.
fn join(chains: &Chains) -> (String, i32) {
    let proxy = &chains.ground.proxy;
    let mut connection = Raw::new(proxy.bootstrap().parse().expect("an address"), None);
    let mut call = |key, request: Struct| {
        let request = request.with("GroupId", GROUP);
        proxy.until(|| {
            let answer = connection.call(key, 3, &request)?;
            if answer.i16("ErrorCode") == 0 { Ok(answer) } else { Err(format!("{answer:?}")) }
        })
    };
    // Version 0, no topics, no user data.
    let subscription = Bytes::from_static(&[0; 10]);
    let protocol = Struct::new().with("Name", "range").with("Metadata", subscription);
    let request = Struct::new().with("ProtocolType", "consumer").with("Protocols", vec![protocol]);
    let joined = call(11, request.with("SessionTimeoutMs", 300_000).with("RebalanceTimeoutMs", 300_000));
    let (id, generation) = (joined.str("MemberId"), joined.i32("GenerationId"));
    call(14, Struct::new().with("MemberId", id).with("GenerationId", generation));
    (id.to_owned(), generation)
}

fn commit(chains: &Chains, (id, generation): &(String, i32), offsets: &[i64]) {
    let request = each_partition(offsets, "CommittedOffset").with("GroupId", GROUP);
    let request = request.with("MemberId", id.as_str()).with("GenerationIdOrMemberEpoch", *generation);
    ask(&chains.ground, 8, 7, &request);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_commit_before_a_rejoin_counts_although_the_position_came_from_another_chain() {
    // given positions that were received on both clusters of the home chain, the newer one on `old`
    let mut chains = Chains::start().await;
    let first = starts(&chains.write("a").await[PARTITIONS..]);
    chains.commit(GROUP, &first);
    for cluster in ["old-standby", "old"] {
        chains.switch(cluster);
        let member = join(&chains);
        chains.positions(GROUP);
        commit(&chains, &member, &first);
    }
    // and a member that has joined while the topic was away. `old` still lists its former self, and so takes no commit
    chains.migrate("new");
    chains.write("b").await;
    chains.switch("old-standby");
    let member = join(&chains);
    chains.positions(GROUP);
    chains.run("migrate back orders");
    let last = starts(&chains.write("c").await[PARTITIONS..]);

    // when
    chains.switch("old");
    commit(&chains, &member, &last);
    join(&chains);

    // then
    assert_eq!(chains.positions(GROUP), last);
}
