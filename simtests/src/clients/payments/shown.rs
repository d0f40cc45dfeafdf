//! What an approver sees of a work item: its text, or the answer behind its page. She knows nothing else about the calls.

use quorate_model::view::Actions;
use quorate_proto::released_texts::HEADING;
use serde_json::{Deserializer, Value};

#[derive(Clone, Debug, Default)]
pub struct Shown {
    /// In their order.
    pub actions: Vec<Action>,
    /// Those of `tools` and `receipts`.
    calls: Vec<BoundCall>,
    /// If it names any tool, then it names all.
    limits_tools: bool,
}

#[derive(Clone, Debug)]
pub struct Action {
    pub number: u32,
    pub tool: String,
    pub arguments: Value,
}

#[derive(Clone, Debug)]
struct BoundCall {
    step: &'static str,
    /// `None` for a receipt.
    tool: Option<&'static str>,
    values: Value,
}

impl Shown {
    pub fn in_text(item: &'static Value) -> Self {
        let mut shown = Self::default();
        let Some((_, lines)) = item["text"].as_str().and_then(|text| text.split_once(HEADING)) else { return shown };
        for line in lines.lines() {
            let json = line.find('{').map_or("{}", |start| &line[start..]);
            let values = Deserializer::from_str(json).into_iter().next().and_then(Result::ok).expect("JSON in a text");
            match *line.split(' ').collect::<Vec<_>>() {
                ["Action", number, tool, ..] => {
                    let number = number.trim_end_matches(':').parse().expect("the number of an action");
                    shown.actions.push(Action { number, tool: tool.to_owned(), arguments: values });
                    shown.limits_tools = true;
                }
                [step, "may", "call", tool, ..] => {
                    shown.calls.push(BoundCall { step, tool: Some(tool), values });
                    shown.limits_tools = true;
                }
                [step, "gets", "a", "receipt", ..] => shown.calls.push(BoundCall { step, tool: None, values }),
                ["No", "action", ..] => shown.limits_tools = true,
                _ => {}
            }
        }
        shown
    }

    /// `None` if the answer had no room for the actions.
    pub fn on_page(item: &'static Value, page: Actions) -> Option<Self> {
        let actions = page.actions.into_iter().map(|action| Action {
            number: action.action,
            tool: action.tool,
            arguments: to_json(action.arguments),
        });
        page.too_large.is_none().then(|| Self { actions: actions.collect(), ..Self::in_text(item) })
    }

    /// For a call of `tools`, or for a receipt. An item that has opened without rules shows nothing, and allows all.
    pub fn allows(&self, step: &str, tool: Option<&str>, values: &Value) -> bool {
        let Some(call) = self.calls.iter().find(|call| call.step == step && call.tool == tool) else {
            return !self.limits_tools;
        };
        // A receipt may say less than was shown. A call without an argument may do more.
        let mut shown = call.values.as_object().into_iter().flatten();
        shown.all(|(name, value)| values.get(name).map_or(tool.is_none(), |given| given == value))
    }
}

pub fn to_json(fields: agentprocess::json::Object) -> Value {
    serde_json::from_str(&agentprocess::json::Value::from(fields).to_string()).expect("JSON")
}
