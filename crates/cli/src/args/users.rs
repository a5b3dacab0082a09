//! The arguments of `users` and `admins`.

use clap::{
    Args, Subcommand,
    builder::{PossibleValuesParser, TypedValueParser},
};
use pointsman_core::access::auth::admins::Role;
use std::path::PathBuf;

/// Add and remove the users who may log in to a virtual cluster
///
/// A running Pointsman uses the changed `sasl.users_file` within a second. A removed user stays connected until the login ends
/// (`sasl.max_reauth`). Passwords are stored as Kafka stores them for SCRAM, and work with PLAIN, SCRAM-SHA-256 and SCRAM-SHA-512.
///
/// Exit codes: 0 done, 1 nothing was changed, 2 wrong usage.
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  pointsman users add billing -f users.scram")]
#[command(override_usage = "pointsman users <COMMAND> --file <FILE> [OPTIONS]")]
pub(crate) struct UsersArgs {
    #[command(subcommand)]
    pub(crate) action: UsersAction,
    /// The users file; required
    #[arg(short, long, global = true, required = false)]
    pub(crate) file: PathBuf,
    /// The file with the password [default: ask, or read standard input]
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) password_file: Option<PathBuf>,
    /// Iterations of the password hash, 4096 to 16384; more make guessing slower
    #[arg(long, global = true, value_name = "N", default_value = "4096")]
    pub(crate) iterations: u32,
}

/// Add and remove the users of the admin API
///
/// A viewer may read everything but users, ACLs and the audit log. An operator may read those too, and make changes.
/// A running Pointsman uses the changed `admin.users_file` within a second.
///
/// Exit codes: 0 done, 1 nothing was changed, 2 wrong usage.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pointsman admins add alice --role operator -f admin.users
  pointsman admins add grafana --role viewer --token -f admin.users")]
#[command(override_usage = "pointsman admins <COMMAND> --file <FILE> [OPTIONS]")]
pub(crate) struct AdminsArgs {
    #[command(subcommand)]
    pub(crate) action: UsersAction,
    /// The users file; required
    #[arg(short, long, global = true, required = false)]
    pub(crate) file: PathBuf,
    /// The role, which `add` requires
    #[arg(long, global = true, value_parser = role())]
    pub(crate) role: Option<Role>,
    /// Instead of a password, create and print a random token for a program. Only its hash is stored
    #[arg(long, global = true)]
    pub(crate) token: bool,
    /// The file with the password [default: ask, or read standard input]
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) password_file: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum UsersAction {
    /// Add a user, and create the file if it is missing
    Add { name: String },
    /// Replace the credentials of a user
    Passwd { name: String },
    /// Remove a user
    Remove { name: String },
    /// List all users
    List,
}

impl AdminsArgs {
    pub(super) fn check(&self) -> Result<(), &'static str> {
        match (matches!(self.action, UsersAction::Add { .. }), self.role) {
            (true, None) => Err("missing option '--role viewer' or '--role operator'"),
            (false, Some(_)) => Err("'--role' goes with `add` only"),
            _ if self.token && self.password_file.is_some() => {
                Err("'--token' goes without '--password-file'")
            }
            _ => Ok(()),
        }
    }
}

fn role() -> impl TypedValueParser<Value = Role> {
    PossibleValuesParser::new(["viewer", "operator"]).try_map(|word| Role::named(&word).ok_or("unknown role"))
}
