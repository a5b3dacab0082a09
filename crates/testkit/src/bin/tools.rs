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
use std::{process::ExitCode, time::Instant};

const USAGE: &str = "\
Installs Kafka, clients and other programs for tests. `cargo xtask ci` runs it.
  --gate   only those that the gate needs";

fn main() -> ExitCode {
    let args = Vec::from_iter(std::env::args().skip(1));
    match &args[..] {
        _ if help::answered(&args, USAGE) => {}
        [flag] if flag == "--gate" => install_for_gate(),
        [] => {
            install_for_gate();
            install_others();
        }
        _ => {
            eprintln!("expected nothing or --gate, got {}", args.join(" "));
            return ExitCode::FAILURE;
        }
    }
    ExitCode::SUCCESS
}

/// HAProxy comes first: it renews the lists of packages, which etcd and Chromium would each download for themselves.
fn install_for_gate() {
    report("HAProxy", tools::haproxy);
    report("etcd", tools::etcd);
    report("Chromium", browser::chromium);
    report("Kafka", || Kafka::available().and_then(|()| Kafka::install()));
    report("librdkafka", || clients::install(ClientKind::Librdkafka));
}

fn install_others() {
    report("Kafka 2.8", || Kafka::available().and_then(|()| Kafka::install()?.release(Release::V28)));
    report("Java 2.8", || clients::install(ClientKind::Java28));
    report("Helm", tools::helm);
    report("kube-apiserver", tools::kube_apiserver);
    report("Kubernetes schemas", tools::Schemas::install);
    report("Alertmanager", tools::alertmanager);
    for kind in ClientKind::ALL {
        report(kind.name(), || clients::install(kind));
    }
    report("mdBook", tools::mdbook);
    for library in Library::EACH {
        report(library.name(), || library.install());
    }
}

fn report<T>(name: &str, install: impl FnOnce() -> Result<T, String>) {
    let begun = Instant::now();
    println!(
        "{name}: {}",
        install().err().unwrap_or_else(|| format!("installed in {:.1?}", begun.elapsed()))
    );
}
