//! Counts what random calls cause. A change to the generator must not leave the property tests without anything to
//! check.

use std::collections::BTreeMap;

use quorate_statemachine::shard::event::{Event, JournalRow, Record};

use super::guarantees;
use super::ops::Driver;

/// How often each case occurred.
#[derive(Debug, Default)]
pub struct Coverage(BTreeMap<String, usize>);

impl Coverage {
    /// Counts the cases in a shard's journals.
    pub fn add(&mut self, driver: &Driver) {
        for (head, rows, process) in guarantees::read_state(&driver.world.store).runs {
            if head.test {
                self.count("a test run");
            }
            let mut joined = false;
            for event in rows.iter().flat_map(|row: &JournalRow| &row.events) {
                let kind = |step: &u32| process.steps[*step as usize].kind_name();
                match event {
                    Event::Reached { step, .. } => {
                        joined &= kind(step) != "parallel";
                        self.count(&format!("reached {}", kind(step)));
                    }
                    Event::Passed { step } => {
                        joined |= kind(step) == "parallel";
                        self.count(&format!("passed {}", kind(step)));
                    }
                    Event::Rewound { steps } => {
                        let region = joined && steps.iter().any(|step| process.steps[*step as usize].branch.is_some());
                        self.count(if region { "rework across a joined region" } else { "rework" });
                    }
                    Event::Completed { record, by, .. } => self.count(match record {
                        Record::Work(_) => "work accepted",
                        Record::Approved { .. } => "approved",
                        Record::Rejected { .. } => "rejected",
                        Record::Waited => "a wait ended",
                        Record::Delivered(_) => "an event was delivered",
                        Record::Failed { .. } if by == "server" => "a value was missing",
                        Record::Failed { .. } => "failed",
                    }),
                    Event::Joined { .. } => self.count("a branch joined"),
                    Event::LeaseEnded { .. } => self.count("a lease ended"),
                    Event::Refused { .. } => self.count("work not accepted"),
                    Event::Escalated { .. } | Event::Asked { .. } => self.count("escalated"),
                    Event::EvaluationStarted { .. } => self.count("an evaluation started"),
                    Event::EvaluationEnded { .. } => self.count("an evaluation ended"),
                    Event::CheckFailed { .. } => self.count("a check failed"),
                    Event::CheckEscalated(_) => self.count("a check escalated"),
                    Event::Returned { .. } => self.count("returned"),
                    Event::EventHeld { .. } => self.count("an event was held"),
                    Event::Overdue { .. } => self.count("overdue"),
                    Event::Ended { outcome: None, .. } => self.count("cancelled"),
                    Event::Renewed { .. } => self.count("renewed"),
                    Event::GivenBack { .. } => self.count("given back"),
                    Event::ClaimEnded { .. } => self.count("a claim was ended"),
                    Event::PauseEnded { .. } => self.count("a pause ended"),
                    Event::Started(_)
                    | Event::ItemOpened { .. }
                    | Event::Claimed { .. }
                    | Event::Blocked { .. }
                    | Event::RuleHeld { .. }
                    | Event::Tool { .. }
                    | Event::Answered { .. }
                    | Event::Commented(_)
                    | Event::OneOfSeveral { .. }
                    | Event::ApprovalsVoided { .. }
                    | Event::VerdictHidden { .. }
                    | Event::SampleEnded { .. }
                    | Event::Restored { .. }
                    | Event::Confirmed { .. }
                    | Event::ReaderRemoved { .. }
                    | Event::Paused { .. }
                    | Event::Reported { .. }
                    | Event::Ended { .. }
                    | Event::HoldSet { .. }
                    | Event::HoldReleased { .. }
                    | Event::Reassigned { .. }
                    | Event::StopRequested { .. }
                    | Event::StopDeclined { .. } => {}
                }
            }
        }
        let notified = driver.world.store.rows().filter(|(key, _)| key.first() == Some(&0x80)).count();
        *self.0.entry("a notification".to_owned()).or_default() += notified;
    }

    /// Fails if a case occurred too rarely. The minimums are about a third of the usual counts.
    pub fn assert_minimums(&self) {
        let minimums = [
            ("a branch joined", 40),
            ("a check escalated", 3),
            ("a check failed", 2),
            ("a lease ended", 20),
            ("a notification", 2),
            ("a test run", 50),
            ("a value was missing", 30),
            ("a wait ended", 30),
            ("an evaluation ended", 2),
            ("an evaluation started", 2),
            ("an event was delivered", 40),
            ("an event was held", 40),
            ("approved", 70),
            ("cancelled", 2),
            ("escalated", 6),
            ("failed", 10),
            ("given back", 4),
            ("overdue", 2),
            ("passed finish", 20),
            ("passed parallel", 10),
            ("reached agent", 150),
            ("reached approve", 100),
            ("reached parallel", 25),
            ("reached task", 60),
            ("reached wait", 15),
            ("reached wait_for", 50),
            ("reached wait_until", 15),
            ("rejected", 30),
            ("renewed", 10),
            ("returned", 2),
            ("rework", 30),
            ("rework across a joined region", 4),
            ("work accepted", 150),
            ("work not accepted", 20),
        ];
        let is_rare = |(case, minimum): &&(&str, usize)| self.0.get(*case).is_none_or(|count| count < minimum);
        let rare: Vec<_> = minimums.iter().filter(is_rare).collect();
        assert!(rare.is_empty(), "too rare: {rare:?}\nof {self:#?}");
    }

    fn count(&mut self, case: &str) {
        *self.0.entry(case.to_owned()).or_default() += 1;
    }
}
