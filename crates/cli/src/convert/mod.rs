//! `pointsman convert`: from the configuration of another proxy to one of Pointsman.
//!
//! `wrapping` finds the proxy in a file. `source` knows what of it was used; `envoy`, `kroxylicious`, `conduktor` and `grepplabs` find in it what Pointsman can say,
//! and report what it cannot, with the reason; `draft` writes both. Nothing is left out in silence, and no value that was not
//! carried over is quoted: it may be a secret.

mod conduktor;
mod draft;
mod envoy;
mod grepplabs;
mod kroxylicious;
mod names;
mod report;
mod source;
#[cfg(test)]
mod tests;
mod unused;
mod wrapping;

use crate::{
    args::{ConvertArgs, ConvertFrom},
    output::{self, File},
};
use draft::Block;
pub(crate) use draft::quoted;
use pointsman_control::text_file;
use pointsman_core::config::Config;
use report::Report;
use source::{Fault, Source};
use std::{
    io::{self, Write as _},
    path::Path,
    process::ExitCode,
};
use wrapping::Wrapping;

/// Clients of both proxies may authenticate to brokers through them, and their configurations do not say so.
const SASL: &str =
    "clients that log in (SASL), which is not in the configuration: set `sasl` of the virtual cluster";

/// A configuration, and what is not in it.
#[derive(Debug)]
struct Converted {
    text: String,
    /// Comments on what was not carried over.
    notes: usize,
    /// Those that matter to clients.
    missed: Vec<String>,
}

/// The conversion of each proxy in a file, by its name.
type Proxies = Vec<(String, Result<Converted, String>)>;

/// A proxy whose configuration is a tree of keys and values.
struct TreeFormat {
    command: &'static str,
    /// The key by which its root is found.
    key: &'static str,
    read: fn(&Source, &mut Option<&str>, &mut Report) -> Result<Block, Fault>,
    unused: fn(&Source) -> Vec<String>,
}

const ENVOY: TreeFormat =
    TreeFormat { command: "envoy", key: "static_resources", read: envoy::read, unused: envoy::unused };
const KROXYLICIOUS: TreeFormat = TreeFormat {
    command: "kroxylicious",
    key: "virtual_clusters",
    read: kroxylicious::read,
    unused: kroxylicious::unused,
};

/// Converts a configuration, or says why not.
pub(crate) fn run(args: &ConvertArgs) -> ExitCode {
    match convert(&args.from, args.advertise.as_deref(), args.service.as_deref())
        .and_then(|converted| put(args, &converted).map(|()| converted))
    {
        Ok(converted) => {
            converted.missed.iter().for_each(|missed| eprintln!("pointsman: missing: {missed}"));
            let to =
                args.output.as_ref().map_or("the configuration".into(), |file| file.display().to_string());
            eprintln!("pointsman: {} comments in {to} say what was not carried over", converted.notes);
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("pointsman: {error}");
            ExitCode::FAILURE
        }
    }
}

fn convert(from: &ConvertFrom, asked: Option<&str>, service: Option<&str>) -> Result<Converted, String> {
    let (file, found) = match from {
        ConvertFrom::Envoy(file) => (file, of_trees(&read(file)?, file, asked, &ENVOY)?),
        ConvertFrom::Kroxylicious(file) => (file, of_trees(&read(file)?, file, asked, &KROXYLICIOUS)?),
        ConvertFrom::Conduktor(file) => (file, of_gateways(&read(file)?, file, asked)?),
        ConvertFrom::Grepplabs(file) => (file, of_commands(&read(file)?, file, asked)?),
        ConvertFrom::GrepplabsLine(words) => {
            return of_words(words, Report::default(), "a command line", asked);
        }
    };
    choose(found, service, file)
}

/// The proxy that `service` names. Without a name, all must have the same configuration, as replicas do.
fn choose(mut found: Proxies, service: Option<&str>, file: &Path) -> Result<Converted, String> {
    let names = found.iter().map(|(name, _)| name.as_str()).collect::<Vec<_>>().join(", ");
    found.retain(|(name, _)| {
        service.is_none_or(|service| name == service || name.split('/').any(|part| part == service))
    });
    let meaning = |made: &Result<Converted, String>| {
        let made = made.as_ref().map_err(String::clone)?;
        let settings: String = made.text.lines().filter(|line| !line.starts_with('#')).collect();
        Ok::<_, String>((settings, made.missed.len()))
    };
    if found.is_empty() {
        Err(format!("{}: --service names no proxy in it; found: {names}", file.display()))
    } else if found.iter().any(|(_, made)| meaning(made) != meaning(&found[0].1)) {
        Err(format!(
            "{}: it has proxies with different settings: {names}; choose one with --service NAME",
            file.display()
        ))
    } else {
        found.swap_remove(0).1
    }
}

fn of_gateways(text: &str, file: &Path, asked: Option<&str>) -> Result<Proxies, String> {
    let gateways = conduktor::gateways(&Wrapping::parse(text, file)?, text);
    if gateways.is_empty() {
        return Err(format!(
            "{}: expected `config` with clusters, or a gateway with variables such as KAFKA_MAIN_BOOTSTRAP_SERVERS, found neither",
            file.display()
        ));
    }
    let converted = gateways.into_iter().map(|(name, settings)| {
        let (mut asked, mut report) = (asked, Report::default());
        let root = settings.and_then(|settings| conduktor::read(&settings, &mut asked, &mut report));
        let root = root.map_err(|error| format!("{}: {error}", file.display()));
        (name, root.and_then(|root| finish(&root, report, asked, "conduktor", &file_name(file))))
    });
    Ok(converted.collect())
}

fn of_commands(text: &str, file: &Path, asked: Option<&str>) -> Result<Proxies, String> {
    let wrapping = Wrapping::parse(text, file)?;
    let found = wrapping.workloads(&[&|workload| grepplabs::command(workload).is_some()]);
    if found.is_empty() {
        return Err(format!(
            "{}: expected a command with --bootstrap-server-mapping, found none",
            file.display()
        ));
    }
    let converted = found.into_iter().filter_map(|workload| {
        let report = Report { missed: workload.unread.clone(), ..Report::default() };
        Some((
            workload.name.clone(),
            of_words(&grepplabs::command(workload)?, report, &file_name(file), asked),
        ))
    });
    Ok(converted.collect())
}

fn read(file: &Path) -> Result<String, String> {
    text_file::read(file).map_err(|e| format!("{}: the file cannot be read: {e}", file.display()))
}

fn file_name(file: &Path) -> String {
    file.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

fn of_trees(text: &str, file: &Path, asked: Option<&str>, format: &TreeFormat) -> Result<Proxies, String> {
    let trees = Wrapping::parse(text, file)?.trees(format.key)?;
    if trees.is_empty() {
        // The reader names what the file lacks.
        let source = Source::parse(text).map_err(|fault| fault.at(file));
        let made = source.and_then(|source| of_tree(&source, file, asked, format));
        if made.is_err()
            && text.lines().any(|line| line.starts_with("apiVersion:") || line.starts_with("services:"))
        {
            return Err(format!(
                "{}: no configuration of {} is in it, or in a file that it mounts; convert that file, or the ConfigMap that the pod mounts",
                file.display(),
                format.command
            ));
        }
        return Ok(vec![(String::new(), made)]);
    }
    Ok(trees
        .into_iter()
        .map(|tree| (tree.name, of_tree(&Source::new(tree.root), &tree.file, asked, format)))
        .collect())
}

fn of_tree(
    source: &Source,
    file: &Path,
    mut asked: Option<&str>,
    format: &TreeFormat,
) -> Result<Converted, String> {
    let mut report = Report::default();
    let root = (format.read)(source, &mut asked, &mut report).map_err(|fault| fault.at(file))?;
    report.left.extend((format.unused)(source));
    finish(&root, report, asked, format.command, &file_name(file))
}

fn of_words(
    words: &[String],
    mut report: Report,
    from: &str,
    mut asked: Option<&str>,
) -> Result<Converted, String> {
    let root = grepplabs::read(words, &mut asked, &mut report)?;
    finish(&root, report, asked, "grepplabs", from)
}

/// The text, if it is a configuration: what another proxy accepts may still be none here.
fn finish(
    root: &Block,
    report: Report,
    asked: Option<&str>,
    command: &str,
    from: &str,
) -> Result<Converted, String> {
    if asked.is_some() {
        return Err(format!("{from}: clients know this address already: leave out --advertise"));
    }
    let text = draft::text(root, &report, &format!("convert {command}"), from);
    // Variables for secrets are set later.
    let environment = |name: &str| Some(name.to_owned());
    if let Err(errors) = Config::parse_with(&text, "", Path::new(""), &environment) {
        let faults: Vec<String> =
            errors.0.iter().map(|e| format!("{}: {}; {}", e.path, e.problem, e.remedy)).collect();
        return Err(format!("{from}: what it says is no valid configuration here: {}", faults.join(" | ")));
    }
    Ok(Converted { text, notes: report.absent(), missed: report.missed })
}

fn put(args: &ConvertArgs, converted: &Converted) -> Result<(), String> {
    let Some(path) = &args.output else {
        return io::stdout()
            .write_all(converted.text.as_bytes())
            .map_err(|e| format!("standard output: {e}"));
    };
    let Some(name) = path.file_name() else {
        return Err(format!("{}: expected the name of a file", path.display()));
    };
    let directory = path.parent().filter(|p| !p.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let file = File::public(name.to_string_lossy().into_owned(), converted.text.clone());
    output::write(directory, &[file], args.force)
}
