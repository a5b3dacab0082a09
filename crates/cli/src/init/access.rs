//! From the properties of a Kafka client to `tls` and `sasl` of a cluster. Secrets become references.

mod tls;

use super::{
    draft::{Mapping, absolute},
    jaas,
    origin::{self, Origin},
    properties::Properties,
};
use crate::{convert::quoted, output::File};
use std::path::Path;

/// Keys that only librdkafka has, and whose values can have a backslash.
const RAW: [&str; 3] = ["sasl.username", "sasl.password", "sasl.oauthbearer.client.secret"];

/// How Pointsman gets into a cluster.
#[derive(Default)]
pub(super) struct Access {
    pub(super) tls: Option<Mapping>,
    pub(super) sasl: Option<Mapping>,
    /// What the references lead to, beside the configuration.
    pub(super) files: Vec<File>,
    /// A line for each file that is a copy of another.
    pub(super) notes: Vec<String>,
    pub(super) origin: Origin,
}

/// Where properties come from, and what they are for.
pub(super) struct Source<'a> {
    pub(super) file: &'a Path,
    /// Begins the names of new files.
    pub(super) prefix: &'a str,
    /// The host of a broker.
    pub(super) host: &'a str,
}

struct Reader<'a> {
    properties: &'a Properties,
    source: &'a Source<'a>,
    files: Vec<File>,
    notes: Vec<String>,
}

impl Access {
    pub(super) fn new(properties: &Properties, source: &Source<'_>) -> Result<Self, String> {
        let mut reader = Reader { properties, source, files: Vec::new(), notes: Vec::new() };
        let (has_tls, has_sasl) = match &*reader.protocol()?.to_uppercase() {
            "PLAINTEXT" => (false, false),
            "SSL" => (true, false),
            "SASL_PLAINTEXT" => (false, true),
            "SASL_SSL" => (true, true),
            _ => return Err("security.protocol must be PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL, without quotes or a comment".into()),
        };
        let tls = has_tls.then(|| reader.tls()).transpose()?;
        let sasl = has_sasl.then(|| reader.sasl()).transpose()?;
        Ok(Self {
            tls,
            sasl,
            files: reader.files,
            notes: reader.notes,
            origin: Origin::new(source.file, properties),
        })
    }
}

impl Reader<'_> {
    /// The first of these keys that has a value.
    fn value(&self, keys: &[&str]) -> Result<Option<String>, String> {
        for key in keys {
            let value = if RAW.contains(key) {
                self.properties.raw(key).map(Into::into)
            } else {
                self.properties.value(key)?
            };
            if let Some(value) = value.filter(|value| !value.is_empty()) {
                return self.resolved(key, value).map(Some);
            }
        }
        Ok(None)
    }

    /// A value that has to be taken apart, so its variable is read now.
    fn content(&self, keys: &[&str]) -> Result<Option<String>, String> {
        let value = self.value(keys)?;
        let Some(name) = value.as_deref().and_then(variable) else { return Ok(value) };
        let key = self.properties.first(keys).unwrap_or(keys[0]);
        let unset = |_| format!("{key}: the environment variable {name} is not set, or is not UTF-8");
        std::env::var(name).map(Some).map_err(unset)
    }

    /// Follows `${file:PATH:KEY}` of Kafka's configuration providers.
    fn resolved(&self, key: &str, value: String) -> Result<String, String> {
        if value.starts_with("{{") && value.ends_with("}}") {
            return Err(format!("{key} still has a placeholder in double braces; fill it in"));
        }
        let Some(inner) = reference(&value).filter(|_| variable(&value).is_none()) else { return Ok(value) };
        let place = inner.strip_prefix("file:").and_then(|place| place.rsplit_once(':'));
        let (path, name) =
            place.ok_or_else(|| format!("{key}: only the providers env and file are supported"))?;
        let found = Properties::read(Path::new(&self.located(path)?)).and_then(|other| other.value(name));
        found
            .and_then(|value| value.ok_or_else(|| format!("it has no {name}")))
            .map_err(|why| format!("{key}: {path}: {why}"))
    }

    /// Java starts a relative path at the working directory. People often mean that of the file.
    fn located(&self, path: &str) -> Result<String, String> {
        let beside = self.source.file.with_file_name(path);
        absolute(if Path::new(path).exists() { Path::new(path) } else { &beside })
    }

    fn protocol(&self) -> Result<String, String> {
        let has = |part: &str| self.properties.keys().any(|key| key.contains(part));
        match self.value(&["security.protocol"])? {
            Some(protocol) => Ok(protocol),
            None if has(".security.protocol") => {
                Err("security.protocol has a prefix such as producer.; remove it from all keys".into())
            }
            None if has("bootstrap.servers") && !has("sasl.") && !has("ssl.") => Ok("PLAINTEXT".into()),
            None => Err("security.protocol is missing; add a line such as security.protocol=SASL_SSL".into()),
        }
    }

    fn sasl(&mut self) -> Result<Mapping, String> {
        let mechanism = self.value(origin::MECHANISM.properties)?.unwrap_or_default().to_uppercase();
        let options = self.content(&["sasl.jaas.config"])?.map(|text| jaas::options(&text)).transpose();
        let options = options.map_err(|why| format!("sasl.jaas.config: {why}"))?.unwrap_or_default();
        let handler =
            self.value(&["sasl.login.callback.handler.class", "sasl.client.callback.handler.class"])?;
        let sasl = |mechanism: &str| Mapping::default().with("mechanism", mechanism.to_owned());
        match &*mechanism {
            "PLAIN" | "SCRAM-SHA-256" | "SCRAM-SHA-512" => {
                let username = self.required(&options, &["username"], &["sasl.username"])?;
                let password = self.required(&options, &["password"], &["sasl.password"])?;
                Ok(sasl(&mechanism).with("username", public(&username)).with("password", self.secret("password", &password)))
            }
            "OAUTHBEARER" if handler.is_none_or(|class| !class.contains(".msk.")) => {
                Ok(sasl(&mechanism).with("token_endpoint", self.token_endpoint(&options)?).with("extensions", self.extensions(&options)?))
            }
            "OAUTHBEARER" | "AWS_MSK_IAM" => Ok(sasl("OAUTHBEARER").with("aws_msk_iam", self.aws(&options)?)),
            "" if options.contains_key("username") || self.properties.raw("sasl.username").is_some() => {
                Err("sasl.mechanism is missing; add a line such as sasl.mechanism=SCRAM-SHA-512".into())
            }
            "" | "GSSAPI" => Err("sasl.mechanism is GSSAPI, or missing; Kerberos needs mode: passthrough, which has no replication".into()),
            _ => Err("sasl.mechanism must be PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or AWS_MSK_IAM".into()),
        }
    }

    /// An option of `sasl.jaas.config`, or else a key.
    fn option(
        &self,
        options: &jaas::Options,
        names: &[&str],
        keys: &[&str],
    ) -> Result<Option<String>, String> {
        match names.iter().find_map(|name| options.get(*name)).filter(|value| !value.is_empty()) {
            Some(value) => self.resolved("sasl.jaas.config", value.clone()).map(Some),
            None => self.value(keys),
        }
    }

    fn required(&self, options: &jaas::Options, names: &[&str], keys: &[&str]) -> Result<String, String> {
        self.option(options, names, keys)?.ok_or_else(|| {
            let is_cut = self.properties.raw(names[0]).is_some();
            let hint = if is_cut { "; end each of its lines but the last with a backslash" } else { "" };
            format!("expected {}, or {} in sasl.jaas.config{hint}", keys[0], names[0])
        })
    }

    /// Options that begin with `oauth.` are those of Strimzi.
    fn token_endpoint(&mut self, options: &jaas::Options) -> Result<String, String> {
        let url = self.required(options, &["oauth.token.endpoint.uri"], origin::TOKEN_URL.properties)?;
        let id = self.required(options, &["clientId", "oauth.client.id"], origin::CLIENT_ID.properties)?;
        let secret = self.required(
            options,
            &["clientSecret", "oauth.client.secret"],
            origin::CLIENT_SECRET.properties,
        )?;
        let scope = self.option(options, &["scope", "oauth.scope"], origin::SCOPE.properties)?;
        let endpoint = Mapping::default()
            .with("url", public(&url))
            .with("client_id", public(&id))
            .with("client_secret", self.secret("client-secret", &secret))
            .with("scope", scope.as_deref().map(public))
            .with("audience", options.get("oauth.audience").map(|audience| public(audience)));
        Ok(endpoint.to_string())
    }

    fn extensions(&self, options: &jaas::Options) -> Result<Option<String>, String> {
        let listed = self.value(origin::EXTENSIONS.properties)?.unwrap_or_default();
        let own = options
            .iter()
            .filter_map(|(name, value)| Some((name.strip_prefix("extension_")?, value.as_str())));
        let all = Vec::from_iter(own.chain(listed.split(',').filter_map(|pair| pair.trim().split_once('='))));
        let mapping =
            all.iter().fold(Mapping::default(), |mapping, (name, value)| mapping.with(name, public(value)));
        Ok((!all.is_empty()).then(|| mapping.to_string()))
    }

    fn aws(&self, options: &jaas::Options) -> Result<String, String> {
        if options.contains_key("awsRoleArn") {
            return Err(
                "awsRoleArn is not supported; put the role into a profile, and name that with awsProfileName"
                    .into(),
            );
        }
        let region =
            self.source.host.split_once(".amazonaws.com").and_then(|(name, _)| name.rsplit('.').next());
        let region =
            region.ok_or("IAM needs the region: give a broker whose name ends with REGION.amazonaws.com")?;
        let program = |profile: &String| {
            format!("{{ exec: [aws, configure, export-credentials, '--profile', {}] }}", quoted(profile))
        };
        let credentials = options.get("awsProfileName").map(program);
        Ok(Mapping::default().with("region", quoted(region)).with("credentials", credentials).to_string())
    }

    fn secret(&mut self, what: &str, text: &str) -> String {
        if variable(text).is_some() {
            return public(text);
        }
        let name = format!("{}-{what}.secret", self.source.prefix);
        self.files.push(File::secret(name.clone(), format!("{text}\n")));
        format!("{{ file: {} }}", quoted(&name))
    }
}

/// A value that may stand in the configuration.
fn public(text: &str) -> String {
    variable(text).map_or_else(|| quoted(text), |name| format!("{{ env: {} }}", quoted(name)))
}

fn reference(text: &str) -> Option<&str> {
    text.strip_prefix("${")?.strip_suffix('}')
}

/// The name in `${env:NAME}` or `${NAME}`.
fn variable(text: &str) -> Option<&str> {
    let name = reference(text).map(|inner| inner.strip_prefix("env:").unwrap_or(inner))?;
    (!name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')).then_some(name)
}
