//! The modes of the benchmark that need Pointsman, in their shortest form. Figures of a debug build mean nothing.

use pointsman_testkit::{bench, process::run_dir};
use serde_json::Value;
use std::{env, fs, path::Path, sync::Mutex};

/// Each test takes all cores, so they run one after the other.
static MACHINE: Mutex<()> = Mutex::new(());

/// It changes the current directory, so the other tests of this program must not use relative paths.
#[test]
#[ignore = "needs all cores"]
fn scale_measures_a_binary_at_a_relative_path_and_draws_every_curve() {
    let _alone = MACHINE.lock();
    let binary = Path::new(env!("CARGO_BIN_EXE_pointsman"));
    env::set_current_dir(binary.parent().expect("its directory")).expect("the directory exists");
    let dir = run_dir().join("results");
    let options = "--scale --quick --seconds 0.05 --connections 200 --binary ./pointsman --results";
    let args: Vec<String> = options.split(' ').chain(dir.to_str()).map(str::to_owned).collect();

    bench::main(&args).expect("the benchmark");

    let file = fs::read_dir(&dir).expect("results").next().expect("a file").expect("its name").path();
    let read = |extension: &str| fs::read_to_string(file.with_extension(extension)).expect("the file");
    let lines: Vec<Value> =
        read("jsonl").lines().map(|line| serde_json::from_str(line).expect("a JSON object")).collect();
    let [about, points @ .., storm] = &lines[..] else { panic!("too few lines: {lines:?}") };
    let sizes: Vec<u64> = points.iter().filter_map(|point| point["size"].as_u64()).collect();
    assert!(about["machine"].is_string(), "{about}");
    assert_eq!(sizes, [1, 20, 100, 60_000, 100, 200, 1, 20, 1, 1_000, 1, 1_000]);
    assert!(points.iter().all(|point| point["resident_mib"].as_f64() > Some(0.0)), "{points:?}");
    assert_eq!(storm["storm"]["clients"], 200);
    assert_eq!(read("svg").matches("<polyline").count(), 3 * 6);
}

/// A timer for each request would wake them hundreds of times. A new snapshot wakes each thread once or twice.
#[test]
#[ignore = "needs all cores"]
fn a_connection_that_has_its_answer_is_not_woken() {
    let _alone = MACHINE.lock();
    let args =
        "--scale --quick --connections 400 --binary".split(' ').chain([env!("CARGO_BIN_EXE_pointsman")]);

    let wake_ups = bench::wake_ups_of_idle_connections(&args.map(str::to_owned).collect::<Vec<_>>());

    assert!(wake_ups.as_ref().is_ok_and(|count| *count <= 20), "{wake_ups:?}");
}

/// A read or a write for each batch would take 60 more.
#[test]
#[ignore = "needs all cores"]
fn a_large_produce_takes_few_system_calls() {
    let _alone = MACHINE.lock();
    let args = "--scale --quick --seconds 2 --binary".split(' ').chain([env!("CARGO_BIN_EXE_pointsman")]);

    let calls = bench::system_calls_of_produce(&args.map(str::to_owned).collect::<Vec<_>>());

    assert!(calls.as_ref().is_ok_and(|count| *count <= 30), "{calls:?}");
}

/// The benchmark fails unless offsets are translated after the switch, and only then.
#[test]
#[ignore = "needs all cores"]
fn one_log_measures_translated_offsets_after_a_switch() {
    let _alone = MACHINE.lock();
    let options = "--one-log --rounds 1 --seconds 1 --binary";
    let args = options.split(' ').chain([env!("CARGO_BIN_EXE_pointsman")]);

    assert_eq!(bench::main(&args.map(str::to_owned).collect::<Vec<_>>()), Ok(()));
}

/// The benchmark fails unless each mode gets ready, commits transactions, and copies every plain write.
#[test]
#[ignore = "needs all cores"]
fn estate_measures_both_kinds_of_replication_on_the_sandbox() {
    let _alone = MACHINE.lock();
    let options = "--estate --broker sandbox --partitions 60 --outage --quiet 0.1 --seconds 0.1 --load-seconds 0.1 --binary";
    let args = options.split(' ').chain([env!("CARGO_BIN_EXE_pointsman")]);

    assert_eq!(bench::main(&args.map(str::to_owned).collect::<Vec<_>>()), Ok(()));
}
