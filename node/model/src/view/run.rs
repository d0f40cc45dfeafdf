//! A run with its steps and open work items.

use std::collections::BTreeMap;

use agentprocess::json::Value;
use quorate_proto::question::Offer;
use quorate_proto::released_texts::without_allowed;
use quorate_views::View;
use quorate_views::run::{Run, RunAnswer, Step};
use quorate_views::work_item::WorkItem;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

use super::{InputFiles, Record, RunData, exact};

/// A [`RunAnswer`] for people. The text of each work item is as its author wrote it. Show what it allows from
/// [`Allowed`](super::allowed::Allowed).
#[derive(Clone, Debug)]
pub struct RunView {
    pub run: Run,
    pub data: RunData,
    /// The steps, in the order of the process.
    pub steps: Vec<Step>,
    pub work_items: Vec<WorkItem>,
    /// The run's input files. No tool returns them, so pages add them.
    pub input_files: InputFiles,
}

impl<'de> Deserialize<'de> for RunView {
    fn deserialize<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        Self::read(&exact(json)?).map_err(D::Error::custom)
    }
}

impl RunView {
    /// The error quotes no value, since it goes to the log.
    pub fn read(answer: &Value) -> serde_json::Result<Self> {
        let RunAnswer { run, data, steps, work_items, .. } =
            RunAnswer::from_json(answer).map_err(serde_json::Error::custom)?;
        let data = RunData::read(data.json().and_then(Value::as_object).cloned().unwrap_or_default())?;
        let work_items = work_items.into_iter().map(with_text_of_author).collect();
        Ok(Self { run, data, steps, work_items, input_files: InputFiles::new() })
    }

    /// The signed URLs of the files that the run data and the open work items cite, by file id.
    pub fn file_urls(&self) -> BTreeMap<&str, &str> {
        let records = self.data.all_records().map(|(_, record)| record);
        let candidates = self.work_items.iter().filter_map(WorkItem::candidate);
        let cited = records.chain(candidates).flat_map(Record::evidence);
        let inputs = self.input_files.values().map(|file| (file.id.as_str(), file.url.as_str()));
        cited.filter_map(|item| Some((item.reference.as_str(), item.url.as_deref()?))).chain(inputs).collect()
    }

    pub fn work_item(&self, id: &str) -> Option<&WorkItem> {
        self.work_items.iter().find(|item| item.id == id)
    }
}

/// What the reader can answer. `offers` are those of the run's view. Without one, it is the decisions that the protocol lists.
pub fn offer_of(item: &WorkItem, offers: &BTreeMap<String, Offer>) -> Offer {
    offers
        .get(&item.id)
        .cloned()
        .unwrap_or_else(|| Offer { answers: item.decide.decisions.clone(), ..Offer::default() })
}

pub fn with_text_of_author(mut item: WorkItem) -> WorkItem {
    item.text.truncate(without_allowed(&item.text).len());
    item
}
