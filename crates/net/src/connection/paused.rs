//! Time for which a connection is not read because one side accepts no more data: the sign of saturation.

use pointsman_core::{
    Now,
    observe::metrics::{Side, VirtualClusterMetrics},
};

/// Since when each side accepts no more data.
#[derive(Debug, Default)]
pub(super) struct Paused([Option<Now>; Side::ALL.len()]);

impl Paused {
    /// Notes whether a side is full now.
    pub(super) fn note(&mut self, side: Side, full: bool, now: Now, metrics: &VirtualClusterMetrics) {
        let since = &mut self.0[side as usize];
        let paused = &metrics.paused[side as usize];
        match *since {
            None if full => {
                *since = Some(now);
                paused.connections.inc();
            }
            Some(begun) if !full => {
                *since = None;
                paused.connections.dec();
                let time = now.saturating_sub(begun).as_micros();
                paused.time_us.add(u64::try_from(time).unwrap_or(u64::MAX));
            }
            _ => {}
        }
    }

    /// The connection ends.
    pub(super) fn end(&mut self, now: Now, metrics: &VirtualClusterMetrics) {
        Side::ALL.into_iter().for_each(|side| self.note(side, false, now, metrics));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn the_time_counts_from_when_a_side_is_full_until_it_takes_something() {
        let (metrics, mut paused) = (VirtualClusterMetrics::default(), Paused::default());
        let at = Duration::from_millis;
        let of = |side: Side| {
            let paused = &metrics.paused[side as usize];
            (paused.connections.value(), paused.time_us.value())
        };
        for (now, full) in [(1, false), (2, true), (5, true), (9, false), (10, false)] {
            paused.note(Side::Clients, full, at(now), &metrics);
        }
        paused.note(Side::Brokers, true, at(10), &metrics);
        assert_eq!((of(Side::Clients), of(Side::Brokers)), ((0, 7_000), (1, 0)));
        paused.end(at(11), &metrics);
        assert_eq!((of(Side::Clients), of(Side::Brokers)), ((0, 7_000), (0, 1_000)));
    }
}
