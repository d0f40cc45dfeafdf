//! Claim tokens. A token is computed from its claim and signed, so that it need not be stored, and a repeated call
//! returns the same token.

use quorate_proto::shard::Token;
use quorate_proto::{Caller, CallerKind, Claim, Refusal, RunId, codec};

use super::keys::{Key, KeyUse};
use super::signed_text;
use crate::api::Api;
use crate::api::calls::call::ApiCall;
use crate::api::envelope::invalid;

pub(crate) fn create(key: &Key, org: &str, claim: &Claim) -> String {
    let token = Token { run: claim.run, step: claim.step, number: claim.number, holder: claim.holder.clone() };
    let mut payload = codec::encode(&token);
    if claim.key & Claim::FORMAT_1 != 0 {
        payload[0] = codec::FORMAT_1;
    }
    signed_text::sign_encoded(key, KeyUse::TOKEN, org.as_bytes(), &payload)
}

/// Whether the caller made the token's claim. Nobody else may use the token (TOKEN-OTHER).
pub(crate) fn is_holder(caller: &Caller, token: &Token) -> bool {
    caller.kind == CallerKind::Agent && caller.id == token.holder
}

/// The run in a token, without verifying the token. It is only used to find the node that verifies the token.
pub(crate) fn unverified_run(text: &str) -> Option<RunId> {
    signed_text::parse(text)?.unverified::<Token>().map(|token| token.run)
}

impl Api {
    /// The content of the call's token. The state machine checks whether the claim is current, and refuses the token of
    /// another caller.
    pub(crate) async fn verify_token(&self, call: &ApiCall) -> Result<Token, Refusal> {
        let Caller { org, kind, id, .. } = &call.caller;
        // Never `stale`, which is for tokens of this organization (TOKEN-FORM, TOKEN-ENDED).
        let not_recognised =
            || invalid(vec!["token: not recognised; use the token that claim or renew returned, unchanged".to_owned()]);
        let text = call.arguments.required_string("token")?;
        let token: Token = self.verify(&text, KeyUse::TOKEN, org.as_bytes()).await?.ok_or_else(not_recognised)?;
        if !self.shard_exists(token.run.0.shard).await? {
            return Err(not_recognised());
        }
        if !is_holder(&call.caller, &token) {
            let Token { run, step, holder, .. } = &token;
            let request = call.arguments.str("requestId");
            tracing::warn!(
                org, caller = id, ?kind, holder, %run, step, request,
                "a caller used the token of another caller"
            );
        }
        Ok(token)
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use agentprocess::time::Timestamp;
    use quorate_proto::ShardedId;

    use super::*;

    fn claim() -> Claim {
        let run = RunId(ShardedId { shard: 3, random: [7; 10] });
        Claim { run, step: 1, number: 9, holder: "a1".to_owned(), key: 1, expires: Timestamp(5) }
    }

    fn parse_and_verify(text: &str, key: &Key, org: &str) -> Option<Token> {
        let text = signed_text::parse(text).filter(|text| text.key == key.id)?;
        text.verify(key, KeyUse::TOKEN, org.as_bytes())
    }

    #[test]
    fn a_token_contains_its_claim_and_is_the_same_for_a_replay() {
        let key = Key::new(1, [1; 32]);
        let text = create(&key, "demo", &claim());
        let token = parse_and_verify(&text, &key, "demo").unwrap();
        assert_eq!((token.run, token.step, token.number, token.holder), (claim().run, 1, 9, "a1".to_owned()));
        assert_eq!(text, create(&key, "demo", &Claim { expires: Timestamp(99), ..claim() }));
    }

    /// R/L-05
    #[test]
    fn forged_tokens_are_refused() {
        let key = Key::new(1, [1; 32]);
        let text = create(&key, "demo", &claim());
        let mut forged = vec![String::new(), "random".to_owned(), "v1..".to_owned(), "v1.AAAA.AAAA".to_owned()];
        forged.extend((0..text.len()).map(|n| text[..n].to_owned()));
        forged.extend([format!("{text}A"), format!("{text}="), format!(" {text}"), text.replace("v1.", "v2.")]);
        for (n, old) in text.char_indices() {
            for new in ['A', 'B', '_', '9', '.', '+'] {
                if new != old {
                    forged.push(format!("{}{new}{}", &text[..n], &text[n + 1..]));
                }
            }
        }
        // Another payload with the same MAC.
        let other = create(&key, "demo", &Claim { holder: "a2".to_owned(), ..claim() });
        let (payload, mac) = (other.rsplit_once('.').unwrap().0, text.rsplit_once('.').unwrap().1);
        forged.push(format!("{payload}.{mac}"));
        for text in forged {
            assert_eq!(parse_and_verify(&text, &key, "demo").map(|_| ()), None, "{text}");
        }
    }

    #[test]
    fn a_token_is_valid_for_one_organization_key_and_use() {
        let key = Key::new(1, [1; 32]);
        let text = create(&key, "demo", &claim());
        assert!(parse_and_verify(&text, &key, "other").is_none());
        assert!(parse_and_verify(&text, &Key::new(1, [2; 32]), "demo").is_none());
        assert!(parse_and_verify(&text, &Key::new(2, [1; 32]), "demo").is_none());
        let cursor = signed_text::sign(&key, KeyUse::CURSOR, b"demo", &parse_and_verify(&text, &key, "demo").unwrap());
        assert!(parse_and_verify(&cursor, &key, "demo").is_none());
    }
}
