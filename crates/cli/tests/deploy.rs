//! What `deploy/` ships: every expression asks for metrics that exist, alerts fire and stay silent, and the docs list them.

use crate::support::files::{get, list, panels, read, root, text};
use pointsman_control::prometheus::FAMILIES;
use pointsman_core::config::yaml::{self, Node};
use pointsman_testkit::{
    process::{run, run_dir},
    skip::skipped,
    tools,
};
use std::{fs, path::Path, process::Command};

/// The alert rules.
fn alerts() -> Vec<Node> {
    alerts_of("alerts")
}

fn alerts_of(name: &str) -> Vec<Node> {
    let file =
        yaml::parse(&read(&format!("deploy/prometheus/{name}.yaml"))).expect("YAML").expect("a document");
    list(get(&list(get(&file, "groups"))[0], "rules")).to_vec()
}

#[test]
fn every_expression_asks_for_metrics_that_exist() {
    let alerts = [alerts(), alerts_of("traffic-alerts")].concat();
    let rules = alerts.iter().map(|a| (text(get(a, "alert")).to_owned(), text(get(a, "expr")).to_owned()));
    for (name, expression) in rules.chain(panels()) {
        let words = expression.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let mut metrics = 0;
        for metric in words.filter(|word| word.starts_with("pointsman_") || word.starts_with("process_")) {
            let exists = FAMILIES.iter().any(|family| match metric.strip_prefix(family.name) {
                Some("") => family.kind != "histogram",
                Some("_bucket" | "_sum" | "_count") => family.kind == "histogram",
                _ => false,
            });
            assert!(exists, "{name}: there is no {metric}");
            metrics += 1;
        }
        assert!(metrics > 0, "{name}: {expression}");
    }
}

#[test]
fn docs_metrics_md_lists_the_alerts_of_the_file() {
    let page = read("docs/reference/metrics.md");
    let rows: Vec<&str> = page.lines().filter(|line| line.contains("](runbook.md#")).collect();
    let row = |alert: &Node| {
        let severity = text(get(get(alert, "labels"), "severity"));
        let annotation = |key| text(get(get(alert, "annotations"), key));
        let (description, runbook) =
            (annotation("description"), annotation("runbook").replace("docs/reference/", ""));
        format!("| [`{}`]({runbook}) | *{severity}* | {description} |", text(get(alert, "alert")))
    };
    let expected: Vec<String> = alerts().iter().map(row).collect();
    assert_eq!(rows, expected, "the table should be:\n{}", expected.join("\n"));
}

#[test]
fn every_alert_has_a_section_in_the_runbook() {
    let runbook = read("docs/reference/runbook.md");
    let sections: Vec<&str> = runbook.lines().filter_map(|line| line.strip_prefix("## ")).collect();
    let alerts = alerts();
    let names: Vec<&str> = alerts.iter().map(|alert| text(get(alert, "alert"))).collect();
    assert_eq!(sections, names);
    for alert in &alerts {
        let anchor = format!("docs/reference/runbook.md#{}", text(get(alert, "alert")).to_lowercase());
        assert_eq!(text(get(get(alert, "annotations"), "runbook")), anchor);
    }
}

fn promtool(test: &str, args: &[&str], directory: &Path) {
    match tools::prometheus() {
        Err(why) => skipped(test, &why),
        Ok([_, promtool]) => {
            run("promtool", Command::new(promtool).args(args).current_dir(directory))
                .unwrap_or_else(|e| panic!("{e}"));
        }
    }
}

#[test]
#[ignore = "needs Prometheus"]
fn every_alert_fires_when_it_should_and_only_then() {
    let tests =
        read("deploy/prometheus/alerts-test.yaml") + &read("deploy/prometheus/traffic-alerts-test.yaml");
    for alert in [alerts(), alerts_of("traffic-alerts")].concat() {
        let name = text(get(&alert, "alert"));
        for kind in ["fires", "stays silent"] {
            assert!(tests.contains(&format!("\"{name} {kind}\"")), "no test in which {name} {kind}");
        }
    }
    let directory = root().join("deploy/prometheus");
    promtool(
        "every_alert_fires_when_it_should_and_only_then",
        &["test", "rules", "alerts-test.yaml", "traffic-alerts-test.yaml"],
        &directory,
    );
}

#[test]
#[ignore = "needs Prometheus"]
fn every_panel_has_an_expression_that_prometheus_reads() {
    let mut rules = "groups:\n  - name: panels\n    rules:\n".to_owned();
    for (number, (_, expression)) in panels().into_iter().enumerate() {
        let expression = expression.replace("$__rate_interval", "1m").replace('\'', "''");
        rules += &format!("      - {{ record: 'panel_{number}', expr: '{expression}' }}\n");
    }
    let file = run_dir().join("panels.yaml");
    fs::write(&file, rules).expect("a writable directory");
    let args = ["check", "rules", file.to_str().expect("text")];
    promtool("every_panel_has_an_expression_that_prometheus_reads", &args, &root());
    fs::remove_file(file).expect("the file");
}

#[test]
#[ignore = "needs systemd"]
fn the_systemd_unit_is_valid_and_confined() {
    let test = "the_systemd_unit_is_valid_and_confined";
    // The binary and the manual page are not installed where this runs.
    let unit = read("deploy/systemd/pointsman.service")
        .replace("/usr/bin/pointsman", "/bin/true")
        .replace("Documentation=man:pointsman(1)\n", "");
    let directory = run_dir().join("unit");
    fs::create_dir_all(&directory).expect("a writable directory");
    let file = directory.join("pointsman.service");
    fs::write(&file, unit).expect("a writable directory");
    for args in [&["verify"][..], &["security", "--offline=true", "--threshold=20"]] {
        match Command::new("systemd-analyze").args(args).arg(&file).output() {
            Err(_) => skipped(test, "systemd-analyze is not installed (package systemd)"),
            Ok(output) => {
                let printed = [output.stdout, output.stderr].concat();
                let printed = String::from_utf8_lossy(&printed);
                assert!(output.status.success(), "{args:?}: {printed}");
                assert!(args != ["verify"] || printed.trim().is_empty(), "{printed}");
            }
        }
    }
    fs::remove_dir_all(directory).expect("removed");
}
