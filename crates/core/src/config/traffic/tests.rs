//! The keys of traffic governance: the documentation's examples, units, and faults.

use super::*;
use crate::{config::Config, support::seeded::Seeded};

fn parse(keys: &str) -> Result<TrafficConfig, String> {
    let text = format!(
        "clusters: {{ primary: {{ bootstrap_servers: [a:1] }} }}\nvirtual_clusters:\n  main:\n    \
         listen: 127.0.0.1:1\n    chain: [primary]\n    {}",
        keys.replace('\n', "\n    ")
    );
    let config =
        Config::parse(&text, "pointsman.yaml", Path::new("")).map_err(|errors| errors.to_string())?;
    Ok(config.virtual_clusters[0].traffic.clone())
}

#[test]
fn docs_traffic_md_shows_every_key_in_a_valid_form() {
    let page = include_str!("../../../../../docs/reference/traffic.md");
    let blocks: String =
        page.split("```yaml\n").skip(1).filter_map(|rest| rest.split("```").next()).collect();
    let shown = parse(&blocks).expect("valid");
    assert_eq!(shown.differing_keys(&TrafficConfig::default()), KEYS);
    let defaults = shown.usage.map(|usage| UsageConfig { directory: None, ..usage });
    assert_eq!(defaults, parse("usage: true").expect("valid").usage);
    assert_eq!(parse("usage: false\nlimits: []"), Ok(TrafficConfig::default()));
}

#[test]
fn rates_have_decimal_and_binary_units() {
    for (text, rate) in [("5MB/s", 5_000_000), ("1.5 MiB/s", 3 << 19), ("0.5kB/s", 500), ("1B/s", 1)] {
        assert_eq!(Limit::parse(&format!("produce: {text}")).expect(text).values[0], Some(rate));
    }
    assert_eq!([0, 999, 1_500_000].map(bytes_text), ["0 B", "999 B", "1.5 MB"]);
}

#[test]
fn a_limit_is_shadowed_only_if_another_one_always_takes_precedence() {
    for (own, other, is_shadowed) in [
        ("client_id: 'b*',", "principal: '*', produce", true),
        ("principal: a,", "principal: a, client_id: '*', produce", true),
        ("topic: 't*', client_id: b,", "topic: 't*', principal: '*', produce", true),
        ("client_id: b,", "principal: '*', fetch", false),
        ("client_id: b,", "principal: 'a*', produce", false),
        ("client_id: b, principal: '*',", "principal: '*', produce", false),
        ("client_id: b,", "topic: '*', produce", false),
        ("topic: t,", "principal: '*', produce", false),
        ("topic: t,", "topic: '*', principal: '*', produce", false),
        ("", "principal: '*', produce", false),
    ] {
        let keys = format!("limits: [{{ {own} produce: 1B/s }}, {{ {other}: 2B/s }}]");
        assert_eq!(shadowed(&parse(&keys).expect(&keys).limits).len(), usize::from(is_shadowed), "{keys}");
    }
}

#[test]
fn each_fault_is_named() {
    for (keys, words) in [
        ("limits: [{ produce: 5Mb/s }]", "limits[0].produce: expected bytes per second"),
        ("limits: [{ produce: 0B/s }]", "above 0"),
        ("limits: [{ topic: a }]", "expected `produce`"),
        ("limits: [{ topic: a, requests: 5/s }]", "can only have `produce` and `fetch`"),
        ("limits: [{ client_id: 'a*b', requests: 5 }]", "`*` at its end"),
        ("limits: [{ principal: a, requests: 5 }, { principal: 'User:a', fetch: 1B/s }]", "already a rule"),
        ("breakers: [{ topic: a }]", "breakers[0].when"),
        ("breakers: [{ topic: a, mode: slow, when: { errors: 5% } }]", "needs a rate"),
        ("breakers: [{ cluster: other, when: { errors: 5% } }]", "the clusters are `primary`"),
        ("breakers: [{ topic: a, side: consume, when: { p99: 1s } }]", "needs `side: produce`"),
        ("policies: [{ name: a }]", "demands nothing"),
        ("policies: [{ name: a, partitions: 1-48 }]", "numbers or a range"),
        ("policies: [{ name: a, partitions: { min: 3, max: 2 } }]", "`min` is above `max`"),
        ("zones: { a: [10.0.0.0/33] }", "an address or a network"),
        ("mode: passthrough\nusage: true", "only moves their bytes"),
    ] {
        let error = parse(keys).expect_err(keys);
        assert!(error.contains(words), "{keys}: {error}");
    }
}

#[test]
fn a_command_with_any_values_is_refused_or_can_be_stored() {
    let pieces = [
        "",
        "1",
        "0",
        ".",
        "99999999999999999999",
        "MB/s",
        "s",
        "/",
        "*",
        "User:",
        "\"",
        "\\",
        "ü",
        " ",
        "null",
    ];
    let (mut random, mut accepted) = (Seeded(24), 0);
    for _ in 0..3_000 {
        let mut command = serde_json::json!({ "fetch": "1kB/s" });
        let key = random.pick(&["principal", "client_id", "topic", "produce", "requests", "burst"]);
        command[key] = [(); 3].map(|()| random.pick(&pieces)).concat().into();
        if let Ok(limit) = Limit::parse(&command.to_string()) {
            assert_eq!(Limit::parse(&limit.command().to_string()), Ok(limit), "{command}");
            accepted += 1;
        }
    }
    assert!(accepted > 500, "{accepted}");
}
