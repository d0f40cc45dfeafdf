//! The entries of a run's story as HTML, the same on the decision page, on the run's page and on paper.

mod values;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicUsize;

use agentprocess::time::Timestamp;
use agentprocess::{Fields, Process};
use askama::Template;
use quorate_model::story::{self, Act, Actor, Fact, LineKind, Story};
use quorate_model::view::{RunView, Verdict};
use quorate_service::api::{FileInfos, Names};

use crate::prose;
use crate::time::{Clock, Moment};

use values::Evidence;
pub(crate) use values::{LabeledValue, size};

/// The label of an agent's text. A person who decides must not take a claim of an agent for a fact.
const BY_AGENT: &str = "in the agent’s words";

/// Shows the story and the data of one run.
pub(crate) struct Reader<'a> {
    pub(crate) view: &'a RunView,
    /// The run's process, or `None` if this node does not know it yet.
    pub(crate) process: Option<&'a Process>,
    pub(crate) clock: &'a Clock,
    pub(crate) files: &'a FileInfos,
    pub(crate) names: &'a Names,
    /// How many tables were shown. Each needs its own name for screen readers.
    pub(crate) tables: AtomicUsize,
}

/// The template shows all but the time, which pages place differently.
#[derive(Template)]
#[template(path = "entry.html")]
pub(crate) struct Entry {
    pub(crate) at: Moment,
    /// The entry's marker on the timeline: `agent`, `server`, `back`, or nothing for a person.
    pub(crate) mark: &'static str,
    step: Option<String>,
    act: String,
    by: Option<Actor>,
    is_superseded: bool,
    blocks: Vec<Block>,
    /// Folded away on the page of a decision.
    bookkeeping: Vec<(String, String)>,
}

/// A block of a timeline entry. In each variant, the label comes before the text.
enum Block {
    /// A report, as safe HTML.
    Report(String, String),
    Note(String, String),
    /// Short facts, side by side. The timeline shows bookkeeping only with its details.
    Lines {
        lines: Vec<(&'static str, String)>,
        is_bookkeeping: bool,
    },
    /// An action in the words of its rule.
    Action(String),
    Warning(&'static str, String),
    Hash(&'static str, String),
    Values(Vec<LabeledValue>),
    Caption(String),
    Evidence(Vec<Evidence>),
    Check(Verdict),
}

pub(crate) fn cited_files(story: &Story) -> BTreeSet<String> {
    let files = story.entries.iter().flat_map(story::Entry::evidence).filter(|item| item.is_file());
    files.map(|item| item.reference.clone()).collect()
}

impl Reader<'_> {
    pub(crate) fn moment(&self, time: &str) -> Option<Moment> {
        Timestamp::parse(time).map(|at| self.clock.exact(at))
    }

    /// Renders an entry for somebody who decides: with a short time, and with the run's bookkeeping folded away.
    pub(crate) fn brief(&self, told: &story::Entry) -> Entry {
        let mut entry = self.render(told, true);
        entry.bookkeeping.insert(0, ("Time".to_owned(), entry.at.text.clone()));
        entry.at = self.clock.moment(Timestamp::parse(&told.at).unwrap_or(Timestamp(0)));
        for block in &mut entry.blocks {
            if let Block::Report(label, _) = block {
                *label = format!("{label}, {BY_AGENT}");
            } else if let Block::Check(verdict) = block {
                entry
                    .bookkeeping
                    .extend(verdict.questions.iter().map(|it| (format!("“{}”", it.ask), it.answer_text())));
            }
        }
        let output = entry.blocks.iter().position(|block| matches!(block, Block::Values(_)));
        if let Some(position) = output.filter(|_| told.is_by_agent() && told.step.is_some()) {
            entry.blocks.insert(position, Block::Caption(format!("Output, {BY_AGENT}")));
        }
        entry
    }

    /// Renders an entry for the timeline: with its actions in plain words, and with the bookkeeping marked.
    pub(crate) fn entry(&self, told: &story::Entry) -> Entry {
        self.render(told, false)
    }

    /// Renders a person's decision with its actions and note, or only the warnings of another entry. `None` if it has neither.
    pub(crate) fn decision(&self, told: &story::Entry) -> Option<Entry> {
        let has_warning = told.facts.iter().any(|fact| matches!(fact, Fact::Warning { .. }));
        let mut entry = (told.act.is_decision() || has_warning).then(|| self.entry(told))?;
        entry.blocks.retain(|block| {
            matches!(block, Block::Warning(..))
                || (told.act.is_decision()
                    && matches!(block, Block::Note(..) | Block::Lines { is_bookkeeping: false, .. }))
        });
        entry.blocks.splice(0..0, told.decision_lines.iter().cloned().map(Block::Action));
        Some(entry)
    }

    fn render(&self, entry: &story::Entry, is_brief: bool) -> Entry {
        let step = self.process.and_then(|process| process.steps.get(process.step_index(entry.step.as_deref()?)?));
        let nothing = Fields::default();
        let declared = step.and_then(agentprocess::Step::work).map_or(&nothing, |work| &work.output);
        let mut blocks = Vec::new();
        let mut bookkeeping = Vec::new();
        for fact in &entry.facts {
            let block = match fact {
                Fact::Said { label, text } if entry.is_by_agent() => Block::Report(label.clone(), prose::report(text)),
                Fact::Said { label, text } => Block::Note(label.clone(), text.clone()),
                // The page of a decision shows the proposed actions in a section of their own.
                Fact::Line { label, text, kind: LineKind::Bookkeeping | LineKind::Proposal(_) } if is_brief => {
                    bookkeeping.push(((*label).to_owned(), text.clone()));
                    continue;
                }
                Fact::Line { label, text, kind } => {
                    let is_bookkeeping = !is_brief && !matches!(kind, LineKind::Main | LineKind::Proposal(None));
                    if is_bookkeeping && let LineKind::Proposal(Some(plain)) | LineKind::Execution(plain) = kind {
                        blocks.push(Block::Action(plain.clone()));
                    }
                    if let Some(Block::Lines { lines, is_bookkeeping: was_bookkeeping }) = blocks.last_mut()
                        && *was_bookkeeping == is_bookkeeping
                    {
                        lines.push((*label, text.clone()));
                        continue;
                    }
                    Block::Lines { lines: vec![(*label, text.clone())], is_bookkeeping }
                }
                Fact::Warning { label, text } => Block::Warning(label, text.clone()),
                Fact::Hash { label, hash } => Block::Hash(label, hash.clone()),
                Fact::Values(values) => Block::Values(self.data(declared, values)),
                Fact::Evidence(items) => Block::Evidence(self.evidence(items, entry.act.is_comment())),
                Fact::Check(verdict) => Block::Check(verdict.clone()),
            };
            blocks.push(block);
        }
        let is_setback = entry.act.is_unfinished_try() || matches!(entry.act, Act::Rejected | Act::Failed);
        Entry {
            at: self.clock.exact(Timestamp::parse(&entry.at).unwrap_or(Timestamp(0))),
            mark: match &entry.by {
                _ if is_setback => "back",
                Some(by) if by.is_agent => "agent",
                Some(_) => "",
                None => "server",
            },
            step: entry.step_title.clone(),
            act: entry.act_text(),
            by: entry.by.clone(),
            is_superseded: entry.is_superseded,
            blocks,
            bookkeeping,
        }
    }
}

impl Entry {
    /// Shows its images, and takes the content of its files from `texts`, by file id.
    pub(crate) fn with_previews(mut self, texts: &mut BTreeMap<String, String>) -> Self {
        for block in &mut self.blocks {
            let Block::Evidence(items) = block else { continue };
            for item in items {
                item.has_preview = true;
                item.text = texts.remove(&item.reference);
            }
        }
        self
    }
}
