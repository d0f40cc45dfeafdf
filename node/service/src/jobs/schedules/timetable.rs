//! The next time of each schedule. It is not stored, so a release with new rules for a time zone uses them at once.

use std::collections::BTreeMap;

use agentprocess::time::{Span, Timestamp};
use quorate_model::schedule::check;
use quorate_statemachine::catalog::schedules::{self, ScheduleRow};
use quorate_statemachine::store::{Fatal, Read};

const LATE_AFTER: Span = Span(60_000);

#[derive(Clone, Copy, Debug)]
pub(crate) enum State {
    Active,
    Paused,
    Late,
    Refused,
}

impl State {
    /// The names of the states, in the order of the variants.
    pub(super) const NAMES: [&'static str; 4] = ["active", "paused", "late", "refused"];

    pub(crate) fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }
}

pub(crate) struct PlannedSchedule {
    pub(crate) row: ScheduleRow,
    next: Option<Timestamp>,
}

impl PlannedSchedule {
    pub(crate) fn new(row: ScheduleRow) -> Self {
        // A zone that only another release knows counts as due, so that the log and the alert report it.
        let next = check(&row.cron, &row.zone).map_or(Some(row.cursor), |times| times.next(row.cursor));
        Self { next: next.filter(|_| !row.is_paused), row }
    }

    pub(super) fn is_due(&self, now: Timestamp) -> bool {
        self.row.pending.is_some() || self.next.is_some_and(|next| next <= now)
    }

    pub(crate) fn state(&self, now: Timestamp) -> State {
        if self.row.is_paused {
            State::Paused
        } else if self.row.pending.or(self.next).is_some_and(|time| time.plus(LATE_AFTER) < now) {
            State::Late
        } else if self.row.was_refused {
            State::Refused
        } else {
            State::Active
        }
    }
}

#[derive(Default)]
pub(super) struct Timetable {
    revision: u64,
    schedules: Vec<PlannedSchedule>,
}

impl Timetable {
    /// Computes times only for the schedules that have changed.
    pub(super) fn refresh(&mut self, catalog: &dyn Read) -> Result<(), Fatal> {
        let revision = schedules::revision(catalog)?;
        if revision != self.revision {
            let known: BTreeMap<_, _> = self.all().map(|planned| (planned.row.revision, planned.next)).collect();
            let plan = |row: ScheduleRow| match known.get(&row.revision) {
                Some(next) => PlannedSchedule { row, next: *next },
                None => PlannedSchedule::new(row),
            };
            *self = Self { revision, schedules: schedules::all(catalog)?.into_iter().map(plan).collect() };
        }
        Ok(())
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &PlannedSchedule> {
        self.schedules.iter()
    }
}
