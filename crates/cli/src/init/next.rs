//! The commands that follow `init`, in the order of docs/guide/adopting.md.

use super::draft::{Cluster, Draft, shell_word};
use crate::rights;
use pointsman_core::config::Config;

const IN_POD: &str = "kubectl exec deploy/kafka-pointsman -- ";

/// `install`: with `--helm`, the commands that install the chart. `has_faults`: whether `check --live` has found some.
pub(super) fn steps(draft: &Draft<'_>, config: &Config, install: Option<&str>, has_faults: bool) -> String {
    let args = draft.args;
    let file = shell_word(&args.output.to_string_lossy());
    let ask = |command: &str| match install {
        Some(_) => format!("  {IN_POD}pointsman {command}\n"),
        None => format!("  pointsman {command} --admin {}\n", shell_word(&args.admin_listen.to_string())),
    };
    let mut text = "\nNext:\n".to_owned();
    let guarded = Vec::from_iter(draft.clusters.iter().filter(|cluster| cluster.has_authorizer));
    if !guarded.is_empty() {
        text += "  # With allow.everyone.if.no.acl.found=true, give your applications ACLs first. These would lock them out.\n";
    }
    let can_grant = |cluster: &&Cluster| {
        config.clusters.iter().any(|of| *of.name == *cluster.name && rights::grant::servers(of).is_ok())
    };
    if !guarded.is_empty() && guarded.iter().all(can_grant) {
        let only = guarded.iter().filter(|_| guarded.len() < draft.clusters.len());
        let only = String::from_iter(only.map(|cluster| format!(" --cluster {}", cluster.name)));
        text += &format!("  pointsman rights -c {file} --grant{only} --command-config admin.properties\n");
    } else if has_faults || !guarded.is_empty() {
        text.extend((!guarded.is_empty()).then(|| format!("  pointsman rights -c {file} > rights.sh\n")));
        text.extend(guarded.iter().copied().map(grant));
        text += &format!("  pointsman check -c {file} --live\n");
    }
    let place = if args.etcd.is_empty() { "" } else { "   # on each machine of the fleet, with these files" };
    text += &install.map_or_else(|| format!("  pointsman run -c {file}{place}\n"), str::to_owned);
    let slots = config.virtual_clusters[0].slot_addresses();
    let servers = Vec::from_iter(slots.iter().take(3).map(ToString::to_string)).join(",");
    let (clients, rehearse) = (format!("bootstrap.servers={servers}"), ask("rehearse"));
    if !draft.is_in_use {
        return format!("{text}{}{rehearse}Clients use {clients}\n", ask("readiness --wait 1m"));
    }
    let [hold, resume] = ["failover hold --for adopting", "failover resume --wait 15m"].map(ask);
    format!("{text}{hold}Restart each application with {clients}\nWhen all have moved:\n{resume}{rehearse}")
}

fn grant(cluster: &Cluster) -> String {
    let has_login = cluster.sasl.is_some() || cluster.tls.is_some();
    let login = if has_login { " --command-config admin.properties" } else { "" };
    let broker = shell_word(&cluster.servers[0].to_string());
    format!("  sh rights.sh {} --bootstrap-server {broker}{login}\n", cluster.name)
}
