//! The choice of cryptographic code (docs/decisions/0013-tls.md).

use rustls::crypto::{CryptoProvider, aws_lc_rs, ring};
use std::sync::Arc;

/// AWS-LC, with the cipher suites of ring where those are faster.
pub(super) fn provider() -> Arc<CryptoProvider> {
    let mut provider = aws_lc_rs::default_provider();
    if has_vaes_without_avx512() {
        provider.cipher_suites = ring::DEFAULT_CIPHER_SUITES.to_vec();
    }
    Arc::new(provider)
}

/// AWS-LC uses the vector instructions for AES only together with AVX-512.
#[cfg(target_arch = "x86_64")]
fn has_vaes_without_avx512() -> bool {
    is_x86_feature_detected!("vaes") && !is_x86_feature_detected!("avx512f")
}

#[cfg(not(target_arch = "x86_64"))]
fn has_vaes_without_avx512() -> bool {
    false
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustls::SupportedCipherSuite;

    #[test]
    fn all_processors_offer_the_same_suites_for_the_same_keys() {
        let offer = |suite: &SupportedCipherSuite| match suite {
            SupportedCipherSuite::Tls12(of) => (suite.suite(), of.sign),
            SupportedCipherSuite::Tls13(_) => (suite.suite(), &[][..]),
        };
        let [narrow, others] = [ring::DEFAULT_CIPHER_SUITES, aws_lc_rs::DEFAULT_CIPHER_SUITES];
        assert_eq!(Vec::from_iter(narrow.iter().map(offer)), Vec::from_iter(others.iter().map(offer)));
    }
}
