//! `pointsman acls`: the file that says what clients of a virtual cluster may do.

use crate::{
    args::{About, AclsAction, AclsArgs},
    error::Error,
};
use pointsman_control::{access::acls, text_file};
use pointsman_core::{
    access::acl::{Acls, Entry, Filter, Operation, Patterns, Resource, read_listing, typed_principal},
    config::acls::{fault, written},
    limits::{ACLS, MAX_ACLS_FILE},
    support::text,
};
use std::{
    collections::BTreeSet,
    io::{self, IsTerminal, Read},
    net::Ipv4Addr,
    path::Path,
    process::ExitCode,
};

/// Carries it out, and says what became of it.
pub(crate) fn run(AclsArgs { action, file, about }: &AclsArgs) -> Result<ExitCode, Error> {
    if let AclsAction::Import { listing } = action {
        return crate::say(&import(listing.as_deref(), file.as_deref())?);
    }
    let file = file.as_deref().ok_or_else(|| Error::Usage("missing option '-f FILE'".into()))?;
    let (_, entries) = acls::read(file).map_err(|fault| fault.to_string())?;
    if matches!(action, AclsAction::List) {
        let found = matching(&entries, about);
        return crate::say(&if found.is_empty() { "no ACLs\n".into() } else { written(found, "") });
    } else if let AclsAction::Export { grant_on, command_config } = action {
        // No moment allows more than the end.
        let mut found = matching(&entries, about);
        found.sort_by_key(|entry| entry.permission);
        let count = found.len();
        let commands = found
            .into_iter()
            .map(|entry| command(entry, [entry.operation]))
            .collect::<Result<String, _>>()?;
        let script = format!("#!/bin/sh\nset -e\n{commands}");
        let Some(servers) = grant_on else { return crate::say(&script) };
        crate::rights::grant::run_script(&script, None, servers, command_config.as_deref())?;
        return crate::say(&format!("{servers} has these {count} ACLs now. None was deleted there.\n"));
    }
    let (words, is_good) = check(file, entries, about);
    crate::say(&words).map(|success| if is_good { success } else { ExitCode::FAILURE })
}

fn principal(entries: &BTreeSet<Entry>, about: &About) -> Option<String> {
    about.principal.as_deref().map(|name| typed_principal(entries, name))
}

fn import(listing: Option<&Path>, file: Option<&Path>) -> Result<String, String> {
    let name = listing.map_or("standard input".into(), |path| path.display().to_string());
    let text = match listing {
        Some(path) => text_file::read_up_to(path, MAX_ACLS_FILE).map_err(|e| e.to_string()),
        None => read_input(),
    };
    let text = text.map_err(|error| format!("{name} cannot be read: {error}"))?;
    let found = read_listing(&text)
        .map_err(|fault| format!("{name}: {fault}; this is no output of `kafka-acls.sh --list`"))?;
    let (useless, found): (Vec<Entry>, Vec<Entry>) =
        found.into_iter().partition(|entry| fault(entry).is_some());
    for entry in &useless {
        let why = fault(entry).unwrap_or_default();
        eprintln!("pointsman: left out: {}: {why}", written([entry], "").trim_start_matches("- ").trim_end());
    }
    let Some(file) = file else { return Ok(written(&found, "")) };
    let _lock =
        text_file::lock(file).map_err(|error| format!("{} cannot be changed: {error}", file.display()))?;
    let (before, mut entries) = match acls::read(file) {
        Ok(there) => there,
        Err(acls::AclsFault::Unreadable(_, error)) if error.kind() == io::ErrorKind::NotFound => {
            Default::default()
        }
        Err(fault) => return Err(fault.to_string()),
    };
    let there = entries.len();
    entries.extend(found);
    if entries.len() > ACLS {
        return Err(format!("{} ACLs, more than {ACLS}; use prefixed patterns", entries.len()));
    }
    text_file::replace(file, &written(&entries, &before))
        .map_err(|error| format!("{} cannot be written: {error}; nothing was changed", file.display()))?;
    Ok(format!("{} ACLs are new in {}, {} in all\n", entries.len() - there, file.display(), entries.len()))
}

fn read_input() -> Result<String, String> {
    if io::stdin().is_terminal() {
        eprintln!("pointsman: reads the output of `kafka-acls.sh --list` from here; Ctrl-D ends it");
    }
    let mut bytes = Vec::new();
    let most = u64::try_from(MAX_ACLS_FILE).unwrap_or(u64::MAX);
    io::stdin().take(most).read_to_end(&mut bytes).map_err(|e| e.to_string())?;
    text::decode(&bytes).map_err(|e| e.to_string())
}

fn matching<'a>(entries: &'a BTreeSet<Entry>, about: &About) -> Vec<&'a Entry> {
    let (resource, name) = about.resources().next().unzip();
    let filter = Filter {
        resource,
        patterns: Patterns::Matching,
        name: name.map(Into::into),
        principal: principal(entries, about),
        operation: about.operation,
        ..Filter::default()
    };
    entries.iter().filter(|entry| filter.matches(entry)).collect()
}

/// The line that adds an ACL to a cluster, with these operations in place of its own.
pub(crate) fn command(
    Entry { resource, pattern, name, principal, host, permission, .. }: &Entry,
    operations: impl IntoIterator<Item = Operation>,
) -> Result<String, String> {
    let is_trimmed = |text: &str| text.trim_matches(|letter| letter <= ' ') != text;
    if is_trimmed(principal) || (is_trimmed(name) && *resource != Resource::TransactionalId) {
        return Err(format!(
            "the ACL of {principal:?} for {name:?}: kafka-acls.sh removes the space at the ends of a name, so it would add another ACL. \
             Correct the name, or add this one with an admin client"
        ));
    }
    let target = match resource {
        Resource::Cluster => "--cluster".into(),
        Resource::User => format!("--user-principal={name}"),
        _ => format!("--{}={name}", resource.word().to_lowercase().replace('_', "-")),
    };
    let permission = permission.word().to_lowercase();
    let operations = Vec::from_iter(operations.into_iter().map(Operation::word));
    let operation = operations.join(" --operation ").replace('_', "");
    let words =
        [format!("--{permission}-principal={principal}"), format!("--{permission}-host={host}"), target];
    let words = shlex::try_join(words.iter().map(String::as_str))
        .map_err(|why| format!("the ACL for {name:?}: {why}"))?;
    Ok(format!(
        "${{KAFKA_ACLS:-kafka-acls.sh}} \"$@\" --add {words} --resource-pattern-type {pattern} --operation {operation}\n"
    ))
}

/// The answer, and whether it is a good one.
fn check(file: &Path, entries: BTreeSet<Entry>, about: &About) -> (String, bool) {
    let (Some(principal), Some(operation), Some((resource, name))) =
        (&principal(&entries, about), about.operation, about.resources().next())
    else {
        return (format!("ok: {}: {} ACLs\n", file.display(), entries.len()), true);
    };
    let host = about.host.unwrap_or(Ipv4Addr::LOCALHOST.into());
    let acls = Acls { entries, ..Acls::default() };
    let reasons = acls.reasons(principal, host, operation, resource, name);
    let allowed = acls.rights(principal, host).allows(operation, resource, name);
    let word = if allowed { "allowed" } else { "denied" };
    let by = if resource.is_reserved(name) {
        "the name is reserved for Pointsman\n".into()
    } else if reasons.is_empty() {
        "no ACL allows it\n".into()
    } else {
        written(reasons, "")
    };
    (format!("{word}: {principal} from {host}, {operation} on {resource} {name}\n{by}"), allowed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_core::access::acl::{Pattern, Permission};

    #[test]
    fn an_acl_that_kafkas_tool_would_give_to_another_name_is_refused() {
        let export = |(principal, resource, name): (&str, _, &str)| {
            let entry = Entry {
                resource,
                pattern: Pattern::Literal,
                name: name.into(),
                principal: principal.into(),
                host: "*".into(),
                operation: Operation::Describe,
                permission: Permission::Allow,
            };
            command(&entry, [entry.operation])
        };
        for trimmed in [("User:app ", Resource::Topic, "a"), ("User:app", Resource::Group, "\tg")] {
            assert!(export(trimmed).is_err_and(|why| why.contains("removes the space")), "{trimmed:?}");
        }
        for kept in [("User: a b", Resource::Group, "g h"), ("User:app", Resource::TransactionalId, "t ")] {
            assert!(export(kept).is_ok(), "{kept:?}");
        }
    }
}
