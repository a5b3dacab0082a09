//! Usage files, queries and stored commands, with a directory and a made-up clock.

use super::{query::Query, *};
use pointsman_core::{
    config::traffic::Limit,
    support::date,
    traffic::usage::{DIMENSIONS, MEASURES, Row},
};
use pointsman_testkit::process::run_dir;
use serde_json::Value;
use std::{fs, path::PathBuf};

struct Rig {
    directory: PathBuf,
    all: AllMetrics,
    recorder: Recorder,
}

fn at(time: &str) -> u64 {
    date::parse_utc(&format!("2026-12-{time}Z")).expect("a time")
}

impl Rig {
    fn new(name: &str) -> Self {
        let directory = run_dir().join(format!("traffic-{name}"));
        fs::create_dir_all(&directory).expect("a writable directory");
        let text = "clusters: { a: { bootstrap_servers: [a:1] } }\nvirtual_clusters: { main: { listen: 127.0.0.1:1, \
                    chain: [a], usage: { directory: usage, keep: 7d }, overrides_file: overrides.json } }";
        let all: AllMetrics = vec![("main".into(), Arc::default())];
        configure(&Config::parse(text, "pointsman.yaml", &directory).expect("valid"), &all);
        let mut recorder = Recorder::new("main".into(), all[0].1.clone(), 0);
        recorder.flush(0);
        Self { directory, all, recorder }
    }

    fn produce(&mut self, time: &str, client: &str, bytes: u64) {
        let key = ["User:a", client, "", "orders", "a", "", ""].map(Arc::<str>::from).into();
        let row = Row { minute: at(time) / MINUTE_MS, key, counts: [bytes, 0, 1, 0, 0, 0] };
        self.all[0].1.traffic.usage.backlog().push_back(row);
        self.recorder.flush(at(time));
    }

    fn ask(&self, parameters: &str) -> Value {
        let query = Query::parse(&format!("from=30d&{parameters}"), at("20T00:00")).expect("valid");
        serde_json::to_value(query.json(&query.run(&self.all).expect("readable"))).expect("JSON")
    }

    fn bytes(&self, parameters: &str) -> Vec<u64> {
        self.ask(parameters)["rows"]
            .as_array()
            .expect("rows")
            .iter()
            .filter_map(|row| row["bytes_in"].as_u64())
            .collect()
    }
}

impl Drop for Rig {
    fn drop(&mut self) {
        drop(fs::remove_dir_all(&self.directory));
    }
}

#[test]
fn minutes_become_hours_after_a_day_and_hours_end_with_keep() {
    let mut rig = Rig::new("ages");
    for (time, bytes) in [("01T08:10", 1), ("01T08:20", 2), ("01T09:05", 4)] {
        rig.produce(time, "app", bytes);
    }
    assert_eq!(rig.bytes("step=minute"), [1, 2, 4]);
    assert_eq!(rig.bytes("step=hour"), [3, 4]);
    assert_eq!(rig.bytes("from=2026-12-01T08:20Z&to=2026-12-01T09:05Z"), [2]);
    rig.recorder.flush(at("03T00:00"));
    assert_eq!(rig.bytes("step=minute"), [3, 4]);
    rig.recorder.flush(at("08T09:00"));
    assert_eq!(rig.bytes(""), [4]);
}

#[test]
fn a_clock_that_jumps_loses_and_doubles_nothing() {
    let mut rig = Rig::new("jumps");
    for count in 1..=60 {
        rig.produce(&format!("0{}T0{}:30", 1 + count * count % 7 % 5, count % 3), "app", 1);
        assert_eq!(rig.bytes(""), [count]);
        assert_eq!(rig.bytes("step=minute").iter().sum::<u64>(), count);
    }
}

#[test]
fn a_damaged_line_is_counted_and_costs_no_other() {
    let mut rig = Rig::new("damage");
    rig.produce("01T08:10", "app", 100);
    let file = rig.directory.join("usage/main/2026-12-01T08.minutes");
    let whole = fs::read(&file).expect("the file");
    for place in 2..whole.len() - 1 {
        let mut flipped = whole.clone();
        flipped[place] ^= 1;
        for damaged in [&flipped[..], &whole[..place]] {
            fs::write(&file, damaged).expect("writable");
            rig.produce("01T08:11", "app", 7);
            assert_eq!((rig.bytes(""), rig.ask("")["damaged_lines"].as_u64()), (vec![7], Some(1)), "{place}");
        }
    }
    rig.recorder.flush(at("03T00:00"));
    assert_eq!(rig.ask("")["damaged_lines"], 1);
}

#[test]
fn rows_wait_in_memory_while_the_directory_cannot_be_written() {
    let mut rig = Rig::new("unwritable");
    fs::write(rig.directory.join("usage"), "a file in its place").expect("writable");
    rig.produce("01T08:10", "app", 1);
    assert_eq!(
        (rig.bytes(""), rig.all[0].1.traffic.usage.write_failures.load(Ordering::Relaxed)),
        (vec![1], 1)
    );
    fs::remove_file(rig.directory.join("usage")).expect("the file");
    rig.produce("01T08:11", "app", 2);
    assert_eq!(Rig::new("unwritable").bytes(""), [3]);
}

#[test]
fn names_stay_text_in_csv_and_can_be_filtered() {
    let mut rig = Rig::new("csv");
    rig.produce("01T08:10", "=SUM(1,\"2\")", 2);
    rig.produce("01T08:10", "grün app", 1);
    let query = Query::parse("by=client_id,group&format=csv", at("01T08:30")).expect("valid");
    let expected = "client_id,group,bytes_in,bytes_out,records_in,records_out,requests,connections\r\n\
                    \"'=SUM(1,\"\"2\"\")\",\"\",2,0,1,0,0,0\r\n\"grün app\",\"\",1,0,1,0,0,0\r\n";
    assert_eq!(query.csv(&query.run(&rig.all).expect("readable")), expected);
    assert_eq!(rig.bytes("client_id=gr%C3%BCn+app&principal=a&virtual_cluster=main"), [1]);
    for bad in [
        "by=user",
        "from=yesterday",
        "from=2026-02-30",
        "topic=%f",
        "topic=%ff",
        "step=week",
        "from=1h&to=2h",
        "x",
    ] {
        assert!(Query::parse(bad, at("01T08:30")).is_err(), "{bad}");
    }
}

#[test]
fn commands_outlast_a_restart_until_they_expire() {
    let first = Rig::new("overrides");
    let traffic = &first.all[0].1.traffic;
    let limit = Limit::parse(r#"{"principal":"a*","produce":"1MiB/s","connections":3,"shared":true}"#)
        .expect("valid");
    traffic.edit_limit(&limit.selector, |own| *own = limit.clone()).expect("room");
    for command in
        [r#"{"topic":"short","for":"1m"}"#, r#"{"cluster":"a","limit":"1kB/s","for":"1h","reason":"why"}"#]
    {
        traffic.open_breaker(BreakerRule::parse(command, &["a"]).expect("valid")).expect("room");
    }
    Overrides::default().sync(traffic, at("01T08:00")).expect("stored");

    let second = Rig::new("overrides");
    Overrides::default().sync(&second.all[0].1.traffic, at("01T08:10")).expect("loaded");

    let rules = second.all[0].1.traffic.rules();
    assert_eq!((&rules.limits[0].limit, rules.breakers.len()), (&limit, 1));
    let open_for = Some(Duration::from_secs(50 * 60));
    assert_eq!(rules.breakers[0].rule, BreakerRule { open_for, ..traffic.rules().breakers[1].rule.clone() });
}

#[test]
fn a_file_of_another_kind_is_never_overwritten() {
    let rig = Rig::new("foreign");
    let file = rig.directory.join("overrides.json");
    fs::write(&file, "{\"generation\":7}").expect("writable");
    let error = Overrides::default().sync(&rig.all[0].1.traffic, 0).expect_err("refused");
    assert!(error.contains("expected a list `limits`"), "{error}");
    assert_eq!(fs::read_to_string(file).expect("the file"), "{\"generation\":7}");
}

#[test]
fn each_dimension_and_measure_has_its_own_field() {
    let rig = Rig::new("fields");
    let (key, counts) = (DIMENSIONS.map(Arc::<str>::from).into(), [1, 2, 3, 4, 5, 6]);
    rig.all[0].1.traffic.usage.backlog().push_back(Row { minute: at("19T00:00") / MINUTE_MS, key, counts });

    let answer = rig.ask(&format!("by=virtual_cluster,{}", DIMENSIONS.join(",")));

    let row = &answer["rows"][0];
    assert_eq!(row["virtual_cluster"], "main");
    assert_eq!(DIMENSIONS.map(|name| row[name].as_str()), DIMENSIONS.map(Some));
    assert_eq!(MEASURES.map(|name| row[name].as_u64()), counts.map(Some));
}
