//! The arguments of `acls`.

use clap::{Args, Subcommand};
use pointsman_core::access::acl::{CLUSTER, Operation, Resource};
use std::{net::IpAddr, path::PathBuf};

/// The heading of the options of which only one may be given, once.
pub(super) const RESOURCE: &str = "Resource";

/// Import, export, list and check the ACLs of clients
///
/// A running Pointsman uses the changed `authorization.acls_file` within a second. Super users are in the configuration, not in this file.
/// `import` leaves out ACLs for a host name, and reports them: Kafka compares addresses, so they never apply.
///
/// Exit codes: 0 done, or allowed; 1 faults, or denied; 2 wrong usage.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  kafka-acls.sh --bootstrap-server kafka-a0:9092 --list | pointsman acls import -f acls.yaml
  pointsman acls list -f acls.yaml --principal User:billing
  pointsman acls check -f acls.yaml --principal billing --operation READ --topic invoices")]
pub(crate) struct AclsArgs {
    #[command(subcommand)]
    pub(crate) action: AclsAction,
    /// The file with ACLs. Only `import` works without it, and then prints the ACLs
    #[arg(short, long, global = true)]
    pub(crate) file: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) about: About,
}

#[derive(Debug, Subcommand)]
pub(crate) enum AclsAction {
    /// Add the output of `kafka-acls.sh --list`, from a file or from standard input
    Import { listing: Option<PathBuf> },
    /// Print the ACLs that match all options
    List,
    /// Print them as a shell script for `kafka-acls.sh`, which gets the arguments of the script
    Export {
        /// Run the script for the cluster at this address, instead of printing it
        #[arg(long, value_name = "HOST:PORT")]
        grant_on: Option<String>,
        /// The login of an administrator, for `kafka-acls.sh`
        #[arg(long, value_name = "FILE", requires = "grant_on")]
        command_config: Option<PathBuf>,
    },
    /// Find faults of the file. With a principal, an operation and a resource: tell whether that is allowed, and by which ACLs
    Check,
}

#[derive(Debug, Default, PartialEq, Eq, Args)]
pub(crate) struct About {
    /// The client, e.g. `User:billing` or `billing`
    #[arg(long, global = true, value_name = "NAME")]
    pub(crate) principal: Option<String>,
    /// The client's IP address [default: 127.0.0.1]
    #[arg(long, global = true, value_name = "ADDRESS")]
    pub(crate) host: Option<IpAddr>,
    /// The operation, e.g. READ, WRITE or DESCRIBE
    #[arg(long, global = true, value_name = "NAME", value_parser = operation)]
    pub(crate) operation: Option<Operation>,
    /// The resource is this topic
    #[arg(long, global = true, value_name = "NAME", help_heading = RESOURCE)]
    topic: Option<String>,
    /// The resource is this group
    #[arg(long, global = true, value_name = "NAME", help_heading = RESOURCE)]
    group: Option<String>,
    /// The resource is this transactional id
    #[arg(long, global = true, value_name = "NAME", help_heading = RESOURCE)]
    transactional_id: Option<String>,
    /// The resource is the cluster as a whole
    #[arg(long, global = true, help_heading = RESOURCE)]
    cluster: bool,
}

impl About {
    /// At most one, after the arguments are checked.
    pub(crate) fn resources(&self) -> impl Iterator<Item = (Resource, &str)> {
        let all = [
            (Resource::Topic, self.topic.as_deref()),
            (Resource::Group, self.group.as_deref()),
            (Resource::TransactionalId, self.transactional_id.as_deref()),
            (Resource::Cluster, self.cluster.then_some(CLUSTER)),
        ];
        all.into_iter().filter_map(|(resource, name)| Some((resource, name?)))
    }
}

impl AclsArgs {
    pub(super) fn check(&self) -> Result<(), &'static str> {
        let (about, resources) = (&self.about, self.about.resources().count());
        let is_complete = about.principal.is_some() && about.operation.is_some() && resources == 1;
        match self.action {
            _ if resources > 1 => Err("expected one resource, found several"),
            _ if *about == About::default() => Ok(()),
            AclsAction::Import { .. } => Err("`import` takes every ACL of a listing"),
            AclsAction::Check if !is_complete => {
                Err("expected '--principal', '--operation' and a resource such as '--topic NAME'")
            }
            _ => Ok(()),
        }
    }
}

fn operation(word: &str) -> Result<Operation, String> {
    let known = || Operation::ALL.iter().map(|o| o.word()).collect::<Vec<_>>().join(", ");
    Operation::named(word).ok_or_else(|| format!("expected one of {}", known()))
}
