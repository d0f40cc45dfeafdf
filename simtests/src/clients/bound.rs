//! Processes with bindings, for the clients of keys, triggers and rights.

use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_model::admin::BindingsQuery;
use quorate_service::operations::Owner;
use serde_json::{Value, json};

use super::owner::{operate, publish_source};
use super::{OPERATOR, caller};
use crate::shared::Shared;

/// The only secret in the settings of the organization.
pub const SECRET_NAME: &str = "shared";
pub const SECRET: &str = "whsec_c2ltdWxhdGVkLXNlY3JldC1vZi0zMi1ieXRlcy0wMTI=";

/// Publishes and binds a process, unless that has succeeded before. `front` has its `inputs` and `steps`.
pub async fn ensure(name: &'static str, mut front: Value, bindings: Value) -> Option<()> {
    static BOUND: Shared<BTreeSet<&str>> = Shared::new(BTreeSet::new());
    if !BOUND.with(|names| names.contains(name)) {
        front["name"] = json!(name);
        front["description"] = json!("Has bindings.");
        publish_source(name, format!("---\n{front}\n---\nBody.\n")).await.ok()?;
        bind(name, bindings).await.ok()?;
        BOUND.with(|names| names.insert(name));
    }
    Some(())
}

/// Replaces the bindings with those of a file. After `Ok`, all shards apply them. After an error, some shards may.
pub async fn bind(name: &'static str, file: Value) -> Result<(), String> {
    bind_as(OPERATOR, name, file).await
}

pub async fn bind_as(person: &'static str, name: &'static str, file: Value) -> Result<(), String> {
    operate(move |operations, _, id| async move {
        let owner: Owner = operations.allow(&Arc::new(caller(person))).await?;
        operations.set_bindings(&owner, id, name, &BindingsQuery::default(), file.to_string().as_bytes()).await
    })
    .await
}
