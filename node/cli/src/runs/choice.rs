//! Names a run by its id, or by its process and business key (RUN-KEY).

use anyhow::{Context as _, ensure};
use clap::Args;
use quorate_model::routes::Request;
use reqwest::{Method, Url};
use serde_json::value::RawValue;

use crate::client::Client;
use crate::client::mcp::Mcp;

#[derive(Args)]
pub(super) struct RunChoice {
    /// Id of the run. With --key: name of the process
    pub(super) run: String,
    /// Choose the open run with this business key
    #[arg(long, value_name = "VALUE")]
    pub(super) key: Option<String>,
    /// The key is that of a test run
    #[arg(long, requires = "key")]
    test: bool,
}

impl RunChoice {
    /// The tools know no keys, so this uses plain HTTP. `more` continues the path of the key.
    pub(super) async fn call_by_key(
        &self,
        mcp: &Mcp,
        method: Method,
        more: &[&str],
        body: String,
    ) -> anyhow::Result<Box<RawValue>> {
        let key = self.key.as_deref().unwrap_or_default();
        let path = [&["api", "v1", "processes", self.run.as_str(), "keys", key], more].concat();
        ensure!(!path.iter().any(|part| matches!(*part, "" | "." | "..")), "a key or name must not be empty, . or ..");
        let mut url = Url::parse(&mcp.url)?;
        url.path_segments_mut().ok().context("the server needs an HTTP address")?.pop_if_empty().pop().extend(path);
        url.set_query(self.test.then_some("mode=test"));
        let client = Client { base_url: url.into(), token: mcp.token.clone(), json: mcp.json, http: mcp.http.clone() };
        Ok(RawValue::from_string(client.call(Request { method, path: String::new(), body: body.into_bytes() }).await?)?)
    }
}
