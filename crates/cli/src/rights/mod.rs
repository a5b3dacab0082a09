//! `pointsman rights`: a shell script that gives Pointsman's user what a configuration needs.

pub(crate) mod grant;
mod needs;

use crate::{acls, args::RightsArgs, error::Error};
use needs::Need;
use pointsman_control::reload;
use pointsman_core::{
    access::acl::{ANONYMOUS, ANY, Entry, Operation, Permission, USER},
    config::{ClusterConfig, Config, split_cluster_name},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    process::ExitCode,
};

const HEAD: &str = "\
#!/bin/sh
# The rights of Pointsman's user. Run this for each cluster:
#   sh rights.sh CLUSTER --bootstrap-server HOST:PORT --command-config admin.properties
# With allow.everyone.if.no.acl.found=true, these ACLs lock out everybody who has none.
set -e
case \"$1\" in
";

pub(crate) fn run(args: &RightsArgs) -> Result<ExitCode, Error> {
    let config = reload::load(args.config.path()?).map_err(|error| error.to_string())?;
    if args.grant || args.revoke {
        grant::run(&config, args)
    } else {
        crate::say(&script(&config, args.admin_tools, |_| true)?)
    }
}

/// Names of clusters have only letters, digits, `.`, `_` and `-`. All other text of the file is quoted, and never in a comment.
fn script(config: &Config, admin_tools: bool, is_wanted: impl Fn(&str) -> bool) -> Result<String, String> {
    let mut clusters = BTreeMap::<&str, Vec<&ClusterConfig>>::new();
    for cluster in &config.clusters {
        clusters.entry(split_cluster_name(&cluster.name).0).or_default().push(cluster);
    }
    clusters.retain(|name, _| is_wanted(name));
    let mut script = HEAD.to_owned();
    for (name, renamings) in &clusters {
        script += &format!("'{name}')\n  shift\n{}  ;;\n", commands(config, name, renamings, admin_tools)?);
    }
    let names = Vec::from_iter(clusters.into_keys()).join(", ");
    Ok(format!(
        "{script}*)\n  echo 'the first argument must be a cluster: {names}' >&2\n  exit 2\n  ;;\nesac\n"
    ))
}

/// One command for each resource, below its reasons.
fn commands(
    config: &Config,
    cluster: &str,
    renamings: &[&ClusterConfig],
    admin_tools: bool,
) -> Result<String, String> {
    let mut resources = BTreeMap::<_, Vec<Need>>::new();
    for renamed in renamings {
        let prefix = renamed.access.renaming.as_ref().map_or("", |renaming| &renaming.add);
        for need in needs::of_cluster(config, renamed, admin_tools) {
            let known = resources.entry(need.0.resource(prefix)).or_default();
            known.extend((!known.contains(&need)).then_some(need));
        }
    }
    if resources.is_empty() {
        return Ok("  # Pointsman sends no requests of its own.\n".into());
    }
    let principal = renamings.first().and_then(|first| first.access.own_principal()).ok_or_else(|| {
        format!(
            "clusters.{cluster}.principal: only the brokers know the principal of Pointsman's certificate or token; \
             write e.g. principal: \"User:CN=pointsman\""
        )
    })?;
    let mut text = String::new();
    if principal.strip_prefix(USER) == Some(ANONYMOUS) {
        eprintln!(
            "pointsman: warning: {cluster} has no `sasl`, so the script gives these rights to everybody without a login"
        );
    }
    for ((resource, pattern, name), needs) in resources {
        text.push('\n');
        for (_, operations, reason) in &needs {
            let words = Vec::from_iter(operations.iter().map(|operation| operation.word()));
            text += &format!("  # {} - {reason}\n", words.join(", "));
        }
        let operations: BTreeSet<Operation> = needs.iter().flat_map(|need| need.1).copied().collect();
        let (principal, host) = (principal.clone(), ANY.into());
        let entry = Entry {
            resource,
            pattern,
            name,
            principal,
            host,
            operation: Operation::All,
            permission: Permission::Allow,
        };
        text += &format!("  {}", acls::command(&entry, operations)?);
    }
    Ok(text)
}
