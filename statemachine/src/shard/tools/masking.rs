//! Masks the [secrets](crate::shard::actions::secrets) of a run's calls in what people read.
//!
//! Each change with a secret argument gets a row that says where it is. So a later change of the bindings neither uncovers it, nor
//! alters a line of a signed export.
//!
//! Arguments are masked by their place, and never by their value: otherwise an agent could hide a payee by also using it as a password.
//! For the same reason, run data stays as it is. Only free texts, such as results and notes, lose each echo of a secret.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::Range;

use agentprocess::json::{Object, Value};
use quorate_proto::condition::at;
use quorate_proto::views::{CallEvent, Correction, Event, EventKind, Reason, SentEvent};
use quorate_proto::{RunId, codec};
use quorate_views::actions::{Action, Actions};
use quorate_views::claim::Extensions;
use quorate_views::pending_call::PendingCallInputs;
use quorate_views::record::Record;
use quorate_views::run::Data;
use quorate_views::work_item::Handoff;
use serde::{Deserialize, Serialize};

use crate::key_bytes::range;
use crate::shard::actions::secrets::{MASK, overlaps, replace_below};
use crate::shard::storage::keys::{Key, Tag};
use crate::store::{Fatal, Read};

/// Minimum length of a secret whose echoes are masked. A shorter one would mask unrelated words.
const ECHO_CHARS_MIN: usize = 4;
/// Results and messages cut long values. So this much of a secret's start counts as an echo.
const ECHO_START_BYTES: usize = 24;
/// The echoes of so many different secrets of a run are masked.
const ECHOES_MAX: usize = 1000;

/// The fields that can repeat a secret. Each name counts in all views that have it. No view declares the last two.
const FREE_TEXTS: [&str; 9] = [
    CallEvent::RESULT,
    CallEvent::REASON,
    Actions::REASONS,
    Record::NOTE,
    Record::SUMMARY,
    Handoff::PROGRESS,
    Handoff::ISSUES,
    "why",
    "violations",
];
/// The fields whose keys users choose.
const USER_DATA: [&str; 7] = [
    CallEvent::ARGUMENTS,
    CallEvent::RULE,
    CallEvent::HASHED,
    Extensions::TOOLS,
    EventKind::DEFINITION,
    Actions::DEFINITIONS,
    Action::SHOW,
];

/// The secrets in the calls of one change. In the first change of a run, they are those in the inputs of a pending call.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecretsRow {
    /// The pointers of secret arguments, by tool.
    pub(crate) pointers: BTreeMap<String, Vec<String>>,
    pub(crate) texts: Vec<String>,
    /// The definition of a pending call's tool comes with its proposal. Until then, all its arguments count as secret.
    pub(crate) is_provisional: bool,
}

impl SecretsRow {
    pub(crate) fn add(&mut self, tool: &str, arguments: &Value, pointers: &[String]) {
        for pointer in pointers {
            self.pointers.entry(tool.to_owned()).or_default().push(pointer.clone());
            if let Some(value) = at(arguments, pointer) {
                self.add_texts(value);
            }
        }
    }

    fn add_texts(&mut self, value: &Value) {
        let text = match value {
            Value::Object(fields) => return fields.iter().for_each(|(_, field)| self.add_texts(field)),
            Value::Array(items) => return items.iter().for_each(|item| self.add_texts(item)),
            Value::String(text) => text.as_str(),
            Value::Number(number) => number.as_str(),
            Value::Null | Value::Bool(_) => return,
        };
        if text.chars().count() >= ECHO_CHARS_MIN && self.texts.len() < ECHOES_MAX {
            self.texts.push(text.to_owned());
        }
    }
}

/// The tool and the arguments, if these are the inputs of a pending call.
pub fn pending_call(inputs: &Object) -> Option<(&str, &Object)> {
    inputs.get(PendingCallInputs::DIGEST)?;
    inputs.get(PendingCallInputs::TOOL)?.as_str().zip(inputs.get(PendingCallInputs::ARGUMENTS)?.as_object())
}

/// The secrets of one run, each with the revision that has brought it.
#[derive(Default)]
pub struct Secrets {
    /// The pointers of secret arguments by tool, each with the revision that recorded it.
    pointers: BTreeMap<String, BTreeMap<String, u64>>,
    echoes: BTreeMap<String, u64>,
    /// The inputs of a pending call have its arguments, and its outputs have the tool's answer.
    is_held: bool,
}

impl Secrets {
    pub fn of_run(store: &dyn Read, run: RunId) -> Result<Self, Fatal> {
        Self::from_rows(store, range(Tag::CallSecrets.prefix().run(run), None))
    }

    /// Reads only the secrets that [`Self::hide_in_inputs`] needs.
    pub(crate) fn of_inputs(store: &dyn Read, run: RunId) -> Result<Self, Fatal> {
        let key = |revision| Key::CallSecrets { run, revision }.encode();
        Self::from_rows(store, key(1)..key(2))
    }

    fn from_rows(store: &dyn Read, keys: Range<Vec<u8>>) -> Result<Self, Fatal> {
        let mut secrets = Self::default();
        let mut count = 0;
        for (key, row) in store.scan(keys, false, usize::MAX)? {
            let Some(Key::CallSecrets { revision, .. }) = Key::decode(&key) else {
                return Err(Fatal("a row of secrets without a key of one".to_owned()));
            };
            let row: SecretsRow = codec::decode(&row)?;
            secrets.is_held |= revision == 1;
            for (tool, pointers) in row.pointers {
                let known = secrets.pointers.entry(tool).or_default();
                for pointer in pointers {
                    known.entry(pointer).or_insert(revision);
                }
            }
            for text in row.texts {
                if count < ECHOES_MAX && !secrets.echoes.contains_key(&text) {
                    count += 1;
                    for spelling in spellings(text) {
                        secrets.echoes.entry(spelling).or_insert(revision);
                    }
                }
            }
        }
        Ok(secrets)
    }

    /// Drops this tool's pointers, for a view that masks its arguments by its rule alone.
    #[must_use]
    pub(crate) fn except_arguments_of(mut self, tool: Option<&str>) -> Self {
        if let Some(pointers) = tool.and_then(|tool| self.pointers.get_mut(tool)) {
            pointers.clear();
        }
        self
    }

    /// Masks the secrets in any view of the run or its calls. An object whose `arguments` are masked gets their pointers in `secrets`.
    pub fn hide(&self, view: &mut Object) {
        self.hide_until(u64::MAX, view);
    }

    /// Masks only the secrets recorded up to a revision, so that the result never changes.
    pub fn hide_until(&self, revision: u64, view: &mut Object) {
        if self.pointers.is_empty() {
            return;
        }
        let masked = self.hide_arguments(revision, view);
        if !masked.is_empty() {
            view.set(CallEvent::SECRETS, masked);
        }
        let is_about_secret = self.is_about_secret(revision, view);
        let is_event_data = view.get(Event::WHAT).is_some();
        for (name, value) in view.iter_mut() {
            match (name, value) {
                (Reason::VALUE | Correction::FROM | Correction::TO, value) if is_about_secret => *value = MASK.into(),
                (Reason::TEXT, value) if is_about_secret => self.hide_echoes(revision, value),
                (Data::INPUTS, Value::Object(inputs)) => self.hide_in_inputs(inputs),
                (Data::STEPS, Value::Object(steps)) => {
                    steps.iter_mut().for_each(|(_, step)| self.hide_in(revision, step));
                }
                (Record::OUTPUT, value) if self.is_held => self.hide_echoes(revision, value),
                (SentEvent::DATA, _) if is_event_data => {}
                (Record::OUTPUT, _) => {}
                (name, value) if FREE_TEXTS.contains(&name) => self.hide_echoes(revision, value),
                (name, value) if !USER_DATA.contains(&name) => self.hide_in(revision, value),
                _ => {}
            }
        }
    }

    pub fn hide_in(&self, revision: u64, value: &mut Value) {
        if let Value::Object(fields) = value {
            self.hide_until(revision, fields);
        } else if let Value::Array(items) = value {
            for item in items {
                self.hide_in(revision, item);
            }
        }
    }

    pub(crate) fn hide_in_inputs(&self, inputs: &mut Object) {
        self.hide_arguments(1, inputs);
    }

    pub(crate) fn without_echoes(&self, text: &str) -> String {
        mask_echoes(text, self.echoes.keys())
    }

    fn of_tool(&self, fields: &Object) -> Option<&BTreeMap<String, u64>> {
        self.pointers.get(fields.get(CallEvent::TOOL)?.as_str()?)
    }

    /// Returns the pointers that it has masked.
    fn hide_arguments(&self, revision: u64, call: &mut Object) -> Vec<Value> {
        let Some(pointers) = self.of_tool(call) else { return Vec::new() };
        let Some(arguments) = call.get_mut(CallEvent::ARGUMENTS) else { return Vec::new() };
        let mut masked = Vec::new();
        let mut is_secret = |pointer: &str| {
            let is_secret = pointers.get(pointer).is_some_and(|since| *since <= revision);
            masked.extend(is_secret.then(|| Value::from(pointer)));
            is_secret
        };
        replace_below(arguments, "", &mut is_secret, &MASK.into());
        masked
    }

    /// Whether a failed check, or a correction, is about a secret argument.
    fn is_about_secret(&self, revision: u64, fields: &Object) -> bool {
        let Some(pattern) = fields.get(Reason::POINTER).and_then(Value::as_str) else { return false };
        let mut pointers = self.of_tool(fields).into_iter().flatten();
        pointers.any(|(pointer, since)| *since <= revision && overlaps(pattern, pointer))
    }

    fn hide_echoes(&self, revision: u64, value: &mut Value) {
        match value {
            Value::String(text) => {
                let known = self.echoes.iter().filter(|(_, since)| **since <= revision);
                *text = mask_echoes(text, known.map(|(echo, _)| echo));
            }
            // The reason for an approval has typed parts beside its sentence.
            Value::Object(fields) if fields.get(Reason::TEXT).is_some() => {
                self.hide_until(revision, fields);
                if let Some(text) = fields.get_mut(Reason::TEXT) {
                    self.hide_echoes(revision, text);
                }
            }
            Value::Object(fields) => fields.iter_mut().for_each(|(_, field)| self.hide_echoes(revision, field)),
            Value::Array(items) => items.iter_mut().for_each(|item| self.hide_echoes(revision, item)),
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }
}

/// Reads the secrets of each run in a list once.
#[derive(Default)]
pub(crate) struct SecretsByRun(BTreeMap<RunId, Secrets>);

impl SecretsByRun {
    pub(crate) fn get(&mut self, store: &dyn Read, run: RunId) -> Result<&Secrets, Fatal> {
        Ok(match self.0.entry(run) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(unknown) => unknown.insert(Secrets::of_run(store, run)?),
        })
    }
}

/// A text as it is, in JSON, in JSON with only ASCII, and in such JSON inside of JSON.
pub fn spellings(text: String) -> [String; 5] {
    let escape = |text: &str| {
        let quoted = Value::from(text).to_string();
        quoted[1..quoted.len() - 1].to_owned()
    };
    let json = escape(&text);
    let as_ascii = |unit: u16| match u8::try_from(unit) {
        Ok(byte) if byte.is_ascii() => char::from(byte).to_string(),
        Ok(_) | Err(_) => format!("\\u{unit:04x}"),
    };
    let ascii: String = json.encode_utf16().map(as_ascii).collect();
    [escape(&json), escape(&ascii), json, ascii, text]
}

pub fn mask_echoes<'a>(text: &str, secrets: impl Iterator<Item = &'a String>) -> String {
    let mut echoes = Vec::new();
    for secret in secrets {
        let head = &secret[..secret.floor_char_boundary(ECHO_START_BYTES)];
        let mut end = 0;
        while let Some(offset) = text[end..].find(head) {
            let start = end + offset;
            let common = text[start..].bytes().zip(secret.bytes()).take_while(|(one, other)| one == other).count();
            end = text.floor_char_boundary(start + common);
            echoes.push((start, end));
        }
    }
    echoes.sort_unstable();
    let mut masked = String::new();
    let mut copied = 0;
    for (start, end) in echoes {
        if start >= copied {
            masked.push_str(&text[copied..start]);
            masked.push_str(MASK);
        }
        copied = copied.max(end);
    }
    masked + &text[copied..]
}
