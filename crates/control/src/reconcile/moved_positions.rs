//! Log messages about consumers whose positions a switch has changed.

use pointsman_core::observe::signal::Moved;

pub(super) fn log(virtual_cluster: &str, cluster: &str, moved: &Moved) {
    let (topic, partition, partitions) = (&*moved.topic, moved.partition, moved.partitions);
    match &moved.group {
        Some(group) => tracing::info!(
            virtual_cluster,
            cluster,
            group = &**group,
            topic,
            partition,
            partitions,
            "a group without a commit on this cluster begins at offset {}",
            moved.offset
        ),
        None => tracing::info!(
            virtual_cluster,
            cluster,
            topic,
            partition,
            partitions,
            "consumers with positions of another cluster move to offset {} if theirs is higher",
            moved.offset
        ),
    }
}
