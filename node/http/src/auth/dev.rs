//! The token issuer of `quorate dev`. Its Ed25519 key is in the data folder; it issues tokens for any name.

use std::io::{ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, bail};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{Algorithm, EncodingKey, Header};
use serde_json::{Value, json};

use super::config::AuthConfig;

/// The issuer of development tokens. It is not a URL, since nobody can sign in there.
pub const ISSUER: &str = "urn:quorate:dev";
pub const AUDIENCE: &str = "urn:quorate:dev:server";
/// The client id of human tokens. The settings list it as a client with an interactive login.
const LOGIN_CLIENT: &str = "quorate-dev-login";
/// The operator group of every development organization.
pub const OPERATOR_GROUP: &str = "g_ops";
const AUDITOR_GROUP: &str = "g_auditors";
const KEY_FILE: &str = "dev-issuer-key";
/// PKCS #8 for an Ed25519 seed is this prefix and the 32 bytes (RFC 8410 §7).
const PKCS8_PREFIX: [u8; 16] = [0x30, 0x2e, 2, 1, 0, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 4, 0x22, 4, 0x20];

/// The content of a development token.
#[derive(Clone, Debug)]
pub struct DevToken {
    pub who: DevIdentity,
    pub organization: String,
    pub groups: Vec<String>,
    /// Adds [`OPERATOR_GROUP`]. For humans only.
    pub operator: bool,
    pub ttl: Duration,
}

#[derive(Clone, Debug)]
pub enum DevIdentity {
    Agent(String),
    /// A human's e-mail address, which is also the id.
    Human(String),
}

pub struct DevIssuer {
    key: EncodingKey,
    /// The `auth` settings of a server that accepts only this issuer.
    pub settings: Value,
    config: AuthConfig,
}

impl DevIssuer {
    /// Opens the issuer of a data folder. Creates its key on first use.
    pub fn open(dir: &Path) -> anyhow::Result<Self> {
        let path = dir.join(KEY_FILE);
        let error = || format!("development issuer: {}", path.display());
        let seed = URL_SAFE_NO_PAD.decode(secret(&path).with_context(error)?).ok().filter(|seed| seed.len() == 32);
        let seed = seed.context("not a key of quorate dev; delete the file to create a new one").with_context(error)?;
        let key = EncodingKey::from_ed_der(&[&PKCS8_PREFIX[..], &seed].concat());
        let mut jwk = Jwk::from_encoding_key(&key, Algorithm::EdDSA)?;
        jwk.common.key_id = Some("dev".to_owned());
        let settings = settings(&jwk);
        let mut config: AuthConfig = serde_json::from_value(settings.clone())?;
        // Not in `settings`, which earlier releases must be able to read.
        for rule in config.issuers.iter_mut().flat_map(|issuer| &mut issuer.identities) {
            rule.auditor_group = Some(AUDITOR_GROUP.to_owned());
        }
        Ok(Self { key, settings, config })
    }

    pub fn exists(dir: &Path) -> std::io::Result<bool> {
        dir.join(KEY_FILE).try_exists()
    }

    /// The parsed [`settings`](Self::settings), with a group of auditors.
    pub fn config(&self) -> AuthConfig {
        self.config.clone()
    }

    pub fn token(&self, token: &DevToken) -> anyhow::Result<String> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let mut claims = json!({
            "iss": ISSUER, "aud": AUDIENCE, "iat": now.as_secs(), "exp": (now + token.ttl).as_secs(),
            "jti": uuid::Uuid::new_v4().to_string(), "org": token.organization,
        });
        let mut groups = token.groups.clone();
        match &token.who {
            DevIdentity::Agent(_) if token.operator => bail!("an agent cannot be an operator"),
            DevIdentity::Agent(id) => {
                claims["sub"] = json!(id);
                claims["kind"] = json!("agent");
            }
            DevIdentity::Human(email) => {
                claims["sub"] = json!(email);
                claims["email"] = json!(email);
                claims["email_verified"] = json!(true);
                claims["kind"] = json!("human");
                claims["azp"] = json!(LOGIN_CLIENT);
                if token.operator {
                    groups.push(OPERATOR_GROUP.to_owned());
                }
            }
        }
        claims["groups"] = json!(groups);
        let header = Header { kid: Some("dev".to_owned()), ..Header::new(Algorithm::EdDSA) };
        Ok(jsonwebtoken::encode(&header, &claims, &self.key)?)
    }
}

fn settings(key: &Jwk) -> Value {
    json!({ "leeway_s": 30, "issuers": [{
        "issuer": ISSUER, "audience": [AUDIENCE], "jwks": { "keys": [key] }, "algorithms": ["EdDSA"],
        "identities": [
            { "name": "development agents", "when": [{ "pointer": "/kind", "equals": "agent" }], "kind": "agent",
              "organization": { "pointer": "/org" }, "id": { "pointer": "/sub" }, "groups": { "pointer": "/groups" } },
            { "name": "development humans", "when": [{ "pointer": "/kind", "equals": "human" }], "kind": "human",
              "clients": { "pointer": "/azp", "one_of": [LOGIN_CLIENT] },
              "organization": { "pointer": "/org" }, "id": { "pointer": "/sub" }, "email": { "pointer": "/email" },
              "groups": { "pointer": "/groups" }, "operator_group": OPERATOR_GROUP },
        ],
    }] })
}

/// Reads a secret from its file. On first use, creates the file with random text.
pub fn secret(path: &Path) -> std::io::Result<String> {
    if !path.try_exists()? {
        let mut secret = [0; 32];
        getrandom::fill(&mut secret).map_err(std::io::Error::other)?;
        let temporary = write_private(path, &URL_SAFE_NO_PAD.encode(secret))?;
        // Unlike a rename, a hard link never replaces a file: if two processes start at once, both use the first secret.
        let linked = std::fs::hard_link(&temporary, path);
        std::fs::remove_file(&temporary)?;
        if let Err(error) = linked
            && error.kind() != ErrorKind::AlreadyExists
        {
            return Err(error);
        }
    }
    Ok(std::fs::read_to_string(path)?.trim().to_owned())
}

/// Writes a temporary file next to `path` that only its owner can read, and returns its path. Moving it to `path` makes
/// the text appear at once, so that a crash leaves no partial file.
pub fn write_private(path: &Path, text: &str) -> std::io::Result<PathBuf> {
    let temporary = path.with_extension(uuid::Uuid::new_v4().simple().to_string());
    let mut file = std::fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(&temporary)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    Ok(temporary)
}
