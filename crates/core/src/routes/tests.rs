//! Patterns and routes, compared with simpler rules.

use super::*;
use crate::support::seeded::Seeded;

fn pattern(text: &str) -> TopicPattern {
    text.parse().unwrap_or_else(|error| panic!("{text}: {error}"))
}

fn routes(patterns: &[(&str, usize)]) -> Routes {
    Routes::new(patterns.iter().map(|(text, chain)| (pattern(text), ChainIndex(*chain))))
}

#[test]
fn the_first_route_that_matches_wins() {
    let routes = routes(&[("app*", 0), ("a*", 1), ("b*", 2), ("*-eu", 1), ("/c[0-9]+/", 2), ("apple", 2)]);
    let chain = |topic: &str| routes.chain_of(topic).map(|chain| chain.0);

    for topic in ["apples", "app-something", "app", "apple"] {
        assert_eq!(chain(topic), Some(0), "{topic}");
    }
    assert_eq!([chain("apricots"), chain("analogue")], [Some(1); 2]);
    assert_eq!([chain("bananas"), chain("bananas-eu"), chain("c17")], [Some(2); 3]);
    assert_eq!(chain("cherries-eu"), Some(1));
    for topic in ["cherries", "c17x", "xc17", "App", ""] {
        assert_eq!(chain(topic), None, "{topic}");
    }
}

#[test]
fn internal_topics_are_at_home_unless_a_route_names_them() {
    let all = routes(&[("*", 1)]);
    assert_eq!(all.chain_of("__consumer_offsets"), Some(ChainIndex::HOME));
    assert_eq!(all.chain_of("_schemas"), Some(ChainIndex(1)));
    assert_eq!(routes(&[("/.*/", 1), ("?_*", 1)]).chain_of("__consumer_offsets"), Some(ChainIndex::HOME));
    for named in ["__consumer_offsets", "__consumer*", "__*offsets", "/^__consumer.*/", "/__c.*/"] {
        assert_eq!(routes(&[(named, 2)]).chain_of("__consumer_offsets"), Some(ChainIndex(2)), "{named}");
    }
}

#[test]
fn a_faulty_pattern_says_what_is_wrong() {
    for (text, reason) in [
        ("", "1 to 249 characters"),
        ("a b", "no ` `"),
        ("team/orders", "no `/`"),
        ("/orders", "between two slashes"),
        ("//", "between two slashes"),
        ("/orders-[0-9/", "unclosed character class"),
        ("/a)(b/", "unopened group"),
    ] {
        let error = text.parse::<TopicPattern>().expect_err(text);
        assert!(error.contains(reason), "{text}: {error}");
    }
    assert!("a".repeat(249).parse::<TopicPattern>().is_ok());
    assert!("a".repeat(250).parse::<TopicPattern>().is_err());
}

const LETTERS: [char; 4] = ['a', 'b', '_', '-'];

fn word(seeded: &mut Seeded, letters: &[char]) -> String {
    (0..=seeded.below(5)).map(|_| seeded.pick(letters)).collect()
}

/// Any of the four forms.
fn any_pattern(seeded: &mut Seeded) -> TopicPattern {
    let text = match seeded.below(4) {
        0 => word(seeded, &LETTERS),
        1 => word(seeded, &LETTERS) + "*",
        2 => word(seeded, &['a', 'b', '_', '*', '?', '*']),
        _ => format!("/{}/", word(seeded, &['a', 'b', '_', '.'])),
    };
    pattern(&text)
}

/// To choose from: making a regular expression takes far longer than trying it.
fn patterns(seeded: &mut Seeded) -> Vec<TopicPattern> {
    (0..200).map(|_| any_pattern(seeded)).collect()
}

#[test]
fn routes_answer_as_patterns_that_are_tried_one_by_one() {
    let mut seeded = Seeded(0x9e37_79b9);
    let all = patterns(&mut seeded);
    for _ in 0..3_000 {
        let patterns: Vec<_> = (0..seeded.below(40)).map(|at| (seeded.pick(&all), ChainIndex(at))).collect();
        let routes = Routes::new(patterns.clone());
        // A copy shares the cache of the patterns, but not its migrated topics.
        let (mut copy, migrated) = (routes.clone(), word(&mut seeded, &LETTERS));
        copy.pin(&migrated, ChainIndex(99));
        for _ in 0..10 {
            let topic = word(&mut seeded, &LETTERS);
            let first = patterns.iter().find(|(pattern, _)| pattern.matches(&topic)).map(|(_, chain)| *chain);
            let expected = first.or(topic.starts_with("__").then_some(ChainIndex::HOME));
            assert_eq!(routes.chain_of(&topic), expected, "{topic} in {patterns:?}");
            let expected = if topic == migrated { Some(ChainIndex(99)) } else { expected };
            assert_eq!(copy.chain_of(&topic), expected, "{topic} again in {patterns:?}");
        }
    }
}

#[test]
fn globs_match_what_their_regular_expressions_match() {
    let mut seeded = Seeded(0x1234_5678);
    for _ in 0..300 {
        let glob = word(&mut seeded, &['a', 'b', '*', '?']);
        let regex = pattern(&format!("/{}/", glob.replace('*', ".*").replace('?', ".")));
        let topic = word(&mut seeded, &['a', 'b']);
        assert_eq!(pattern(&glob).matches(&topic), regex.matches(&topic), "{glob} and {topic}");
    }
}

#[test]
fn a_pattern_that_covers_another_matches_all_that_it_matches() {
    let (mut seeded, mut covered) = (Seeded(0xabcd_ef01), 0);
    let all = patterns(&mut seeded);
    for _ in 0..20_000 {
        let (one, other) = (seeded.pick(&all), seeded.pick(&all));
        let topic = word(&mut seeded, &LETTERS);
        if one.covers(&other) {
            covered += 1;
            assert!(
                one.matches(&topic) || !other.matches(&topic),
                "{one} covers {other}, but not for {topic}"
            );
        }
    }
    assert!(covered > 100, "{covered}");

    for (one, other) in [("*", "app*"), ("a*", "app*"), ("app*", "apples"), ("a*", "a*-eu"), ("*", "/a+/")] {
        assert!(pattern(one).covers(&pattern(other)), "{one} {other}");
        assert!(!pattern(other).covers(&pattern(one)), "{other} {one}");
    }
    assert!(!pattern("*").covers(&pattern("__a*")));
}
