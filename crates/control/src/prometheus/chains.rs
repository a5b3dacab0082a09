//! Metrics of chains. Those of the home chain have the labels of its virtual cluster, and those of another chain also have `chain`.

use super::{Input, count, flag, number, text::Page};
use pointsman_core::observe::status::{AfterSwitch, ChainStatus, Stranded, SwitchStatus};

type Label<'a> = (&'a str, &'a str);

/// A value of each chain.
pub(super) fn chains(input: &Input<'_>, page: &mut Page, value: impl Fn(&ChainStatus) -> Option<f64>) {
    each(input, |labels, chain| {
        if let Some(value) = value(chain) {
            page.sample(labels, value);
        }
    });
}

pub(super) fn last_switch(input: &Input<'_>, page: &mut Page, value: impl Fn(&SwitchStatus) -> Option<f64>) {
    chains(input, page, |chain| chain.switches.first().and_then(&value));
}

pub(super) fn active(input: &Input<'_>, page: &mut Page) {
    samples(input, page, "cluster", |chain| {
        let is_active = |cluster| flag(chain.active.as_ref() == Some(cluster));
        chain.chain.iter().map(|cluster| (&**cluster, is_active(cluster))).collect()
    });
}

pub(super) fn switches(input: &Input<'_>, page: &mut Page) {
    samples(input, page, "cause", |chain| {
        chain.switches_by_cause.iter().map(|(cause, switches)| (cause.word(), number(*switches))).collect()
    });
}

pub(super) fn drains(input: &Input<'_>, page: &mut Page) {
    samples(input, page, "ended", |chain| {
        chain.drains.iter().map(|(ended, drains)| (ended.word(), number(*drains))).collect()
    });
}

pub(super) fn differences(input: &Input<'_>, page: &mut Page) {
    samples(input, page, "cluster", |chain| {
        chain.topic_differences.iter().map(|standby| (&*standby.cluster, count(standby.total))).collect()
    });
}

pub(super) fn without_copy(input: &Input<'_>, page: &mut Page) {
    chains(input, page, |chain| Some(count(chain.compacted_topics.without_copy.total)));
}

pub(super) fn reordered(input: &Input<'_>, page: &mut Page) {
    chains(input, page, |chain| {
        chain.one_log.as_ref().map(|_| count(chain.compacted_topics.reordered.total))
    });
}

pub(super) fn passed_over(input: &Input<'_>, page: &mut Page) {
    chains(input, page, |chain| {
        chain.one_log.as_ref().map(|_| number(chain.compacted_topics.passed_over_records))
    });
}

pub(super) fn awaited(input: &Input<'_>, page: &mut Page) {
    chains(input, page, |chain| chain.one_log.as_ref().map(|logs| count(logs.awaited.total)));
}

pub(super) fn shadowed(input: &Input<'_>, page: &mut Page) {
    for mesh in
        input.status.virtual_clusters.iter().filter(|v| !v.routes.is_empty() || !v.further_chains.is_empty())
    {
        page.sample(&[("virtual_cluster", &mesh.name)], count(mesh.shadowed_topics.total));
    }
}

pub(super) fn stranded(input: &Input<'_>, page: &mut Page) {
    samples(input, page, "cluster", |chain| records(&chain.stranded));
}

pub(super) fn unread(input: &Input<'_>, page: &mut Page) {
    samples(input, page, "cluster", |chain| {
        chain.one_log.as_ref().map(|one_log| records(&one_log.unread)).unwrap_or_default()
    });
}

pub(super) fn uncopied(input: &Input<'_>, page: &mut Page) {
    each(input, |labels, chain| {
        for lag in chain.one_log.iter().flat_map(|one_log| &one_log.uncopied) {
            page.sample(&[labels, &[("from", &*lag.from), ("to", &*lag.to)]].concat(), number(lag.records));
        }
    });
}

pub(super) fn lost(input: &Input<'_>, page: &mut Page) {
    samples(input, page, "cluster", |chain| {
        Vec::from_iter(after_switch(chain).and_then(|after| Some((&*after.from, number(after.lost?)))))
    });
}

pub(super) fn read_again(input: &Input<'_>, page: &mut Page) {
    samples(input, page, "bound", |chain| {
        after_switch(chain).map_or_else(Vec::new, |after| {
            vec![
                ("at_least", number(after.read_again_at_least)),
                ("at_most", number(after.read_again_at_most)),
            ]
        })
    });
}

fn after_switch(chain: &ChainStatus) -> Option<&AfterSwitch> {
    chain.one_log.as_ref()?.after_switch.as_ref()
}

fn records(left: &[Stranded]) -> Vec<(&str, f64)> {
    left.iter().map(|left| (&*left.cluster, number(left.records))).collect()
}

/// Several values of each chain, told apart by one more label.
fn samples(
    input: &Input<'_>,
    page: &mut Page,
    label: &str,
    values: impl Fn(&ChainStatus) -> Vec<(&str, f64)>,
) {
    each(input, |labels, chain| {
        for (text, value) in values(chain) {
            page.sample(&[labels, &[(label, text)]].concat(), value);
        }
    });
}

pub(super) fn each(input: &Input<'_>, mut each: impl FnMut(&[Label<'_>], &ChainStatus)) {
    for virtual_cluster in &input.status.virtual_clusters {
        for (name, chain) in virtual_cluster.chains() {
            let labels = [("virtual_cluster", &*virtual_cluster.name), ("chain", name)];
            each(if name.is_empty() { &labels[..1] } else { &labels }, chain);
        }
    }
}
