//! A day on which copies of quiet topics are damaged, on a broker with thousands of partitions. Each verdict has to show that in time.

use crate::{
    applications::ID,
    operator::REPLICATION,
    requests::Request,
    stage::{Stage, ids},
};
use pointsman_sandbox::client::batch::Record;
use pointsman_testkit::judge::promises::NOTICED_WITHIN;
use std::time::Duration;

/// Of a topic that only makes the broker large.
const FURTHER_PARTITIONS: u16 = 5_000;
/// Of each other topic.
const RECORDS: i64 = 4;
/// A partition has left the busy Fetch after so long without a record.
const IDLE_AFTER: Duration = Duration::from_secs(40);

/// What happens to a topic on the standby.
#[derive(Clone, Copy, Debug)]
enum Damage {
    DeletedRecords,
    LostTail,
    DirectWrite,
}

/// Each strikes a topic of its own, and so in a fleet the lanes of different instances. The last one stops its copy.
const DAMAGES: [Damage; 5] = [
    Damage::DeletedRecords,
    Damage::DeletedRecords,
    Damage::DeletedRecords,
    Damage::LostTail,
    Damage::DirectWrite,
];

pub(crate) fn play(stage: &mut Stage) -> Result<(), String> {
    let topics = Vec::from_iter((0..DAMAGES.len()).map(|number| format!("orders-{number}")));
    let primary = stage.setup.servers(stage.setup.chains[0][0]);
    stage.create_topic(0, "further", FURTHER_PARTITIONS, false)?;
    for topic in &topics {
        stage.create_topic(0, topic, 1, false)?;
        (0..RECORDS).try_for_each(|number| stage.ask(&primary, &write(topic, format!("record-{number}"))))?;
    }
    (0..stage.setup.instances).for_each(|instance| stage.start_instance(instance));
    stage.settle()?;
    stage.machine.run_for(IDLE_AFTER);

    for (topic, damage) in topics.iter().zip(DAMAGES) {
        stage.settle()?;
        stage.machine.run_for(stage.rng.ms(0, 2_000));
        damage.strike(stage, topic)?;
        stage.machine.run_for(NOTICED_WITHIN);
        check_verdicts(stage, topic).map_err(|why| format!("{NOTICED_WITHIN:?} after {damage:?}, {why}"))?;
    }
    Ok(())
}

impl Damage {
    fn strike(self, stage: &mut Stage, topic: &str) -> Result<(), String> {
        let standby = stage.setup.chains[0][1];
        let servers = stage.setup.servers(standby);
        match self {
            Self::DeletedRecords => stage.ask(&servers, &Request::delete_records(topic, RECORDS / 2))?,
            Self::LostTail => stage.cluster(standby).truncate(topic, 0, RECORDS / 2),
            Self::DirectWrite => stage.ask(&servers, &write(topic, "direct".into()))?,
        }
        Ok(())
    }
}

/// An instance may call the standby ready only if both clusters have the same records again.
fn check_verdicts(stage: &mut Stage, topic: &str) -> Result<(), String> {
    for instance in 0..stage.setup.instances {
        let is_ready = stage.get(instance, REPLICATION)?["standbys"][0]["ready"] == true;
        let [original, copy] = [0, 1].map(|place| ids(stage.cluster(stage.setup.chains[0][place]), topic));
        if is_ready && original != copy {
            return Err(format!(
                "instance {instance} is ready although {topic} has {original:?} and {copy:?}"
            ));
        }
    }
    Ok(())
}

fn write(topic: &str, id: String) -> Request {
    let headers = vec![(ID.to_owned(), Some(id.into()))];
    Request::produce(topic, Record { headers, ..Record::now(None, Some("value".into())) })
}
