//! The rules for what the brokers hold, and the limits of what changes on the clusters excuse.

use super::*;

fn ids(digits: &str) -> HashSet<String> {
    digits.chars().map(String::from).collect()
}

impl Day {
    fn custody(mut self, edit: impl FnOnce(&mut Custody)) -> Self {
        edit(&mut self.topics[0].custody);
        self
    }

    /// Each digit is a record on the active cluster, or on the standby.
    fn held(self, at: u64, active: &str, standby: &str, claim: Claim) -> Self {
        self.sampled(at, [active, standby], claim, true)
    }

    fn sampled(self, at: u64, [active, standby]: [&str; 2], claim: Claim, is_up: bool) -> Self {
        let holding = |cluster: &str, held| Holding { cluster: cluster.into(), is_up, claim, ids: ids(held) };
        self.custody(|custody| custody.observe(s(at), vec![holding("a", active), holding("b", standby)]))
    }
}

#[test]
fn a_record_stays_on_some_cluster_until_its_retention_ends() {
    let gone = |day: Day| day.held(20, "01", "01", Claim::Nothing).held(40, "1", "1", Claim::Nothing);
    let kept = |seconds| gone(log("aa", &[0, 1])).custody(|custody| custody.set_retention(s(0), s(seconds)));
    assert_eq!(kept(30).found(), []);
    assert_eq!(kept(50).found(), [Vanished]);
    assert_eq!(kept(30).custody(|custody| custody.set_retention(s(25), s(50))).found(), [Vanished]);
    assert_eq!(kept(30).custody(|custody| custody.set_retention(s(35), s(50))).found(), []);
    assert_eq!(gone(table("aa", &[0, 1])).found(), []);
    assert_eq!(gone(table("ab", &[0, 1])).found(), [Vanished]);
}

#[test]
fn a_green_verdict_outlasts_a_record_only_by_the_time_to_notice() {
    let whole = || log("ab", &[0, 1]).held(20, "01", "01", Claim::Ready);
    assert_eq!(whole().held(25, "01", "1", Claim::Ready).found(), []);
    assert_eq!(whole().held(26, "01", "1", Claim::Ready).found(), [FalseGreen]);
    assert_eq!(whole().held(26, "1", "01", Claim::Ready).found(), [FalseGreen]);
    assert_eq!(whole().held(26, "01", "1", Claim::Nothing).found(), []);
    let changed = || whole().custody(|custody| custody.note_setting(s(20)));
    assert_eq!(changed().held(34, "01", "1", Claim::Ready).found(), []);
    assert_eq!(changed().held(35, "01", "1", Claim::Ready).found(), [FalseGreen]);
    let away = whole().sampled(30, ["01", "01"], Claim::Nothing, false);
    assert_eq!(away.held(31, "01", "0", Claim::Ready).found(), [FalseGreen]);
}

#[test]
fn a_standby_in_sync_has_no_lag() {
    let lags = |until, claim| log("ab", &[0, 1]).held(10, "01", "0", claim).held(until, "01", "0", claim);
    assert_eq!(lags(12, Claim::InSync).found(), [FalseGreen]);
    assert_eq!(lags(12, Claim::Ready).found(), []);
    assert_eq!(lags(18, Claim::Ready).found(), [FalseGreen]);
}

#[test]
fn expiry_excuses_only_a_reader_that_has_had_no_time() {
    let day = |started| {
        let day = Day { is_virtual: true, ..log("a", &[]) }.reader(|reader| reader.started = s(started));
        day.custody(|custody| custody.set_retention(s(0), s(30))).held(40, "", "", Claim::Ready)
    };
    assert_eq!(day(29).found(), []);
    assert_eq!(day(20).found(), [Unconsumed]);
}

#[test]
fn a_deleted_offset_reaches_no_later_reader() {
    let day = || log("ab", &[0, 1]).custody(|custody| custody.note_deletion(s(50), 0, 1));
    assert_eq!(day().found(), []);
    assert_eq!(day().reader(|reader| reader.started = s(60)).found(), [DeletedRead]);
}

#[test]
fn an_unclean_election_makes_only_truncated_records_late() {
    let day = |truncated| {
        let day = log("aaa", &[0, 2, 1]).event(Event::UncleanElection, 15, 16);
        day.custody(|custody| custody.note_truncation(s(15), ids(truncated)))
    };
    assert_eq!(day("1").found(), [Late]);
    assert_eq!(day("0").found(), [OutOfOrder]);
}

#[test]
fn a_second_instance_of_a_deleted_record_is_judged_as_a_duplicate_and_not_as_disorder() {
    let found = |deleted| {
        let day = log("aaa", &[1, 2, 0]).writer(|writer| writer.writes[0].offset = Some(0));
        let day = day.reader(|reader| reader.reads[2].offset = 3);
        let found = day.custody(|custody| custody.release(s(50), ids(deleted))).found();
        [Duplicate, OutOfOrder].map(|kind| found.contains(&kind))
    };
    assert_eq!(found(""), [true, true]);
    assert_eq!(found("0"), [true, false]);
}
