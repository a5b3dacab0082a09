//! Labelled samples of clusters, brokers, virtual clusters, tables and certificates.

use super::{Input, count, number, text::Page};
use pointsman_core::{
    access::acl::Resource,
    observe::{
        metrics::{CloseReason, PausedReads, Refusal, Side, VirtualClusterMetrics},
        status::{BrokerStatus, CertificateStatus, ClusterStatus, TableStatus, VirtualClusterStatus},
    },
};

pub(super) fn clusters(input: &Input<'_>, page: &mut Page, value: impl Fn(&ClusterStatus) -> f64) {
    for cluster in &input.status.clusters {
        page.sample(&[("cluster", &cluster.name)], value(cluster));
    }
}

pub(super) fn brokers(input: &Input<'_>, page: &mut Page, value: impl Fn(&BrokerStatus) -> Option<f64>) {
    for cluster in &input.status.clusters {
        for broker in &cluster.brokers {
            if let Some(value) = value(broker) {
                page.sample(&[("cluster", &cluster.name), ("broker", &broker.address)], value);
            }
        }
    }
}

pub(super) fn virtuals(
    input: &Input<'_>,
    page: &mut Page,
    value: impl Fn(&VirtualClusterStatus) -> Option<f64>,
) {
    for virtual_cluster in &input.status.virtual_clusters {
        if let Some(value) = value(virtual_cluster) {
            page.sample(&[("virtual_cluster", &virtual_cluster.name)], value);
        }
    }
}

pub(super) fn tables(input: &Input<'_>, page: &mut Page, value: impl Fn(&TableStatus) -> f64) {
    for table in &input.status.tables {
        page.sample(&[(table.of, &*table.name), ("table", table.table)], value(table));
    }
}

pub(super) fn certificates(input: &Input<'_>, page: &mut Page, ms: impl Fn(&CertificateStatus) -> u64) {
    for certificate in &input.status.certificates {
        let CertificateStatus { of, name, key, .. } = certificate;
        let value = number(ms(certificate)) / 1e3;
        match &**name {
            "" => page.sample(&[("key", &format!("{of}.{key}"))], value),
            name => page.sample(&[(of, name), ("key", key)], value),
        }
    }
}

pub(super) fn passed(
    input: &Input<'_>,
    page: &mut Page,
    value: impl Fn(&VirtualClusterStatus) -> Option<f64>,
) {
    virtuals(input, page, |v| value(v).filter(|_| v.mode == "passthrough"));
}

pub(super) fn slots(input: &Input<'_>, page: &mut Page) {
    for virtual_cluster in input.status.virtual_clusters.iter().filter(|v| v.mode == "passthrough") {
        for cluster in &virtual_cluster.chain {
            let labels = [("virtual_cluster", &*virtual_cluster.name), ("cluster", cluster)];
            let there = virtual_cluster.slots.iter().filter(|s| s.cluster.as_ref() == Some(cluster));
            page.sample(&labels, count(there.count()));
        }
    }
}

pub(super) fn counters(input: &Input<'_>, page: &mut Page, value: impl Fn(&VirtualClusterMetrics) -> u64) {
    for (name, metrics) in input.metrics {
        page.sample(&[("virtual_cluster", name)], number(value(metrics)));
    }
}

pub(super) fn paused(input: &Input<'_>, page: &mut Page, value: impl Fn(&PausedReads) -> f64) {
    for (name, metrics) in input.metrics {
        for (side, paused) in Side::ALL.iter().zip(&metrics.paused) {
            page.sample(&[("virtual_cluster", &**name), ("side", side.word())], value(paused));
        }
    }
}

pub(super) fn refused(input: &Input<'_>, page: &mut Page) {
    for (name, metrics) in input.metrics {
        for (reason, counter) in Refusal::ALL.iter().zip(&metrics.refused) {
            let labels = [("virtual_cluster", &**name), ("reason", reason.word())];
            page.sample(&labels, number(counter.value()));
        }
    }
}

pub(super) fn denials(input: &Input<'_>, page: &mut Page) {
    for (name, metrics) in input.metrics {
        for (resource, counter) in Resource::ALL.iter().zip(&metrics.denials) {
            let resource = resource.word().to_ascii_lowercase();
            let labels = [("virtual_cluster", &**name), ("resource", &*resource)];
            page.sample(&labels, number(counter.value()));
        }
    }
}

pub(super) fn closed(input: &Input<'_>, page: &mut Page) {
    for (name, metrics) in input.metrics {
        for (reason, counter) in CloseReason::ALL.iter().zip(&metrics.closed) {
            let labels = [("virtual_cluster", &**name), ("reason", reason.word())];
            page.sample(&labels, number(counter.value()));
        }
    }
}
