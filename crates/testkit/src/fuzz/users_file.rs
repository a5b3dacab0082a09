//! The users file: what is read can be written and read again, and an edit changes one user only.

use super::scram::credentials;
use crate::rng::Rng;
use pointsman_core::access::auth::users::{User, Users, edited};

const NAMES: [&str; 5] = ["alice", "Bj\u{f6}rn 100% #1", "=,[]", "#", "two\nlines"];

pub(super) fn run(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let mut users = match Users::parse(&text) {
        Ok(users) => users,
        Err(faults) => {
            let lines = 1..=text.lines().count();
            assert!(faults.iter().all(|fault| lines.contains(&fault.line)), "{faults:?}");
            return;
        }
    };
    assert_eq!(Users::parse(&users.to_string()).as_ref(), Ok(&users), "what is written is read");
    let Some((name, user)) = users.0.pop_first() else { return };
    let without = edited(&text, &name, None);
    assert_eq!(Users::parse(&without).as_ref(), Ok(&users), "only {name:?} is removed");
    let restored = edited(&without, &name, Some(&user));
    users.0.insert(name, user);
    assert_eq!(Users::parse(&restored), Ok(users), "only one user is added");
}

pub(super) fn make(rng: &mut Rng) -> Vec<u8> {
    let mut users = Users::default();
    for _ in 0..=rng.below(3) {
        let mut user = User::default();
        for _ in 0..2 {
            user.set(credentials()[rng.below(2)].clone());
        }
        users.0.insert(format!("{}{}", NAMES[rng.below(NAMES.len())], rng.below(1000)), user);
    }
    let text = format!("# a comment\n\n{users}");
    let text = if rng.chance(20) { text.replace('\n', "\r\n") } else { text };
    text.into_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn undamaged_files_are_valid() {
        for seed in 0..50 {
            let text = String::from_utf8(make(&mut Rng::new(seed))).expect("text");
            assert!(Users::parse(&text).is_ok_and(|users| !users.0.is_empty()), "{text}");
        }
    }
}
