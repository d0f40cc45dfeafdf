//! The resources to which tools have linked, so that the agent that got a link can read it. No list of accepted resources has them.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use rmcp::model::{CallToolResult, ContentBlock};

/// A replica knows at least this many of the latest links.
const LINKS_MIN: usize = 10_000;
const URI_BYTES_MAX: usize = 2048;

/// The server of each link, by the agent's id and the URI.
type Servers = HashMap<(String, String), String>;

#[derive(Default)]
struct Generations {
    newer: Servers,
    older: Servers,
}

#[derive(Default)]
pub struct Links(Mutex<Generations>);

impl Links {
    fn lock(&self) -> MutexGuard<'_, Generations> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn add(&self, agent: &str, server: &str, answer: &CallToolResult) {
        let links = answer.content.iter().filter_map(ContentBlock::as_resource_link);
        for link in links.filter(|link| link.uri.len() <= URI_BYTES_MAX) {
            let mut known = self.lock();
            if known.newer.len() >= LINKS_MIN {
                known.older = std::mem::take(&mut known.newer);
            }
            known.newer.insert((agent.to_owned(), link.uri.clone()), server.to_owned());
        }
    }

    pub fn server_of(&self, agent: &str, uri: &str) -> Option<String> {
        let (known, key) = (self.lock(), (agent.to_owned(), uri.to_owned()));
        known.newer.get(&key).or_else(|| known.older.get(&key)).cloned()
    }
}
