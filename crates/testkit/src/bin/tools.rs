//! Installs the programs that tests use into the cache. The gate runs it beside the first tests, so that later ones need not wait.
//!
//! A failure is only printed. The test that needs the program tries again, and then fails or is counted as skipped.

use pointsman_testkit::{
    browser,
    clients::{self, ClientKind},
    conformance::Library,
    help,
    kafka::{Kafka, Release},
    tools,
};

const USAGE: &str =
    "Installs Kafka, clients and other programs for tests. `cargo xtask ci` runs it. It has no options.";

fn main() {
    if help::answered(&std::env::args().skip(1).collect::<Vec<_>>(), USAGE) {
        return;
    }
    report("Kafka", Kafka::available().and_then(|()| Kafka::install()?.release(Release::V28)));
    report("Java 2.8", clients::install(ClientKind::Java28));
    report("Helm", tools::helm());
    report("Kubernetes schemas", tools::Schemas::install());
    report("Alertmanager", tools::alertmanager());
    for kind in ClientKind::ALL {
        report(kind.name(), clients::install(kind));
    }
    report("Chromium", browser::chromium());
    report("mdBook", tools::mdbook());
    for library in Library::EACH {
        report(library.name(), library.install());
    }
}

fn report<T>(name: &str, installed: Result<T, String>) {
    println!("{name}: {}", installed.err().unwrap_or_else(|| "installed".into()));
}
