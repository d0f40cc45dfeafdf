//! Reports the people whose tokens are accepted, so that the server can show their names.

use std::sync::OnceLock;

use quorate_model::view::shown::one_line;
use quorate_proto::{Caller, CallerKind};
use serde_json::Value;

use super::Authenticator;

/// Maximum length of a person's name, in characters.
const NAME_MAX: usize = 100;

type Listener = Box<dyn Fn(&Caller, Option<String>) + Send + Sync>;

#[derive(Default)]
pub(super) struct IdentityObserver(OnceLock<Listener>);

impl IdentityObserver {
    /// `claims` are those of a verified access token or ID token.
    pub(super) fn report(&self, caller: &Caller, claims: &Value) {
        if let Some(listener) = self.0.get().filter(|_| caller.kind == CallerKind::Human) {
            listener(caller, name(claims));
        }
    }
}

impl Authenticator {
    /// `listener` gets each person with the name in their token, whenever the token is checked anew. It must not block. Only the
    /// first listener counts, also after the settings have changed.
    pub fn on_person(&self, listener: impl Fn(&Caller, Option<String>) + Send + Sync + 'static) {
        self.people.0.get_or_init(|| Box::new(listener));
    }
}

/// Reads a person's name from the standard claims (OIDC Core §5.1). Drops parentheses, which could fake the address after the name.
fn name(claims: &Value) -> Option<String> {
    let claim = |name: &str| claims.get(name).and_then(Value::as_str).unwrap_or_default();
    let names = [claim("name").to_owned(), format!("{} {}", claim("given_name"), claim("family_name"))];
    names.into_iter().map(|name| one_line(&name.replace(['(', ')'], " "), NAME_MAX)).find(|name| !name.is_empty())
}
