//! The salted password of the last login, which a client may keep (RFC 5802, section 5.1).
//!
//! Deriving it takes milliseconds, and after a switch all connections log in at once. All brokers of a cluster send the
//! same salt, and the probes have logged in before.

use super::Hash;
use crate::support::secret::Secret;
use std::{
    fmt,
    num::NonZeroU32,
    sync::{Arc, Mutex, PoisonError},
};
use zeroize::Zeroizing;

type Inputs = (Hash, Secret, Vec<u8>, NonZeroU32);
type Salted = Arc<Zeroizing<Vec<u8>>>;

/// The salted password of one user on one cluster.
#[derive(Default)]
pub struct Cache(Mutex<Option<(Inputs, Salted)>>);

impl fmt::Debug for Cache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Cache")
    }
}

impl Cache {
    pub(super) fn salted(&self, inputs: Inputs) -> Salted {
        let last = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, salted)) = last().as_ref().filter(|(known, _)| *known == inputs) {
            return salted.clone();
        }
        let (hash, password, salt, iterations) = &inputs;
        let salted = Arc::new(Zeroizing::new(hash.salted(password.expose(), salt, *iterations)));
        *last() = Some((inputs, salted.clone()));
        salted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_is_salted_again_only_if_an_input_has_changed() {
        let cache = Cache::default();
        for (hash, password, salt, iterations) in [
            (Hash::Sha256, "a", 1, 1),
            (Hash::Sha512, "a", 1, 1),
            (Hash::Sha512, "b", 1, 1),
            (Hash::Sha512, "b", 2, 1),
            (Hash::Sha512, "b", 2, 2),
        ] {
            let iterations = NonZeroU32::new(iterations).expect("not 0");
            let salted = || cache.salted((hash, Secret::new(password.into()), vec![salt], iterations));
            let first = salted();
            assert_eq!(**first, hash.salted(password, &[salt], iterations));
            assert!(Arc::ptr_eq(&first, &salted()));
        }
    }
}
