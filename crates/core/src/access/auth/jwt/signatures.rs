//! Signature checks for `jsonwebtoken`, made with the crypto provider that TLS uses.

use aws_lc_rs::signature::{
    self as schemes, RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm,
};
use jsonwebtoken::{
    Algorithm, DecodingKey, DecodingKeyKind,
    crypto::{CryptoProvider, JwtVerifier, KeyUtils},
    errors::ErrorKind,
    signature::{Error, Verifier},
};

/// Pointsman checks tokens and signs none, so it needs nothing that reads private keys.
static PROVIDER: CryptoProvider = CryptoProvider {
    signer_factory: |_, _| Err(ErrorKind::InvalidAlgorithm.into()),
    verifier_factory: |&algorithm, key| Ok(Box::new(PublicKey { algorithm, key: key.clone() })),
    key_utils: KeyUtils::new_unimplemented(),
};

/// Must be called before a key is used. Only the first call has an effect.
pub(super) fn install() {
    PROVIDER.install_default().ok();
}

/// Whether AWS-LC checks signatures with a key of this size.
pub(super) fn has_supported_size(key: &DecodingKey) -> bool {
    match key.kind() {
        DecodingKeyKind::RsaModulusExponent { n, .. } => (2048..=8192).contains(&(unpadded(n).len() * 8)),
        DecodingKeyKind::SecretOrDer(_) => true,
    }
}

struct PublicKey {
    algorithm: Algorithm,
    key: DecodingKey,
}

impl JwtVerifier for PublicKey {
    fn algorithm(&self) -> Algorithm {
        self.algorithm
    }
}

impl Verifier<Vec<u8>> for PublicKey {
    fn verify(&self, message: &[u8], signature: &Vec<u8>) -> Result<(), Error> {
        let checked = match self.key.kind() {
            DecodingKeyKind::RsaModulusExponent { n, e } => {
                let key = RsaPublicKeyComponents { n: unpadded(n), e: unpadded(e) };
                key.verify(rsa(self.algorithm).ok_or_else(Error::new)?, message, signature)
            }
            DecodingKeyKind::SecretOrDer(point) => {
                UnparsedPublicKey::new(curve(self.algorithm).ok_or_else(Error::new)?, point)
                    .verify(message, signature)
            }
        };
        checked.map_err(|_| Error::new())
    }
}

/// Some issuers put a zero before the modulus (RFC 7518, section 6.3.1.1), which AWS-LC refuses.
fn unpadded(number: &[u8]) -> &[u8] {
    &number[number.iter().take_while(|&&byte| byte == 0).count()..]
}

fn rsa(algorithm: Algorithm) -> Option<&'static RsaParameters> {
    Some(match algorithm {
        Algorithm::RS256 => &schemes::RSA_PKCS1_2048_8192_SHA256,
        Algorithm::RS384 => &schemes::RSA_PKCS1_2048_8192_SHA384,
        Algorithm::RS512 => &schemes::RSA_PKCS1_2048_8192_SHA512,
        Algorithm::PS256 => &schemes::RSA_PSS_2048_8192_SHA256,
        Algorithm::PS384 => &schemes::RSA_PSS_2048_8192_SHA384,
        Algorithm::PS512 => &schemes::RSA_PSS_2048_8192_SHA512,
        _ => return None,
    })
}

fn curve(algorithm: Algorithm) -> Option<&'static dyn VerificationAlgorithm> {
    Some(match algorithm {
        Algorithm::ES256 => &schemes::ECDSA_P256_SHA256_FIXED,
        Algorithm::ES384 => &schemes::ECDSA_P384_SHA384_FIXED,
        Algorithm::EdDSA => &schemes::ED25519,
        _ => return None,
    })
}
