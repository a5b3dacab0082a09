//! The fleet in words, for `status` and `top`.

use super::{
    list, number,
    paint::{Colour, Line, Table},
    text,
};
use serde_json::Value;

/// A heading, and a line for each instance and problem. The flag says whether a line needs attention. `None`: there is no fleet.
pub(crate) fn fleet_words(fleet: &Value) -> Option<(String, Vec<(String, bool)>)> {
    let (own, instances) = (fleet["instance"].as_str()?, list(&fleet["instances"]));
    let problem = match text(&fleet["lease"]) {
        "expired" => Some("no lease: clients wait"),
        "serving_without" => Some("etcd is lost: traffic continues, but no switch is possible"),
        "failsafe" => Some("etcd is lost: traffic continues, but failover is suspended"),
        "fenced" => Some("etcd is lost: clients are refused"),
        _ => fleet["leader"].is_null().then_some("no leader: no switch is possible"),
    };
    let problems = problem.into_iter().chain(fleet["problem"].as_str()).map(|words| (words.to_owned(), true));
    let problems = problems.chain(failsafe_words(&fleet["failsafe"])).chain(lockstep_words(fleet));
    let width = instances.iter().map(|instance| text(&instance["name"]).len()).max().unwrap_or(0).min(40);
    let lines = problems.chain(instances.iter().map(|instance| instance_words(instance, fleet, width)));
    let lines = lines.chain(reach_table(instances, width)).chain(instances.iter().flat_map(differences));
    let pending = |of: &Value| (format!("{}: {}", text(&of["virtual_cluster"]), text(&of["message"])), true);
    let lines = lines.chain(list(&fleet["routing"]).iter().map(pending));
    Some((format!("fleet of {}   this is {own}", instances.len()), lines.collect()))
}

fn failsafe_words(failsafe: &Value) -> Vec<(String, bool)> {
    let names = |key: &str| list(&failsafe[key]).iter().map(text).collect::<Vec<_>>().join(", ");
    let (awaited, unreachable) = (names("awaited"), names("unreachable"));
    let mut lines = match failsafe["remaining_ms"].as_u64().map(|ms| ms.div_ceil(1_000)) {
        Some(rest) if !awaited.is_empty() => vec![
            (format!("failover is suspended for {rest} s: waiting for {awaited}"), true),
            ("if they have ended, run `pointsman fleet forget`".into(), true),
        ],
        Some(rest) => vec![(format!("traffic stops in {rest} s, or when an instance fails"), true)],
        None if failsafe["armed"] == true => vec![("traffic would continue without etcd".into(), false)],
        None => Vec::new(),
    };
    lines.extend((!unreachable.is_empty()).then(|| (format!("no connection to {unreachable}"), true)));
    lines
}

fn lockstep_words(fleet: &Value) -> Option<(String, bool)> {
    match text(&fleet["lockstep"]) {
        "in_step" => Some(("transactions are shared with all instances".into(), false)),
        "catching_up" => Some(("catching up with its peers: no transactions are served".into(), true)),
        "out_of_step" => {
            Some(("out of step: a switch aborts transactions; check `peer_listen`".into(), true))
        }
        _ => None,
    }
}

/// Who reaches what, unless all reach everything. A long line is cut, so the clusters that somebody misses come first.
fn reach_table(instances: &[Value], width: usize) -> Vec<(String, bool)> {
    let is_missed = |instance: &Value, cluster: &str| {
        matches!(instance["reaches"][cluster].as_str(), Some("no" | "cut_off"))
    };
    let is_troubled = |cluster: &str| instances.iter().any(|instance| is_missed(instance, cluster));
    let rows = instances.iter().filter_map(|instance| instance["reaches"].as_object());
    let mut clusters: Vec<&str> = rows.flat_map(|row| row.keys().map(String::as_str)).collect();
    clusters.sort_by_key(|cluster| (!is_troubled(cluster), *cluster));
    clusters.dedup();
    if !clusters.iter().any(|cluster| is_troubled(cluster)) {
        return Vec::new();
    }
    let mut lines = vec![(table_row("reaches", width, &clusters, str::to_owned), false)];
    for instance in instances {
        let cell = |cluster: &str| instance["reaches"][cluster].as_str().unwrap_or("-").replace('_', " ");
        let warns = clusters.iter().any(|cluster| is_missed(instance, cluster));
        lines.push((table_row(text(&instance["name"]), width, &clusters, cell), warns));
    }
    lines
}

fn table_row(name: &str, width: usize, clusters: &[&str], cell: impl Fn(&str) -> String) -> String {
    let width = width.max("reaches".len());
    let mut row = format!("{name:width$}");
    for &cluster in clusters {
        let width = cluster.len().max("cut off".len());
        row += &format!("  {:width$}", cell(cluster));
    }
    row.trim_end().to_owned()
}

/// Lines of their own, because a long line is cut.
fn differences(instance: &Value) -> impl Iterator<Item = (String, bool)> {
    let name = text(&instance["name"]);
    let shared = list(&instance["differs"]).iter().map(move |differing| {
        let (part, of) = (text(&differing["part"]), text(&differing["virtual_cluster"]));
        (format!("{name} differs from the leader in {part} of {of}"), true)
    });
    let file = list(&instance["file_differs"]).iter();
    shared.chain(
        file.map(move |part| {
            (format!("the file of {name} differs from the leader's in {}", text(part)), true)
        }),
    )
}

fn instance_words(instance: &Value, fleet: &Value, width: usize) -> (String, bool) {
    let role = if instance["name"] == fleet["leader"] { "leader" } else { "follower" };
    let mut words = format!(
        "{:width$}  {role:8}  generation {}",
        text(&instance["name"]),
        number(&instance["confirmed"])
    );
    let plain = words.len();
    if instance["behind"] == true {
        words += ", behind";
    }
    for (cluster, _) in
        instance["clusters"].as_object().into_iter().flatten().filter(|(_, vote)| *vote == "lost")
    {
        words += &format!(", {cluster} lost");
    }
    (format!("{words}, {} connections", number(&instance["connections"])), words.len() > plain)
}

pub(super) fn render(fleet: &Value, table: &mut Table) {
    let Some((heading, lines)) = fleet_words(fleet) else { return };
    table.blank();
    table.push(Line::new(heading, Colour::Bold));
    for (words, warns) in lines {
        table.push(Line::new(format!("  {words}"), if warns { Colour::Warn } else { Colour::Plain }));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn instances_that_are_behind_differ_or_miss_a_cluster_need_attention() {
        let fleet = json!({ "instance": "a", "leader": "a", "lease": "held", "instances": [
            { "name": "a", "confirmed": 7, "connections": 3, "clusters": { "primary": "quorum" } },
            { "name": "bb", "confirmed": 6, "behind": true, "clusters": { "primary": "lost" } },
            { "name": "c", "confirmed": 7, "differs": [{ "virtual_cluster": "main", "part": "routes" }] },
        ] });
        let lines = vec![
            ("a   leader    generation 7, 3 connections".into(), false),
            ("bb  follower  generation 6, behind, primary lost, 0 connections".into(), true),
            ("c   follower  generation 7, 0 connections".into(), false),
            ("c differs from the leader in routes of main".into(), true),
        ];
        assert_eq!(super::fleet_words(&fleet), Some(("fleet of 3   this is a".into(), lines)));
        assert_eq!(super::fleet_words(&json!(null)), None);
    }

    #[test]
    fn a_table_says_who_reaches_what_unless_all_reach_everything() {
        let instances = [
            json!({ "name": "a", "reaches": { "primary": "yes", "secondary": "yes" } }),
            json!({ "name": "b", "reaches": { "primary": "yes", "secondary": "cut_off" } }),
        ];
        let lines: Vec<(String, bool)> = vec![
            ("reaches  secondary  primary".into(), false),
            ("a        yes        yes".into(), false),
            ("b        cut off    yes".into(), true),
        ];
        assert_eq!(super::reach_table(&instances, 1), lines);
        assert!(super::reach_table(&instances[..1], 1).is_empty());
    }
}
