//! DescribeUserScramCredentials and AlterUserScramCredentials (KIP-554), answered from the users file, with the errors of Kafka.

use super::{
    Mechanism,
    scram::{Credential, Hash, allowed},
    users::{User, Users},
};
use crate::support::{
    error::{
        DUPLICATE_RESOURCE, RESOURCE_NOT_FOUND, UNACCEPTABLE_CREDENTIAL, UNKNOWN_SERVER_ERROR,
        UNSUPPORTED_SASL_MECHANISM,
    },
    work::{Late, UNFINISHED},
};
use pointsman_wire::{ApiKey, value::Struct};
use std::{
    collections::{BTreeMap, BTreeSet},
    mem::take,
    net::IpAddr,
    sync::Arc,
};

/// As many bytes as any client makes: Kafka's own take some 30.
const LONGEST_SALT: usize = 1024;

/// Users that get other passwords; `None`: the user goes.
pub type Changes = Vec<(String, Option<User>)>;

/// Why something is refused: Kafka's code, and words.
type Fault = (i16, String);

/// One of these requests, from a client who may send it, on its way to the users file.
#[derive(Debug)]
pub struct UsersRequest {
    client: String,
    host: IpAddr,
    key: ApiKey,
    request: Struct,
    response: Struct,
    answer: Arc<Late>,
}

impl UsersRequest {
    /// From a client, by its name and address.
    pub(crate) fn new((client, host): (String, IpAddr), key: ApiKey, request: Struct) -> Self {
        Self { client, host, key, request, response: Struct::new(), answer: Arc::default() }
    }

    /// Where the client's answer will be.
    pub(crate) fn answer(&self) -> Arc<Late> {
        self.answer.clone()
    }

    /// The name of the principal who has sent it.
    pub fn client(&self) -> &str {
        &self.client
    }

    /// Where it comes from.
    pub fn host(&self) -> IpAddr {
        self.host
    }

    /// Whether it is to change anything.
    pub fn changes(&self) -> bool {
        self.key == ApiKey::ALTER_USER_SCRAM_CREDENTIALS
    }

    /// What it makes of the users, to be stored.
    pub fn apply(&mut self, users: &Users) -> Changes {
        let (changes, response) = match self.key {
            ApiKey::ALTER_USER_SCRAM_CREDENTIALS => alter(users, &self.request),
            _ => (Changes::new(), describe(users, &self.request)),
        };
        self.response = response;
        changes
    }

    /// Answers it: the changes are stored, or nothing has changed, for this reason.
    pub fn done(mut self, stored: Result<(), String>) {
        self.answer.give(match stored {
            Ok(()) => take(&mut self.response),
            Err(why) => refused(&self.request, UNKNOWN_SERVER_ERROR, &why),
        });
    }
}

impl Drop for UsersRequest {
    fn drop(&mut self) {
        self.answer.give_first(|| refused(&self.request, UNKNOWN_SERVER_ERROR, UNFINISHED));
    }
}

/// The number of a mechanism in these requests.
fn code(hash: Hash) -> i8 {
    if hash.mechanism() == Mechanism::ScramSha256 { 1 } else { 2 }
}

fn hash(user: &Struct) -> Result<Hash, Fault> {
    let wanted = user.int("Mechanism");
    let found = Hash::ALL.into_iter().find(|hash| i64::from(code(*hash)) == wanted);
    found.ok_or_else(|| (UNSUPPORTED_SASL_MECHANISM, "Unknown SCRAM mechanism".into()))
}

/// Names the users that are asked for, or all, with their mechanisms.
fn describe(users: &Users, request: &Struct) -> Struct {
    let mut asked: BTreeMap<&str, usize> = BTreeMap::new();
    request.structs("Users").for_each(|user| *asked.entry(user.str("Name")).or_default() += 1);
    if asked.is_empty() {
        asked = users.0.keys().map(|name| (&**name, 1)).collect();
    }
    let describe = |(name, times): (&str, usize)| match users.0.get(name) {
        _ if times > 1 => {
            refusal(name, DUPLICATE_RESOURCE, "A user cannot be described twice in the same request")
        }
        None => {
            refusal(name, RESOURCE_NOT_FOUND, "Attempt to describe a user credential that does not exist")
        }
        Some(user) => {
            let info = |c: &Credential| {
                let iterations = i32::try_from(c.iterations()).unwrap_or(i32::MAX);
                Struct::new().with("Mechanism", code(c.hash())).with("Iterations", iterations)
            };
            let infos: Vec<_> = user.credentials().map(info).collect();
            Struct::new().with("User", name).with("CredentialInfos", infos)
        }
    };
    Struct::new().with("Results", asked.into_iter().map(describe).collect::<Vec<_>>())
}

fn refusal(name: &str, code: i16, words: &str) -> Struct {
    Struct::new().with("User", name).with("ErrorCode", code).with("ErrorMessage", words)
}

/// What a request makes of the users, and its answer. Of a user with one fault nothing is changed.
fn alter(users: &Users, request: &Struct) -> (Changes, Struct) {
    let mut results: BTreeMap<String, Result<User, Fault>> = BTreeMap::new();
    let mut named = BTreeSet::new();
    let wishes = request.structs("Deletions").map(|wish| (wish, false));
    for (wish, sets) in wishes.chain(request.structs("Upsertions").map(|wish| (wish, true))) {
        let name = wish.str("Name");
        let known = users.0.get(name).cloned().unwrap_or_default();
        let result = results.entry(name.to_owned()).or_insert(Ok(known));
        let Ok(user) = result else { continue };
        let place = (name, wish.int("Mechanism"));
        let done = if !named.insert(place) {
            let words = "A user credential cannot be altered twice in the same request";
            Err((DUPLICATE_RESOURCE, words.to_owned()))
        } else if sets {
            set(user, wish)
        } else {
            delete(user, wish)
        };
        if let Err(fault) = done {
            *result = Err(fault);
        }
    }
    let answer = |(name, result): (&String, &Result<User, Fault>)| match result {
        Ok(_) => Struct::new().with("User", &**name),
        Err((code, words)) => refusal(name, *code, words),
    };
    let answer = Struct::new().with("Results", results.iter().map(answer).collect::<Vec<_>>());
    let change = |(name, result): (String, Result<User, Fault>)| {
        let user = result.ok()?;
        let left = user.credentials().next().is_some();
        Some((name, left.then_some(user)))
    };
    (results.into_iter().filter_map(change).collect(), answer)
}

fn delete(user: &mut User, wish: &Struct) -> Result<(), Fault> {
    if user.remove(hash(wish)?) {
        return Ok(());
    }
    Err((RESOURCE_NOT_FOUND, "Attempt to delete a user credential that does not exist".into()))
}

fn set(user: &mut User, wish: &Struct) -> Result<(), Fault> {
    let hash = hash(wish)?;
    if wish.str("Name").is_empty() {
        return Err((UNACCEPTABLE_CREDENTIAL, "Username must not be empty".into()));
    }
    let iterations = allowed(u32::try_from(wish.int("Iterations")).unwrap_or(0))
        .map_err(|why| (UNACCEPTABLE_CREDENTIAL, why))?;
    let bytes = |name: &str| wish.bytes(name).map(|bytes| bytes.to_vec()).unwrap_or_default();
    let (salt, salted) = (bytes("Salt"), bytes("SaltedPassword"));
    if salt.is_empty() || salt.len() > LONGEST_SALT || salted.len() != hash.size() {
        let words =
            format!("expected a salt of 1 to {LONGEST_SALT} bytes and a salted password of {}", hash.size());
        return Err((UNACCEPTABLE_CREDENTIAL, words));
    }
    user.set(Credential::of_salted(hash, &salted, salt, iterations));
    Ok(())
}

/// The answer to either request when nothing of it can be done.
pub(crate) fn refused(request: &Struct, code: i16, words: &str) -> Struct {
    let named = ["Deletions", "Upsertions"].into_iter().flat_map(|array| request.structs(array));
    let users: BTreeSet<&str> = named.map(|user| user.str("Name")).collect();
    let results: Vec<_> = users.into_iter().map(|name| refusal(name, code, words)).collect();
    // Either response has some of these fields; the others are left out.
    Struct::new().with("ErrorCode", code).with("ErrorMessage", words).with("Results", results)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::SCRAM_MIN_ITERATIONS;
    use bytes::Bytes;

    fn salted(hash: Hash, password: &str) -> Vec<u8> {
        hash.salted(password, b"salt", SCRAM_MIN_ITERATIONS)
    }

    fn upsertion(name: &str, hash: Hash, password: &str) -> Struct {
        Struct::new()
            .with("Name", name)
            .with("Mechanism", code(hash))
            .with("Iterations", 4096_i32)
            .with("Salt", Bytes::from_static(b"salt"))
            .with("SaltedPassword", Bytes::from(salted(hash, password)))
    }

    fn deletion(name: &str, hash: Hash) -> Struct {
        Struct::new().with("Name", name).with("Mechanism", code(hash))
    }

    fn request(deletions: Vec<Struct>, upsertions: Vec<Struct>) -> Struct {
        Struct::new().with("Deletions", deletions).with("Upsertions", upsertions)
    }

    fn apply(users: &mut Users, changes: Changes) {
        for (name, user) in changes {
            match user {
                Some(user) => drop(users.0.insert(name, user)),
                None => drop(users.0.remove(&name)),
            }
        }
    }

    fn codes(answer: &Struct) -> Vec<(String, i16)> {
        answer.structs("Results").map(|r| (r.str("User").to_owned(), r.i16("ErrorCode"))).collect()
    }

    #[test]
    fn users_come_change_and_go() {
        let mut users = Users::default();
        let [first, second] = Hash::ALL;
        let both = vec![
            upsertion("alice", first, "a"),
            upsertion("alice", second, "a"),
            upsertion("bob", first, "b"),
        ];
        let (changes, answer) = alter(&users, &request(Vec::new(), both));
        assert_eq!(codes(&answer), [("alice".into(), 0), ("bob".into(), 0)]);
        apply(&mut users, changes);
        assert!(users.0["alice"].fits("a") && users.0["bob"].fits("b"));
        let all = describe(&users, &Struct::new());
        let infos: Vec<_> = all.structs("Results").map(|r| r.structs("CredentialInfos").count()).collect();
        assert_eq!(infos, [2, 1]);
        let gone = vec![deletion("alice", first), deletion("bob", first)];
        let (changes, _) = alter(&users, &request(gone, Vec::new()));
        apply(&mut users, changes);
        assert_eq!(users.0.keys().collect::<Vec<_>>(), ["alice"]);
        let asked = vec![Struct::new().with("Name", "alice"), Struct::new().with("Name", "bob")];
        let found = describe(&users, &Struct::new().with("Users", asked));
        assert_eq!(codes(&found), [("alice".into(), 0), ("bob".into(), RESOURCE_NOT_FOUND)]);
    }

    #[test]
    fn a_user_with_a_fault_stays_as_it_was() {
        let [first, second] = Hash::ALL;
        let few = upsertion("few", first, "x").with("Iterations", 100_i32);
        let short = upsertion("short", first, "x").with("SaltedPassword", Bytes::from_static(b"x"));
        let other = upsertion("other", first, "x").with("Mechanism", 7_i8);
        let sets = vec![few, short, other, upsertion("", first, "x"), upsertion("well", second, "x")];
        let twice = vec![upsertion("twice", first, "x"), upsertion("twice", first, "y")];
        let (changes, answer) =
            alter(&Users::default(), &request(vec![deletion("none", first)], [sets, twice].concat()));
        let expected = [
            ("", UNACCEPTABLE_CREDENTIAL),
            ("few", UNACCEPTABLE_CREDENTIAL),
            ("none", RESOURCE_NOT_FOUND),
            ("other", UNSUPPORTED_SASL_MECHANISM),
            ("short", UNACCEPTABLE_CREDENTIAL),
            ("twice", DUPLICATE_RESOURCE),
            ("well", 0),
        ];
        assert_eq!(codes(&answer), expected.map(|(name, code)| (name.to_owned(), code)));
        assert_eq!(changes.iter().map(|(name, _)| &**name).collect::<Vec<_>>(), ["well"]);
    }
}
