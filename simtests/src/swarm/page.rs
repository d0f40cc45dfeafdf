//! The page of a work item, as one person reads it. She knows nothing else.

use quorate_model::admin::RecordedCall;
use quorate_proto::actions::ActionsOf;
use quorate_proto::{RunId, WorkItemId};
use quorate_service::operations::Inspector;
use serde_json::Value;

use super::calendar::HOUR_MS;
use super::limit::Limit;
use super::order::Order;
use super::policy::Policy;
use super::requests::operate;
use super::way::{self, Method, Route};
use crate::clients::payments::shown::to_json;

pub struct Page {
    pub reader: &'static str,
    /// As `get_run` has it.
    pub item: &'static Value,
    /// The answers that she may give.
    pub offer: Value,
    /// The calls that the page shows.
    pub content: Value,
}

/// An action on a page.
pub struct Action {
    pub number: u32,
    pub order: Order,
    pub fields: Value,
}

impl Page {
    /// `None` if the item has just changed, or if nothing is offered to her.
    pub async fn read(reader: &'static str, item: &'static Value) -> Option<Self> {
        let id = item["id"].as_str()?;
        let WorkItemId { run, number } = id.parse().ok()?;
        let view = operate(reader, move |node, caller, _| async move { Ok(node.api.find_run(&caller, run).await?) });
        let offer = serde_json::json!(view.await?.offers)[id].take();
        offer["answers"].get(0)?;
        let content = operate(reader, move |node, caller, _| async move {
            Ok(node.api.stored_actions(&caller, ActionsOf { run, item: Some(number) }).await?)
        });
        Some(Self { reader, item, offer, content: to_json(content.await?) })
    }

    pub fn id(&self) -> WorkItemId {
        self.item["id"].as_str().and_then(|id| id.parse().ok()).expect("the id of a work item")
    }

    pub fn step_id(&self) -> &'static str {
        self.item["stepId"].as_str().expect("the step of a work item")
    }

    /// The name of its step, which is the same on both routes.
    pub fn step(&self) -> &'static str {
        way::name_of(self.step_id())
    }

    /// `None` unless its step pays.
    pub fn method(&self) -> Option<Method> {
        Method::of_step(self.step_id())
    }

    pub fn route(&self) -> Route {
        Route::of_step(self.step_id())
    }

    /// How long it says that its approval is valid.
    pub fn valid_ms(&self) -> Option<i64> {
        let hours =
            self.content["actions"][0]["validFor"].as_str()?.strip_suffix('h').and_then(|it| it.parse::<i64>().ok());
        Some(hours.expect("a number of hours") * HOUR_MS)
    }

    pub fn note(&self) -> &'static str {
        self.item["escalation"]["note"].as_str().unwrap_or_default()
    }

    pub fn asks(&self, question: &str) -> bool {
        list(&self.offer["question"]).iter().any(|kind| kind == question)
    }

    pub fn is_about_restore(&self) -> bool {
        self.asks("restored_run") || self.asks("restored_step")
    }

    pub fn offers(&self, answer: &str) -> bool {
        list(&self.offer["answers"]).iter().any(|offered| offered == answer)
    }

    pub fn refuses(&self, answer: &str) -> bool {
        !self.offer["refused"][answer].is_null()
    }

    pub fn actions(&self) -> Vec<Action> {
        actions_in(&self.content["actions"])
    }

    pub fn orders(&self) -> Vec<Order> {
        self.actions().into_iter().map(|action| action.order).collect()
    }

    /// The orders that it shows as earlier in the run, and no longer proposed.
    pub fn earlier_orders(&self) -> Vec<Order> {
        actions_in(&self.content["made"]).into_iter().map(|action| action.order).collect()
    }

    /// What the limits know about the actions of an approval.
    pub fn findings(&self) -> &[Value] {
        list(&self.content["limits"])
    }

    /// Whether an amendment sends the run back to an earlier approval.
    pub fn goes_back(&self) -> bool {
        !list(&self.content["returnsTo"]).is_empty()
    }

    pub fn is_about_call(&self) -> bool {
        self.asks("unknown_call") || self.asks("failed_call")
    }

    /// An agent escalates a failed direct call itself, so no question names it.
    pub fn is_at_direct_call(&self) -> bool {
        self.method() == Some(Method::Card)
    }

    /// The calls of the run, as an owner sees them below a question that can concern them. Empty for other people.
    pub async fn calls(&self) -> Vec<RecordedCall> {
        if !self.is_about_call() && !self.is_at_direct_call() {
            return Vec::new();
        }
        recorded_calls(self.reader, self.id().run.to_string()).await
    }

    /// The actions of its step that the run's own page shows as still to be made.
    pub async fn unfinished_actions(&self) -> Vec<Action> {
        let mut actions = actions_of_run(self.reader, self.id().run).await;
        actions.retain(|action| Some(action.order.method) == self.method());
        actions
            .retain(|action| ["open", "expired", "failed", "unknown"].iter().any(|it| action.fields["state"] == *it));
        actions
    }
}

/// The actions on the run's own page.
pub async fn actions_of_run(reader: &'static str, run: RunId) -> Vec<Action> {
    let content = operate(reader, move |node, caller, _| async move {
        Ok(node.api.stored_actions(&caller, ActionsOf { run, item: None }).await?)
    });
    actions_in(&to_json(content.await.expect("she may read the run"))["actions"])
}

pub async fn recorded_calls(reader: &'static str, run: String) -> Vec<RecordedCall> {
    let calls = operate(reader, move |node, caller, _| async move {
        let inspector: Inspector = node.operations.allow(&caller).await?;
        node.operations.run_calls(&inspector, &run).await
    });
    calls.await.map_or_default(|found| found.calls)
}

pub fn order_in(call: &RecordedCall) -> Order {
    Order::read(&serde_json::from_str(call.arguments.get()).expect("JSON"))
}

/// The names of all events in the run's timeline.
pub async fn timeline(reader: &'static str, run: RunId) -> Vec<Value> {
    let journal =
        operate(reader, move |node, caller, _| async move { Ok(node.api.long_journal(&caller, run, None).await?) });
    let changes: Vec<_> = journal.await.expect("she may read the run").changes.into_iter().map(to_json).collect();
    changes.iter().flat_map(|change| list(&change["events"])).map(|event| event["what"].clone()).collect()
}

/// The limits that a note, or the reason of a wait, names.
pub fn limits_in(note: &str, policy: &Policy) -> Vec<Limit> {
    policy.limits.iter().copied().filter(|limit| names_limit(note, limit.name)).collect()
}

pub fn names_limit(note: &str, name: &str) -> bool {
    note.contains(&format!("The limit {name} "))
}

fn actions_in(actions: &Value) -> Vec<Action> {
    let read = |fields: &Value| Action {
        number: fields["action"].as_u64().and_then(|number| number.try_into().ok()).expect("the number of an action"),
        order: Order::read(&fields["arguments"]),
        fields: fields.clone(),
    };
    list(actions).iter().map(read).collect()
}

pub fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}
