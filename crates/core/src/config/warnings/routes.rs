//! Routes that no topic ever takes, and clusters that may have to serve the topics of several chains.

use crate::config::{Config, VirtualClusterConfig};

pub(super) fn warnings(config: &Config) -> impl Iterator<Item = String> + '_ {
    config.virtual_clusters.iter().flat_map(|v| unused_patterns(v).into_iter().chain(shared_clusters(v)))
}

/// The first route that matches counts, so an earlier and wider pattern hides a later one.
fn unused_patterns(v: &VirtualClusterConfig) -> Vec<String> {
    let patterns = |at: usize| v.routes[at].topics.iter().map(move |pattern| (at, pattern));
    let all: Vec<_> = (0..v.routes.len()).flat_map(patterns).collect();
    let hidden = all.iter().enumerate().filter_map(|(place, (at, pattern))| {
        let (before, wider) = all[..place].iter().find(|(_, earlier)| earlier.covers(pattern))?;
        // A route that repeats itself changes nothing, nor does the one that stands for `chain`.
        let harmless = v.routes[*before].chains().eq(v.routes[*at].chains()) || *at + 1 == v.routes.len() && pattern.prefix() == Some("");
        (!harmless).then(|| {
            format!(
                "virtual_clusters.{}.routes[{at}].topics: no topic gets to `{pattern}`, because `{wider}` in routes[{before}] matches all \
                 of them first; move it up, or remove it",
                v.name
            )
        })
    });
    hidden.collect()
}

fn shared_clusters(v: &VirtualClusterConfig) -> Vec<String> {
    let chains = v.chains();
    let shared = v.clusters().into_iter().filter_map(|cluster| {
        let of = chains.iter().filter(|chain| chain.clusters.contains(&cluster));
        let names: Vec<String> = of.map(|chain| format!("`{}`", chain.name)).collect();
        (names.len() > 1).then(|| {
            format!(
                "virtual_clusters.{}.routes: cluster {cluster} is in the chains {}, so it may have to serve the topics of all of them; make \
                 sure that it can, or give each chain clusters of its own",
                v.name,
                names.join(" and ")
            )
        })
    });
    shared.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    fn of(main: &str) -> Vec<String> {
        let text = format!(
            "clusters: {{ a: {{ bootstrap_servers: [a:1] }}, b: {{ bootstrap_servers: [b:1] }}, c: {{ bootstrap_servers: [c:1] }} }}\n\
             virtual_clusters: {{ main: {{ listen: 127.0.0.1:9092, {main} }} }}\n"
        );
        let config = Config::parse(&text, "pointsman.yaml", Path::new("")).unwrap_or_else(|e| panic!("{e}"));
        warnings(&config).collect()
    }

    #[test]
    fn a_route_behind_a_wider_one_is_named() {
        let good = "routes: [{ topics: apples, chain: [a] }, { topics: 'app*', chain: [b] }, { topics: '*', chain: [c] }]";
        assert_eq!(of(good), Vec::<String>::new());
        let bad = "routes: [{ topics: 'app*', chain: [a] }, { topics: [bananas, apples], chain: [b] }]";
        let expected = "virtual_clusters.main.routes[1].topics: no topic gets to `apples`, because `app*` in routes[0] matches all of them \
                        first; move it up, or remove it";
        assert_eq!(of(bad), [expected]);
        // `chain` then has what belongs to no topic.
        assert_eq!(of("chain: [a], routes: [{ topics: '*', chain: [b] }]"), Vec::<String>::new());
        // The same chain: it makes no difference.
        assert_eq!(of("routes: [{ topics: ['app*', apples], chain: [a] }]"), Vec::<String>::new());
    }

    #[test]
    fn a_cluster_in_two_chains_is_named() {
        let routes = "routes: [{ topics: 'a*', chain: [a, c] }, { topics: 'b*', chain: [b, c] }, { topics: 'c*', chain: [a, c] }]";
        let expected = "virtual_clusters.main.routes: cluster c is in the chains `a` and `b`, so it may have to serve the topics of all of \
                        them; make sure that it can, or give each chain clusters of its own";
        assert_eq!(of(routes), [expected]);
    }
}
