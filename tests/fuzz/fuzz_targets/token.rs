//! No server accepts a claim token or bearer token that was not issued.
//!
//! Input: a byte that selects the case, then edits of a valid token or a whole token.
#![no_main]

use std::cell::RefCell;
use std::sync::LazyLock;

use libfuzzer_sys::fuzz_target;
use quorate::auth::Authenticator;
use quorate::auth::dev::{DevIdentity, DevIssuer, DevToken};
use quorate_fuzz::{Fixture, error_code, json_object, mutate};

struct Bearer {
    authenticator: Authenticator,
    token: String,
    runtime: tokio::runtime::Runtime,
}

static BEARER: LazyLock<Bearer> = LazyLock::new(|| {
    let dir = std::env::temp_dir().join(format!("quorate-fuzz-{}", std::process::id()));
    std::fs::create_dir_all(&dir).expect("the folder is created");
    let issuer = DevIssuer::open(&dir).expect("the issuer opens");
    std::fs::remove_dir_all(&dir).expect("the folder is removed");
    let identity = DevToken {
        who: DevIdentity::Agent("a1".to_owned()),
        organization: "demo".to_owned(),
        groups: Vec::new(),
        operator: false,
        ttl: std::time::Duration::from_hours(24),
    };
    let token = issuer.token(&identity).expect("a token is issued");
    let runtime = tokio::runtime::Builder::new_current_thread().build().expect("the runtime starts");
    Bearer { authenticator: Authenticator::new(&issuer.config()).expect("the settings are valid"), token, runtime }
});

thread_local! {
    static FIXTURE: RefCell<Fixture> = RefCell::new(Fixture::new());
}

fuzz_target!(|input: &[u8]| {
    let Some((selector, rest)) = input.split_first() else { return };
    let whole = String::from_utf8_lossy(rest).into_owned();
    if selector & 1 == 0 {
        FIXTURE.with_borrow(|fixture| {
            let token = if selector & 2 == 0 { mutate(&fixture.token, rest) } else { whole };
            if token != fixture.token {
                let arguments = json_object(&[("token", token.as_str()), ("note", "x"), ("requestId", "e")]);
                assert_eq!(
                    error_code(&fixture.call(&fixture.agent, "escalate", &arguments)).as_deref(),
                    Some("invalid"),
                    "{token}"
                );
            }
        });
    } else {
        let bearer = &*BEARER;
        let token = if selector & 2 == 0 { mutate(&bearer.token, rest) } else { whole };
        if token != bearer.token {
            let caller = bearer.runtime.block_on(bearer.authenticator.authenticate(&token));
            assert!(caller.is_err(), "{token} is {caller:?}");
        }
    }
});
