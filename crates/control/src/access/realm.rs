//! The users and keys with which clients log in to a virtual cluster. Files are read again when they change, and keys
//! may come from the URL of an issuer.

mod issuer;
mod users;

use crate::{
    access::{
        audit::Audit,
        shared::{
            SharedFile,
            formats::{Format, users_of},
        },
    },
    clock::Clock,
    state::changes::Changes,
    tasks::Tasks,
    text_file,
};
use aws_lc_rs::rand::{SecureRandom, SystemRandom};
use pointsman_core::{
    access::auth::{
        jwt::{Keys, TokenRules},
        keys::KeysCell,
        login::{Realm, RealmCell, UserStore},
        users::Users,
    },
    config::{JwksSource, ListenerSasl},
};
use pointsman_socket::{Dialer, HttpClient, tls::Stamp};
use std::{path::PathBuf, sync::Arc, time::Duration};
use users::UsersFile;

/// Time between two checks of the files.
const LOOK: Duration = Duration::from_secs(1);

/// The system time counts as set if it differs by this much. Smaller differences are corrections.
const CLOCK_SET: Duration = Duration::from_secs(1);

/// A fault in a file, with the key of `sasl` that names the file.
pub(crate) struct Fault {
    pub(crate) key: &'static str,
    pub(crate) problem: String,
}

/// Reads the files. The keys are `None` if they come from a URL.
fn read(
    sasl: &ListenerSasl,
    in_fleet: Option<&SharedFile>,
) -> Result<(Users, TokenRules, Option<Keys>), Fault> {
    let fault = |key, path: &PathBuf, problem: String| Fault {
        key,
        problem: format!("{}: {problem}", path.display()),
    };
    let users = match (&sasl.users_file, in_fleet) {
        (None, _) => Users::default(),
        (Some(path), Some(file)) => {
            file.lines().and_then(|lines| users_of(&lines)).map_err(|why| fault("users_file", path, why))?
        }
        (Some(path), None) => {
            let text = text_file::read(path).map_err(|e| fault("users_file", path, e.to_string()))?;
            Users::parse(&text).map_err(|faults| {
                let lines: Vec<_> = faults.iter().map(ToString::to_string).collect();
                fault("users_file", path, lines.join("; "))
            })?
        }
    };
    let Some(rules) = &sasl.oauthbearer else { return Ok((users, TokenRules::default(), None)) };
    let JwksSource::File(path) = &rules.jwks else { return Ok((users, rules.tokens.clone(), None)) };
    let text = text_file::read(path).map_err(|e| fault("oauthbearer", path, e.to_string()))?;
    let keys = Keys::parse(&text).map_err(|e| fault("oauthbearer", path, e))?;
    Ok((users, rules.tokens.clone(), Some(keys)))
}

/// The fault in the files, if there is one.
pub(crate) fn fault(sasl: &ListenerSasl) -> Option<Fault> {
    read(sasl, None).err()
}

/// `fetched`: the keys from a URL.
fn realm(
    sasl: &ListenerSasl,
    in_fleet: Option<&SharedFile>,
    seed: [u8; 32],
    fetched: &Arc<KeysCell>,
    clock: Clock,
) -> Result<Realm, Fault> {
    let (users, tokens, keys) = read(sasl, in_fleet)?;
    let mut realm = Realm::new(sasl.mechanisms.clone(), seed);
    (realm.users, realm.tokens, realm.max_reauth) = (users, tokens, sasl.max_reauth);
    (realm.admins, realm.forwards) = (sasl.user_admins.clone(), sasl.forward);
    realm.keys = keys.map_or_else(|| fetched.clone(), |keys| Arc::new(KeysCell::new(keys)));
    realm.origin = origin(clock);
    Ok(realm)
}

/// The time since 1970 at which `clock` was zero, by the present system time. At a start that may be wrong, and be set later.
fn origin(clock: Clock) -> Duration {
    Duration::from_millis(Clock::unix_ms()).saturating_sub(clock.now())
}

/// Reads the files now, and again whenever they change. While they are invalid, their last valid content applies;
/// before that nobody can log in.
pub(crate) fn watch(
    name: Arc<str>,
    sasl: ListenerSasl,
    fleet: Option<&Arc<Changes>>,
    audit: &Arc<Audit>,
    clock: Clock,
    dialer: &Dialer,
    tasks: &Tasks,
) -> Arc<RealmCell> {
    let fetched = Arc::new(KeysCell::of_fetcher());
    if let Some(JwksSource::Url(endpoint)) = sasl.oauthbearer.as_ref().map(|rules| &rules.jwks) {
        tasks.spawn(issuer::follow(
            name.clone(),
            HttpClient::new(endpoint, dialer.connector()),
            fetched.clone(),
        ));
    }
    let mut seed = [0; 32];
    // Without random numbers TLS would fail too.
    let random = SystemRandom::new().fill(&mut seed).is_ok();
    let nobody = Realm::new(sasl.mechanisms.clone(), seed);
    let in_fleet = sasl
        .users_file
        .as_ref()
        .zip(fleet)
        .map(|(path, changes)| SharedFile::watch(Format::Users, path, changes, tasks));
    let mut in_force = in_fleet.as_ref().map(|file| file.subscribe());
    let (mut seen, first) = (stamps(&sasl), realm(&sasl, in_fleet.as_deref(), seed, &fetched, clock));
    if let Err(fault) = &first {
        tracing::error!("virtual cluster {name}: nobody can log in: {}", fault.problem);
    }
    let store = |path: &PathBuf| {
        Box::new(UsersFile::new(name.clone(), path, in_fleet.clone(), audit.clone())) as Box<dyn UserStore>
    };
    let first = first.ok().filter(|_| random).unwrap_or(nobody);
    let cell = Arc::new(RealmCell::new(first, sasl.users_file.as_ref().map(store)));
    if !random {
        tracing::error!("virtual cluster {name}: nobody can log in: the system has no random numbers");
        return cell;
    }
    let shared = cell.clone();
    tasks.spawn(async move {
        loop {
            match &mut in_force {
                Some(in_force) => {
                    if tokio::time::timeout(LOOK, in_force.changed()).await.is_ok() {
                        seen.clear();
                    }
                }
                None => tokio::time::sleep(LOOK).await,
            }
            let now = stamps(&sasl);
            let is_clock_set = origin(clock).abs_diff(shared.load().origin) >= CLOCK_SET;
            if now == seen && !is_clock_set {
                continue;
            }
            let read = realm(&sasl, in_fleet.as_deref(), seed, &fetched, clock);
            if stamps(&sasl) != now {
                // Somebody is writing them.
                continue;
            }
            seen = now;
            match read {
                Ok(realm) => {
                    tracing::info!("virtual cluster {name}: {} users can log in", realm.users.0.len());
                    shared.store(realm);
                }
                Err(fault) => {
                    tracing::error!(
                        "virtual cluster {name}: {}; the last valid content stays in force",
                        fault.problem
                    );
                }
            }
        }
    });
    cell
}

fn stamps(sasl: &ListenerSasl) -> Vec<Option<Stamp>> {
    let keys = sasl.oauthbearer.as_ref().and_then(|rules| match &rules.jwks {
        JwksSource::File(path) => Some(path),
        JwksSource::Url(_) => None,
    });
    sasl.users_file.iter().chain(keys).map(|file| Stamp::of(file)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_core::access::auth::Mechanism;
    use tokio::time::{interval, timeout};

    #[tokio::test]
    async fn tokens_are_judged_by_the_time_that_the_system_has_now() {
        let (clock, tasks) = (Clock::start(), Tasks::default());
        let sasl = ListenerSasl { mechanisms: vec![Mechanism::OAuthBearer], ..ListenerSasl::default() };
        let cell = watch("main".into(), sasl, None, &Arc::default(), clock, &Dialer::default(), &tasks);

        // As if the system's clock had begun in 1970.
        cell.store(Realm::new(vec![Mechanism::OAuthBearer], [0; 32]));

        let is_right = async {
            let mut looks = interval(Duration::from_millis(20));
            while cell.load().origin.abs_diff(origin(clock)) >= CLOCK_SET {
                looks.tick().await;
            }
        };
        let in_time = timeout(Duration::from_secs(60), is_right).await;
        assert!(in_time.is_ok(), "{:?}, not {:?}", cell.load().origin, origin(clock));
        tasks.end().await;
    }
}
