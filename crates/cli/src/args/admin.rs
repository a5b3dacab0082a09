//! The address of the admin API and the login, from options and the environment.

use crate::error::Error;
use clap::Args;
use std::{env, net::IpAddr, path::PathBuf};

/// An admin API, and who asks. Its heading also covers later options, so it is the last field of a command.
#[derive(Debug, Clone, Default, Args)]
#[command(next_help_heading = "Admin API")]
pub(crate) struct AdminArgs {
    /// Its `admin.listen`: `host:port`, `http://host:port` or `https://host:port`. A login on another machine needs the scheme
    #[arg(
        long,
        global = true,
        value_name = "ADDRESS",
        env = "POINTSMAN_ADMIN",
        default_value = "127.0.0.1:9901"
    )]
    admin: String,
    /// File with the CA of its certificate [default: the CAs that this system trusts]
    #[arg(long, global = true, value_name = "FILE", env = "POINTSMAN_CA_FILE")]
    pub(crate) ca_file: Option<PathBuf>,
    /// Log in as this user, with the password in `POINTSMAN_PASSWORD` or typed in [env: POINTSMAN_USER]
    #[arg(long, global = true, value_name = "NAME", overrides_with = "token_file")]
    user: Option<String>,
    /// Log in with the token in this file [default: the token in `POINTSMAN_TOKEN`]
    #[arg(long, global = true, value_name = "FILE")]
    token_file: Option<PathBuf>,
}

/// The protocol of an admin API.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scheme {
    Http,
    Https,
}

/// Who asks. A secret is never an argument: others on the machine can read those.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum LoginArgs {
    Nobody,
    /// The password is in `POINTSMAN_PASSWORD`, or asked for.
    User(String),
    TokenFile(PathBuf),
    /// The token is in `POINTSMAN_TOKEN`.
    Token,
}

impl AdminArgs {
    /// Either option takes precedence over both variables.
    pub(crate) fn login(&self) -> LoginArgs {
        let variable = |name| env::var_os(name).filter(|value| !value.is_empty());
        match (&self.token_file, &self.user, variable("POINTSMAN_TOKEN"), variable("POINTSMAN_USER")) {
            (Some(file), ..) => LoginArgs::TokenFile(file.clone()),
            (_, Some(name), ..) => LoginArgs::User(name.clone()),
            (.., Some(_), _) => LoginArgs::Token,
            (.., Some(name)) => LoginArgs::User(name.to_string_lossy().into()),
            _ => LoginArgs::Nobody,
        }
    }

    /// The protocol, and `host:port`.
    pub(crate) fn endpoint(&self) -> Result<(Scheme, &str), Error> {
        let text = &*self.admin;
        let (scheme, rest) = match text.split_once("://") {
            Some(("http", rest)) => (Some(Scheme::Http), rest),
            Some(("https", rest)) => (Some(Scheme::Https), rest),
            _ => (None, text),
        };
        let address = rest.trim_end_matches('/');
        let parts = address.rsplit_once(':').filter(|(_, port)| port.parse::<u16>().is_ok());
        let Some((host, _)) = parts.filter(|_| !address.contains(['/', '@'])) else {
            let is_variable = env::var("POINTSMAN_ADMIN").is_ok_and(|value| value == text);
            let source = if is_variable { "POINTSMAN_ADMIN" } else { "--admin" };
            return Err(Error::Usage(format!(
                "{source}: expected host:port, http://host:port or https://host:port, found `{text}`"
            )));
        };
        let is_loopback = host == "localhost"
            || host.trim_matches(['[', ']']).parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
        if scheme.is_none() && !is_loopback && self.login() != LoginArgs::Nobody {
            // A port with TLS would say so only after it got the password.
            return Err(Error::Usage(format!(
                "a login needs --admin https://{address}, or http://{address} if everybody on the way may read the password"
            )));
        }
        Ok((scheme.unwrap_or(Scheme::Http), address))
    }
}

#[cfg(test)]
impl From<&str> for AdminArgs {
    fn from(address: &str) -> Self {
        Self { admin: address.into(), ..Self::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_has_a_port_and_may_have_a_scheme() {
        assert_eq!(AdminArgs::from("https://[::1]:9901/").endpoint(), Ok((Scheme::Https, "[::1]:9901")));
        for bad in ["", "h", "h:x", "ftp://h:1", "http://me:secret@h:1", "https://h:1/v1"] {
            assert!(matches!(AdminArgs::from(bad).endpoint(), Err(Error::Usage(_))), "{bad}");
        }
    }

    #[test]
    fn no_password_goes_in_clear_to_another_machine_unless_that_is_said() {
        let alice = |address: &str| AdminArgs { user: Some("alice".into()), ..address.into() };
        for good in ["127.0.0.1:1", "localhost:1", "[::1]:1", "https://p.example.com:1", "http://10.0.0.1:1"]
        {
            assert!(alice(good).endpoint().is_ok(), "{good}");
        }
        assert!(AdminArgs::from("p.example.com:1").endpoint().is_ok());
        let refused = alice("p.example.com:1").endpoint().expect_err("the password would be sent");
        assert!(refused.to_string().contains("--admin https://p.example.com:1"), "{refused}");
    }
}
