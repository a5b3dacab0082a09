//! What keeps the silence of transactional producers short at a migration.

use super::{
    TOPIC, VERSIONS, Version, Writer, back, first_error, ground, read_committed, there, transactional_batch,
};
use pointsman_sandbox::client::batch::Stamp;
use tokio::task::block_in_place;

impl Writer {
    /// The error of the first request of a transaction, which is not retried. With version 2 that is a batch with this value.
    fn begin_once(&mut self, value: &str) -> Option<i16> {
        let stamp = Stamp { id: self.id, epoch: self.epoch, sequence: 0 };
        let (key, version, request) = match self.version {
            Version::One => (24, 3, self.addition(TOPIC)),
            Version::Two => (0, 12, self.produce(TOPIC, transactional_batch(value, stamp))),
        };
        first_error(&block_in_place(|| self.client.call(key, version, &request)).expect("an answer"))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_first_request_after_a_migration_waits_for_the_renewal_and_gets_no_error() {
    for version in VERSIONS {
        let ground = ground().await;
        let mut writer = Writer::start(&ground, "app", version);
        writer.transact("before", true);

        for migrate in [there, back] {
            migrate(&ground);

            assert_eq!(writer.begin_once("after"), None, "{version:?}");
            match version {
                Version::One => writer.transact("after", true),
                Version::Two => assert_eq!(writer.end(true), 0),
            }
        }
        assert_eq!(read_committed(&ground), ["before", "after", "after"]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_new_cluster_has_its_transaction_log_before_a_producer_needs_it() {
    let ground = ground().await;
    Writer::start(&ground, "app", Version::Two).transact("before", true);

    there(&ground);

    assert!(ground.secondary.leader("__transaction_state", 0).is_some());
}
