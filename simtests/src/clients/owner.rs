//! The operator who publishes processes and looks after their runs.

use std::collections::BTreeSet;
use std::sync::Arc;

use agentprocess::Document;
use quorate_model::admin::{
    ConfirmRuns, EraseRunRequest, EscalateRequest, HoldRequest, ImportQuery, MapRequest, PauseDeletionRequest,
    PublishRequest, RemindRequest, RestoredQuery,
};
use quorate_proto::catalog::{CatalogCommand, ChangeId};
use quorate_proto::{ClientInfo, Code, Command, GroupId};
use quorate_raft::groups::Groups as _;
use quorate_service::operations::{OperationError, Operations, Owner, ServerOperator};
use serde_json::json;

use super::call::{Call, run_id};
use super::processes::{EVENT, NAMES, ROLE, generate};
use super::{DECIDERS, OPERATOR, ORG, caller, recent_run, start_latest};
use crate::dice::dice;
use crate::invariants::versions;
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
    match dice().between(1, 18) {
        1..=3 => {
            publish(name).await.ok()?;
            start_latest(name).await
        }
        4..=5 => {
            Call::write(OPERATOR, "cancel", json!({ "runId": run, "reason": "not needed" })).send().await.map(drop)
        }
        6..=8 => {
            let (run, request, holds) =
                (run_id(&run)?.to_string(), HoldRequest { reason: "audit".to_owned() }, dice().percent(70));
            let change = operate(move |operations, operator, id| async move {
                if holds {
                    operations.hold_run(&operator, id, &run, request).await
                } else {
                    operations.release_run(&operator, id, &run, request).await
                }
            });
            change.await.ok()
        }
        9 => {
            let request = RemindRequest { runs: vec![run_id(&run)?.to_string()], dry_run: false };
            operate(move |operations, operator, id| async move { operations.remind(&operator, id, request).await })
                .await
                .ok()
        }
        10 => {
            let named = node.ask(|node| async move {
                node.api.name_person(&caller("person-1"), Some("First Person".to_owned())).await
            });
            named.await.ok()?.ok()?;
            let mut auditor = caller("auditor");
            auditor.grant(quorate_proto::Grant::Auditor);
            node.ask(|node| async move { node.api.name_person(&auditor, None).await }).await.ok()?.ok()?;
            node.ask(|node| async move { node.api.remember_person(&caller("person-1"), None).await }).await.ok()?.ok()
        }
        11 => operate(move |operations, operator, id| async move { operations.rotate_key(&operator, id).await })
            .await
            .ok(),
        12 if dice().percent(20) => {
            operate(move |operations, operator, id| async move { operations.retire_process(&operator, id, name).await })
                .await
                .ok()
        }
        12 => operate(
            move |operations, operator, id| async move { operations.restore_process(&operator, id, name).await },
        )
        .await
        .ok(),
        13 => {
            let request = MapRequest { roles: [(ROLE.to_owned(), DECIDERS.to_owned())].into() };
            operate(move |operations, operator, id| async move {
                operations.map_roles(&operator, id, name, 1, request).await
            })
            .await
            .ok()
        }
        17..=18 => escalate().await,
        _ => Call::write(OPERATOR, "send_event", json!({ "runId": run, "name": EVENT })).send().await.map(drop),
    }
}

/// Gives a step of the agents to people, while they may claim it.
async fn escalate() -> Option<()> {
    let items = Call::read("agent-1", "get_work", json!({ "limit": 3 })).send().await?["items"].as_array()?;
    let item = dice().any(items)?;
    let run = run_id(&item["runId"])?.to_string();
    let request = EscalateRequest { step: item["stepId"].as_str()?.to_owned(), reason: "it fails".to_owned() };
    operate(move |operations, operator, id| async move { operations.escalate_step(&operator, id, &run, request).await })
        .await
        .ok()
}

/// Erases a run, pauses deletion, or resumes it with the true time.
pub async fn manage_deletion() -> Option<()> {
    let (org, by, reason) = (ORG.to_owned(), OPERATOR.to_owned(), "asked for".to_owned());
    match dice().between(1, 10) {
        1 => operate(move |operations, operator, id| async move {
            operations.pause_deletion(&operator, id, PauseDeletionRequest { reason }).await
        })
        .await
        .ok(),
        // The operation would confirm the time of its node, which may be wrong.
        2..=6 => change_catalog(CatalogCommand::ResumeDeletion { org, by, now: world().now() }).await.ok(),
        _ => {
            let runs: Vec<_> = Run::all().iter().filter(|run| run.may_be_deleted()).map(|run| run.id).collect();
            let run = dice().any(&runs)?;
            world().history.with(|history| history.erased.insert(run));
            let request = EraseRunRequest { reason, dry_run: false };
            operate(move |operations, operator, id| async move {
                operations.erase_run(&operator, id, &run.to_string(), request).await
            })
            .await
            .ok()
        }
    }
}

/// Confirms the chosen runs on the first page of the table of restored runs.
pub async fn confirm_restored_runs(
    chooses: impl Fn(&str) -> bool + Clone + Send + Sync + 'static,
) -> Result<(), String> {
    operate(move |operations, operator, id| async move {
        let owner: Owner = operations.allow(operator.shared()).await?;
        let table = operations.restored_runs(&operator.inspector(), &RestoredQuery::default()).await?;
        let runs: Vec<_> = table.items.into_iter().map(|item| item.run.id).filter(|run| chooses(run)).collect();
        if !runs.is_empty() {
            operations
                .confirm_runs(&owner, id, ConfirmRuns { runs, note: "checked".to_owned(), dry_run: false })
                .await?;
        }
        Ok(())
    })
    .await
}

/// Publishes a new version.
pub async fn publish(name: &str) -> Result<(), String> {
    publish_source(name, generate(name)).await
}

/// Lets the invariants find the process by its hash.
pub fn remember_source(source: &str) -> &'static Document {
    let (document, _) = Document::read_with_workflows(None, source.as_bytes(), |_| Ok(())).expect("a valid process");
    let document = &*Box::leak(Box::new(document));
    world().history.with(|history| history.documents.insert(document.hash.clone(), document));
    document
}

pub async fn publish_source(name: &str, source: String) -> Result<(), String> {
    let document = remember_source(&source);
    let roles = document.process.roles().into_iter().map(|role| (role.to_owned(), DECIDERS.to_owned())).collect();
    let request = PublishRequest { roles, escalations: None, hash: Some(document.hash.clone()) };
    let name = name.to_owned();
    operate(move |operations, operator, id| async move {
        operations.import_draft(&operator.publisher(), id, &ImportQuery { folder: None }, source.as_bytes()).await
    })
    .await?;
    operate(move |operations, operator, id| async move {
        let published = operations.publish(&operator.publisher(), id, &name, request).await;
        published.inspect(|published| versions::note_published(&name, published.version.version))
    })
    .await
}

pub fn change_id() -> ChangeId {
    ChangeId { request: dice().bytes(), body: [0; 16] }
}

/// Like a client with an `Idempotency-Key`: repeats an operation at any node until it has an outcome.
pub async fn operate<T, F>(
    operation: impl FnOnce(Arc<Operations>, ServerOperator, ChangeId) -> F + Clone,
) -> Result<(), String>
where
    T: Send + 'static,
    F: Future<Output = Result<T, OperationError>> + Send + 'static,
{
    let (id, caller) = (change_id(), Arc::new(caller(OPERATOR)));
    for _ in 0..200 {
        if let Some(node) = dice().any(&world().nodes()) {
            let operator = node.operations.server_operator(&caller).map_err(|refusal| refusal.message)?;
            let operation = operation.clone();
            match node.ask(|node| operation(node.operations, operator, id)).await {
                Ok(Ok(_)) => return Ok(()),
                Ok(Err(OperationError::Refused(refusal))) if refusal.code != Code::Retry => return Err(refusal.message),
                Ok(Err(_)) | Err(_) => {}
            }
        }
        sleep_ms(200).await;
    }
    Err("the operation has no outcome".to_owned())
}

/// For commands that no operation sends in this form. Repeats the command at any node until it has an outcome.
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
