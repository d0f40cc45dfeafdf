use std::sync::{Arc, PoisonError, RwLock};

/// The MCP endpoints that clients call. Like the list of a load balancer, it can change while they work.
#[derive(Clone)]
pub struct Endpoints(Arc<RwLock<Vec<String>>>);

impl From<Vec<String>> for Endpoints {
    fn from(urls: Vec<String>) -> Self {
        Self(Arc::new(RwLock::new(urls)))
    }
}

impl Endpoints {
    pub fn set(&self, urls: Vec<String>) {
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = urls;
    }

    pub fn count(&self) -> usize {
        self.0.read().unwrap_or_else(PoisonError::into_inner).len()
    }

    /// The position and the URL of a node. `node` may exceed the number of URLs: it wraps around.
    pub fn get(&self, node: usize) -> Option<(usize, String)> {
        let urls = self.0.read().unwrap_or_else(PoisonError::into_inner);
        let node = node % urls.len().max(1);
        urls.get(node).map(|url| (node, url.clone()))
    }
}
