//! The audit log passes `quorate audit verify`: the cluster has signed an unbroken chain, and each call shows the approvals that its
//! recorded rule demands.

use std::sync::Arc;

use agentprocess::time::Timestamp;
use futures_util::TryStreamExt as _;
use quorate_audit::log::{Breach, BrokenRule, SignedFile, Trust, VerifyOptions, verify};
use quorate_model::admin::AuditQuery;
use quorate_service::operations::Auditor;

use crate::clients::{OPERATOR, caller};
use crate::dice::dice;
use crate::report;
use crate::world::world;

/// What an auditor gets from the cluster.
pub(super) struct Download {
    pub(super) log: Vec<u8>,
    pub(super) keys: Vec<String>,
}

/// Call it last, so that the log also has the seed's restore or recovery.
pub async fn check() {
    check_with_late_news(&[]).await;
}

/// In these runs, people have denied a payment, and have learned better only after a later one. The log then rightly shows that their
/// sum was above a threshold.
pub async fn check_with_late_news(runs: &[&str]) {
    let Download { log, keys } = eventually!(async || download(None, None).await);
    let trust = Trust { keys: Some(keys.into_iter().collect()), ..Trust::default() };
    let file = SignedFile { name: "the audit log".to_owned(), reader: Box::new(&log[..]) };
    let verified = verify(file, None, &VerifyOptions { trust, ..VerifyOptions::default() });
    let verified = verified.unwrap_or_else(|error| violated!("{error:#}"));
    let approvals = verified.files[0].approvals.as_ref().expect("a log has approvals");
    // Not `--rules`: that also refuses the approval of a requester, which some generated rules allow.
    let is_explained =
        |call: &BrokenRule| matches!(call.breach, Breach::AboveThreshold { .. }) && runs.contains(&&*call.id.run);
    if let Some(call) = approvals.broken_rules.iter().find(|call| !is_explained(call)) {
        violated!("the audit log does not justify call {} of {}: {}", call.id, call.tool, call.breach);
    }
    if approvals.tools.values().any(|counts| counts.approved_by_others > 0) {
        report::count("event", "VerifiedApproval");
    }
}

pub(super) async fn download(since: Option<Timestamp>, until: Option<Timestamp>) -> Result<Download, String> {
    let node = dice().any(&world().nodes()).ok_or("no node is running")?;
    let auditor = Auditor::new(&Arc::new(caller(OPERATOR))).map_err(|refusal| refusal.message)?;
    let downloaded = node.ask(|node| async move {
        let [since, until] = [since, until].map(|bound| bound.map(|at| at.to_string()));
        let period = AuditQuery { since, until, after: None, prev: None };
        let lines = node.operations.audit_log(&auditor, &period).await.map_err(|error| format!("{error:?}"))?;
        let log = lines.try_concat().await.map_err(|refusal| refusal.message)?;
        let keys = node.operations.audit_keys(&auditor).await.map_err(|error| format!("{error:?}"))?.keys;
        Ok(Download { log, keys })
    });
    downloaded.await?
}
