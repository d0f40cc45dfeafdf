//! The public keys of a token issuer (JWK set).

use jsonwebtoken::jwk::{AlgorithmParameters, EllipticCurve, Jwk, KeyAlgorithm, KeyOperations, PublicKeyUse};
use jsonwebtoken::{Algorithm, DecodingKey};
use serde_json::Value;

use super::config::SignatureAlgorithm;

/// Maximum number of keys per issuer. Further ones are ignored.
const KEYS_MAX: usize = 100;

/// The signature keys of a JWK set. Other keys in it are ignored.
#[derive(Clone, Debug, Default)]
pub struct KeySet(Vec<Key>);

#[derive(Clone, Debug)]
struct Key {
    id: Option<String>,
    algorithms: Vec<Algorithm>,
    decoding: DecodingKey,
}

impl KeySet {
    /// Parses a JWK set (RFC 7517 §5). A set without a usable key is an error.
    pub fn parse(set: &Value) -> Result<Self, String> {
        let keys = set.get("keys").and_then(Value::as_array).ok_or("not a JWK set: it has no list \"keys\"")?;
        let usable: Vec<Key> = keys.iter().filter_map(parse_key).take(KEYS_MAX).collect();
        if usable.is_empty() { Err("the JWK set has no usable signature key".to_owned()) } else { Ok(Self(usable)) }
    }

    /// The key for a token's header. A header without `kid` matches only if exactly one key fits.
    pub fn find(&self, kid: Option<&str>, algorithm: Algorithm) -> Option<&DecodingKey> {
        let mut matching = self
            .0
            .iter()
            .filter(|key| key.algorithms.contains(&algorithm) && kid.is_none_or(|kid| key.id.as_deref() == Some(kid)));
        let first = matching.next()?;
        (kid.is_some() || matching.next().is_none()).then_some(&first.decoding)
    }
}

/// Parses a JWK, or returns `None` if it does not verify signatures with a supported algorithm. Also checks key lengths: the verifier
/// expects valid ones.
fn parse_key(key: &Value) -> Option<Key> {
    let jwk: Jwk = serde_json::from_value(key.clone()).ok()?;
    let for_signatures = matches!(jwk.common.public_key_use, None | Some(PublicKeyUse::Signature));
    let verifies = jwk.common.key_operations.as_ref().is_none_or(|all| all.contains(&KeyOperations::Verify));
    let mut algorithms = match &jwk.algorithm {
        // 2048 to 4096 bits. Larger keys would make each check slow.
        AlgorithmParameters::RSA(rsa) if (256..=512).contains(&decoded_len(&rsa.n)?) => {
            use Algorithm::{PS256, PS384, PS512, RS256, RS384, RS512};
            vec![RS256, RS384, RS512, PS256, PS384, PS512]
        }
        AlgorithmParameters::EllipticCurve(ec) => match (&ec.curve, decoded_len(&ec.x)?, decoded_len(&ec.y)?) {
            (EllipticCurve::P256, 32, 32) => vec![Algorithm::ES256],
            (EllipticCurve::P384, 48, 48) => vec![Algorithm::ES384],
            _ => return None,
        },
        AlgorithmParameters::OctetKeyPair(okp) if okp.curve == EllipticCurve::Ed25519 && decoded_len(&okp.x)? == 32 => {
            vec![Algorithm::EdDSA]
        }
        AlgorithmParameters::RSA(_)
        | AlgorithmParameters::OctetKeyPair(_)
        | AlgorithmParameters::OctetKey(_)
        | AlgorithmParameters::Other(_)
        | _ => return None,
    };
    if let Some(declared) = jwk.common.key_algorithm {
        algorithms.retain(|algorithm| KeyAlgorithm::from(*algorithm) == declared);
    }
    let decoding = DecodingKey::from_jwk(&jwk).ok()?;
    (for_signatures && verifies && !algorithms.is_empty()).then_some(Key {
        id: jwk.common.key_id,
        algorithms,
        decoding,
    })
}

/// The decoded length of a base64url text.
fn decoded_len(text: &str) -> Option<usize> {
    use base64::Engine;
    base64::engine::general_purpose::URL_SAFE_NO_PAD.decode(text).ok().map(|bytes| bytes.len())
}

impl From<SignatureAlgorithm> for Algorithm {
    fn from(algorithm: SignatureAlgorithm) -> Self {
        match algorithm {
            SignatureAlgorithm::RS256 => Self::RS256,
            SignatureAlgorithm::RS384 => Self::RS384,
            SignatureAlgorithm::RS512 => Self::RS512,
            SignatureAlgorithm::PS256 => Self::PS256,
            SignatureAlgorithm::PS384 => Self::PS384,
            SignatureAlgorithm::PS512 => Self::PS512,
            SignatureAlgorithm::ES256 => Self::ES256,
            SignatureAlgorithm::ES384 => Self::ES384,
            SignatureAlgorithm::EdDSA => Self::EdDSA,
        }
    }
}
