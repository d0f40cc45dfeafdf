//! Evaluators that are reached over HTTP.

mod dialect;
pub mod http;
pub mod openai;
mod request;
