//! Shows a row of the journal with all its events, for the record of a run and for its story.

use agentprocess::Process;
use agentprocess::time::Timestamp;
use quorate_proto::WorkItemId;
use quorate_proto::views::{self, Completed, Escalated, EventKind as Kind, Origin, SentEvent};
use quorate_views::Raw;

use super::questions::for_auditors;
use super::run::data;
use super::run::event::{Event, JournalRow, Record, Started};
use super::run::head::Head;
use super::run::input_files;
use super::run::journal::Journal;
use super::steps::item::mode;
use super::steps::reports;
use super::tools;
use crate::store::Fatal;

/// The run whose changes are shown.
pub(super) struct Timeline<'a> {
    pub(super) head: &'a Head,
    pub(super) process: &'a Process,
    pub(super) journal: &'a Journal<'a>,
}

impl Timeline<'_> {
    pub(super) fn change(&self, revision: u64, row: &JournalRow) -> Result<views::Change, Fatal> {
        let write = row.write.as_ref();
        Ok(views::Change {
            revision,
            at: row.at.to_string(),
            by: row.by.clone(),
            request_id: write.map_or_default(|write| write.request.clone()),
            snapshot: write.and_then(|write| write.snapshot.clone()),
            from: write.and_then(|write| Origin::of(&write.client)),
            events: row.events.iter().map(|event| self.event(event.clone(), row.at)).collect::<Result<_, _>>()?,
        })
    }

    fn event(&self, event: Event, at: Timestamp) -> Result<views::Event, Fatal> {
        let of_run = |kind| views::Event::new(None, kind);
        let of_step = |step, kind| views::Event::new(step_id(self.process, step), kind);
        let text = |time: Timestamp| time.to_string();
        let completed =
            |record, by: &str| data::record(&record, by, at, self.journal).map(|record| Box::new(Completed { record }));
        Ok(match event {
            Event::Started(started) => of_run(Kind::Started(self.started(*started)?)),
            Event::Reached { step, due, fires, .. } => {
                of_step(step, Kind::Reached { due: due.map(text), fires: fires.map(text) })
            }
            Event::ItemOpened { step, assigned } => {
                of_step(step, Kind::WorkItemOpened { assigned_to: (&assigned).into() })
            }
            Event::Claimed { step, expires, .. } => of_step(step, Kind::Claimed { expires_at: text(expires) }),
            Event::Renewed { step, expires, progress } => {
                of_step(step, Kind::Renewed { expires_at: text(expires), progress })
            }
            Event::LeaseEnded { step } => of_step(step, Kind::LeaseEnded),
            Event::Refused { step, issues } => of_step(step, Kind::Refused { issues }),
            Event::Escalated { step, note, group, .. } => {
                of_step(step, Kind::Escalated(Box::new(Escalated { note, group, ..Escalated::default() })))
            }
            Event::Asked { step, to, question } => {
                of_step(step, Kind::Escalated(Box::new(for_auditors::question(to.name(), &question.0))))
            }
            Event::Answered { step, answer, rules } => {
                of_step(step, Kind::Answered(Box::new(for_auditors::answer(self.head, &answer.0, Some(&rules)))))
            }
            Event::EvaluationStarted { step, .. } => of_step(step, Kind::CheckStarted),
            Event::EvaluationEnded { step, .. } => of_step(step, Kind::CheckEnded),
            Event::CheckFailed { step, issues, verdict } => {
                of_step(step, Kind::CheckFailed { issues, check: Raw::stored(Some(&verdict)) })
            }
            Event::CheckEscalated(it) => {
                let work = completed(Record::Work(it.candidate), &it.by)?;
                let check = Raw::stored(Some(&it.verdict));
                of_step(it.step, Kind::CheckEscalated { issues: it.issues, check, group: it.group, work })
            }
            Event::Returned { step, note, .. } => of_step(step, Kind::Returned { note }),
            Event::Completed { step, by, record, .. } => of_step(step, Kind::Completed(completed(record, &by)?)),
            Event::Passed { step } => of_step(step, Kind::Passed),
            Event::Joined { entry, .. } => of_step(entry, Kind::Joined),
            Event::Rewound { steps } => of_run(Kind::Rewound { steps: self.step_ids(steps) }),
            Event::ApprovalsVoided { steps, branches } => {
                let branches = self.step_ids(branches.into_iter().map(|(_, entry)| entry));
                of_run(Kind::ApprovalsVoided { steps: self.step_ids(steps), branches })
            }
            Event::EventHeld { name, data, .. } => of_run(Kind::EventHeld(SentEvent { name, data })),
            Event::Overdue { step } => of_step(step, Kind::Overdue),
            Event::Ended { outcome: Some(outcome), note, .. } => of_run(Kind::Ended { outcome, note }),
            Event::Ended { outcome: None, note, .. } => of_run(Kind::Cancelled { note }),
            Event::HoldSet { reason } => of_run(Kind::HoldSet { reason }),
            Event::HoldReleased { reason } => of_run(Kind::HoldReleased { reason }),
            Event::Reassigned { step, from, to, reason } => {
                of_step(step, Kind::Reassigned { assigned_before: (&from).into(), assigned_to: (&to).into(), reason })
            }
            Event::StopRequested { reason } => of_run(Kind::StopRequested { reason }),
            Event::StopDeclined { reason } => of_run(Kind::StopDeclined { reason }),
            Event::Restored { summary, undone } => of_run(Kind::Restored { summary, undone }),
            Event::Confirmed { note } => of_run(Kind::Confirmed { note }),
            Event::ReaderRemoved { reader, reason } => {
                of_run(Kind::ReaderRemoved { reader: reader.to_string(), reason })
            }
            Event::GivenBack { step, note } => of_step(step, Kind::GivenBack { note }),
            Event::ClaimEnded { step, holder, reason } => of_step(step, Kind::ClaimEnded { holder, reason }),
            Event::Paused { step, until } => of_step(step, Kind::Paused { until: text(until) }),
            Event::PauseEnded { step } => of_step(step, Kind::PauseEnded),
            Event::Reported { step, report } => of_step(step, Kind::Reported { report: reports::view(report) }),
            Event::Blocked { step, lacking } => of_step(step, Kind::Blocked { lacking }),
            Event::RuleHeld { step, rule } => of_step(step, Kind::RuleHeld { rule: Raw::stored(Some(&rule)) }),
            Event::Commented(comment) => of_run(Kind::Commented(Box::new(views::Comment {
                text: comment.text,
                to: comment.question.as_ref().map(|question| question.to.name().to_owned()),
                item: comment
                    .question
                    .map(|question| WorkItemId { run: self.head.run, number: question.item }.to_string()),
                file: comment.file.map(input_files::view),
            }))),
            Event::OneOfSeveral { step, count } => of_step(step, Kind::OneOfSeveral { count: count.into() }),
            Event::VerdictHidden { step } => of_step(step, Kind::VerdictHidden),
            Event::SampleEnded { step } => of_step(step, Kind::SampleEnded),
            Event::Tool { step, event } => of_step(step, tools::timeline::kind(*event)),
        })
    }

    fn started(&self, Started { process, version, hash, inputs, .. }: Started) -> Result<views::Started, Fatal> {
        let input_files = input_files::views(self.journal)?;
        Ok(views::Started { process, version, hash, mode: mode(self.head).to_owned(), inputs, input_files })
    }

    fn step_ids(&self, steps: impl IntoIterator<Item = u32>) -> Vec<String> {
        steps.into_iter().filter_map(|step| step_id(self.process, step)).map(str::to_owned).collect()
    }
}

pub(super) fn step_id(process: &Process, step: u32) -> Option<&str> {
    process.steps.get(step as usize).map(|step| step.id.as_str())
}
