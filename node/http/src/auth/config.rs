//! Authentication settings: trusted token issuers, and rules that map claims to identities.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde::Deserialize;
use serde_json::Value;

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AuthConfig {
    /// The `iss` claim of a token selects its issuer.
    pub issuers: Vec<IssuerConfig>,
    /// Tolerated clock difference for `exp` and `nbf`, in seconds (default 30, at most 300).
    #[serde(default = "default_leeway_s")]
    pub leeway_s: u64,
    /// The scopes that clients must request for this server. The 401 response and the resource metadata name them.
    #[serde(default)]
    pub scopes: Vec<String>,
}

fn default_leeway_s() -> u64 {
    30
}

/// One issuer, with exactly one of `jwks_url`, `jwks_file`, `jwks` and `introspection`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct IssuerConfig {
    /// The exact `iss` claim.
    pub issuer: String,
    /// Accepted `aud` values. A token must have at least one of them. May be empty with `introspection` only, if the issuer
    /// says `active` only for tokens for this server.
    pub audience: Vec<String>,
    /// Where the issuer publishes its keys. The server caches them, and fetches them again for an unknown key id.
    pub jwks_url: Option<String>,
    /// File with the key set, read at start.
    pub jwks_file: Option<PathBuf>,
    /// The key set itself.
    pub jwks: Option<Value>,
    /// Asks the issuer about each token, instead of verifying signatures.
    pub introspection: Option<IntrospectionConfig>,
    /// PEM file with the authorities to trust for HTTPS to the issuer, instead of those of the system.
    pub ca_file: Option<PathBuf>,
    /// File with a bearer token for `jwks_url`. The API server of Kubernetes needs it.
    pub jwks_token_file: Option<PathBuf>,
    /// Required, except with `introspection`.
    #[serde(default)]
    pub algorithms: Vec<SignatureAlgorithm>,
    /// Whether all e-mail addresses in its tokens are verified. By default, a token must say so with `email_verified: true`.
    #[serde(default)]
    pub emails_verified: bool,
    /// Lets people sign in to the pages with this issuer.
    pub sign_in: Option<SignInConfig>,
    /// Whether clients are told to get their tokens here. By default, they are if people can sign in here.
    pub advertise: Option<bool>,
    /// Exactly one rule must match a token. Otherwise its caller is refused.
    pub identities: Vec<RuleConfig>,
}

/// How to ask an issuer about a token (RFC 7662).
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct IntrospectionConfig {
    pub url: String,
    /// The id of this server at the issuer.
    pub client_id: String,
    /// Name of the environment variable with the secret of this client.
    pub client_secret_env: String,
}

/// This server as a client of an issuer where people sign in.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SignInConfig {
    /// Text of the button, if people can choose between several issuers.
    pub name: Option<String>,
    pub client_id: String,
    /// Name of the environment variable with the secret of this client.
    pub client_secret_env: String,
    /// What the access token is for. Must contain `openid`.
    #[serde(default = "default_scopes")]
    pub scopes: Vec<String>,
    /// More parameters of the requests, such as `audience`.
    #[serde(default)]
    pub parameters: BTreeMap<String, String>,
}

fn default_scopes() -> Vec<String> {
    ["openid", "email", "profile"].map(str::to_owned).to_vec()
}

/// Accepted signature algorithms (RFC 7518, RFC 8037): public-key algorithms only, so neither `none` nor HMAC.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub enum SignatureAlgorithm {
    RS256,
    RS384,
    RS512,
    PS256,
    PS384,
    PS512,
    ES256,
    ES384,
    EdDSA,
}

/// Maps the claims of a token to an identity.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RuleConfig {
    /// Used in logs only.
    pub name: String,
    /// All conditions must hold.
    #[serde(default)]
    pub when: Vec<ConditionConfig>,
    /// Configured here, never guessed from a token's claims (IDENT-KINDS).
    pub kind: KindConfig,
    /// The clients whose tokens this rule accepts. Required for humans, with clients that have an interactive login:
    /// only those prove that the person is present (HUMAN-CRED).
    pub clients: Option<ClientsConfig>,
    pub organization: SourceConfig,
    /// The stable identity id that `by` shows (BY-FORM).
    pub id: SourceConfig,
    /// A human's e-mail address. Ignored unless it is verified.
    pub email: Option<SourceConfig>,
    /// The claim is one string or a list of strings.
    pub groups: Option<SourceConfig>,
    /// Humans in this group are operators (OPERATOR).
    pub operator_group: Option<String>,
    /// The only processes an agent may work on (WORK-MAY). Default: all processes.
    pub processes: Option<SourceConfig>,
    /// Callers in this group read all records and change nothing, unless they are operators.
    pub auditor_group: Option<String>,
    /// The identity id or e-mail address of the person whose assistant an agent is (FOUR-EYES).
    pub acts_for: Option<SourceConfig>,
    /// The processes that an agent imports and publishes. With this or one of the next two, it can do nothing else.
    #[serde(default)]
    pub publishes: BTreeSet<String>,
    #[serde(default)]
    pub cluster_status: bool,
    /// Whether an agent starts backups.
    #[serde(default)]
    pub backup: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum KindConfig {
    Agent,
    Human,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClientsConfig {
    /// JSON Pointer to the client id in the claims, such as `/azp`.
    pub pointer: String,
    pub one_of: BTreeSet<String>,
}

/// The source of a value: either a claim or a fixed value.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SourceConfig {
    /// JSON Pointer into the claims.
    pub pointer: Option<String>,
    /// A fixed value.
    pub value: Option<String>,
    /// Added before the claim's value, to keep the ids of two issuers apart.
    pub prefix: Option<String>,
}

/// A condition on one claim, with exactly one operator.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ConditionConfig {
    /// JSON Pointer into the claims.
    pub pointer: String,
    pub equals: Option<Value>,
    pub one_of: Option<Vec<Value>>,
    /// The claim neither equals nor contains any of these values. It may be missing.
    pub none_of: Option<Vec<Value>>,
    /// `true`: the claim is present and not null.
    pub exists: Option<bool>,
    /// `true`: the claim is missing or null.
    pub absent: Option<bool>,
    /// The claim is a string that starts with this.
    pub prefix: Option<String>,
    /// The claim is a list with this value, or a string with this word between spaces (as in `scope`).
    pub contains: Option<Value>,
}
