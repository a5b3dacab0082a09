//! Every case of `stored/` opens whole. Commands print what the release printed, and clients get the same offsets and records.

use super::{
    admin::{assert_same_labels, has_fields, serving_status},
    files, json, lost, read,
    stage::{Stage, copy, list, printed, stored_state, text, until_accepted},
};
use crate::support::{Proxy, Scratch, raw::Raw};
use pointsman_control::state::{FileStore, StateStore as _};
use pointsman_sandbox::client::{ClientConfig, Login, batch, connection::Connection};
use pointsman_testkit::{etcd::etcd_or_skip, process::wait_for};
use pointsman_wire::Struct;
use serde_json::Value;
use std::{
    fs,
    path::{Path, PathBuf},
    time::{Duration, SystemTime, UNIX_EPOCH},
};
use tokio::task::block_in_place;

/// Words of the transcripts that hold until a stored deadline, in seconds since 1970: a copy that readers get, and a breaker that closes.
const DEADLINES: [(&str, &str, u64); 2] = [
    ("migration-copy", "changelog", 1_798_461_000),
    ("logins-and-traffic", "refunds   consume", 1_801_010_000),
];

pub(super) fn cases(with: &[&str]) -> Vec<PathBuf> {
    let found: Vec<_> =
        files("stored").into_iter().filter(|case| with.iter().all(|file| case.join(file).exists())).collect();
    assert!(!found.is_empty(), "no case has {with:?}");
    found
}

/// The cases with this store whose `clusters.json` has only offsets. `clients.rs` plays those with batches.
fn cases_of_offsets(store: &str) -> impl Iterator<Item = PathBuf> {
    cases(&[store, "clusters.json"]).into_iter().filter(|case| !case.join("clients.json").exists())
}

/// Each command of `expected.txt`, with the lines of its output that depend on stored data alone.
pub(super) fn transcript(case: &Path) -> Vec<(String, Vec<String>)> {
    let has_expired = |line: &str| {
        let is_over = |end| SystemTime::now() > UNIX_EPOCH + Duration::from_secs(end);
        DEADLINES
            .iter()
            .any(|(name, words, end)| case.ends_with(name) && line.contains(words) && is_over(*end))
    };
    let is_stored =
        |line: &&str| !line.starts_with("last job") && !line.contains("or in 720 min") && !has_expired(line);
    let text = read(&case.join("expected.txt"));
    let commands = text.split("$ pointsman ").filter_map(|part| part.split_once('\n'));
    let commands = commands.filter(|(words, _)| *words != "status" && !has_expired(words));
    commands
        .map(|(words, output)| (words.to_owned(), output.lines().filter(is_stored).map(plain).collect()))
        .collect()
}

/// A line without the widths of columns and the remaining minutes.
fn plain(line: &str) -> String {
    let mut words: Vec<&str> = line.split_whitespace().collect();
    if let Some(at) = words.iter().position(|word| *word == "min") {
        words.drain(at - 1..=at);
    }
    words.join(" ")
}

/// More lines may be printed.
pub(super) fn assert_prints(
    proxy: &Proxy,
    case: &Path,
    commands: impl IntoIterator<Item = (String, Vec<String>)>,
    variables: &[(&str, &str)],
) {
    for (words, expected) in commands {
        let words =
            if words.contains(" -f ") { words } else { format!("{words} --admin 127.0.0.1:{}", proxy.admin) };
        proxy.until(|| {
            let output = printed(&proxy.scratch, &words, variables);
            let mut lines = output.lines().map(plain);
            let missing =
                expected.iter().find(|line| !line.is_empty() && !lines.any(|found| found == **line));
            missing.map_or(Ok(()), |line| {
                Err(format!("{}: `{words}` lacks {line:?}:\n{output}", case.display()))
            })
        });
    }
}

fn assert_same_commits(raw: &mut Raw, stage: &Stage) {
    let clusters = stage.kafka["clusters"].as_object().expect("clusters");
    // A group that was running also saw where it had begun, in partitions without a commit.
    let is_stored = |seen: &&Value| {
        let mut held = clusters.values().flat_map(|cluster| list(&cluster["commits"]));
        held.any(|commit| ["group", "topic", "partition"].iter().all(|key| commit[key] == seen[key]))
    };
    for commit in list(&stage.kafka["commits_as_clients_see_them"]).iter().filter(is_stored) {
        let partition = pointsman_wire::Value::from(commit["partition"].as_i64().expect("a partition"));
        let topic =
            Struct::new().with("Name", text(&commit["topic"])).with("PartitionIndexes", vec![partition]);
        let request = Struct::new().with("GroupId", text(&commit["group"])).with("Topics", vec![topic]);
        let found = until_accepted(raw, (9, 5), &request, ["Topics", "Partitions"]);
        let found = (Some(found.int("CommittedOffset")), found.str("Metadata"));
        assert_eq!(
            found,
            (commit["offset"].as_i64(), text(&commit["metadata"])),
            "{}: {commit}",
            stage.case.display()
        );
    }
}

/// Fetches the last record of each closed span in the output of `offsets`. All cases have the same spans in each partition.
fn assert_same_records(raw: &mut Raw, stage: &Stage) {
    for (command, lines) in transcript(&stage.case) {
        let ["offsets", topic, ..] = command.split(' ').collect::<Vec<_>>()[..] else { continue };
        for line in lines {
            let [.., "to", seen, cluster, _, "to", real] = line.split(' ').collect::<Vec<_>>()[..] else {
                continue;
            };
            let seen: i64 = seen.parse().expect("an offset");
            let partition = Struct::new().with("FetchOffset", seen).with("PartitionMaxBytes", 1 << 16);
            let topic = Struct::new().with("Topic", topic).with("Partitions", vec![partition]);
            let request = Struct::new().with("ReplicaId", -1).with("Topics", vec![topic]);
            // Just after a start the answer can be empty, and a consumer fetches again.
            let records = wait_for(super::LIMIT, || {
                let answer = until_accepted(raw, (1, 11), &request, ["Responses", "Partitions"]);
                answer
                    .bytes("Records")
                    .filter(|bytes| !bytes.is_empty())
                    .cloned()
                    .ok_or(format!("{answer:?}"))
            });
            let records = batch::decode(&records.expect("records"), seen).expect("batches").records;
            let first = records.first().map(|stored| (stored.offset, stored.record.value.clone()));
            assert_eq!(
                first,
                Some((seen, Some(format!("{cluster} {real}").into()))),
                "{}",
                stage.case.display()
            );
        }
    }
}

/// `changed`: a line of the transcript, and what is expected in its place.
fn assert_serves(proxy: &Proxy, stage: &Stage, changed: Option<(&str, &str)>) {
    // A fleet keeps limits and breakers under the leases of its instances.
    let stored =
        transcript(&stage.case).into_iter().filter(|(words, _)| !["limit", "breaker"].contains(&&**words));
    let expected = |line: String| changed.filter(|(from, _)| *from == line).map_or(line, |(_, to)| to.into());
    let stored = stored.map(|(words, lines)| (words, lines.into_iter().map(expected).collect()));
    assert_prints(proxy, &stage.case, stored, &[]);
    block_in_place(|| {
        let mut raw = Raw::new(proxy.bootstrap().parse().expect("an address"), None);
        assert_same_commits(&mut raw, stage);
        assert_same_records(&mut raw, stage);
    });
    assert_same_labels(proxy, &files("admin"), &[]);
}

#[test]
fn the_state_of_every_case_is_imported_and_written_whole() {
    for case in files("stored") {
        let (text, scratch) = (stored_state(&case), Scratch::new());
        copy(&case, &scratch.0);
        let config = read(&case.join("pointsman.yaml"));
        let clusters = &config[config.find("\nclusters:").expect("clusters")..];
        let clusters = clusters.split_once("\nstate:").map_or(clusters, |(before, _)| before);
        fs::write(scratch.0.join("pointsman.yaml"), format!("state: {{ file: new.json }}{clusters}"))
            .expect("a file");
        fs::write(scratch.0.join("old.json"), &text).expect("a file");

        let output = printed(&scratch, "state import old.json -c pointsman.yaml", &[]);

        let state =
            FileStore::shared(scratch.0.join("new.json")).load().expect("a valid file").expect(&output);
        let mut lacking = Vec::new();
        // An amendment has all but the tables that it takes from its base.
        let last = serde_json::Deserializer::from_str(&text)
            .into_iter::<Value>()
            .last()
            .expect("a state")
            .expect("JSON");
        lost(
            &last.get("amendment").unwrap_or(&last)["state"],
            &serde_json::to_value(&state).expect("JSON"),
            "",
            &mut lacking,
        );
        assert!(lacking.is_empty(), "{}: {lacking:#?}", case.display());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_state_file_gives_the_same_offsets_positions_and_records() {
    for case in cases_of_offsets("state.json") {
        let stage = Stage::new(&case).await;
        assert_serves(&stage.start(&[]), &stage, None);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stored_copy_is_retired_with_the_same_offsets() {
    let case =
        cases(&["state.json"]).into_iter().find(|case| case.ends_with("migration-copy")).expect("a case");
    let stage = Stage::new(&case).await;
    let proxy = stage.start(&[]);

    let words = format!("migrate retire changelog --admin 127.0.0.1:{}", proxy.admin);
    proxy.until(|| {
        let output = printed(&proxy.scratch, &words, &[]);
        if output.contains("may be deleted") { Ok(()) } else { Err(output) }
    });

    block_in_place(|| {
        let mut raw = Raw::new(proxy.bootstrap().parse().expect("an address"), None);
        assert_same_commits(&mut raw, &stage);
        assert_same_records(&mut raw, &stage);
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_copies_on_the_clusters_replace_a_lost_state_file() {
    for case in cases_of_offsets("state.json") {
        if read(&case.join("pointsman.yaml")).contains("one_log") {
            let stage = Stage::new(&case).await;
            // A cluster that is down may have a newer copy, so the open span ends and offsets jump.
            let open_span = case
                .ends_with("one-log-cluster-lost")
                .then_some(("from 2000000 secondary from 20", "2000000 to 2000009 secondary 20 to 29"));
            assert_serves(&stage.start(&[("state.json", "lost.json")]), &stage, open_span);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_fleet_starts_on_its_stored_keys() {
    let Some(etcd) = block_in_place(|| etcd_or_skip("a_fleet_starts_on_its_stored_keys")) else { return };
    for case in cases_of_offsets("etcd.json") {
        let stage = Stage::new(&case).await;

        let proxy = stage.start_fleet(&etcd);

        assert_serves(&proxy, &stage, None);
        let stored = json(&read(&case.join("exported-state.json")));
        let status = serving_status(&proxy);
        let now = &status["virtual_clusters"][0];
        let before = &stored["state"]["virtual_clusters"][text(&now["name"])];
        assert_eq!(
            [&now["active"], &now["switches_total"]],
            [&before["failover"]["active"], &before["switches_total"]]
        );
        // Its votes reach etcd after it has begun to serve.
        let released = json(include_str!("e3186e68/admin/status-fleet.json"));
        proxy.until(|| has_fields(&released["fleet"], &serving_status(&proxy)["fleet"]));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn logins_rules_and_usage_are_the_same() {
    for case in cases(&["passwords.txt"]) {
        let stage = Stage::new(&case).await;
        let passwords = read(&case.join("passwords.txt"));
        let logins: Vec<Vec<&str>> =
            passwords.lines().skip(1).map(|line| line.split('\t').collect()).collect();
        let token = logins.iter().find(|login| login[1].ends_with("(token)")).expect("a token")[2];

        let proxy = stage.start(&[("flush: 5s", "flush: 5s, keep: 87600h")]);

        assert_prints(&proxy, &case, transcript(&case), &[("POINTSMAN_TOKEN", token)]);
        let [by_hand, rewritten] = ["acls-by-hand.yaml", "acls.yaml"]
            .map(|file| printed(&proxy.scratch, &format!("acls list -f {file}"), &[]));
        assert!(by_hand.lines().eq(rewritten.lines().filter(|line| !line.contains("José"))), "{by_hand}");
        let timelines = crate::support::request_with(
            proxy.admin,
            "GET",
            "/v1/timelines",
            &format!("Authorization: Bearer {token}\r\n"),
        );
        let timelines = timelines.expect("an answer");
        for stored in list(&json(&read(&case.join("state.json.timelines")))) {
            assert!(timelines.contains(&stored["switch"]["at_ms"].to_string()), "{timelines}");
        }
        for login in logins.iter().filter(|login| login[2] != token) {
            assert_logs_in(&proxy, login[0], login[1], login[2]).await;
        }
    }
}

async fn assert_logs_in(proxy: &Proxy, file: &str, user: &str, password: &str) {
    if file == "admin.users" {
        let words = format!("status --json --user {user} --admin 127.0.0.1:{}", proxy.admin);
        let status = json(&printed(&proxy.scratch, &words, &[("POINTSMAN_PASSWORD", password)]));
        return has_fields(&json(include_str!("e3186e68/admin/status.json")), &status)
            .expect("the same fields");
    }
    for mechanism in ["PLAIN", "SCRAM-SHA-512"] {
        let login = Login { mechanism, user: user.into(), password: password.into() };
        let config = ClientConfig {
            connect_timeout: super::LIMIT,
            ..ClientConfig::new([proxy.bootstrap()]).login(Some(login))
        };
        Connection::open(&proxy.bootstrap(), &config)
            .await
            .unwrap_or_else(|e| panic!("{user}, {mechanism}: {e}"));
    }
}
