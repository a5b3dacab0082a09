//! From the `ssl.` properties to `tls` of a cluster. What Pointsman cannot read in place is copied into PEM files.

use super::{Reader, public, variable};
use crate::{
    convert::quoted,
    init::{
        draft::Mapping,
        jks::{self, Fault, Store},
        origin::{self, KEY_PASSWORD, KEYSTORE_PASSWORD, TRUSTSTORE_PASSWORD},
    },
    output::File,
};
use pointsman_control::text_file;
use pointsman_core::limits::MAX_CONFIG;
use std::{collections::BTreeSet, path::Path};

/// One of the three files of `tls`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    Ca,
    Certificate,
    Key,
}

/// A file for the configuration.
struct Found {
    /// As YAML.
    path: String,
    may_be_encrypted: bool,
}

impl Part {
    /// Its word in the name of a copy, and the properties that contain or name it.
    fn names(self) -> (&'static str, &'static [&'static str]) {
        match self {
            Self::Ca => ("ca", origin::CA.properties),
            Self::Certificate => ("cert", origin::CERTIFICATE.properties),
            Self::Key => ("key", origin::KEY.properties),
        }
    }
}

impl Reader<'_> {
    pub(super) fn tls(&mut self) -> Result<Mapping, String> {
        let (ca, cert, key) = (self.file(Part::Ca)?, self.file(Part::Certificate)?, self.file(Part::Key)?);
        let password = |file: Option<&Found>, property| match file {
            Some(Found { may_be_encrypted: true, .. }) => self.value(&[property]),
            _ => Ok(None),
        };
        let ca_password = password(ca.as_ref(), TRUSTSTORE_PASSWORD)?;
        let key_password = password(key.as_ref(), origin::key_password(self.properties))?;
        let takes_any_name =
            matches!(self.properties.raw("ssl.endpoint.identification.algorithm"), Some("" | "none"));
        Ok(Mapping::default()
            .with("ca_file", ca.map(|file| file.path))
            .with("ca_password", ca_password.map(|text| self.secret("ca-password", &text)))
            .with("cert_file", cert.map(|file| file.path))
            .with("key_file", key.map(|file| file.path))
            .with("key_password", key_password.map(|text| self.secret("key-password", &text)))
            .with("server_name", takes_any_name.then(|| "none".to_owned())))
    }

    /// A file that the properties contain as PEM, or name.
    fn file(&mut self, part: Part) -> Result<Option<Found>, String> {
        let Some(property) = self.properties.first(part.names().1) else { return Ok(None) };
        // With `probe` librdkafka looks for the CAs of the system.
        let Some(content) = self.content(&[property])?.filter(|path| path != "probe") else {
            return Ok(None);
        };
        if !property.ends_with(".location") {
            return Ok(Some(Found { path: quoted(&self.copy(part, &content)), may_be_encrypted: true }));
        }
        let path = self.located(&content)?;
        let text = if let Some(store) = jks::read(Path::new(&path)) {
            self.export(part, &store, property, &path)?
        } else if part == Part::Ca && Path::new(&path).is_dir() {
            certificates(&path).map_err(|why| format!("{property}: {path}: {why}"))?
        } else {
            let reference = self.value(&[property])?.filter(|value| variable(value).is_some());
            return Ok(Some(Found { path: public(&reference.unwrap_or(path)), may_be_encrypted: true }));
        };
        let name = self.copy(part, &text);
        let kind = if part == Part::Key { "an unencrypted copy" } else { "a copy" };
        self.notes.push(format!("{name} is {kind} from {property}; replace it when that is renewed\n"));
        Ok(Some(Found { path: quoted(&name), may_be_encrypted: false }))
    }

    /// Returns the name of the new file.
    fn copy(&mut self, part: Part, text: &str) -> String {
        let name = format!("{}-{}.pem", self.source.prefix, part.names().0);
        self.files.push(File::secret(name.clone(), pem(text)));
        name
    }

    /// A part of the JKS file that `property` names.
    fn export(&self, part: Part, bytes: &[u8], property: &str, path: &str) -> Result<String, String> {
        let of_store = if part == Part::Ca { TRUSTSTORE_PASSWORD } else { KEYSTORE_PASSWORD };
        let explain = |fault| match fault {
            Fault::StorePassword => format!("{property}: {path} {fault}; give its password in `{of_store}`"),
            Fault::KeyPassword => format!("{property}: {path} {fault}; give that in `{KEY_PASSWORD}`"),
            _ => format!("{property}: {path} {fault}"),
        };
        let store = Store::open(bytes, self.content(&[of_store])?.as_deref()).map_err(explain)?;
        match part {
            Part::Ca => store.trusted().map_err(explain),
            Part::Certificate => store.chain().map_err(explain),
            Part::Key => match self.content(&[KEY_PASSWORD, of_store])? {
                Some(password) => store.private_key(&password).map_err(explain),
                None => store
                    .private_key("")
                    .map_err(|_| format!("{property}: {path} needs a password; give it in `{of_store}`")),
            },
        }
    }
}

/// The certificates in the files of a folder. Links name most of them several times.
fn certificates(folder: &str) -> Result<String, String> {
    const MARKS: [&str; 2] = ["-----BEGIN CERTIFICATE-----", "-----END CERTIFICATE-----"];
    let paths =
        std::fs::read_dir(folder).map_err(|error| error.to_string())?.flatten().map(|entry| entry.path());
    let texts = Vec::from_iter(
        paths.filter(|path| path.is_file()).flat_map(|path| text_file::read_up_to(&path, MAX_CONFIG)),
    );
    let bodies = texts
        .iter()
        .flat_map(|text| text.split(MARKS[0]).skip(1))
        .filter_map(|rest| rest.split_once(MARKS[1]));
    let all = String::from_iter(BTreeSet::from_iter(bodies.map(|(body, _)| MARKS.join(body))));
    if all.is_empty() { Err("the folder has no readable certificate in PEM".into()) } else { Ok(all) }
}

/// Restores the line breaks that continued lines have lost.
fn pem(text: &str) -> String {
    let part = |(number, part): (usize, &str)| match number % 2 {
        0 => part.split_whitespace().flat_map(|line| [line, "\n"]).collect(),
        _ => format!("-----{part}-----\n"),
    };
    text.split("-----").enumerate().map(part).collect()
}
