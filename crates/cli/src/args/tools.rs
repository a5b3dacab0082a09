//! The arguments of `certs` and `convert`.

use clap::{Args, ValueEnum};
use std::{
    ffi::{OsStr, OsString},
    path::PathBuf,
};

/// Create a CA and certificates for trials
///
/// With `mode: passthrough` clients connect to Pointsman, but TLS ends at the brokers, so each broker's certificate also has the name of
/// Pointsman. The certificates are not for production: they expire after 30 days, and the key of the CA is not stored.
///
/// It writes `ca.pem`, and for each broker and client `NAME.pem` (certificate and CA), `NAME.key` (PKCS #8, not encrypted) and
/// `NAME.keystore.pem` (key and certificates). Files with keys have mode 0600. Java reads them with `ssl.keystore.type=PEM` and
/// `ssl.truststore.type=PEM`; librdkafka with `ssl.ca.location`, `ssl.certificate.location` and `ssl.key.location`.
///
/// Exit codes: 0 written, 1 not written, 2 wrong usage.
#[derive(Debug, Default, Args)]
#[command(after_help = "Examples:
  pointsman certs --proxy kafka.example.com --broker kafka-a0 --broker kafka-a1 --client billing")]
pub(crate) struct CertsArgs {
    /// Host name or IP address of a broker; repeat it for each broker
    #[arg(long = "broker", value_name = "HOST", required = true)]
    pub(crate) brokers: Vec<String>,
    /// Host name or IP address by which clients reach Pointsman; may begin with `*.`. Can be repeated
    #[arg(long = "proxy", value_name = "NAME", required = true)]
    pub(crate) proxies: Vec<String>,
    /// A client that authenticates with a certificate. Can be repeated
    #[arg(long = "client", value_name = "NAME")]
    pub(crate) clients: Vec<String>,
    /// The directory, created if it is missing
    #[arg(short, long, value_name = "DIR", default_value = "certs", value_hint = clap::ValueHint::DirPath)]
    pub(crate) out: PathBuf,
    /// Replace existing files. Without it, nothing is written if one exists
    #[arg(long)]
    pub(crate) force: bool,
}

/// Convert a configuration of Envoy, Kroxylicious, Conduktor Gateway or kafka-proxy
///
/// Comments in the new file list what was converted, what was not, and why. They quote no value that was not converted, because it may be a
/// secret. Settings that are missing and matter to clients are also printed on standard error. Then run `pointsman check`.
///
/// Exit codes: 0 written, 1 the file cannot be read or converted, 2 wrong usage.
#[derive(Debug, Args)]
#[command(override_usage = "pointsman convert <PROXY> <FILE> [OPTIONS]
       pointsman convert [OPTIONS] grepplabs server <FLAG>...")]
#[command(after_help = "Examples:
  pointsman convert envoy envoy.yaml -o pointsman.yaml
  pointsman convert kroxylicious proxy-config.yaml -o pointsman.yaml
  pointsman convert conduktor cluster-config.yaml --advertise kafka.example.com -o pointsman.yaml
  pointsman convert grepplabs server --bootstrap-server-mapping kafka-0:9092,127.0.0.1:30001")]
pub(crate) struct ConvertOptions {
    /// The other proxy
    proxy: Proxy,
    /// Its configuration file, or the script, Compose file or manifest with its settings
    #[arg(required = true, value_hint = clap::ValueHint::FilePath)]
    file: Vec<OsString>,
    /// The name by which clients reach this machine, if the file does not have it
    #[arg(long, value_name = "NAME")]
    pub(crate) advertise: Option<String>,
    /// The service, container or ConfigMap to convert, if the file has several proxies
    #[arg(long, value_name = "NAME")]
    pub(crate) service: Option<String>,
    /// The file to write [default: standard output]
    #[arg(short, long, value_name = "FILE")]
    pub(crate) output: Option<PathBuf>,
    /// Replace an existing file
    #[arg(long)]
    pub(crate) force: bool,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Proxy {
    Envoy,
    Kroxylicious,
    Conduktor,
    Grepplabs,
}

/// What `convert` reads and writes.
#[derive(Debug)]
pub(crate) struct ConvertArgs {
    pub(crate) from: ConvertFrom,
    pub(crate) advertise: Option<String>,
    pub(crate) service: Option<String>,
    pub(crate) output: Option<PathBuf>,
    pub(crate) force: bool,
}

/// The configuration of another proxy.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ConvertFrom {
    Envoy(PathBuf),
    Kroxylicious(PathBuf),
    Conduktor(PathBuf),
    /// A file with the command that starts grepplabs/kafka-proxy.
    Grepplabs(PathBuf),
    /// That command itself.
    GrepplabsLine(Vec<String>),
}

impl ConvertOptions {
    pub(crate) fn args(&self) -> Result<ConvertArgs, &'static str> {
        let from = match (self.proxy, &self.file[..]) {
            (Proxy::Grepplabs, words @ [first, ..]) if is_kafka_proxy(first) => {
                ConvertFrom::GrepplabsLine(words.iter().map(|word| word.to_string_lossy().into()).collect())
            }
            (Proxy::Envoy, [file]) => ConvertFrom::Envoy(file.into()),
            (Proxy::Kroxylicious, [file]) => ConvertFrom::Kroxylicious(file.into()),
            (Proxy::Conduktor, [file]) => ConvertFrom::Conduktor(file.into()),
            (Proxy::Grepplabs, [file]) => ConvertFrom::Grepplabs(file.into()),
            _ => return Err("expected one file, found several"),
        };
        Ok(ConvertArgs {
            from,
            advertise: self.advertise.clone(),
            service: self.service.clone(),
            output: self.output.clone(),
            force: self.force,
        })
    }
}

/// Whether a word begins the command line of grepplabs/kafka-proxy.
pub(super) fn is_kafka_proxy(word: &OsStr) -> bool {
    let word = word.to_string_lossy();
    matches!(&*word, "server" | "kafka-proxy") || word.starts_with("--bootstrap-server-mapping")
}
