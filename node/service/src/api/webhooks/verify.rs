//! Finds the webhook of a request, and checks its signature before anything reads the body.

use agentprocess::time::Timestamp;
use futures_util::future::BoxFuture;
use quorate_env::clock::system_time;
use quorate_env::webhook_signature::{has_valid, is_token, standard_keys};
use quorate_model::inbound::senders::Sender;
use quorate_model::inbound::{Headers, unix_time};
use quorate_proto::bindings::InboundWebhook;
use quorate_proto::inbound::{Encoding, HeaderPart};
use quorate_proto::webhooks::WebhookId;
use quorate_proto::{Caller, Code, Refusal};

use super::{InboundError, InboundRequest, VerifiedRequest};
use crate::api::Api;

/// How far a signed timestamp may be from this node's clock.
const TOLERANCE_S: u64 = 300;

impl Api {
    pub fn verify_delivery(&self, request: InboundRequest) -> BoxFuture<'_, Result<VerifiedRequest, InboundError>> {
        Box::pin(async move {
            let WebhookId { org, process, name } = &request.webhook;
            let (binding, bound) = self.inbound_webhook(&request.webhook).await?;
            if let Err(error) = self.check_delivery(&request, &binding) {
                self.log_unverified(&request.webhook, bound, error.message()).await;
                return Err(error);
            }
            let mut caller = Caller::trigger(org, process, name);
            caller.client.address.clone_from(&request.address);
            Ok(VerifiedRequest { request, binding, bound, caller })
        })
    }

    /// Returns an inbound webhook, and the names of all inbound webhooks of its process.
    pub async fn inbound_webhook(&self, webhook: &WebhookId) -> Result<(InboundWebhook, Vec<String>), Refusal> {
        let mut inbound = self.bindings(&webhook.org, &webhook.process).await?.inbound;
        let bound = inbound.keys().cloned().collect();
        let message = "No such webhook. Check the URL: /hooks/ORGANIZATION/PROCESS/NAME.";
        Ok((inbound.remove(&webhook.name).ok_or_else(|| Refusal::new(Code::NotFound, message))?, bound))
    }

    fn check_delivery(&self, request: &InboundRequest, binding: &InboundWebhook) -> Result<(), InboundError> {
        let body = request.body.as_deref().ok_or(InboundError::TooLarge)?;
        let names = [&binding.secret].into_iter().chain(&binding.options.second_secret);
        let secrets: Vec<_> =
            names.filter_map(|name| self.secret(&request.webhook.org, &request.webhook.process, name)).collect();
        if secrets.is_empty() {
            let message = "The secret of this webhook is missing on a node. An operator must add it to the settings.";
            return Err(Refusal::new(Code::Retry, message).into());
        }
        // Senders do not know a test clock.
        let now = if self.clock.is_test() { system_time() } else { self.clock.system_now() };
        check_signature(binding, &request.headers, body, &secrets, Some(now)).map_err(InboundError::Unverified)
    }
}

/// One of the secrets must fit. Without `now`, a timestamp may have any age. The error says what is wrong.
pub fn check_signature(
    webhook: &InboundWebhook,
    headers: &Headers,
    body: &[u8],
    secrets: &[String],
    now: Option<Timestamp>,
) -> Result<(), String> {
    let check = |sender: &Sender| check_form(sender, headers, body, secrets, now);
    check(&Sender::of(webhook)).or_else(|why| {
        let is_sent = |sender: &Sender| header(headers, &sender.scheme.signature.header).is_ok();
        Sender::second_form(webhook).filter(is_sent).map_or(Err(why), |sender| check(&sender))
    })
}

fn check_form(
    sender: &Sender,
    headers: &Headers,
    body: &[u8],
    secrets: &[String],
    now: Option<Timestamp>,
) -> Result<(), String> {
    let scheme = &sender.scheme;
    let name = &scheme.signature.header;
    let mut signatures = values(headers, &scheme.signature)?;
    let Some(signed) = &scheme.signed else {
        let fits = secrets.iter().any(|secret| signatures.iter().any(|token| is_token(token, secret.as_bytes())));
        return if fits { Ok(()) } else { Err(format!("{name} does not match. Send the secret itself in it.")) };
    };
    for signature in signatures.iter_mut().filter(|_| scheme.signature.prefix.is_empty()) {
        *signature = signature.strip_prefix("sha256=").unwrap_or(signature);
    }
    let timestamps = scheme.timestamp.as_ref().map(|part| values(headers, part)).transpose()?.unwrap_or_default();
    let timestamp = timestamps.first().copied().unwrap_or_default();
    let id = if signed.contains("{id}") { header(headers, &sender.signed_id)? } else { "" };
    let mut text = Vec::new();
    for part in signed.split(['{', '}']).enumerate() {
        text.extend_from_slice(match part {
            (index, literal) if index % 2 == 0 => literal.as_bytes(),
            (_, "body") => body,
            (_, "id") => id.as_bytes(),
            _ => timestamp.as_bytes(),
        });
    }
    let keys = |secret: &String| {
        if sender.is_standard() { standard_keys(secret.as_bytes()) } else { vec![secret.clone().into_bytes()] }
    };
    if !secrets.iter().flat_map(keys).any(|key| has_valid(&signatures, scheme.encoding, &key, &text)) {
        let encoding = scheme.encoding.map_or("hex or base64", Encoding::name);
        return Err(format!(
            "{name} does not match. Check the secret, and send the HMAC-SHA256 of {signed} in {encoding}."
        ));
    }
    let Some((part, now)) = scheme.timestamp.as_ref().zip(now) else { return Ok(()) };
    let time = unix_time(timestamp).or_else(|| Timestamp::parse(timestamp));
    if time.is_some_and(|time| (time.0 / 1000).abs_diff(now.0 / 1000) <= TOLERANCE_S) {
        return Ok(());
    }
    Err(format!(
        "The time in {} is not within {TOLERANCE_S} seconds of the server's clock. Send the present time in seconds since 1970.",
        part.header
    ))
}

fn header<'a>(headers: &'a Headers, name: &str) -> Result<&'a str, String> {
    headers.get(&name.to_ascii_lowercase()).map(String::as_str).ok_or_else(|| format!("The header {name} is missing."))
}

/// The header, or what follows each occurrence of the prefix. `t=1,v1=a,v1=b` has `a` and `b` for the prefix `v1=`.
fn values<'a>(headers: &'a Headers, HeaderPart { header: name, prefix }: &HeaderPart) -> Result<Vec<&'a str>, String> {
    const SEPARATORS: [char; 3] = [' ', ',', ';'];
    let text = header(headers, name)?;
    if prefix.is_empty() {
        return Ok(vec![text]);
    }
    let starts = text.match_indices(prefix.as_str()).filter(|(at, _)| *at == 0 || text[..*at].ends_with(SEPARATORS));
    Ok(starts.filter_map(|(at, _)| text[at + prefix.len()..].split(SEPARATORS).next()).collect())
}
