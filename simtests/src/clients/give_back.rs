//! Claims that end early (CLAIM-GIVE-BACK): a give-back, or an operator's ending of the claim, races with a submit, a renewal, a second
//! give-back, and the end of the lease. Operators also return groups of escalations.

use futures_util::future::join;
use quorate_model::admin::{EndClaimRequest, ReturnGroupRequest};
use serde_json::{Value, json};

use super::agent::result_of;
use super::call::{Call, run_id};
use super::owner::operate;
use crate::dice::dice;
use crate::invariants::one_actor;
use crate::world::{sleep_ms, world};

const AGENT: &str = "agent-8";

pub async fn race() -> Option<()> {
    if dice().percent(10) {
        return return_a_group().await;
    }
    let item = dice().any(Call::read(AGENT, "get_work", json!({ "limit": 5 })).send().await?["items"].as_array()?)?;
    let step = json!({ "runId": item["runId"], "stepId": item["stepId"] });
    let claim = Call::write(AGENT, "claim", step).send().await?;
    let (token, mut result) = (&claim["token"], result_of(AGENT, &claim["step"]).await?);
    result["token"] = token.clone();
    if dice().percent(40) {
        Call::read(AGENT, "quorate_files", json!({ "token": token })).send().await;
        let files: Vec<_> = result["evidence"][0]["ref"].as_str().into_iter().collect();
        Call::write(AGENT, "quorate_report", json!({ "token": token, "model": "m", "files": files })).send().await;
    }
    if dice().percent(25) {
        // Both calls arrive at about the end of the lease.
        let expires = agentprocess::time::Timestamp::parse(claim["expiresAt"].as_str()?)?;
        let left = u64::try_from(expires.0 - world().now().0).unwrap_or(0).min(world().setup.lease_ms);
        sleep_ms(left.saturating_sub(dice().between(0, 60))).await;
    }
    let by_operator = dice().percent(25);
    let end = async {
        sleep_ms(dice().between(0, 20)).await;
        if by_operator { end_claim(&item).await } else { give_back(token).send().await.map(drop) }
    };
    let rival = async {
        sleep_ms(dice().between(0, 20)).await;
        match dice().between(1, 6) {
            1 | 2 => Call::write(AGENT, "submit", result.clone()).send().await,
            3 | 4 => Call::write(AGENT, "renew", json!({ "token": token })).send().await,
            5 => give_back(token).send().await,
            _ => None,
        }
    };
    let (ended, rival) = join(end, rival).await;
    // An operator can end the claim that a rival has renewed, or a later one.
    if !by_operator {
        one_actor::check_one_wins(&item["runId"], [ended.is_some(), rival.is_some()]);
    }
    ended?;
    one_actor::check_refused(Call::write(AGENT, "submit", result)).await;
    Some(())
}

fn give_back(token: &Value) -> &'static Call {
    let arguments = json!({ "token": token, "note": "later", "pauseSeconds": dice().of(&[0, 0, 1, 3]) });
    Call::write(AGENT, "quorate_give_back", arguments)
}

async fn end_claim(item: &Value) -> Option<()> {
    let (run, step) = (run_id(&item["runId"])?.to_string(), item["stepId"].as_str()?.to_owned());
    let request =
        EndClaimRequest { step, holder: Some(AGENT.to_owned()), reason: "it hangs".to_owned(), dry_run: false };
    operate(move |operations, operator, id| async move { operations.end_claim(&operator, id, &run, request).await })
        .await
        .ok()
}

async fn return_a_group() -> Option<()> {
    let change = operate(move |operations, operator, id| async move {
        if let Some(group) = operations.escalation_groups(&operator.inspector()).await?.groups.pop() {
            let request = ReturnGroupRequest { note: "fixed".to_owned(), until: None, limit: Some(3), dry_run: false };
            operations.return_group(&operator, id, &group.id, request).await?;
        }
        Ok(())
    });
    change.await.ok()
}
