//! The workflows of agent steps (profile `workflow-1`). A shard stores them and hands them over. No rule depends on them.

use std::collections::BTreeMap;

use agentprocess::json::Object;
use quorate_proto::codec;
use quorate_proto::shard::InstallVersion;

use crate::shard::run::head::Head;
use crate::shard::storage::keys::Key;
use crate::store::{Fatal, Read, Store};

pub(crate) fn store(
    store: &mut dyn Store,
    install: &InstallVersion,
    workflows: &BTreeMap<String, Object>,
    source: &str,
) {
    let (org, process, version) = (install.org.clone(), install.process.name.clone(), install.version);
    for (step, workflow) in workflows {
        let key = Key::Workflow { org: org.clone(), process: process.clone(), version, step: step.clone() };
        store.put(key.encode(), codec::encode(workflow));
    }
    store.put(Key::Source { org, process, version }.encode(), codec::encode(&source));
}

pub(crate) fn of_step(store: &dyn Read, head: &Head, step: &str) -> Result<Option<Object>, Fatal> {
    let (org, process) = (head.org.clone(), head.process.clone());
    let key = Key::Workflow { org, process, version: head.version, step: step.to_owned() };
    Ok(store.get(&key.encode())?.map(|row| codec::decode(&row)).transpose()?)
}
