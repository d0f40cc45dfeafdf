//! A request as a client sends it, and as the server receives it.

use std::error::Error;
use std::fmt::Display;
use std::str::FromStr;

use http::Method;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_proto::{Code, Refusal};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::content::Body;

const ESCAPED_IN_PATH: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');

pub type EncodeError = Box<dyn Error + Send + Sync>;

#[derive(Clone, Debug)]
pub struct Request {
    pub method: Method,
    /// The path after [`BASE_PATH`](super::BASE_PATH), with the query.
    pub path: String,
    pub body: Vec<u8>,
}

impl Request {
    pub fn new(method: Method, path: String) -> Self {
        Self { method, path, body: Vec::new() }
    }

    pub(super) fn with_query<Q: Serialize>(mut self, query: &Q) -> Result<Self, EncodeError> {
        let query = serde_urlencoded::to_string(query)?;
        if !query.is_empty() {
            self.path = format!("{}?{query}", self.path);
        }
        Ok(self)
    }

    pub(super) fn with_body<B: Body>(self, body: B) -> Result<Self, EncodeError> {
        Ok(Self { body: body.into_bytes()?, ..self })
    }
}

pub(super) fn path_segment(value: &dyn Display) -> String {
    utf8_percent_encode(&value.to_string(), ESCAPED_IN_PATH).to_string()
}

pub struct Received {
    /// The names and the decoded values of the path's parameters.
    pub parameters: Vec<(String, String)>,
    pub query: String,
    pub body: Vec<u8>,
}

impl Received {
    /// A path with a value of the wrong type names nothing, so the refusal is `not_found`.
    pub(super) fn parameter<T: FromStr>(&self, name: &str) -> Result<T, Refusal> {
        let value = self.parameters.iter().find(|(other, _)| other == name).map_or("", |(_, value)| value);
        value
            .parse()
            .map_err(|_| Refusal::new(Code::NotFound, format!("Invalid URL: `{value}` is not a {name} number")))
    }
}

pub fn read_query<Q: DeserializeOwned>(query: &str) -> Result<Q, Refusal> {
    let pairs = serde_urlencoded::Deserializer::new(url::form_urlencoded::parse(query.as_bytes()));
    serde_path_to_error::deserialize(pairs)
        .map_err(|error| Refusal::new(Code::Invalid, format!("Failed to deserialize query string: {error}")))
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use super::super::{Route, RunSchedule, ShowVersion};
    use super::*;
    use crate::admin::RunScheduleQuery;

    #[test]
    fn a_value_cannot_change_the_path_or_the_query() {
        let path = |at: Option<&str>| {
            let query = RunScheduleQuery { at: at.map(str::to_owned) };
            RunSchedule { process: "a/b?c".to_owned(), name: "month-end".to_owned(), query }
                .into_request()
                .unwrap()
                .path
        };
        assert_eq!(path(None), "/processes/a%2Fb%3Fc/schedules/month-end/run");
        let path = path(Some("12:00+01:00 &x"));
        let query: RunScheduleQuery = read_query(path.split_once('?').unwrap().1).unwrap();
        assert_eq!(query.at.as_deref(), Some("12:00+01:00 &x"));
    }

    #[test]
    fn a_parameter_of_the_wrong_type_is_not_found() {
        let read = |version: &str| {
            let parameters = vec![("process".to_owned(), "p".to_owned()), ("version".to_owned(), version.to_owned())];
            let received = Received { parameters, query: String::new(), body: Vec::new() };
            ShowVersion::read(&received).map(|route| route.version).map_err(|refusal| refusal.code)
        };
        assert_eq!([read("3"), read("x")], [Ok(3), Err(Code::NotFound)]);
    }
}
