//! Workers call each cluster that has ever existed. People call only the one that was released last.

use quorate_env::task::AbortOnDropHandle;
use serde_json::{Value, json};
use tokio::task::spawn_local;

use super::{Cluster, in_use};
use crate::clients::call::Call;
use crate::clients::owner::change_id;
use crate::clients::payments::actions::SCHEMAS;
use crate::clients::payments::amendment::{Amendment, CORRECTABLE};
use crate::clients::payments::claim::work;
use crate::clients::payments::order::CHEQUE;
use crate::clients::payments::owner::Owner;
use crate::clients::payments::shown::Shown;
use crate::clients::payments::{PAYER, REQUESTER, TREASURER, refund};
use crate::clients::{OPERATOR, repeat};
use crate::dice::dice;
use crate::invariants::{histories, pages, reasons};
use crate::notes::Question;
use crate::report;
use crate::rules::{Limit, PAY};
use crate::shared::Shared;
use crate::world::{elapsed, sleep_ms};

pub const PROCESS: &str = "payment-succession";
const WAITS: &str = "This run waits for an owner";
/// People choose among this many of the latest runs.
const CANCELLED: usize = 15;
const REPEATED: usize = 20;
const IDLE_MS: u64 = 1500;

/// Each start that was answered, with its run. The input `n` is the number of the invoice.
static STARTS: Shared<Vec<(&Call, &str)>> = Shared::new(Vec::new());
/// Approved runs pile up meanwhile.
pub static WORKERS_REST: Shared<bool> = Shared::new(false);
/// How many runs the requester still has to start.
static ORDERED: Shared<u64> = Shared::new(0);
/// Whether the process has the limit `once_for`.
static PAYS_ONCE: Shared<bool> = Shared::new(false);

pub async fn publish() {
    let mut rules = refund::action_rules();
    PAYS_ONCE.set(dice().percent(40));
    let daily = dice().percent(30).then_some(Limit::daily(100_000));
    for rule in rules.actions.values_mut() {
        rule.correctable = Some(CORRECTABLE);
        rule.limits.extend(PAYS_ONCE.get().then_some(Limit::INVOICE).into_iter().chain(daily));
    }
    while Owner::publish(PROCESS, refund::shape(), rules.clone()).await.is_none() {
        sleep_ms(200).await;
    }
}

pub fn start_people() -> [AbortOnDropHandle<()>; 2] {
    [repeat(500, decide), repeat(12_000, async || cancel(dice().any(&unpaid_runs(CANCELLED))?).await)]
}

pub fn start_requester() -> AbortOnDropHandle<()> {
    repeat(900, request)
}

/// The requester starts these in the next seconds. At other times she starts few, since each run costs CPU time.
pub fn order_runs(count: u64) {
    ORDERED.with(|ordered| *ordered += count);
}

/// After a restore, ended runs can be open again.
pub fn watch_all_runs() {
    for (_, run) in STARTS.get() {
        reasons::watch(run);
    }
}

/// It is about as fast as the requester, so some approved runs wait. A slow call delays no other.
pub fn start_worker(cluster: &'static Cluster) {
    spawn_local(async move {
        while !cluster.is_given_up.get() {
            if !WORKERS_REST.get()
                && let Some(item) = any_work(cluster, PAYER).await
            {
                spawn_local(async move { do_step(cluster, item["runId"].as_str()?, item["stepId"].as_str()?).await });
            }
            sleep_ms(dice().between(1, 1000)).await;
        }
    });
}

async fn any_work(cluster: &Cluster, caller: &str) -> Option<&'static Value> {
    let items = cluster.send(Call::read(caller, "get_work", json!({ "limit": 20 }))).await?["items"].as_array()?;
    if items.is_empty() {
        sleep_ms(IDLE_MS).await;
    }
    dice().any(&Vec::from_iter(items))
}

async fn request() -> Option<()> {
    static LAST: Shared<u64> = Shared::new(0);
    if ORDERED.get() == 0 && dice().percent(95) {
        return None;
    }
    ORDERED.set(ORDERED.get().saturating_sub(1));
    LAST.set(LAST.get() + 1);
    start(Call::write(REQUESTER, "start_run", json!({ "process": PROCESS, "inputs": { "n": LAST.get() } }))).await
}

async fn start(call: &'static Call) -> Option<()> {
    let cluster = in_use();
    let run = cluster.send(call).await?["run"]["id"].as_str()?;
    STARTS.with(|starts| starts.push((call, run)));
    reasons::watch(run);
    do_step(cluster, run, "assess").await
}

/// After a restore, the requester sends her latest starts again. With `once_for`, she also types some anew.
pub async fn request_again() {
    for (call, _) in latest_starts(REPEATED).into_iter().filter(|_| dice().percent(35)) {
        let mut arguments = call.arguments.clone();
        if PAYS_ONCE.get() && dice().percent(50) {
            arguments["requestId"] = Value::Null;
        }
        start(Call::write(REQUESTER, "start_run", arguments)).await;
    }
}

fn latest_starts(count: usize) -> Vec<(&'static Call, &'static str)> {
    STARTS.with(|starts| starts[starts.len().saturating_sub(count)..].to_vec())
}

async fn do_step(cluster: &'static Cluster, run: &'static str, step: &str) -> Option<()> {
    let claim = cluster.send(Call::write(PAYER, "claim", json!({ "runId": run, "stepId": step }))).await?;
    let write = |tool, mut arguments: Value| {
        arguments["token"] = claim["token"].clone();
        cluster.send(Call::write(PAYER, tool, arguments))
    };
    let invoice = claim["data"]["inputs"]["n"].as_u64()?;
    let needs_approval = invoice.is_multiple_of(2);
    if step != PAY {
        let (amount, route) = if needs_approval { (48, "release") } else { (10, PAY) };
        let payees: &[_] = if invoice.is_multiple_of(4) { &["alice", "stranger"] } else { &["alice"] };
        for payee in payees {
            let arguments = json!({ "amount": amount, "to": payee, "invoice": format!("INV-{invoice}") });
            write("quorate_begin_call", json!({ "tool": CHEQUE, "arguments": arguments, "try": 1, "program": true }))
                .await?;
        }
        return write("submit", work(1, Some(route))).await.map(drop);
    }
    for open in claim["extensions"]["tools"]["actions"]["make"].as_array().into_iter().flatten() {
        let asked = elapsed();
        let request = write("quorate_begin_action", json!({ "action": open["action"], "schema": SCHEMAS[0] }));
        let answer = histories::ask_to_pay(invoice, request).await?;
        let call = answer["call"].as_u64()?;
        if needs_approval {
            pages::check_was_approved(run, &answer["arguments"]);
        }
        // The worker dies, so the call is announced and not made.
        if dice().percent(4) {
            return None;
        }
        histories::pay(cluster.number, run, invoice, asked);
        write("quorate_end_call", json!({ "call": call, "outcome": "done", "result": "paid" })).await?;
    }
    write("submit", work(1, None)).await.map(drop)
}

/// She asks the bank only if an escalation warns her of an earlier payment. Sometimes she wants a second one.
async fn decide() -> Option<()> {
    let cluster = in_use();
    let run = &any_work(cluster, TREASURER).await?["runId"];
    let view = cluster.send(Call::read(TREASURER, "get_run", json!({ "runId": run }))).await?;
    let (run, item, invoice) = (run.as_str()?, view["workItems"].get(0)?, view["data"]["inputs"]["n"].as_u64()?);
    let says = |words| item.to_string().contains(words);
    // The operator settles those.
    if item["escalation"]["note"].as_str().and_then(Question::of_note) == Some(Question::UnknownCall) {
        return None;
    }
    // She leaves most restored runs to the table.
    if (histories::is_cancelled(run) || says(WAITS)) && dice().percent(80) {
        return None;
    }
    let warns = says("Another cluster") || says("allows one action") || !(says(WAITS) || says("may lack calls"));
    if says("Another cluster") {
        report::count("event", "AnnouncedElsewhere");
    }
    let decision = match item["kind"].as_str()? {
        "approve" => "approved",
        _ if warns && histories::is_paid(invoice) && dice().percent(85) => "completed",
        _ => "returned",
    };
    let mut arguments = if decision == "completed" { work(1, None) } else { json!({ "note": "seen" }) };
    arguments["decision"] = json!(decision);
    for field in ["runId", "workItemId", "snapshot"] {
        arguments[field] = item["decide"]["arguments"][field].clone();
    }
    histories::confirm(cluster.number, run);
    if decision == "approved"
        && let Some(amendment) = review(run, item)
    {
        return amendment.attempt(&cluster.nodes(), TREASURER, item, change_id()).await.ok().map(drop);
    }
    if decision == "returned" && warns {
        histories::allow_again(invoice);
    }
    cluster.send(Call::write(TREASURER, "decide", arguments)).await.map(drop)
}

/// She often corrects the payment, so two clusters can have different amounts for it. She always leaves out the one to a stranger.
fn review(run: &'static str, item: &'static Value) -> Option<Amendment> {
    let actions = Shown::in_text(item).actions;
    let payment = actions.first()?;
    if dice().percent(50) {
        return Some(Amendment::Correct { action: payment.number, typed: dice().between(20, 47).to_string() });
    }
    pages::send_approval(run, payment.arguments.clone());
    actions.get(1).map(|other| Amendment::LeaveOut { action: other.number })
}

fn unpaid_runs(count: usize) -> Vec<&'static str> {
    let is_unpaid =
        |call: &Call| call.arguments["inputs"]["n"].as_u64().is_some_and(|invoice| !histories::is_paid(invoice));
    latest_starts(count).into_iter().filter(|(call, _)| is_unpaid(call)).map(|(_, run)| run).collect()
}

/// After a restore, she cancels some runs that the old cluster has, too.
pub async fn cancel_some() {
    for run in unpaid_runs(usize::MAX).into_iter().filter(|run| !histories::is_cancelled(run) && dice().percent(40)) {
        cancel(run).await;
    }
}

async fn cancel(run: &str) -> Option<()> {
    let cluster = in_use();
    cluster.send(Call::write(OPERATOR, "cancel", json!({ "runId": run, "reason": "fraud" }))).await?;
    // If she has moved to the next cluster meanwhile, she knows that this one no longer counts.
    (cluster.number == in_use().number).then(|| histories::cancel(cluster.number, run))
}
