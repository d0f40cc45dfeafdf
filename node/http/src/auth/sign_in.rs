//! Signs people in with OIDC: authorization code flow with PKCE.
//!
//! The access token says who the person is, by the same rules as for every other caller. The ID token proves that the
//! issuer's answer belongs to this attempt. Its claims replace those of an access token that the server cannot read.

use std::sync::Arc;
use std::time::Duration;

use oauth2::basic::{
    BasicErrorResponse, BasicRevocationErrorResponse, BasicTokenIntrospectionResponse, BasicTokenType,
};
use oauth2::{
    AuthType, AuthUrl, AuthorizationCode, ClientId, ClientSecret, CsrfToken, EndpointNotSet, EndpointSet,
    ExtraTokenFields, PkceCodeChallenge, PkceCodeVerifier, RedirectUrl, Scope, StandardRevocableToken,
    StandardTokenResponse, TokenResponse as _, TokenUrl,
};
use quorate_adapters::http_client::oauth::{OAuthHttp, explain};
use quorate_proto::{Caller, CallerKind};
use reqwest::{Method, Url};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::sync::{Mutex, Semaphore};
use tokio::time::{Instant, timeout};

use super::advertised::sign_in_scopes;
use super::config::{IssuerConfig, SignInConfig};
use super::issuer::{Issuer, Refusal};
use super::provider::{Provider, ProviderMetrics, TIMEOUT, oauth_error};
use super::validate::is_trustworthy_url;
use super::{AuthError, Authenticator, TokenFault, identify, now, unverified_claims, validity};

/// How long the issuer's addresses are kept.
const KEEP: Duration = Duration::from_mins(10);
/// How long the issuer is not asked after a failure.
const PAUSE: Duration = Duration::from_secs(5);
/// Maximum number of authorization codes that are exchanged at the same time.
const CONCURRENT_MAX: usize = 16;

/// What the second step needs from the first. The browser keeps it meanwhile.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingSignIn {
    pub issuer: String,
    /// The issuer's answer repeats it.
    pub state: String,
    nonce: String,
    /// PKCE: only who has it can use the code.
    verifier: String,
}

/// The parameters with which the issuer sends the browser back.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct IssuerRedirect {
    pub state: String,
    code: Option<String>,
    iss: Option<String>,
    error: Option<String>,
    error_description: Option<String>,
}

impl IssuerRedirect {
    pub(super) fn code(&self) -> Result<&str, Refusal> {
        self.code.as_deref().ok_or_else(|| {
            let error = oauth_error(self.error.as_deref().unwrap_or("no code"), self.error_description.as_deref());
            Refusal::invalid(TokenFault::RefusedByTheIssuer, format!("the issuer answers {error}"))
        })
    }
}

#[derive(Debug)]
pub struct SignedIn {
    pub caller: Caller,
    /// The issuer wants it back when the person signs out.
    pub id_token: String,
}

/// The result of asking for the issuer's addresses, and when.
type Discovery = (Instant, Result<Arc<Endpoints>, String>);

/// An issuer where people can sign in.
pub struct SignIn {
    config: SignInConfig,
    client_secret: String,
    /// The settings for ID tokens: their audience is the client.
    id_tokens: IssuerConfig,
    provider: Provider,
    endpoints: Mutex<Option<Discovery>>,
    running: Semaphore,
}

/// The issuer's metadata (OIDC Discovery §3).
#[derive(Debug, Deserialize)]
struct Endpoints {
    issuer: String,
    authorization_endpoint: AuthUrl,
    token_endpoint: TokenUrl,
    #[serde(default)]
    token_endpoint_auth_methods_supported: Vec<String>,
    end_session_endpoint: Option<String>,
    #[serde(default)]
    authorization_response_iss_parameter_supported: bool,
    userinfo_endpoint: Option<String>,
}

#[derive(Debug, Deserialize, Serialize)]
struct IdToken {
    id_token: String,
}

impl ExtraTokenFields for IdToken {}

type Tokens = StandardTokenResponse<IdToken, BasicTokenType>;
type Client = oauth2::Client<
    BasicErrorResponse,
    Tokens,
    BasicTokenIntrospectionResponse,
    StandardRevocableToken,
    BasicRevocationErrorResponse,
    EndpointSet,
    EndpointNotSet,
    EndpointNotSet,
    EndpointNotSet,
    EndpointSet,
>;

impl PendingSignIn {
    fn new(issuer: &str) -> Self {
        let secret = || CsrfToken::new_random_len(32).into_secret();
        Self { issuer: issuer.to_owned(), state: secret(), nonce: secret(), verifier: secret() }
    }
}

impl Authenticator {
    /// The issuers where people can sign in, and the texts for their buttons.
    pub fn sign_in_issuers(&self) -> Vec<(&str, &str)> {
        let issuers = self.issuers.iter().filter_map(|issuer| {
            let (name, sign_in) = (issuer.config.issuer.as_str(), issuer.sign_in.as_ref()?);
            let short = name.split_once("://").map_or(name, |(_, rest)| rest).trim_end_matches('/');
            Some((name, sign_in.config.name.as_deref().unwrap_or(short)))
        });
        issuers.collect()
    }

    /// The address to which the browser goes. The issuer sends it back to `callback`.
    pub async fn start_sign_in(&self, issuer: &str, callback: &str) -> Result<(PendingSignIn, Url), AuthError> {
        let start = async {
            let (_, sign_in) = self.sign_in(issuer)?;
            let attempt = PendingSignIn::new(issuer);
            Ok((attempt.clone(), sign_in.authorization_url(&attempt, callback).await?))
        };
        start.await.map_err(log)
    }

    /// `callback` is that of [`Self::start_sign_in`].
    pub async fn finish_sign_in(
        &self,
        attempt: &PendingSignIn,
        answer: &IssuerRedirect,
        callback: &str,
    ) -> Result<SignedIn, AuthError> {
        let finish = async {
            let (issuer, sign_in) = self.sign_in(&attempt.issuer)?;
            let tokens = sign_in.tokens(attempt, answer, callback).await?;
            let (access_token, id_token) = (tokens.access_token().secret(), tokens.extra_fields().id_token.clone());
            let claims = issuer.id_token_claims(&id_token).await?;
            sign_in.check_id_token(&claims, &attempt.nonce, self.leeway_s)?;
            let caller = if issuer.config.introspection.is_some() || unverified_claims(access_token).is_some() {
                self.decide(access_token).await?
            } else {
                let caller = identify(&issuer.config, &sign_in.with_user_info(claims.clone(), access_token).await?)?;
                self.seen_groups.record(&caller);
                caller
            };
            if caller.kind != CallerKind::Human {
                let detail = format!("the access token belongs to the agent {:?}", caller.id);
                return Err(Refusal { error: AuthError::NoIdentity, detail });
            }
            // Many issuers have the name only in the ID token.
            self.people.report(&caller, &claims);
            Ok(SignedIn { caller, id_token })
        };
        finish.await.map_err(log)
    }

    /// Where the person signs out of the issuer, too. `None` if it offers nothing. It sends the browser back to `page`.
    pub async fn sign_out_url(&self, issuer: &str, id_token: Option<&str>, page: &str) -> Option<Url> {
        let (_, sign_in) = self.sign_in(issuer).ok()?;
        let endpoints = sign_in.endpoints().await.ok()?;
        let mut url = Url::parse(endpoints.end_session_endpoint.as_deref()?).ok()?;
        let fields = [("client_id", &*sign_in.config.client_id), ("post_logout_redirect_uri", page)];
        url.query_pairs_mut().extend_pairs(fields).extend_pairs(id_token.map(|token| ("id_token_hint", token)));
        Some(url)
    }

    fn sign_in(&self, issuer: &str) -> Result<(&Issuer, &SignIn), Refusal> {
        let found = self.issuers.iter().find(|one| one.config.issuer == issuer);
        let found = found.and_then(|issuer| Some((issuer, issuer.sign_in.as_ref()?)));
        let unknown =
            || Refusal::invalid(TokenFault::UnknownIssuer, format!("the issuer {issuer:?} has no setting sign_in"));
        found.ok_or_else(unknown)
    }
}

fn log(Refusal { error, detail }: Refusal) -> AuthError {
    tracing::warn!(detail, "cannot sign a person in");
    error
}

impl SignIn {
    pub fn new(issuer: &IssuerConfig, config: &SignInConfig, metrics: &ProviderMetrics) -> Result<Self, String> {
        let url = super::provider::discovery_url(&issuer.issuer);
        let provider = Provider::new(issuer, &url, metrics).map_err(|error| format!("{error:#}"))?;
        Ok(Self {
            config: config.clone(),
            client_secret: std::env::var(&config.client_secret_env).unwrap_or_default(),
            id_tokens: IssuerConfig { audience: vec![config.client_id.clone()], introspection: None, ..issuer.clone() },
            provider,
            endpoints: Mutex::default(),
            running: Semaphore::new(CONCURRENT_MAX),
        })
    }

    pub(super) async fn try_discovery(&self) -> Result<(), Refusal> {
        self.endpoints().await.map(drop)
    }

    /// Sends the request for tokens with a code that the issuer has never given.
    pub(super) async fn try_made_up_code(&self, callback: &str) -> Result<(), Refusal> {
        let attempt = PendingSignIn::new(&self.id_tokens.issuer);
        let (code, iss) = (Some(attempt.state.clone()), Some(attempt.issuer.clone()));
        self.tokens(&attempt, &IssuerRedirect { code, iss, ..IssuerRedirect::default() }, callback).await.map(drop)
    }

    fn client(&self, endpoints: &Endpoints, callback: &str) -> Result<Client, Refusal> {
        let callback =
            RedirectUrl::new(callback.to_owned()).map_err(|error| Refusal::unavailable(error.to_string()))?;
        let takes = |method: &str| endpoints.token_endpoint_auth_methods_supported.iter().any(|own| own == method);
        let needs_form = takes("client_secret_post") && !takes("client_secret_basic");
        Ok(oauth2::Client::new(ClientId::new(self.config.client_id.clone()))
            .set_client_secret(ClientSecret::new(self.client_secret.clone()))
            .set_auth_type(if needs_form { AuthType::RequestBody } else { AuthType::BasicAuth })
            .set_auth_uri(endpoints.authorization_endpoint.clone())
            .set_token_uri(endpoints.token_endpoint.clone())
            .set_redirect_uri(callback))
    }

    async fn authorization_url(&self, attempt: &PendingSignIn, callback: &str) -> Result<Url, Refusal> {
        let client = self.client(&*self.endpoints().await?, callback)?;
        let verifier = PkceCodeVerifier::new(attempt.verifier.clone());
        let request = client
            .authorize_url(|| CsrfToken::new(attempt.state.clone()))
            .add_scope(Scope::new(sign_in_scopes(&self.id_tokens).join(" ")))
            .set_pkce_challenge(PkceCodeChallenge::from_code_verifier_sha256(&verifier))
            .add_extra_param("nonce", &attempt.nonce);
        Ok(self
            .config
            .parameters
            .iter()
            .fold(request, |request, (name, value)| request.add_extra_param(name, value))
            .url()
            .0)
    }

    /// Exchanges the code of the issuer's answer.
    async fn tokens(
        &self,
        attempt: &PendingSignIn,
        answer: &IssuerRedirect,
        callback: &str,
    ) -> Result<Tokens, Refusal> {
        let endpoints = self.endpoints().await?;
        // Otherwise one issuer could get the codes of another (RFC 9207).
        let requires_name = endpoints.authorization_response_iss_parameter_supported;
        if answer.iss.as_ref().map_or(requires_name, |name| *name != attempt.issuer) {
            let detail = format!("the answer names the issuer {:?} instead of {:?}", answer.iss, attempt.issuer);
            return Err(Refusal::invalid(TokenFault::UnknownIssuer, detail));
        }
        let client = self.client(&endpoints, callback)?;
        let request = client.exchange_code(AuthorizationCode::new(answer.code()?.to_owned()));
        let request = request.set_pkce_verifier(PkceCodeVerifier::new(attempt.verifier.clone()));
        let request =
            self.config.parameters.iter().fold(request, |request, (name, value)| request.add_extra_param(name, value));
        let busy = || Refusal::unavailable("too many people are signing in at the same time".to_owned());
        let _permit = timeout(TIMEOUT, self.running.acquire()).await.ok().and_then(Result::ok).ok_or_else(busy)?;
        let tokens = request.request_async(&OAuthHttp(&self.provider.client)).await;
        let failed = |error| format!("{}: {}", *endpoints.token_endpoint, explain(&error, Some(&self.client_secret)));
        self.provider.count(tokens.map_err(failed)).map_err(Refusal::unavailable)
    }

    /// Completes the claims of a checked ID token. Many issuers have the address and the groups only in their user info
    /// (OIDC Core §5.4).
    async fn with_user_info(&self, mut claims: Value, access_token: &str) -> Result<Value, Refusal> {
        let endpoints = self.endpoints().await?;
        let mut more = serde_json::Map::new();
        if let Some(url) = &endpoints.userinfo_endpoint {
            if !is_trustworthy_url(url) {
                return Err(Refusal::unavailable(format!("the metadata has {url}, which is not an https URL")));
            }
            let info = self.provider.send(self.provider.get_with_token(url, access_token)).await;
            let info = info.map_err(|error| Refusal::unavailable(format!("the user info: {error}")))?;
            if info.get("sub") != claims.get("sub") {
                let detail = "the user info has another sub than the ID token".to_owned();
                return Err(Refusal::invalid(TokenFault::ForAnotherPerson, detail));
            }
            more = info.as_object().cloned().unwrap_or_default();
        }
        // Rules for people name their clients, but an ID token may have its client in `aud` only.
        for name in ["azp", "client_id"] {
            more.insert(name.to_owned(), self.config.client_id.clone().into());
        }
        if let Some(claims) = claims.as_object_mut() {
            add_missing_claims(claims, more);
        }
        Ok(claims)
    }

    fn check_id_token(&self, claims: &Value, nonce: &str, leeway_s: u64) -> Result<(), Refusal> {
        let mut faults = validity::faults(&self.id_tokens, claims, now(), leeway_s);
        let is = |name: &str, value: &str| claims.get(name).is_some_and(|claim| claim == value);
        if !is("iss", &self.id_tokens.issuer) {
            faults.push(TokenFault::UnknownIssuer);
        }
        if claims.get("azp").is_some() && !is("azp", &self.config.client_id) {
            faults.push(TokenFault::ForAnotherClient);
        }
        if !is("nonce", nonce) {
            faults.push(TokenFault::FromAnotherSignIn);
        }
        faults.first().map_or(Ok(()), |fault| Err(Refusal::invalid(*fault, format!("the ID token: {fault}"))))
    }

    /// Returns the issuer's endpoints. Concurrent callers share one request.
    async fn endpoints(&self) -> Result<Arc<Endpoints>, Refusal> {
        let mut known = self.endpoints.lock().await;
        let is_recent = |(at, result): &Discovery| at.elapsed() < if result.is_ok() { KEEP } else { PAUSE };
        if !known.as_ref().is_some_and(is_recent) {
            *known = Some((Instant::now(), self.discover().await.map(Arc::new)));
        }
        let result = known.as_ref().map(|(_, result)| result.clone());
        result.unwrap_or_else(|| Err("not asked yet".to_owned())).map_err(Refusal::unavailable)
    }

    async fn discover(&self) -> Result<Endpoints, String> {
        let answer = self.provider.send(self.provider.request(Method::GET)).await?;
        let found: Endpoints = serde_json::from_value(answer).map_err(|error| format!("metadata: {error}"))?;
        if found.issuer != self.id_tokens.issuer {
            return Err(format!("the metadata of {} is for the issuer {}", self.id_tokens.issuer, found.issuer));
        }
        let urls =
            [&*found.authorization_endpoint, &*found.token_endpoint].into_iter().chain(&found.end_session_endpoint);
        if let Some(url) = urls.into_iter().find(|url| !is_trustworthy_url(url)) {
            return Err(format!("the metadata has {url}, which is not an https URL"));
        }
        Ok(found)
    }
}

/// `email_verified` vouches only for the address beside it.
pub(super) fn add_missing_claims(
    claims: &mut serde_json::Map<String, Value>,
    mut more: serde_json::Map<String, Value>,
) {
    let addresses = [claims.get("email"), more.get("email")];
    let about_another = match addresses.map(|address| address.and_then(Value::as_str).map(str::to_lowercase)) {
        [Some(own), Some(other)] if own != other => Some(&mut more),
        [None, Some(_)] => Some(&mut *claims),
        _ => None,
    };
    if let Some(source) = about_another {
        source.retain(|name, flag| name != "email_verified" || *flag == Value::Bool(false));
    }
    for (name, value) in more {
        claims.entry(name).or_insert(value);
    }
}
