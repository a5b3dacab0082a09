//! Apache Kafka with its standard authorizer.

use std::path::Path;
use std::process::Command;

use crate::kafka::{Cluster, Kafka};
use crate::process;

/// The settings of such brokers. The brokers themselves and the test use the listener without a login.
pub const AUTHORIZER: [(&str, &str); 2] = [
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("super.users", "User:ANONYMOUS"),
];

/// Runs the script of `pointsman rights` for a cluster, which has the same name in the configuration.
pub fn grant_rights(binary: &Path, config: &Path, cluster: &Cluster) -> Result<(), String> {
    let script = process::run("pointsman rights", Command::new(binary).args(["rights", "-c"]).arg(config))?;
    let tool = Kafka::install()?.tool("org.apache.kafka.tools.AclCommand");
    let mut shell = Command::new("sh");
    shell.args(["-c", &script, "sh", cluster.name()]).env("KAFKA_ACLS", tool.get_program());
    shell.args(tool.get_args()).args(["--bootstrap-server", &cluster.bootstrap()]);
    process::run("the script of pointsman rights", &mut shell).map(drop)
}
