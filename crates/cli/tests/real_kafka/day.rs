//! Short forms of `cargo xtask drill day`.

use super::drill_or_skip;
use pointsman_testkit::{drill::day, tools};

fn play(args: &[String]) -> Result<(), String> {
    day::run(&day::Options::parse(args)?)
}

#[test]
#[ignore = "needs Apache Kafka, etcd and HAProxy"]
fn a_short_day_in_the_recommended_set_up_gives_no_wrong_result() {
    let args = "--setup copy+peers --clients java --length 25 --patience 180 \
                --events switch,kill-leader,lose,return,grow,switch";
    drill_or_skip("a day in the recommended set-up", || tools::etcd().and(tools::haproxy()), play, args);
}

#[test]
#[ignore = "needs Apache Kafka, etcd and HAProxy"]
fn the_printed_rights_are_enough_for_a_day() {
    let args = "--setup rights+copy+peers --clients java --length 25 --patience 180 \
                --events switch,rehearse,reset,lose,return,grow,delete,create,switch";
    drill_or_skip("a day with the printed rights", || tools::etcd().and(tools::haproxy()), play, args);
}

#[test]
#[ignore = "needs Apache Kafka, etcd, HAProxy and Helm"]
fn the_charts_recommended_file_runs_as_three_processes_through_a_day() {
    let args = "--setup chart --clients java --length 25 --patience 180 \
                --events switch,lose,return,restart,kill-leader";
    drill_or_skip(
        "a day with the chart's file",
        || tools::etcd().and(tools::haproxy()).and(tools::helm()),
        play,
        args,
    );
}

#[test]
#[ignore = "needs Apache Kafka"]
fn resets_and_migrations_with_transactions_give_no_wrong_result() {
    let args = "--setup flat --clients java --transactions java --length 15 --patience 180 \
                --events migrate,seek,migrate+crash,evacuate";
    drill_or_skip("a day with migrations", || Ok(()), play, args);
}

#[test]
#[ignore = "needs Apache Kafka"]
fn a_short_day_in_a_mesh_gives_no_wrong_result() {
    let args = "--setup mesh --clients java --length 25 --patience 180 \
                --events lose,return,switch,migrate,switch-b,restart,reset,grow";
    drill_or_skip("a day in a mesh", || Ok(()), play, args);
}

#[test]
#[ignore = "needs Apache Kafka"]
fn no_client_notices_a_rehearsal_with_the_printed_rights() {
    let args =
        "--setup rights+copy --clients java --length 5 --patience 180 --idempotent --exact --events rehearse";
    drill_or_skip("a rehearsal during a day", || Ok(()), play, args);
    let synchronous =
        |args: &[String]| play(&[args, &["--set".into(), "replication: synchronous".into()]].concat());
    drill_or_skip("a synchronous rehearsal during a day", || Ok(()), synchronous, args);
}
