//! The page of an approval, as a client reads it.

use quorate_proto::WorkItemId;
use quorate_proto::actions::ActionsOf;
use serde_json::{Value, json};

use super::books::Moment;
use super::payment::{PIN, reference_of};
use crate::clients::caller;
use crate::clients::payments::shown::to_json;
use crate::dice::dice;
use crate::report;
use crate::world::world;

pub struct Page {
    pub reader: &'static str,
    pub item: &'static Value,
    pub asked: Moment,
    /// The answer of the query behind the page.
    pub content: Value,
}

impl Page {
    pub async fn read(reader: &'static str, item: &'static Value) -> Option<Self> {
        let WorkItemId { run, number } = item["id"].as_str()?.parse().ok()?;
        let of = ActionsOf { run, item: Some(number) };
        let asked = Moment::now();
        let node = dice().any(&world().nodes())?;
        let answer = node.ask(|node| async move { node.api.stored_actions(&caller(reader), of).await }).await;
        let content = to_json(answer.ok()?.ok()?);
        report::note(format_args!("{reader} reads about {run}: {}", content["limits"]));
        Some(Self { reader, item, asked, content })
    }

    pub fn approval(&self) -> &'static str {
        self.item["stepId"].as_str().expect("the step of a work item")
    }

    /// What the limits know.
    pub fn findings(&self) -> &[Value] {
        self.list("limits")
    }

    /// Whether an amendment sends the run back to an earlier approval.
    pub fn goes_back(&self) -> bool {
        !self.list("returnsTo").is_empty()
    }

    pub fn numbers(&self) -> Vec<u32> {
        self.list("actions").iter().filter_map(|action| action["action"].as_u64()?.try_into().ok()).collect()
    }

    /// The arguments that the bank should get, in their order.
    pub fn orders(&self) -> Vec<Value> {
        self.list("actions").iter().map(|action| self.order(action["arguments"].clone())).collect()
    }

    fn order(&self, mut arguments: Value) -> Value {
        let needed = &arguments["follows"]["$result"]["action"];
        if let Some(earlier) = self.list("actions").iter().find(|action| action["action"] == *needed) {
            arguments["follows"] = reference_of(&earlier["arguments"]);
        }
        if arguments["pin"] == "[secret]" {
            arguments["pin"] = json!(PIN);
        }
        arguments
    }

    fn list(&self, name: &str) -> &[Value] {
        self.content[name].as_array().map_or(&[], Vec::as_slice)
    }
}
