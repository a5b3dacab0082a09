//! EndTxn reports no outcome of another transaction. A new rig knows no producer, like a process after a restart.

use super::{INVALID_TXN_STATE, accept, add, begin_elsewhere, end, rig};
use crate::harness::{Rig, Sent, cluster};
use pointsman_core::routes::{ChainIndex, IdRules};
use pointsman_wire::value::Struct;

const PRODUCER_FENCED: i16 = 90;
const TRANSACTIONAL_ID_NOT_FOUND: i16 = 105;

/// Sends EndTxn for a producer with an id of the home chain.
fn ask_end(rig: &mut Rig, version: i16, commits: bool) {
    let request = Struct::new().with("TransactionalId", "tx").with("ProducerId", 5);
    rig.ask(26, version, &request.with("Committed", commits));
}

/// Answers DescribeTransactions on each chain with its state. An empty one: the chain does not know the id. Returns the next other request.
fn describe(rig: &mut Rig, states: [&str; 3]) -> Option<Sent> {
    loop {
        let all = rig.sent();
        if all.is_empty() {
            return None;
        }
        for sent in all {
            if sent.key != 65 {
                return Some(sent);
            }
            let state = states[usize::try_from(sent.to.chain).expect("a chain")];
            let code = if state.is_empty() { TRANSACTIONAL_ID_NOT_FOUND } else { 0 };
            let entry = Struct::new().with("TransactionalId", "tx").with("TransactionState", state);
            rig.answer(&sent, &Struct::new().with("TransactionStates", vec![entry.with("ErrorCode", code)]));
        }
    }
}

#[test]
fn an_earlier_commit_does_not_confirm_that_of_an_unknown_producer_which_has_used_another_chain() {
    for elsewhere in ["Ongoing", "CompleteAbort", "CompleteCommit"] {
        let mut rig = rig();
        ask_end(&mut rig, 3, true);
        assert!(describe(&mut rig, ["CompleteCommit", "", elsewhere]).is_none());
        assert_eq!(rig.reply().i16("ErrorCode"), PRODUCER_FENCED);
    }
}

#[test]
fn a_chain_that_has_switched_cannot_tell_that_it_never_had_the_transaction() {
    let mut rig = rig();
    rig.switch_chain(1, &cluster("standby", Some(Vec::new())));
    ask_end(&mut rig, 3, true);
    assert!(describe(&mut rig, ["CompleteCommit", "", ""]).is_none());
    assert_eq!(rig.reply().i16("ErrorCode"), PRODUCER_FENCED);
}

#[test]
fn an_unknown_producer_commits_an_open_transaction_and_retries_a_commit_on_its_only_chain() {
    for states in [["Ongoing", "CompleteCommit", ""], ["CompleteCommit", "", ""]] {
        let mut rig = rig();
        ask_end(&mut rig, 3, true);
        let sent = describe(&mut rig, states).expect("the commit is forwarded");
        assert_eq!((sent.key, sent.to.chain), (26, 0));
        rig.answer(&sent, &Struct::new());
        assert_eq!(rig.reply().i16("ErrorCode"), 0);
    }
}

/// An abort that is answered elsewhere would leave the transaction open, and the next commit would include its records.
#[test]
fn an_unknown_producer_ends_its_transaction_on_the_chain_of_its_id_whatever_the_rule_says() {
    for (version, commits, code, for_client) in
        [(3, false, 0, 0), (3, false, INVALID_TXN_STATE, 0), (5, true, INVALID_TXN_STATE, INVALID_TXN_STATE)]
    {
        let (mut rig, mut ruled) = (rig(), super::routes(&[("app*", 0)]));
        ruled.transactions = IdRules(vec![("t*".parse().expect("a pattern"), ChainIndex(2))]);
        rig.change_routes(Some(ruled.into()));
        ask_end(&mut rig, version, commits);
        let sent = rig.sent_one();
        assert_eq!((sent.key, sent.to.chain), (26, 0));
        rig.answer(&sent, &Struct::new().with("ErrorCode", code));
        assert_eq!(rig.reply().i16("ErrorCode"), for_client);
    }
}

#[test]
fn a_retried_commit_goes_to_the_chain_of_the_last_transaction() {
    let mut rig = rig();
    let producer = begin_elsewhere(&mut rig);
    end(&mut rig, producer);
    add(&mut rig, producer, &["apples"]);
    let sent = rig.sent_one();
    accept(&mut rig, &sent);
    rig.reply();

    assert_eq!([end(&mut rig, producer).to.chain, end(&mut rig, producer).to.chain], [0, 0]);
}
