//! The operator who publishes processes and looks after their runs.

use std::collections::BTreeSet;

use agentprocess::Document;
use quorate_proto::catalog::{CatalogCommand, ChangeId, ImportDraft, KeyChange};
use quorate_proto::{ClientInfo, Command, GroupId};
use quorate_raft::groups::Groups as _;
use serde_json::json;

use super::call::{Call, run_id};
use super::processes::{EVENT, NAMES, ROLE, generate};
use super::{DECIDERS, OPERATOR, ORG, caller, recent_run};
use crate::dice::dice;
use crate::record::Run;
use crate::shared::Shared;
use crate::world::{sleep_ms, world};

pub async fn manage() -> Option<()> {
    static PUBLISHED: Shared<BTreeSet<&str>> = Shared::new(BTreeSet::new());
    for name in NAMES {
        if !PUBLISHED.get().contains(name) {
            publish(name).await.ok()?;
            PUBLISHED.with(|names| names.insert(name));
        }
    }
    let (node, run, name) = (dice().any(&world().nodes())?, recent_run()?, dice().of(&NAMES));
    let (org, by, process, id) = (ORG.to_owned(), OPERATOR.to_owned(), name.to_owned(), run_id(&run)?);
    match dice().between(1, 18) {
        1..=3 => publish(name).await.ok(),
        4..=5 => {
            Call::write(OPERATOR, "cancel", json!({ "runId": run, "reason": "not needed" })).send().await.map(drop)
        }
        6..=8 => {
            let set = node.ask(|node| async move {
                node.api
                    .set_legal_hold(&caller(OPERATOR), change_id(), id, dice().percent(70), "audit".to_owned())
                    .await
            });
            set.await.ok()?.ok()
        }
        9 => node
            .ask(|node| async move { node.api.remind(&caller(OPERATOR), &[id], false).await.map(drop) })
            .await
            .ok()?
            .ok(),
        10 => {
            let named = node.ask(|node| async move {
                node.api.name_person(&caller("person-1"), Some("First Person".to_owned())).await
            });
            named.await.ok()?.ok()?;
            node.ask(|node| async move { node.api.remember_person(&caller("person-1"), None).await }).await.ok()?.ok()
        }
        11 => {
            change_catalog(CatalogCommand::ChangeKeys { org, by, change: KeyChange::Rotate { secret: dice().bytes() } })
                .await
                .ok()
        }
        12 => change_catalog(CatalogCommand::Retire { org, process, retired: dice().percent(20), by }).await.ok(),
        13 => {
            let roles = [(ROLE.to_owned(), DECIDERS.to_owned())].into();
            change_catalog(CatalogCommand::MapRoles { org, process, version: 1, roles, by }).await.ok()?;
            node.ask(|node| async move { node.api.spread_roles(ORG, name, 1).await }).await.ok()?.ok()
        }
        17..=18 => escalate().await,
        _ => Call::write(OPERATOR, "send_event", json!({ "runId": run, "name": EVENT })).send().await.map(drop),
    }
}

/// Gives a step of the agents to people, while they may claim it.
async fn escalate() -> Option<()> {
    let items = Call::read("agent-1", "get_work", json!({ "limit": 3 })).send().await?["items"].as_array()?;
    let (item, node) = (dice().any(items)?, dice().any(&world().nodes())?);
    let (run, step) = (run_id(&item["runId"])?, item["stepId"].as_str()?.to_owned());
    let escalated = node.ask(|node| async move {
        node.api.escalate_step(&caller(OPERATOR), change_id(), run, step, "it fails".to_owned()).await
    });
    escalated.await.ok()?.ok()
}

/// Erases a run, pauses deletion, or resumes it with the true time.
pub async fn manage_deletion() -> Option<()> {
    let node = dice().any(&world().nodes())?;
    node.api.check_deletion_level().ok()?;
    let (org, by, reason) = (ORG.to_owned(), OPERATOR.to_owned(), "asked for".to_owned());
    match dice().between(1, 10) {
        1 => change_catalog(CatalogCommand::PauseDeletion { org, by, reason }).await.ok(),
        2..=6 => change_catalog(CatalogCommand::ResumeDeletion { org, by, now: world().now() }).await.ok(),
        _ => {
            let runs: Vec<_> = Run::all().iter().filter(|run| run.may_be_deleted()).map(|run| run.id).collect();
            let run = dice().any(&runs)?;
            world().history.with(|history| history.erased.insert(run));
            let erased =
                node.ask(|node| async move { node.api.erase_run(&caller(OPERATOR), change_id(), run, reason).await });
            erased.await.ok()?.ok()
        }
    }
}

/// Publishes a new version.
pub async fn publish(name: &str) -> Result<(), String> {
    publish_source(name, generate(name)).await
}

pub async fn publish_source(name: &str, source: String) -> Result<(), String> {
    let (document, _) = Document::read_with_workflows(None, source.as_bytes(), |_| Ok(())).expect("a valid process");
    let document = &*Box::leak(Box::new(document));
    world().history.with(|history| history.documents.insert(document.hash.clone(), document));
    let roles = document.process.roles().into_iter().map(|role| (role.to_owned(), DECIDERS.to_owned())).collect();
    let (org, by, hash) = (ORG.to_owned(), OPERATOR.to_owned(), document.hash.clone());
    let draft = ImportDraft {
        org: org.clone(),
        source,
        process: document.process.clone(),
        body: document.body.clone(),
        hash: hash.clone(),
        by: by.clone(),
    };
    change_catalog(CatalogCommand::ImportDraft(Box::new(draft))).await?;
    change_catalog(CatalogCommand::Publish {
        org,
        process: name.to_owned(),
        roles,
        escalations: None,
        by,
        hash: Some(hash),
    })
    .await
}

pub(super) fn change_id() -> ChangeId {
    ChangeId { request: dice().bytes(), body: [0; 16] }
}

/// Like the administration API with an `Idempotency-Key`: repeats the command at any node until it has an outcome.
pub async fn change_catalog(command: CatalogCommand) -> Result<(), String> {
    let command = Command::Catalog(CatalogCommand::Once {
        id: change_id(),
        command: Box::new(command),
        client: ClientInfo::default(),
    });
    for _ in 0..200 {
        let command = command.clone();
        if let Some(node) = dice().any(&world().nodes())
            && let Ok(Ok(outcome)) =
                node.ask(|node| async move { node.groups.propose(GroupId::Catalog, command).await }).await
        {
            return outcome.map(drop).map_err(|refusal| refusal.message);
        }
        sleep_ms(200).await;
    }
    Err("the catalog does not answer".to_owned())
}
