//! Reads the inputs from which a list takes the name and the numbers of a run.
//!
//! Large inputs are mostly lists and objects, which no row shows, and parsing them would be most of a list's cost. The journal has the
//! inputs as compact JSON. So this module cuts that text into its members, and parses only the wanted ones. Of
//! `{"title":"A","rows":[…],"amount":7,"more":[…]}`, it parses `title` and `amount`, skips `rows`, and never looks at `more`.

use agentprocess::json::{self, Object, Value};
use agentprocess::time::Timestamp;
use agentprocess::{FieldType, Process};
use quorate_proto::{RunId, codec};
use serde::Deserialize;

use crate::shard::run::event::WriteInfo;
use crate::shard::run::head::Assigned;
use crate::shard::storage::keys::Key;
use crate::store::{Fatal, Read};

/// The stored form of a run's first [journal row](crate::shard::run::event::JournalRow), up to the inputs.
#[derive(Deserialize)]
struct FirstRow {
    _at: Timestamp,
    _by: String,
    _write: Option<WriteInfo>,
    _event_count: usize,
    event: FirstEvent,
}

#[derive(Deserialize)]
enum FirstEvent {
    Started {
        _org: String,
        _process: String,
        _version: u32,
        _hash: String,
        _test: bool,
        _by: String,
        _initiator: Option<Assigned>,
        inputs: String,
    },
}

/// Returns the inputs of a run that are neither lists nor objects. None of them has a secret of a pending call.
pub(crate) fn scalar_inputs(store: &dyn Read, process: &Process, run: RunId) -> Result<Object, Fatal> {
    let damaged = || Fatal(format!("run {run}: the journal does not begin with its inputs"));
    let row = store.get(&Key::Journal { run, revision: 1 }.encode())?.ok_or_else(damaged)?;
    let FirstEvent::Started { inputs, .. } = codec::decode_first::<FirstRow>(&row)?.event;
    let fields = process.inputs.declared.iter();
    let fields = fields.filter(|field| !matches!(field.schema.kind, FieldType::List | FieldType::Object));
    let keys: Vec<_> = fields.map(|field| Value::from(field.name.as_str()).to_string()).collect();
    let wanted = members(&inputs).filter(|member| keys.iter().any(|key| member.starts_with(key)));
    let text = format!("{{{}}}", wanted.take(keys.len()).collect::<Vec<_>>().join(","));
    if let Ok(Value::Object(scalars)) = json::parse(text.as_bytes(), json::DEPTH_MAX) {
        Ok(scalars)
    } else {
        Err(damaged())
    }
}

/// Cuts a compact JSON object into texts such as `"amount":7`.
fn members(object: &str) -> impl Iterator<Item = &str> {
    let mut rest = object.strip_prefix('{').unwrap_or_default();
    std::iter::from_fn(move || {
        let (member, after) = rest.split_at_checked(member_length(rest.as_bytes())?)?;
        rest = after.get(1..)?;
        Some(member)
    })
}

/// Returns the number of bytes before the comma or brace that ends the first member.
fn member_length(text: &[u8]) -> Option<usize> {
    let mut position = 0;
    let mut depth = 0_usize;
    let mut is_in_string = false;
    while position < text.len() {
        match text[position] {
            b'\\' => position += 1,
            b'"' => is_in_string = !is_in_string,
            _ if is_in_string => {}
            b',' | b'}' if depth == 0 => return Some(position),
            b'[' | b'{' => depth += 1,
            b']' | b'}' => depth = depth.checked_sub(1)?,
            _ => {}
        }
        position += 1;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_commas_of_the_outer_object_end_a_member() {
        let expected = [r#""a,\"}":"é\\""#, r#""b":[{"c":"]","d":[1,2]},{}]"#, r#""e":null"#];
        assert_eq!(members(&format!("{{{}}}", expected.join(","))).collect::<Vec<_>>(), expected);
    }
}
