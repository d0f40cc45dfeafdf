//! Sends a JSON request to an evaluator.

use agentprocess::json::{self, Object, Value};
use quorate_env::evaluator::EvaluatorError;

use crate::http_client::{ServiceClient, rejection, root_cause};

/// Maximum size of a response. A larger one is not read to its end.
const RESPONSE_BYTES_MAX: usize = 1 << 20;
const RESPONSE_DEPTH_MAX: usize = 50;

/// An address that takes JSON requests.
pub(super) struct JsonClient {
    client: ServiceClient,
    url: String,
    /// The API key, sent as a bearer token.
    api_key: Option<String>,
}

impl JsonClient {
    pub(super) fn new(client: ServiceClient, url: String, api_key: Option<String>) -> Self {
        Self { client, url, api_key }
    }

    pub(super) async fn post(&self, request: &Object) -> Result<Object, EvaluatorError> {
        let mut post = self.client.post_json(&self.url, Value::from(request.clone()).to_string());
        if let Some(key) = &self.api_key {
            post = post.bearer_auth(key);
            if quorate_views::chat::needs_api_key_header(&self.url) {
                post = post.header("api-key", key);
            }
        }
        let mut response = self.client.send(post).await.map_err(|why| EvaluatorError::NoResponse(why.into()))?;
        if !response.status().is_success() {
            return Err(EvaluatorError::Status(rejection(response, self.api_key.as_deref()).await));
        }
        let mut body = Vec::new();
        while let Some(part) = response.chunk().await.map_err(no_response)? {
            if body.len() + part.len() > RESPONSE_BYTES_MAX {
                return Err(EvaluatorError::TooLarge(RESPONSE_BYTES_MAX));
            }
            body.extend_from_slice(&part);
        }
        match json::parse(&body, RESPONSE_DEPTH_MAX) {
            Ok(Value::Object(response)) => Ok(response),
            Ok(_) => Err(EvaluatorError::Unexpected("not a JSON object".to_owned())),
            Err(error) => Err(EvaluatorError::Unexpected(error.message)),
        }
    }
}

fn no_response(error: reqwest::Error) -> EvaluatorError {
    EvaluatorError::NoResponse(root_cause(&error.without_url()).into())
}
