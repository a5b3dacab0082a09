//! `pointsman admins`: the file with the users of the admin API.

use crate::{
    args::{AdminsArgs, UsersAction},
    users::{change, password, read},
};
use aws_lc_rs::rand::{SecureRandom, SystemRandom};
use pointsman_core::access::auth::admins::{Admin, Admins, Password, edited, token_hash};

/// Before every token, so that whoever searches for lost secrets knows what it found.
const MARK: &str = "pointsman_";

/// Carries it out, and says what became of it.
pub(crate) fn run(args @ AdminsArgs { file, action, .. }: &AdminsArgs) -> Result<String, String> {
    let before = read(file, matches!(action, UsersAction::Add { .. }))?;
    let admins = Admins::parse(&before).map_err(|faults| {
        let lines: Vec<String> = faults.iter().map(|fault| format!("{}: {fault}", file.display())).collect();
        lines.join("\n")
    })?;
    let known = |name: &str| {
        let missing = || format!("there is no user `{name}` in {}", file.display());
        admins.0.get(name).ok_or_else(missing)
    };
    match action {
        UsersAction::List => Ok(list(&admins)),
        UsersAction::Add { name } if admins.0.contains_key(name) => {
            Err(format!("user `{name}` exists already; `passwd` gives another password or token"))
        }
        UsersAction::Add { name } | UsersAction::Passwd { name } => {
            let user = match args.role {
                Some(role) => Admin { role, password: None, token: None },
                None => known(name)?.clone(),
            };
            let (user, words) = with(user, name, args)?;
            change(file, |text| edited(text, name, Some(&user)))?;
            Ok(words)
        }
        UsersAction::Remove { name } => {
            known(name)?;
            change(file, |text| edited(text, name, None))?;
            Ok(format!("user `{name}` cannot log in any more\n"))
        }
    }
}

/// Returns the user with a new password or token, and the message to print.
fn with(mut user: Admin, name: &str, args: &AdminsArgs) -> Result<(Admin, String), String> {
    let mut random = [0; 32];
    SystemRandom::new().fill(&mut random).map_err(|_| "the system has no random numbers")?;
    let words = if !args.token {
        let password = password(name, args.password_file.as_deref())?;
        user.password = Some(Password::derive(password.expose(), random[..16].to_vec()));
        format!("user `{name}` can log in with this password within a second\n")
    } else {
        let token: String = random.iter().map(|byte| format!("{byte:02x}")).collect();
        let token = format!("{MARK}{token}");
        user.token = Some(token_hash(&token));
        // Alone on standard output, for a script.
        eprintln!("pointsman: the token of `{name}`, which is shown this once:");
        format!("{token}\n")
    };
    Ok((user, words))
}

fn list(admins: &Admins) -> String {
    let line = |(name, user): (&String, &Admin)| {
        let by = [(user.password.is_some(), "password"), (user.token.is_some(), "token")];
        let by: Vec<&str> = by.into_iter().filter_map(|(has, what)| has.then_some(what)).collect();
        format!("{name}: {}, {}\n", user.role.word(), by.join(" and "))
    };
    if admins.0.is_empty() { "no users\n".into() } else { admins.0.iter().map(line).collect() }
}
