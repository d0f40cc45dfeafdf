//! The checks of token issuers.

use std::rc::Rc;

use quorate_http::auth::config::IssuerConfig;
use quorate_http::auth::probe::IssuerProbe;
use quorate_model::outcome::Outcome;

use super::Check;
use crate::config::Config;

pub(super) fn checks(config: &Config) -> Vec<Check<'_>> {
    if config.auth.issuers.is_empty() {
        return vec![Check::known("issuer", "keys", Outcome::not_configured("auth.issuers"))];
    }
    config.auth.issuers.iter().flat_map(|issuer| issuer_checks(config, issuer)).collect()
}

fn issuer_checks<'a>(config: &'a Config, issuer: &'a IssuerConfig) -> Vec<Check<'a>> {
    let service = format!("issuer {}", issuer.issuer);
    let probe = match IssuerProbe::new(issuer) {
        Ok(probe) => Rc::new(probe),
        Err(error) => {
            let repair = "Correct this issuer's keys or files, and let the server's user read them.";
            return vec![Check::known(&service, "files", Outcome::failed(error, repair))];
        }
    };
    let [tokens, clock, discovery] = [(); 3].map(|()| Rc::clone(&probe));
    let mut checks = vec![
        if issuer.introspection.is_some() {
            Check::new(&service, "introspection", async move { tokens.introspection().await })
        } else {
            Check::new(&service, "keys", async move { tokens.keys().await })
        },
        Check::new(&service, "clock", async move { clock.clock(config.auth.leeway_s).await }),
    ];
    if issuer.sign_in.is_none() {
        checks.push(Check::known(&service, "sign-in", Outcome::not_configured("sign_in")));
        return checks;
    }
    let callback = format!("{}/sign-in/callback", config.public_url.trim_end_matches('/'));
    // Some issuers refuse a code before they check the client.
    let reason = format!("only a sign-in in a browser proves the secret, the scopes and the redirect URI {callback}");
    checks.extend([
        Check::new(&service, "discovery", async move { discovery.discovery().await }),
        Check::new(&service, "token endpoint", async move { probe.token_endpoint(&callback).await }),
        Check::known(&service, "sign-in", Outcome::not_tried(reason)),
    ]);
    checks
}
