//! The words by which a command finds the admin API and says who asks, and the environment behind them.

use std::{ffi::OsString, net::IpAddr, path::PathBuf};

/// Where the admin API listens, unless the configuration says otherwise.
const ADDRESS: &str = "127.0.0.1:9901";

/// An admin API, and who asks.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct AdminArgs {
    /// Host and port.
    pub(crate) address: String,
    /// What it speaks.
    pub(crate) scheme: Scheme,
    /// The CA that its certificate is from; `None`: one that this system trusts.
    pub(crate) ca_file: Option<PathBuf>,
    /// Who asks.
    pub(crate) login: LoginArgs,
}

/// What stands before the address.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Scheme {
    /// Nothing: HTTP, and no login for another machine.
    #[default]
    Unspecified,
    /// `http://`.
    Http,
    /// `https://`.
    Https,
}

/// Who asks. What is secret is no argument: others on the machine can read those.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) enum LoginArgs {
    /// Nobody in particular.
    #[default]
    Nobody,
    /// This user. The password is in `POINTSMAN_PASSWORD`, or asked for.
    User(String),
    /// Whoever has the token in this file.
    TokenFile(PathBuf),
    /// Whoever has the token in `POINTSMAN_TOKEN`.
    Token,
}

impl AdminArgs {
    /// Whether this is one of the options that every command has which asks an admin API.
    pub(super) fn has(option: &str) -> bool {
        ["admin", "ca-file", "user", "token-file"].contains(&option)
    }

    /// Takes the value of such an option.
    pub(super) fn set(&mut self, option: &str, value: OsString) -> Result<(), lexopt::Error> {
        match option {
            "ca-file" => self.ca_file = Some(value.into()),
            "user" => self.login = LoginArgs::User(lexopt::ValueExt::string(value)?),
            "token-file" => self.login = LoginArgs::TokenFile(value.into()),
            _ => (self.address, self.scheme) = address(&lexopt::ValueExt::string(value)?)?,
        }
        Ok(())
    }

    /// With what no option says: from the environment, or as it usually is.
    pub(super) fn complete(mut self) -> Result<Self, lexopt::Error> {
        let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty());
        if self.address.is_empty() {
            (self.address, self.scheme) = match variable("POINTSMAN_ADMIN") {
                Some(value) => address(&lexopt::ValueExt::string(value)?)
                    .map_err(|error| format!("POINTSMAN_ADMIN: {error}"))?,
                None => (ADDRESS.into(), Scheme::Unspecified),
            };
        }
        self.ca_file = self.ca_file.or_else(|| variable("POINTSMAN_CA_FILE").map(PathBuf::from));
        if self.login == LoginArgs::Nobody {
            if variable("POINTSMAN_TOKEN").is_some() {
                self.login = LoginArgs::Token;
            } else if let Some(user) = variable("POINTSMAN_USER") {
                self.login = LoginArgs::User(lexopt::ValueExt::string(user)?);
            }
        }
        let address = &self.address;
        if self.login != LoginArgs::Nobody && self.scheme == Scheme::Unspecified && !is_loopback(address) {
            // If it speaks TLS, it would say so only after it got the password.
            return Err(format!(
                "whoever logs in writes --admin https://{address}, or http://{address} if everybody on the way may read the password"
            )
            .into());
        }
        Ok(self)
    }
}

/// An API without users on this machine.
#[cfg(test)]
impl From<&str> for AdminArgs {
    fn from(address: &str) -> Self {
        Self { address: address.into(), ..Self::default() }
    }
}

fn is_loopback(address: &str) -> bool {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

/// `https://pointsman.example.com:9901/` → `pointsman.example.com:9901` and what it speaks.
fn address(text: &str) -> Result<(String, Scheme), lexopt::Error> {
    let (scheme, rest) = match text.split_once("://") {
        None => (Scheme::Unspecified, text),
        Some(("http", rest)) => (Scheme::Http, rest),
        Some(("https", rest)) => (Scheme::Https, rest),
        Some(_) => (Scheme::Unspecified, ""),
    };
    let address = rest.trim_end_matches('/');
    let port = address.rsplit_once(':').and_then(|(_, port)| port.parse::<u16>().ok());
    if port.is_none() || address.contains(['/', '@']) {
        let expected = "expected --admin as host:port, http://host:port or https://host:port";
        return Err(format!("{expected}, found `{text}`").into());
    }
    Ok((address.to_owned(), scheme))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_say_where_and_who() {
        let mut args = AdminArgs::default();
        for (option, value) in [("admin", "https://[::1]:9901/"), ("ca-file", "ca.pem"), ("user", "alice")] {
            assert!(AdminArgs::has(option));
            args.set(option, value.into()).expect(option);
        }
        let login = LoginArgs::User("alice".into());
        let (address, ca_file) = ("[::1]:9901".into(), Some("ca.pem".into()));
        let expected = AdminArgs { address, scheme: Scheme::Https, ca_file, login };
        assert_eq!(args, expected);
        args.set("token-file", "t".into()).expect("a file");
        assert_eq!(args.login, LoginArgs::TokenFile("t".into()), "the last one counts");
        assert!(!AdminArgs::has("json"));
        for bad in ["", "h", "h:x", "ftp://h:1", "http://me:secret@h:1", "https://h:1/v1"] {
            assert!(args.set("admin", bad.into()).is_err(), "{bad}");
        }
    }

    #[test]
    fn no_password_goes_in_clear_to_another_machine_unless_that_is_said() {
        let complete = |address: &str, login: LoginArgs| {
            let mut args = AdminArgs { login, ..AdminArgs::default() };
            args.set("admin", address.into()).expect("an address");
            args.complete().map_err(|error| error.to_string())
        };
        let alice = || LoginArgs::User("alice".into());
        for good in ["127.0.0.1:1", "localhost:1", "[::1]:1", "https://p.example.com:1", "http://10.0.0.1:1"]
        {
            assert!(complete(good, alice()).is_ok(), "{good}");
        }
        assert!(complete("p.example.com:1", LoginArgs::Nobody).is_ok());
        let refused = complete("p.example.com:1", alice()).expect_err("the password would be sent");
        assert!(refused.contains("--admin https://p.example.com:1"), "{refused}");
    }
}
