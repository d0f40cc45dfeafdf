//! Reconciles the calls of unknown outcome that a statement has booked.

use std::collections::HashSet;
use std::fs::OpenOptions;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;

use anyhow::Context as _;
use quorate_audit::reconcile::{ProvenCall, ReconcileOptions, Report, reconcile};
use quorate_model::admin::{AuditQuery, CallAnswer, ReconcileCallRequest};
use quorate_model::routes;
use quorate_model::sentence::quantity;

use super::options::StatementArgs;
use super::{report, statements};
use crate::audit::signed_file::open;
use crate::client::Client;
use crate::output::suggestion::suggest;
use crate::runs::escalations::run_id;
use crate::runs::reconcile::{AnswerOptions, CallDecision, reconcile_several, unreconciled};

/// Runs `audit reconcile` with the server's current log and the default options, and prints the report.
pub(crate) async fn compare_with_server(client: &Client, statements: &[PathBuf]) -> anyhow::Result<Report> {
    println!("Comparing the statement with the audit log.");
    let log = std::env::temp_dir().join(format!("quorate-log-{}.jsonl", uuid::Uuid::new_v4()));
    let created = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&log);
    let mut file = created.with_context(|| format!("cannot create {}", log.display()))?;
    let compare = || {
        let ledger = statements::read(statements, &StatementArgs::default())?;
        reconcile(open(&log)?, ledger, &ReconcileOptions::default())
    };
    let advice = "cannot compare the statement; for its options, use quorate audit reconcile --settle";
    let export = routes::ExportAuditLog { query: AuditQuery::default() };
    let compared = client.download(export, &mut file).await.and_then(|()| compare().context(advice));
    std::fs::remove_file(&log).with_context(|| format!("cannot delete {}", log.display()))?;
    let report = compared?;
    report::print(&report);
    Ok(report)
}

/// Answers only about calls that still wait, since the log can be older than another person's answer.
pub(crate) async fn reconcile_calls(client: &Client, report: &Report, yes: bool) -> anyhow::Result<()> {
    let waiting = unreconciled(client, None).await?.items;
    let ids: HashSet<_> = waiting.iter().map(|call| (&*call.run, &*call.step, u64::from(call.call))).collect();
    let mut answers = Vec::new();
    for ProvenCall { call: id, note } in report.reconciliations() {
        if ids.contains(&(&*id.run, &*id.step, id.call)) {
            let call = u32::try_from(id.call)?;
            let request = ReconcileCallRequest {
                step: id.step.to_string(),
                call,
                answer: CallAnswer::Happened,
                note: note.to_owned(),
                dry_run: false,
            };
            answers.push(CallDecision { run: run_id(&id.run)?, request });
        }
    }
    reconcile_several(client, &answers, &AnswerOptions { dry_run: false, yes: yes || answers.is_empty() }).await?;
    let left = waiting.len().saturating_sub(answers.len());
    if left > 0 {
        eprintln!("The statement does not decide {}: {}", quantity(left as u64, "call"), suggest("runs calls"));
    }
    Ok(())
}
