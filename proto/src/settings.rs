//! What a node tells the catalog about its settings, so that all nodes can compare them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// What a node reports about its settings. It has no value of a setting, and no secret.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettingsReport {
    /// The version and commit of the node. Another build can compute other digests of the same values.
    pub build: String,
    /// A SHA-256 digest for each setting that must be equal on all nodes.
    pub digests: BTreeMap<String, [u8; 32]>,
    /// The stores that the node has, by their setting, with the id that it has read there. `None`: it could not read one.
    pub stores: BTreeMap<String, Option<String>>,
}
