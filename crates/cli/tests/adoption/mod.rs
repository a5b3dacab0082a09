//! The guides to adopting, moving, a disaster and leaving, command by command on Apache Kafka with SCRAM and ACLs.
//!
//! | topic, and the name of its writer | kind | groups |
//! | --- | --- | --- |
//! | `orders` | plain, idempotent; it does not begin at offset 0 | `shipping` |
//! | `clicks` | plain, without idempotence | `shipping` |
//! | `prices` | compacted, with tombstones | `catalog` |
//! | `payments` | transactional, with aborts; denied to the user `eve` | `billing`, and `audit`, which falls behind |

mod adopting;
mod applications;
mod disaster;
mod guide;
mod leaving;
mod site;

use crate::real_kafka::ONE_AT_A_TIME;
use guide::Guide;
use pointsman_testkit::kafka::Release;
use site::{PRIMARY, SECONDARY, Site};
use std::{sync::PoisonError, time::Duration};

const LIMIT: Duration = Duration::from_secs(180);
const WRITERS: &str = "clicks orders payments prices";
const GROUPS: &str = "audit billing catalog shipping";

#[test]
#[ignore = "needs Apache Kafka"]
fn applications_move_from_kafka_3_to_4_and_pointsman_is_removed() {
    let _turn = ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner);
    let test = "applications_move_from_kafka_3_to_4_and_pointsman_is_removed";
    let Some(mut site) = Site::start(test, Release::V39) else { return };
    let guides @ [adopt, moving, leave] =
        &["guide/adopting", "reference/moving", "guide/leaving"].map(Guide::open);

    adopting::install(&mut site, adopt);
    adopting::assert_direct_clients_are_named(&site, adopt, moving);
    adopting::move_applications(&site, adopt);
    adopting::allow_failover(&site, adopt);
    site.order("stop audit");
    site.order("advance");
    adopting::switch(&site, moving);

    let report = leaving::prepare(&site, leave, SECONDARY);
    leaving::assert_rows(&report, &["clicks secondary fit same 0 0", "orders secondary fit differ 0 0"]);
    leaving::assert_rows(&report, &["payments secondary needs copy", "prices secondary needs copy"]);
    leaving::clean(&site, leave, SECONDARY, ("payments", "audit billing"));
    leaving::clean(&site, leave, SECONDARY, ("prices", "catalog"));
    site.order("stop shipping");
    site.order("advance");
    leaving::move_group(&site, leave, SECONDARY, "shipping");
    site.order(&format!("start {} clicks orders", site.direct(SECONDARY)));
    leaving::finish(&mut site, leave, SECONDARY);

    site.order("assert_no_repeats audit");
    guides.iter().for_each(Guide::assert_all_run);
}

#[test]
#[ignore = "needs Apache Kafka"]
fn leaving_works_after_a_replaced_cluster_and_a_failover_with_late_records() {
    let _turn = ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner);
    let test = "leaving_works_after_a_replaced_cluster_and_a_failover_with_late_records";
    let Some(mut site) = Site::start(test, Release::Current) else { return };
    let [adopt, guide, leave] = &["guide/adopting", "guide/disaster", "guide/leaving"].map(Guide::open);
    adopting::install(&mut site, adopt);
    adopting::move_applications(&site, adopt);

    disaster::replace_primary(&mut site, guide);
    disaster::switch_back(&site, guide);
    disaster::fail_over_with_late_records(&mut site, guide);
    disaster::switch_back(&site, guide);

    let report = leaving::prepare(&site, leave, PRIMARY);
    // It has no fillers, so the reason is hidden records.
    leaving::assert_rows(&report, &["orders primary needs copy differ 0"]);
    for topics_and_groups in
        [("payments", "audit billing"), ("prices", "catalog"), ("clicks orders", "shipping")]
    {
        leaving::clean(&site, leave, PRIMARY, topics_and_groups);
    }
    leaving::finish(&mut site, leave, PRIMARY);
    guide.assert_all_run();
}

/// Running groups get all that was acknowledged, and `eve` is denied on the instances and on these clusters.
fn assert_sound(site: &Site, clusters: &[usize]) {
    let proxied = (0..).zip(&site.instances).map(|(number, _)| site.proxied(number));
    let addresses = Vec::from_iter(proxied.chain(clusters.iter().map(|cluster| site.direct(*cluster))));
    site.order("advance");
    site.order(&format!("assert_denied {}", addresses.join(" ")));
}
