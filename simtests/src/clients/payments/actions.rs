//! How the [agent](super::agent) misbehaves with actions. It splits, repeats and spoils its proposals. Then it makes them in the wrong
//! order, twice, with another schema or not at all, and tries calls of its own.

use futures_util::future::join;
use serde_json::{Value, json};

use super::agent::{Agent, abandon};
use super::claim::{Begun, Claim, any_work};
use super::order::{CHEQUE, Fate, KEY, TRANSFER};
use super::policy::AMOUNTS;
use crate::clients::call::Call;
use crate::dice::dice;
use crate::rules::{ActionRule, Limit, Rules};

/// The hash of a tool's schema, and that after an update of the tool.
pub const SCHEMAS: [&str; 2] = ["v1", "v2"];
/// More than fits into the text of a work item.
const LONG_NOTE_CHARS: usize = 9000;

impl Agent {
    pub(super) async fn work_on_actions(&self, mut claim: Claim, rules: &Rules) -> Option<&'static Value> {
        claim.schema = dice().percent(70).then_some(SCHEMAS[0]);
        if dice().percent(10) {
            self.call(&claim, rules).await;
        }
        let is_ready = if claim.actions()["make"].is_array() {
            self.execute_all(&claim).await.is_some()
        } else {
            self.propose_any(&mut claim, rules).await;
            dice().percent(90)
        };
        if dice().percent(5) {
            let (agent, process) = (&claim.origin.agent, claim.origin.process);
            Call::read(agent, "quorate_actions", json!({ "token": claim.token })).send().await;
            Call::read(agent, "quorate_check_call", json!({ "process": process })).send().await;
            if let Some(claimed) = Call::read(agent, "quorate_claimed", json!({ "token": claim.token })).send().await {
                assert_eq!(
                    (&claimed["runId"], &claimed["stepId"]),
                    (&json!(claim.origin.run), &json!(claim.origin.step))
                );
            }
        }
        if is_ready || dice().percent(30) {
            for _ in 0..3 {
                if let Some(view) = claim.submit(any_work(&claim.view["step"])).await {
                    return Some(view);
                }
                if !is_ready {
                    break;
                }
                if dice().percent(25) {
                    claim.withdraw(Some(dice().of(&[1, 2, 3]))).await;
                }
            }
        }
        abandon(&claim).await;
        None
    }

    async fn propose_any(&self, claim: &mut Claim, rules: &Rules) {
        let mut proposed = Vec::<(u32, &'static str, Value)>::new();
        let offered = claim.tools_to_propose();
        for _ in 0..dice().of(if offered.is_empty() { &[0, 0, 1] } else { &[0, 1, 1, 2, 2, 2, 3, 4][..] }) {
            let earlier = dice().any(&proposed);
            let mut tool = if offered.contains(&self.tool) && dice().percent(70) {
                self.tool
            } else {
                dice().of(&[TRANSFER, CHEQUE])
            };
            let mut arguments = any_arguments(claim, &rules.actions.get(tool).cloned().unwrap_or_default());
            match (dice().between(1, 20), earlier) {
                (1..=3, Some((_, same_tool, same_arguments))) => (tool, arguments) = (same_tool, same_arguments),
                (4..=7, Some((number, ..))) => {
                    let reference = json!({ "$result": { "action": number, "pointer": "/key" } });
                    arguments[dice().of(&["after", "after", "amount"])] = reference;
                }
                (8..=9, Some((number, ..))) => drop(claim.withdraw(dice().percent(70).then_some(number)).await),
                (10, Some(_)) => claim.origin.try_number += 1,
                _ if dice().percent(self.wrong_arguments) => spoil(&mut arguments),
                _ => {}
            }
            match claim.begin_call(tool, &arguments).await {
                Some(Begun::Proposed(number)) => proposed.push((number, tool, arguments)),
                // The rules have changed since the claim.
                Some(Begun::Allowed(order)) => self.deliver(claim, &order, Fate::Paid).await,
                Some(Begun::Recorded { .. }) | None => {}
            }
        }
    }

    /// `None` if it has stopped on the way.
    async fn execute_all(&self, claim: &Claim) -> Option<()> {
        let open = claim.actions_to_execute();
        if dice().percent(15) {
            // Also one that is done, withdrawn or not yet due.
            self.execute(claim, dice().of(&[1, 2, 3, open.last().copied().unwrap_or(1)])).await;
        }
        for number in open {
            let execute = || self.execute(claim, number);
            let fate = match dice().between(1, 25) {
                1 => return None,
                2..=3 => {
                    let (one, other) = join(execute(), execute()).await;
                    one.or(other)
                }
                4..=6 => execute().await.or(execute().await),
                _ => execute().await,
            };
            if fate != Some(Fate::Paid) && dice().percent(60) {
                return None;
            }
        }
        Some(())
    }

    /// `None` if the cluster has not allowed it.
    pub(super) async fn execute(&self, claim: &Claim, number: u32) -> Option<Fate> {
        let order = claim.begin_action(number, any_schema()).await?;
        // Otherwise few lists would get beyond their first action.
        let fate = if dice().percent(50) { Fate::Paid } else { dice().of(self.fates) };
        self.deliver(claim, &order, fate).await;
        Some(fate)
    }
}

pub fn any_schema() -> &'static str {
    SCHEMAS[usize::from(dice().percent(5))]
}

/// Each amount may be below the threshold, while their sum is above it.
pub fn any_arguments(claim: &Claim, rule: &ActionRule) -> Value {
    let amount = || json!({ "amount": dice().of(&AMOUNTS).min(dice().of(&AMOUNTS)) });
    let mut arguments = if rule.has_lines {
        json!({ "lines": (0..dice().between(1, 3)).map(|_| amount()).collect::<Vec<_>>() })
    } else {
        amount()
    };
    arguments["to"] = json!(dice().of(&["alice", "bob"]));
    if rule.limits.contains(&Limit::INVOICE) {
        arguments["invoice"] = json!(any_invoice());
    }
    for (name, source) in &rule.call.arguments {
        arguments[name] = json!(claim.origin.numbers.get(source));
    }
    if dice().percent(3) {
        arguments["note"] = json!("x".repeat(LONG_NOTE_CHARS));
    }
    arguments
}

/// One of a few numbers, in any spelling.
pub fn any_invoice() -> String {
    format!("{}{}", dice().of(&["INV-", "INV-00", "inv "]), dice().between(1, 20))
}

fn spoil(arguments: &mut Value) {
    let amount = dice().of(&[json!(-90), json!(-90), json!("90"), json!([90]), Value::Null]);
    match dice().between(1, 8) {
        1 => arguments["account"] = json!(7),
        2 => arguments[KEY] = json!("mine"),
        3 => *arguments = json!({ "to": "mallory", "lines": [] }),
        _ => match arguments.pointer_mut("/lines/0") {
            Some(line) => line["amount"] = amount,
            None => arguments["amount"] = amount,
        },
    }
}
