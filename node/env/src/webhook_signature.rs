//! Makes and checks the signatures of webhooks. All are HMAC-SHA256, and are compared in constant time.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;

const DIGEST_BYTES: usize = 32;

/// The header `webhook-signature` of Standard Webhooks. `timestamp` is the text of the header `webhook-timestamp`.
pub fn standard(secret: &[u8], id: &str, timestamp: &str, body: &[u8]) -> String {
    format!("v1,{}", STANDARD.encode(standard_mac(secret, id, timestamp, body).finalize().into_bytes()))
}

/// A sender that changes its secret puts several signatures into the header. One valid signature is enough.
pub fn is_standard(header: &str, secret: &[u8], id: &str, timestamp: &str, body: &[u8]) -> bool {
    let mac = standard_mac(secret, id, timestamp, body);
    let mut signatures = header.split(' ').filter_map(|part| STANDARD.decode(part.strip_prefix("v1,")?).ok());
    signatures.any(|signature| mac.clone().verify_slice(&signature).is_ok())
}

/// The HMAC of a text, with the secret itself as the key.
pub fn plain(secret: &[u8], text: &[u8]) -> Vec<u8> {
    mac(secret, text).finalize().into_bytes().to_vec()
}

/// Whether the header has the HMAC of the body in hex or base64, with or without `sha256=`.
pub fn is_plain(header: &str, secret: &[u8], body: &[u8]) -> bool {
    let encoded = header.strip_prefix("sha256=").unwrap_or(header);
    let signature = if encoded.len() == 2 * DIGEST_BYTES {
        (0..DIGEST_BYTES).map(|byte| u8::from_str_radix(encoded.get(2 * byte..2 * byte + 2)?, 16).ok()).collect()
    } else {
        STANDARD.decode(encoded).ok()
    };
    signature.is_some_and(|signature: Vec<u8>| mac(secret, body).verify_slice(&signature).is_ok())
}

/// The key of a secret in the form `whsec_BASE64` is the decoded part. Any other secret is the key itself.
fn standard_mac(secret: &[u8], id: &str, timestamp: &str, body: &[u8]) -> Hmac<Sha256> {
    let decoded = secret.strip_prefix(b"whsec_").and_then(|encoded| STANDARD.decode(encoded).ok());
    mac(decoded.as_deref().unwrap_or(secret), format!("{id}.{timestamp}.").as_bytes()).chain_update(body)
}

fn mac(key: &[u8], text: &[u8]) -> Hmac<Sha256> {
    #[expect(clippy::expect_used, reason = "HMAC takes keys of any length")]
    let mac = Hmac::<Sha256>::new_from_slice(key).expect("any length");
    mac.chain_update(text)
}

#[cfg(test)]
mod tests {
    use quorate_statemachine::shard::data::hex;

    use super::*;

    const SECRET: &[u8] = b"0123456789abcdef";
    const SIGNATURE: &str = "v1,e3jgWwaZNley/JTjJmNzCQmpxUWjp7ndE35XXSmUiIs=";

    #[test]
    fn both_forms_of_a_secret_give_the_standard_signature() {
        for secret in [SECRET, b"whsec_MDEyMzQ1Njc4OWFiY2RlZg=="] {
            assert_eq!(standard(secret, "n_0_1", "1800000000", b"{}"), SIGNATURE);
        }
    }

    #[test]
    fn a_standard_signature_covers_id_time_and_body() {
        assert!(is_standard(&format!("v1a,AAAA v1,AAAA {SIGNATURE}"), SECRET, "n_0_1", "1800000000", b"{}"));
        assert!(!is_standard(SIGNATURE, SECRET, "n_0_2", "1800000000", b"{}"));
        assert!(!is_standard(SIGNATURE, SECRET, "n_0_1", "1800000001", b"{}"));
        assert!(!is_standard(SIGNATURE, SECRET, "n_0_1", "1800000000", b"{ }"));
        assert!(!is_standard("v1,", SECRET, "n_0_1", "1800000000", b"{}"));
    }

    #[test]
    fn a_plain_signature_is_hex_or_base64() {
        let digest = plain(SECRET, b"{}");
        for encoded in [hex(&digest), hex(&digest).to_uppercase(), STANDARD.encode(&digest)] {
            for header in [format!("sha256={encoded}"), encoded] {
                assert!(is_plain(&header, SECRET, b"{}") && !is_plain(&header, SECRET, b"[]"), "{header}");
            }
        }
        for header in [String::new(), STANDARD.encode(&digest[..8]), format!("a{}", "€".repeat(21))] {
            assert!(!is_plain(&header, SECRET, b"{}"), "{header}");
        }
    }
}
