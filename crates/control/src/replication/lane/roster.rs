//! Which lane gets a partition. A pair of brokers has one lane for each kind of partition, and further ones for two reasons:
//!
//! - A Fetch costs both sides time for each partition that it names, and a synchronous answer waits for one. So such lanes stay narrow.
//! - A lane uses one core, and a broker serves one request of a connection at a time. So a lane with a backlog divides.
//!
//! Each reason has its own limit of lanes, so that a first copy does not leave synchronous partitions in a wide one.

use pointsman_core::{
    limits::{COPY_FETCH_BYTES, COPY_LANE_PARTITIONS, COPY_LANES},
    log::ClusterId,
};
use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

/// Bytes that lanes with a backlog can borrow. Among many lanes each has a small share of the fetches, also if the others are idle.
const SPARE_BYTES: usize = COPY_FETCH_BYTES / 2;

/// What the partitions of a lane have in common.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Route {
    /// The cluster that it reads.
    pub(super) holder: ClusterId,
    /// The leaders there and on the standby.
    pub(super) nodes: [i32; 2],
    pub(super) kind: Kind,
}

/// No partition waits for one of another kind.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Kind {
    pub(super) is_synchronous: bool,
    /// Its topic has had a transaction.
    pub(super) is_transactional: bool,
}

/// The lanes of one copier. An empty lane has no connections, and stays for later partitions.
pub(super) struct Roster<T> {
    lanes: Mutex<BTreeMap<Route, Vec<Entrance<T>>>>,
    /// How many have a partition.
    in_use: Arc<AtomicUsize>,
    /// What is left of [`SPARE_BYTES`].
    spare: Arc<Semaphore>,
}

struct Entrance<T> {
    sender: mpsc::UnboundedSender<T>,
    /// Its partitions, with those that it has not taken yet.
    width: Arc<AtomicUsize>,
    /// It was opened for the backlog of another lane.
    is_divided: bool,
}

/// Where a lane takes its partitions.
pub(super) struct Exit<T> {
    receiver: mpsc::UnboundedReceiver<T>,
    width: Arc<AtomicUsize>,
    in_use: Arc<AtomicUsize>,
    /// What `width` counts of the partitions that were taken.
    taken: usize,
}

impl<T> Default for Roster<T> {
    fn default() -> Self {
        Self { lanes: Mutex::default(), in_use: Arc::default(), spare: Arc::new(Semaphore::new(SPARE_BYTES)) }
    }
}

impl<T> Roster<T> {
    pub(super) fn in_use(&self) -> usize {
        self.in_use.load(Relaxed)
    }

    /// Lends up to so many bytes until the result is dropped. Half of the rest stays for other lanes.
    pub(super) fn borrow(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        let bytes = u32::try_from(bytes.min(self.spare.available_permits() / 2)).ok()?;
        self.spare.clone().try_acquire_many_owned(bytes).ok()
    }

    /// Gives a partition to a lane. If that is a new one, the caller has to start it.
    pub(super) fn add(&self, route: Route, partition: T) -> Option<Exit<T>> {
        let mut all = self.lanes();
        let is_full = route.kind.is_synchronous && count(all.values().flatten(), false) >= COPY_LANES;
        let lanes = all.entry(route).or_default();
        let widest = if route.kind.is_synchronous { COPY_LANE_PARTITIONS } else { usize::MAX };
        let used = lanes.iter().filter(|lane| lane.width() > 0);
        let has_room = |lane: &&Entrance<T>| lane.width() < widest || is_full;
        // Partitions arrive by topic, and each further topic in a Fetch costs as much as several partitions.
        let step = if is_full { COPY_LANE_PARTITIONS } else { 1 };
        match used.min_by_key(|lane| lane.width() / step).filter(has_room) {
            Some(lane) => {
                self.send(lane, partition);
                None
            }
            None => self.open(lanes, false, [partition].into_iter()),
        }
    }

    /// Gives these partitions a lane of their own, as [`add`](Self::add) does. It takes none if the route has divided for each further core.
    pub(super) fn divide(
        &self,
        route: Route,
        cores: usize,
        half: impl Iterator<Item = T>,
    ) -> Option<Exit<T>> {
        let mut all = self.lanes();
        let is_full = count(all.values().flatten(), true) >= COPY_LANES;
        let lanes = all.entry(route).or_default();
        // Narrow lanes count as one, however many there are.
        let used = count(lanes.iter(), true) + count(lanes.iter(), false).min(1);
        if is_full || used >= cores { None } else { self.open(lanes, true, half) }
    }

    fn open(
        &self,
        lanes: &mut Vec<Entrance<T>>,
        is_divided: bool,
        partitions: impl Iterator<Item = T>,
    ) -> Option<Exit<T>> {
        let mut exit = None;
        let at = lanes.iter().position(|lane| lane.width() == 0).unwrap_or_else(|| {
            let ((sender, receiver), width) = (mpsc::unbounded_channel(), Arc::<AtomicUsize>::default());
            exit = Some(Exit { receiver, width: width.clone(), in_use: self.in_use.clone(), taken: 0 });
            lanes.push(Entrance { sender, width, is_divided });
            lanes.len() - 1
        });
        lanes[at].is_divided = is_divided;
        partitions.for_each(|partition| self.send(&lanes[at], partition));
        exit
    }

    fn send(&self, lane: &Entrance<T>, partition: T) {
        if lane.width.fetch_add(1, Relaxed) == 0 {
            self.in_use.fetch_add(1, Relaxed);
        }
        // A lane ends only with its copier.
        let _ = lane.sender.send(partition);
    }

    fn lanes(&self) -> MutexGuard<'_, BTreeMap<Route, Vec<Entrance<T>>>> {
        self.lanes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The lanes of one origin that have a partition.
fn count<'a, T: 'a>(lanes: impl Iterator<Item = &'a Entrance<T>>, is_divided: bool) -> usize {
    lanes.filter(|lane| lane.is_divided == is_divided && lane.width() > 0).count()
}

impl<T> Entrance<T> {
    fn width(&self) -> usize {
        self.width.load(Relaxed)
    }
}

impl<T> Exit<T> {
    /// Waits for a partition.
    pub(super) async fn wait(&mut self) -> Option<T> {
        self.receiver.recv().await.inspect(|_| self.taken += 1)
    }

    /// The partitions that have arrived.
    pub(super) fn take(&mut self) -> impl Iterator<Item = T> {
        std::iter::from_fn(|| self.receiver.try_recv().ok().inspect(|_| self.taken += 1))
    }

    /// The lane still has so many of the partitions that it has taken.
    pub(super) fn report(&mut self, kept: usize) {
        let gone = std::mem::replace(&mut self.taken, kept).saturating_sub(kept);
        if gone > 0 && self.width.fetch_sub(gone, Relaxed) == gone {
            self.in_use.fetch_sub(1, Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn route(node: i32, is_synchronous: bool) -> Route {
        Route {
            holder: ClusterId(0),
            nodes: [node, 1],
            kind: Kind { is_synchronous, is_transactional: false },
        }
    }

    fn add(roster: &Roster<usize>, route: Route, count: usize) -> Vec<Exit<usize>> {
        (0..count).filter_map(|partition| roster.add(route, partition)).collect()
    }

    fn widths(lanes: &mut [Exit<usize>]) -> Vec<usize> {
        lanes.iter_mut().map(|lane| lane.take().count()).collect()
    }

    #[test]
    fn only_synchronous_lanes_stay_narrow() {
        let count = 2 * COPY_LANE_PARTITIONS + 1;
        let found = [true, false].map(|waits| widths(&mut add(&Roster::default(), route(1, waits), count)));
        assert_eq!(found, [vec![COPY_LANE_PARTITIONS, COPY_LANE_PARTITIONS, 1], vec![count]]);
    }

    #[test]
    fn at_the_limit_lanes_grow_evenly_by_adjacent_partitions_and_another_route_still_gets_one() {
        let roster = Roster::default();

        let mut lanes = add(&roster, route(1, true), 2 * COPY_LANE_PARTITIONS * COPY_LANES);

        let taken = Vec::from_iter(lanes.iter_mut().map(|lane| Vec::from_iter(lane.take())));
        let runs =
            |partitions: &Vec<usize>| partitions.chunk_by(|a, b| a + 1 == *b).map(<[_]>::len).collect();
        assert_eq!(Vec::<Vec<_>>::from_iter(taken.iter().map(runs)), [[COPY_LANE_PARTITIONS; 2]; COPY_LANES]);
        assert_eq!(widths(&mut add(&roster, route(2, true), 100)), [100]);
    }

    #[test]
    fn a_route_divides_until_it_has_a_lane_for_each_core() {
        let (roster, route, mut rest) = (Roster::default(), route(1, false), 0..3);
        let _first = add(&roster, route, 4);

        let mut second = Vec::from_iter(roster.divide(route, 2, 0..2));

        assert_eq!((widths(&mut second), roster.in_use()), (vec![2], 2));
        assert!(roster.divide(route, 2, &mut rest).is_none());
        assert_eq!(rest, 0..3);
    }

    #[test]
    fn a_divided_lane_divides_again_when_it_is_left_alone() {
        let (roster, route) = (Roster::default(), route(1, false));
        let mut first = add(&roster, route, 4);
        let _second = roster.divide(route, 2, 0..2);
        assert_eq!(widths(&mut first), [4]);

        first[0].report(0);
        roster.divide(route, 2, 0..1);

        assert_eq!((widths(&mut first), roster.in_use()), (vec![1], 2));
        assert!(roster.divide(route, 2, 0..1).is_none());
    }

    #[test]
    fn a_narrow_lane_divides_beside_many_others() {
        let (roster, route) = (Roster::default(), route(1, true));
        let _narrow = add(&roster, route, COPY_LANES * COPY_LANE_PARTITIONS);

        assert_eq!([0, 1].map(|_| roster.divide(route, 2, 0..2).is_some()), [true, false]);
    }

    #[test]
    fn divided_lanes_have_a_limit_and_leave_synchronous_ones_narrow() {
        let roster = Roster::default();
        let _first = add(&roster, route(1, false), 100);

        let divided = (0..100).filter_map(|_| roster.divide(route(1, false), 100, 0..1)).count();
        let mut narrow = add(&roster, route(1, true), 2 * COPY_LANE_PARTITIONS);

        assert_eq!((divided, widths(&mut narrow)), (COPY_LANES, vec![COPY_LANE_PARTITIONS; 2]));
    }

    #[test]
    fn all_loans_fit_into_the_spare_bytes_and_return_to_them() {
        let roster = Roster::<usize>::default();

        let loans = Vec::from_iter((0..COPY_LANES).filter_map(|_| roster.borrow(SPARE_BYTES)));
        let lent = Vec::from_iter(loans.into_iter().map(|loan| loan.num_permits()));

        assert_eq!(lent[..2], [SPARE_BYTES / 2, SPARE_BYTES / 4]);
        assert!(lent.iter().sum::<usize>() <= SPARE_BYTES);
        assert_eq!(roster.borrow(1000).unwrap().num_permits(), 1000);
    }

    #[test]
    fn an_empty_lane_does_not_count_and_is_used_again() {
        let (roster, route) = (Roster::default(), route(1, true));
        let mut lanes = add(&roster, route, 3);
        assert_eq!(widths(&mut lanes), [3]);

        lanes[0].report(0);

        assert_eq!(roster.in_use(), 0);
        assert!(add(&roster, route, 2).is_empty());
        assert_eq!((widths(&mut lanes), roster.in_use()), (vec![2], 1));
    }
}
