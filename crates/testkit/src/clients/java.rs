//! Java clients of other versions than the brokers': their jars, and the same programs compiled against them.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::Program;
use crate::cache;
use crate::kafka::VERSION;
use crate::kafka::install::{DRIVER, jar_list};
use crate::process::{java_files, run};

/// Only `dependency:copy-dependencies` is run on this; nothing is built.
const POM: &str = include_str!("../../kafka/client-pom.xml");
/// The client's handler of tokens needs it, but does not declare it.
const JOSE: &str = "<dependency><groupId>org.bitbucket.b_c</groupId><artifactId>jose4j</artifactId><version>0.9.6</version></dependency>";

/// The artifact that applications use.
pub(crate) const CLIENTS: &str = "kafka-clients";

/// The driver of the drills.
pub(super) fn driver(version: &str) -> Result<Program, String> {
    program(CLIENTS, version, "Driver", &DRIVER)
}

/// A program of a few sources that needs this artifact of Apache Kafka, and whose main class has the name `class`.
pub(crate) fn program(
    artifact: &str,
    version: &str,
    class: &str,
    sources: &[(&str, &str)],
) -> Result<Program, String> {
    let pom = POM.replace("VERSION", version).replace(CLIENTS, artifact);
    let name = if artifact == CLIENTS { "java" } else { artifact };
    with_pom((name, version), &pom, (class, sources), "-Xmx192m")
}

/// A program with the current client that can also log in with OAUTHBEARER.
pub(crate) fn with_tokens(class: &str, sources: &[(&str, &str)]) -> Result<Program, String> {
    let pom = POM.replace("VERSION", VERSION).replace("<dependencies>", &format!("<dependencies>{JOSE}"));
    with_pom(("java", &format!("{VERSION}-tokens")), &pom, (class, sources), "-Xmx192m")
}

/// A job that runs on a MiniCluster of Flink.
pub fn flink() -> Result<Program, String> {
    let sources = [("Numbers.java", include_str!("../../clients/java/flink/Numbers.java"))];
    with_pom(("flink", "2.2"), include_str!("../../kafka/flink-pom.xml"), ("Numbers", &sources), "-Xmx512m")
}

/// Streams with `exactly_once_v2`, beside three members of a group that transform in transactions.
pub fn transforms() -> Result<Program, String> {
    let sources = [("Transforms.java", include_str!("../../clients/java/transforms/Transforms.java"))];
    program("kafka-streams", VERSION, "Transforms", &sources)
}

fn with_pom(
    (name, version): (&str, &str),
    pom: &str,
    (class, sources): (&str, &[(&str, &str)]),
    heap: &str,
) -> Result<Program, String> {
    let jars = cache::ensure(&format!("{name}-{version}"), &[pom], |dir| {
        cache::write(&dir.join("pom.xml"), pom)?;
        let _lock = cache::lock("maven")?;
        let mut mvn = Command::new("mvn");
        mvn.current_dir(dir).args(["-q", "-B", "dependency:copy-dependencies"]);
        mvn.args(["-DincludeScope=runtime", "-DoutputDirectory=libs"]);
        run("mvn dependency:copy-dependencies", &mut mvn).map(drop)
    })?;
    let libs = jar_list(&jars.join("libs"))?;
    let inputs: Vec<&str> = sources.iter().map(|(_, text)| *text).chain([pom]).collect();
    let name = format!("java-{version}-{}", class.to_lowercase());
    let dir = cache::ensure(&name, &inputs, |dir| compile(dir, &libs, sources))?;
    let class_path = format!("{}:{libs}", dir.join("classes").display());
    let files = java_files();
    let args = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", heap, "-Xlog:disable"];
    let rest = [&*files, "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", &class_path, class];
    let args = args.into_iter().chain(rest);
    Ok(Program::Native(PathBuf::from("java"), args.map(PathBuf::from).collect()))
}

fn compile(dir: &Path, libs: &str, sources: &[(&str, &str)]) -> Result<(), String> {
    let classes = dir.join("classes");
    fs::create_dir_all(&classes).map_err(|e| format!("{}: {e}", classes.display()))?;
    let mut javac = Command::new("javac");
    javac.arg("-cp").arg(libs).arg("-d").arg(&classes);
    for (name, text) in sources {
        cache::write(&dir.join(name), text)?;
        javac.arg(dir.join(name));
    }
    run("javac", &mut javac).map(drop)
}
