//! Tools that ask their caller for input before they answer.

use std::collections::BTreeMap;

use rmcp::model::{ClientCapabilities, ErrorData, InputRequiredResult};
use serde_json::{Value, json};

/// What each round of a tool asks for, by key.
type Rounds = &'static [&'static [(&'static str, Input)]];

#[derive(Clone, Copy)]
enum Input {
    Form,
    Sampling,
    Roots,
}

/// The answers of a client, and the state that it returns.
pub struct Answers {
    pub responses: BTreeMap<String, Value>,
    pub state: Option<String>,
    pub capabilities: ClientCapabilities,
}

const DIALOGS: [(&str, Rounds); 9] = [
    ("test_streaming_elicitation", &[&[("user_name", Input::Form)]]),
    ("test_input_required_result_elicitation", &[&[("user_name", Input::Form)]]),
    ("test_input_required_result_sampling", &[&[("capital_question", Input::Sampling)]]),
    ("test_input_required_result_list_roots", &[&[("client_roots", Input::Roots)]]),
    ("test_input_required_result_request_state", &[&[("confirm", Input::Form)]]),
    ("test_input_required_result_tampered_state", &[&[("confirm", Input::Form)]]),
    ("test_input_required_result_multi_round", &[&[("step1", Input::Form)], &[("step2", Input::Form)]]),
    ("test_input_required_result_multiple_inputs", &[&ALL]),
    ("test_input_required_result_capabilities", &[&ALL]),
];
const ALL: [(&str, Input); 3] =
    [("user_name", Input::Form), ("greeting", Input::Sampling), ("client_roots", Input::Roots)];
/// The prompt that asks for input.
pub const PROMPT: &str = "test_input_required_result_prompt";
const PROMPT_ROUNDS: Rounds = &[&[("user_context", Input::Form)]];

pub fn tools() -> impl Iterator<Item = &'static str> {
    DIALOGS.iter().map(|(name, _)| *name)
}

/// The next questions of a tool or prompt. `None` means that all are answered, or that it asks for nothing.
pub fn ask(name: &str, answers: &Answers) -> Result<Option<InputRequiredResult>, ErrorData> {
    let rounds = DIALOGS.iter().find(|(tool, _)| *tool == name).map(|(_, rounds)| *rounds);
    let Some(rounds) = rounds.or((name == PROMPT).then_some(PROMPT_ROUNDS)) else { return Ok(None) };
    // A server must sign the state. Here it is enough that only known texts are valid.
    let states = ["round-1", "round-2"];
    let round = match &answers.state {
        None => 0,
        Some(state) => states
            .iter()
            .position(|known| known == state)
            .ok_or_else(|| ErrorData::invalid_params("the request state is not valid", None))?,
    };
    let is_answered = rounds[round].iter().all(|(key, _)| answers.responses.get(*key).is_some_and(Value::is_object));
    let next = if is_answered { round + 1 } else { round };
    let Some(inputs) = rounds.get(next) else { return Ok(None) };
    let requests = inputs.iter().filter(|(_, input)| {
        name != "test_input_required_result_capabilities" || input.is_supported(&answers.capabilities)
    });
    let requests: BTreeMap<_, _> = requests.map(|(key, input)| (*key, input.request())).collect();
    let result = json!({ "resultType": "input_required", "inputRequests": requests, "requestState": states[next] });
    Ok(Some(serde_json::from_value(result).unwrap()))
}

impl Input {
    fn is_supported(self, client: &ClientCapabilities) -> bool {
        match self {
            Self::Form => client.elicitation.is_some(),
            Self::Sampling => client.sampling.is_some(),
            Self::Roots => client.roots.is_some(),
        }
    }

    fn request(self) -> Value {
        match self {
            Self::Form => {
                let schema = json!({ "type": "object", "properties": { "answer": { "type": "string" } } });
                json!({ "method": "elicitation/create", "params": { "mode": "form", "message": "Your answer?", "requestedSchema": schema } })
            }
            Self::Sampling => {
                let message = json!({ "role": "user", "content": { "type": "text", "text": "Say hello." } });
                json!({ "method": "sampling/createMessage", "params": { "messages": [message], "maxTokens": 10 } })
            }
            Self::Roots => json!({ "method": "roots/list", "params": {} }),
        }
    }
}
