//! The figures that operators act on.

use super::{
    crashes::{SETTINGS, start_again},
    *,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn partitions_without_a_commit_are_unread_also_after_a_restart() {
    let mut ground = Ground::new(SETTINGS).await;
    ground.produce("before", 30).await;
    ground.until_polled(&[0, 1]);
    // Given a group that has committed all of one partition, and nothing of the others.
    let mut reader = Reader::new(&ground);
    reader.positions = vec![10];
    block_in_place(|| reader.commit());

    block_in_place(|| switch(&ground, "secondary"));

    let unread =
        |ground: &Ground| ground.proxy.status()["virtual_clusters"][0]["one_log"]["unread"][0].clone();
    assert_eq!(unread(&ground)["records"], 20);
    ground.proxy.process.kill();
    start_again(&mut ground);
    block_in_place(|| Reader::new(&ground).resume());
    assert_eq!(unread(&ground)["records"], 20);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reset_counts_records_and_not_the_gap_of_a_failover() {
    let ground = Ground::new(SETTINGS).await;
    ground.produce("before", 30).await;
    ground.until_polled(&[0, 1]);
    (0..3).for_each(|broker| ground.primary.kill(broker));
    block_in_place(|| ground.proxy.wait_active("secondary", LIMIT));
    ground.produce("during", 15).await;
    let mut reader = Reader::new(&ground);
    reader.positions = vec![2_000_003];
    block_in_place(|| reader.commit());
    let admin = format!("127.0.0.1:{}", ground.proxy.admin);

    for (to, row) in [("earliest", "2000003 0 13 0 15"), ("-7", "2000003 6 7 0 9")] {
        let mut command = Command::new(BINARY);
        command.args(["reset-offsets", "assigned", "--topic", "orders:0", "--to", to, "--dry-run"]);
        let output = block_in_place(|| command.args(["--admin", &admin]).output()).expect("runs");
        let words = Vec::from_iter(String::from_utf8_lossy(&output.stdout).split_whitespace()).join(" ");
        assert!(words.contains(row), "{output:?}");
    }
}
