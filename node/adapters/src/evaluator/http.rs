//! An evaluator with Quorate's own protocol: one POST request with everything that the evaluator sees.

use futures_util::future::BoxFuture;
use quorate_env::evaluator::{Endpoint, Evaluated, EvaluatorError, EvaluatorRequest, parse_response};

use super::request::JsonClient;
use crate::http_client::ServiceClient;

pub struct Http(JsonClient);

impl Http {
    pub fn new(client: impl Into<ServiceClient>, url: &str, api_key: Option<String>) -> Self {
        Self(JsonClient::new(client.into(), url.to_owned(), api_key))
    }
}

impl Endpoint for Http {
    fn ask<'a>(&'a self, request: &'a EvaluatorRequest) -> BoxFuture<'a, Result<Evaluated, EvaluatorError>> {
        Box::pin(async move { parse_response(&self.0.post(&request.json).await?, &request.questions) })
    }
}
