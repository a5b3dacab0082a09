//! Where the matrix is played: one real cluster of three brokers, and a Pointsman for each shape before it.

use std::path::Path;
use std::time::{Duration, Instant};

use super::{Row, Shape};
use crate::clients::Program;
use crate::conformance::{ClientCase, Finding, Library, OnePort, Task, run};
use crate::kafka::{Cluster, ClusterSpec, Kafka};
use crate::pointsman::{Place, Pointsman, Secured, Spec};
use crate::process::run_dir;
use crate::security::{Files, Mechanism, Method};

pub(super) const BROKERS: u16 = 3;
/// Nothing falls back here.
const HOLD: Duration = Duration::from_secs(30);
/// Names for 127.0.0.1 (RFC 6761).
const SLOT_NAMES: &str = "b{slot}.localhost";

/// A cluster and what stands before it.
#[derive(Debug)]
pub struct Stage {
    cluster: Cluster,
    /// The other two clusters of a mesh, the home chain first. They have one broker each, and no topics.
    others: Vec<Cluster>,
    logins: Option<Logins>,
    proxies: Vec<(Shape, Place, Pointsman)>,
}

/// How clients get in where nothing goes by plain TCP.
#[derive(Debug)]
struct Logins {
    files: Files,
    secured: Secured,
}

const SCRAM: Method = Method::sasl_ssl(Mechanism::Scram512);
const PLAIN: Method = Method::sasl_ssl(Mechanism::Plain);

impl Logins {
    fn new(binary: &Path) -> Result<Self, String> {
        let files = Files::make(binary, &run_dir().join("matrix-files"))?;
        let secured = Secured {
            clusters: vec![files.of_cluster(SCRAM); 3],
            clients: files.of_clients(&[SCRAM, PLAIN], ""),
        };
        Ok(Self { files, secured })
    }
}

/// sarama has no SCRAM of its own, and Kafka 4 refuses that of librdkafka 2.0.2 in Debian's kcat.
fn method(library: Library) -> Method {
    if matches!(library, Library::Sarama | Library::Kcat) { PLAIN } else { SCRAM }
}

impl Stage {
    /// Starts everything. `secure`: clients log in over TLS, to the brokers and to Pointsman, and Pointsman to the brokers.
    pub fn start(binary: &Path, shapes: &[Shape], secure: bool) -> Result<Self, String> {
        let kafka = Kafka::install()?;
        let mut spec = ClusterSpec::new("matrix", usize::from(BROKERS));
        let logins = secure.then(|| Logins::new(binary)).transpose()?;
        if let Some(logins) = &logins {
            (spec.methods, spec.guard) = (vec![SCRAM, PLAIN], Some(logins.files.guard()));
        }
        for (key, value) in [
            ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
            ("super.users", "User:ANONYMOUS;User:billing"),
            // Members of these groups do not choose how often they speak; with Kafka's 5 s a case waits for little else.
            ("group.consumer.heartbeat.interval.ms", "500"),
            ("group.consumer.min.heartbeat.interval.ms", "500"),
            ("group.share.heartbeat.interval.ms", "500"),
            ("group.share.min.heartbeat.interval.ms", "500"),
        ] {
            spec.properties.push((key.to_owned(), value.to_owned()));
        }
        let mut others = Vec::new();
        if shapes.iter().any(|shape| Shape::MESHES.contains(shape)) {
            for name in ["home", "third"] {
                others.push(Cluster::spawn(
                    &kafka,
                    ClusterSpec { name: name.into(), brokers: 1, ..spec.clone() },
                )?);
            }
        }
        let cluster = Cluster::start(&kafka, spec)?;
        others.iter_mut().try_for_each(|other| other.wait_ready().and_then(|()| other.add_user()))?;
        cluster.add_user()?;
        let mut stage = Self { cluster, others, logins, proxies: Vec::new() };
        for shape in shapes {
            let ports = match shape {
                Shape::Slots => BROKERS,
                Shape::Mesh => 3 * BROKERS,
                Shape::One | Shape::MeshOne => 1,
            };
            let (place, chain) = (Place::free(binary, ports)?, stage.clusters(*shape));
            let running = Pointsman::start(&place, &stage.spec(&chain))?;
            stage.proxies.push((*shape, place, running));
        }
        Ok(stage)
    }

    /// Where the brokers are found: with logins, by this method.
    fn servers(&self, cluster: &Cluster, method: Method) -> String {
        if self.logins.is_none() {
            return cluster.bootstrap();
        }
        let servers = cluster.guarded(method);
        servers.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
    }

    /// The clusters behind Pointsman, with their bootstrap servers.
    fn clusters(&self, shape: Shape) -> Vec<(&str, String)> {
        let others = self.others.iter().filter(|_| Shape::MESHES.contains(&shape));
        others.chain([&self.cluster]).map(|cluster| (cluster.name(), self.servers(cluster, SCRAM))).collect()
    }

    fn spec<'a>(&'a self, chain: &'a [(&'a str, String)]) -> Spec<'a> {
        let secured = self.logins.as_ref().map(|logins| &logins.secured);
        let routes: &[&str] = if chain.len() > 1 { &["home-*", "third-*", "*"] } else { &[] };
        Spec { secured, routes, ..Spec::new(chain, HOLD, "log") }
    }

    fn play(
        &self,
        library: Library,
        program: &Program,
        way: &str,
        bootstrap: &str,
        cases: &[&ClientCase],
    ) -> Vec<Finding> {
        let credentials = self.logins.as_ref().and_then(|logins| logins.files.credentials(method(library)));
        let prefix = format!("{}-{way}", library.name());
        play(program, &Task { library, bootstrap, prefix: &prefix, credentials: credentials.as_ref(), cases })
    }

    /// Runs the cases of one client directly and through each shape.
    pub(super) fn compare(
        &self,
        library: Library,
        program: &Program,
        cases: &[&'static ClientCase],
    ) -> Vec<Row> {
        let direct =
            self.play(library, program, "direct", &self.servers(&self.cluster, method(library)), cases);
        let through = |(shape, place, _): &(Shape, Place, Pointsman)| {
            let proxied = if place.ports.len() == 1 && library.one_port() != OnePort::OneAddress {
                self.one_port(*shape, library, program, &place.binary, cases)
            } else {
                self.play(library, program, shape.word(), &place.bootstrap(), cases)
            };
            let row = |((case, direct), proxied): ((&&'static ClientCase, &Finding), Finding)| Row {
                library,
                feature: case.feature,
                case: case.name,
                shape: *shape,
                direct: direct.outcome.clone(),
                proxied: proxied.outcome,
            };
            cases.iter().zip(&direct).zip(proxied).map(row).collect::<Vec<_>>()
        };
        self.proxies.iter().flat_map(through).collect()
    }

    /// Through one port that is set up for the client.
    fn one_port(
        &self,
        shape: Shape,
        library: Library,
        program: &Program,
        binary: &Path,
        cases: &[&'static ClientCase],
    ) -> Vec<Finding> {
        let chain = self.clusters(shape);
        let spec = self.spec(&chain);
        let spec = match library.one_port() {
            OnePort::OneAddress => spec,
            OnePort::Names => Spec { advertise: SLOT_NAMES, ..spec },
            OnePort::OneSlot => Spec { slots: Some(1), ..spec },
        };
        match Place::free(binary, 1).and_then(|place| Ok((Pointsman::start(&place, &spec)?, place))) {
            Ok((_running, place)) => self.play(library, program, shape.word(), &place.bootstrap(), cases),
            Err(why) => failed(cases, &why),
        }
    }
}

fn failed(cases: &[&ClientCase], why: &str) -> Vec<Finding> {
    let finding = |case: &&ClientCase| Finding { case: case.name.to_owned(), outcome: Err(why.to_owned()) };
    cases.iter().map(finding).collect()
}

fn play(program: &Program, task: &Task<'_>) -> Vec<Finding> {
    let (begun, prefix) = (Instant::now(), task.prefix);
    eprintln!("{prefix}: running {} cases", task.cases.len());
    let findings = run(program, task);
    eprintln!("{prefix}: {} cases in {:.1} s", findings.len(), begun.elapsed().as_secs_f64());
    for Finding { case, outcome } in &findings {
        if let Err(why) = outcome {
            eprintln!("{prefix}: failed: {case}: {}", why.lines().next().unwrap_or_default());
        }
    }
    findings
}
