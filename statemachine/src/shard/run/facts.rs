//! What rules read of a run: its data, its approvals, and its rows.

use agentprocess::json::{Object, Value};
use agentprocess::{DataPath, Process, StepIndex};
use quorate_proto::codec;
use quorate_proto::condition::split_path;
use serde::de::DeserializeOwned;

use super::change::{Change, WriteBatch};
use super::data;
use super::event::{Event, Record};
use super::head::Head;
use super::journal::Journal;
use crate::gates::following;
use crate::key_bytes::Part;
use crate::shard::storage::keys::ShardKey;
use crate::shard::storage::read;
use crate::store::{Fatal, Read};

#[derive(Clone, Copy)]
pub(crate) struct Facts<'a> {
    pub(crate) process: &'a Process,
    pub(crate) head: &'a Head,
    pub(crate) journal: &'a Journal<'a>,
    /// Work that is being submitted.
    pub(crate) submitted: Option<(StepIndex, &'a Object)>,
    /// The rows that the present change has written so far.
    written: Option<&'a WriteBatch>,
}

impl<'a> Facts<'a> {
    pub(crate) fn of(change: &'a Change<'a>) -> Self {
        Self { written: Some(&change.rows), ..Self::stored(change.process(), &change.head, &change.journal) }
    }

    pub(crate) fn stored(process: &'a Process, head: &'a Head, journal: &'a Journal<'a>) -> Self {
        Self { process, head, journal, submitted: None, written: None }
    }

    pub(crate) fn with_work(self, step: StepIndex, output: &'a Object) -> Self {
        Self { submitted: Some((step, output)), ..self }
    }

    pub(crate) fn store(self) -> &'a dyn Read {
        self.journal.store
    }

    pub(crate) fn written(self, key: &ShardKey<impl Part>) -> Option<&'a [u8]> {
        self.written?.get(key)
    }

    pub(crate) fn row<T: DeserializeOwned>(self, key: &ShardKey<impl Part>) -> Result<Option<T>, Fatal> {
        match self.written(key) {
            Some(bytes) => Ok(Some(codec::decode(bytes)?)),
            None => read::row(self.store(), key),
        }
    }

    /// Whether the step has a current record, or is being submitted.
    pub(crate) fn is_done(self, step: StepIndex) -> bool {
        self.head.steps[step].current.is_some() || self.submitted.is_some_and(|(own, _)| own == step)
    }

    pub(crate) fn value(self, path: &str) -> Result<Option<Value>, Fatal> {
        self.with_value(path, |value| value.map(Value::to_owned))
    }

    pub(super) fn with_value<T>(self, path: &str, read: impl FnOnce(Option<&Value>) -> T) -> Result<T, Fatal> {
        let Some((step, field)) = split_path(path) else { return Ok(read(None)) };
        let path = match (step.map(|id| self.process.step_index(id)), self.submitted) {
            (None, _) => DataPath::Input(field.to_owned()),
            (Some(None), _) => return Ok(read(None)),
            (Some(Some(step)), Some((own, output))) if step == own => return Ok(read(output.get(field))),
            (Some(Some(step)), _) => DataPath::Output { step, field: field.to_owned() },
        };
        data::with_value(self.head, self.journal, &path, read)
    }

    /// An approval counts until a rejection rewinds it, or a step before it is done again.
    pub(crate) fn counts(self, step: StepIndex) -> Result<bool, Fatal> {
        let Some(given) = self.head.steps[step].current else { return Ok(false) };
        let is_approved =
            |event: &Event, _| Some(matches!(event, Event::Completed { record: Record::Approved { .. }, .. }));
        if !self.journal.find(given.at, is_approved)? {
            return Ok(false);
        }
        let later = self.head.steps.iter().enumerate().filter(|(other, state)| {
            let last = state.current.as_ref().or(state.history.last());
            !self.process.steps[*other].is_parallel()
                && (state.is_open() || last.is_some_and(|last| last.order > given.order))
        });
        Ok(!following(self.process, later.map(|(other, _)| other), None).contains(&step))
    }
}
