//! `pointsman init`: from two running clusters to the recommended configuration.
//!
//! It writes nothing before both clusters have accepted the logins, never replaces a file, and never prints a secret.

mod access;
mod direct;
mod discover;
mod draft;
mod helm;
mod jaas;
mod jks;
mod next;
mod origin;
mod properties;
mod quotas;
mod terms;
#[cfg(test)]
mod tests;
mod trial;

use crate::{
    args::InitArgs,
    check,
    error::Error,
    output::{self, File},
    say,
    signals::unless_signalled,
    tell,
};
use access::{Access, Source};
use draft::{Cluster, Draft};
use pointsman_core::config::Config;
use properties::Properties;
use std::{ffi::OsStr, net::Ipv4Addr, path::Path, process::ExitCode};
use trial::Trial;

const FIRST_PORT: u16 = 9092;

pub(crate) fn run(args: &InitArgs) -> Result<ExitCode, Error> {
    let (written, draft, install) = write(args).map_err(|why| format!("{why}\nnothing was written"))?;
    tell(&written)?;
    let (config, summary) = check::check(&args.output).map_err(Error::Uncertain)?;
    tell(&summary)?;
    let (report, is_good) =
        until_signal(async { Ok(check::live_report(&config).await) }).map_err(Error::Uncertain)?;
    tell(&report)?;
    let code = say(&next::steps(&draft, &config, install.as_deref(), !is_good))?;
    if is_good {
        return Ok(code);
    }
    let remedy = if draft.clusters.iter().any(|cluster| cluster.has_authorizer) {
        "the next steps grant missing rights; fix any other fault before the start"
    } else {
        "fix them before the next steps"
    };
    Err(Error::Uncertain(format!("the file is written, but the check above has found faults; {remedy}")))
}

/// Returns a line for each new file and each warning, the draft, and with `--helm` the commands that install the chart.
fn write(args: &InitArgs) -> Result<(String, Draft<'_>, Option<String>), String> {
    let name =
        args.output.file_name().and_then(OsStr::to_str).ok_or("--output must name a file, in UTF-8")?;
    let directory = args.output.parent().unwrap_or(Path::new(""));
    let stem = name.rsplit_once('.').map_or(name, |(stem, _)| stem);
    let (mut draft, mut files, copies) = first_draft(args, stem)?;
    let mut paths = Vec::from_iter(
        [name].into_iter().chain(files.iter().map(|file| &*file.name)).map(|name| directory.join(name)),
    );
    let values_name = format!("{stem}-values.yaml");
    paths.extend(args.helm.then(|| directory.join(&values_name)));
    let acls_name = format!("{stem}-acls.yaml");
    let acls_path =
        (args.users_file.is_some() && args.acls_file.is_none()).then(|| directory.join(&acls_name));
    if let Some(path) = paths.iter().chain(&acls_path).find(|path| path.symlink_metadata().is_ok()) {
        return Err(format!(
            "{} exists already; move it, or choose another name with --output",
            path.display()
        ));
    }
    let mut warnings = until_signal(async {
        let trial = Trial::new(directory, &files)?;
        let config = trial.load(&draft)?;
        check_entrance(args, &config)?;
        let warnings = discover::complete(&mut draft, &config).await?;
        let terms = terms::take_over(&mut draft, &config, acls_name).await?;
        trial.add(draft.acls.as_slice())?;
        trial.load(&draft).map(|_| warnings + &terms)
    })?;
    let (text, mut install) = (draft.text()?, None);
    if args.helm {
        let values = helm::Values::new(&text, &directory.join(&values_name))?;
        files.push(File::public(values_name, values.text));
        warnings += &values.warnings;
        install = Some(values.commands);
    }
    files.push(File::public(name.to_owned(), text));
    paths.extend(acls_path.filter(|_| draft.acls.is_some()));
    files.extend(draft.acls.take());
    output::write(directory, &files, false)?;
    let lines = paths.iter().map(|path| format!("wrote {}\n", path.display()));
    Ok((lines.chain([copies, warnings]).collect(), draft, install))
}

/// The draft with the given addresses, the files that it refers to, and a line for each of them that is a copy.
fn first_draft<'a>(args: &'a InitArgs, stem: &str) -> Result<(Draft<'a>, Vec<File>, String), String> {
    let (mut clusters, mut all, mut copies) = (Vec::new(), Vec::new(), String::new());
    let named = |file: &Path, why| format!("{}: {why}", file.display());
    let read =
        |file: &'a Path| Properties::read(file).map(|read| (file, read)).map_err(|why| named(file, why));
    // Once, because it may be a pipe.
    let shared = args.properties.as_deref().map(read).transpose()?;
    for (name, servers, own) in [
        ("primary", &args.primary.0, &args.primary_properties),
        ("secondary", &args.secondary.0, &args.secondary_properties),
    ] {
        let own = own.as_deref().map(read).transpose()?;
        let access = own.as_ref().or(shared.as_ref()).map(|(file, properties)| {
            let source = Source { file, prefix: &format!("{stem}-{name}"), host: &servers[0].host };
            Access::new(properties, &source).map_err(|why| named(file, why))
        });
        let Access { tls, sasl, files, notes, origin } = access.transpose()?.unwrap_or_default();
        clusters.push(Cluster {
            name,
            servers: servers.clone(),
            tls,
            sasl,
            origin,
            needs_one_broker: false,
            has_authorizer: false,
        });
        all.extend(files);
        copies.extend(notes);
    }
    let interface = if args.advertise.is_some() { Ipv4Addr::UNSPECIFIED } else { Ipv4Addr::LOCALHOST };
    let first = args.listen.unwrap_or((interface, FIRST_PORT).into());
    Ok((
        Draft {
            args,
            clusters,
            listen: (first, 1),
            excluded: Vec::new(),
            replayed: Vec::new(),
            acls: None,
            limits: Vec::new(),
            is_in_use: false,
        },
        all,
        copies,
    ))
}

/// Refuses to open a cluster to the network that was closed to it.
fn check_entrance(args: &InitArgs, config: &Config) -> Result<(), String> {
    let has_login = config.clusters.iter().any(|of| {
        of.access.sasl.is_some() || of.access.tls.as_ref().is_some_and(|tls| tls.identity.is_some())
    });
    if has_login
        && !config.virtual_clusters[0].bind.is_loopback()
        && args.users_file.is_none()
        && !args.allow_anonymous
    {
        return Err("anybody on the network could use the clusters with Pointsman's login; add --users-file, or --allow-anonymous".into());
    }
    Ok(())
}

/// A signal drops the work, which removes the secrets of its trial.
fn until_signal<T>(work: impl Future<Output = Result<T, String>>) -> Result<T, String> {
    let runtime = tokio::runtime::Runtime::new().map_err(|error| error.to_string())?;
    runtime.block_on(unless_signalled(work))
}
