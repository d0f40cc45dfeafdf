//! A backtest of an unchanged agent accepts and refuses what production does.

use agentprocess::Document;
use agentprocess::json::parse;
use quorate_model::bindings::{self, BindingsFile, Context};
use quorate_proto::shard::Submission;
use quorate_proto::tools::{CallOutcome, ToolCall, Try};
use quorate_statemachine::shard::backtest::trial::{Draft, Trial, TrialCall};
use quorate_statemachine::shard::rows::Definition;
use serde_json::{Value, json};

use crate::swarm::order::Order;
use crate::swarm::policy::{ASSESS, Policy};
use crate::swarm::way::TOOLS;

const DEPTH_MAX: usize = 20;

/// For the first proposal of a run. `data` is that of its claim, and `route` is the shortest one that production has accepted.
pub fn check(policy: &Policy, run: &str, data: &Value, orders: &[Order], route: &str) {
    let draft = draft(policy);
    let mut trial = Trial::new(&draft, run.parse().expect("the id of a run"), &exact(data), &[]).expect("a trial");
    let mut previous = None;
    for order in orders {
        let arguments = exact(&order.arguments(previous)).as_object().cloned().expect("an object");
        let call = ToolCall { tool: TOOLS[0].to_owned(), arguments, hashed: [].into() };
        let begun = trial.begin_call(&call, Try { number: 1, is_program: false }, CallOutcome::Done);
        let Ok(TrialCall::Proposed(action)) = begun else {
            violated!("a backtest of {run} does not propose {order:?}")
        };
        previous = Some(action);
    }
    let is_accepted = |route: &&str| {
        let submission = Submission {
            output: exact(&json!({ "n": 1 })).as_object().cloned(),
            evidence: None,
            summary: Some("done".to_owned()),
            next: Some((*route).to_owned()),
            reason: Some("it fits".to_owned()),
        };
        trial.submit(&submission).expect("a verdict").is_none()
    };
    let shortest = policy.routes().into_iter().map(|(route, _)| route).find(is_accepted);
    require!(shortest == Some(route), "{run} takes the route {route}, but its backtest {shortest:?}: {orders:?}");
}

fn draft(policy: &Policy) -> Draft {
    let Document { process, body, .. } = Document::read(policy.source().as_bytes()).expect("a valid process");
    let context = Context {
        process: &process,
        older: &[],
        is_offline: true,
        present: &BindingsFile::default(),
        needs_roles: false,
        is_unattended: false,
        check_group: &|_| Ok(()),
        check_secret: &|_| Ok(()),
    };
    let (file, _) = bindings::read(policy.bindings().to_string().as_bytes(), &context).expect("valid bindings");
    Draft::new(Definition { process, body }, file.bindings.rules.controls, ASSESS).expect("a step for agents")
}

fn exact(value: &Value) -> agentprocess::json::Value {
    parse(value.to_string().as_bytes(), DEPTH_MAX).expect("JSON")
}
