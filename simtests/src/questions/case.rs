//! One run of the story. A single task makes all its moves, so the invariants know the order of its questions and answers.

use serde_json::{Value, json};

use super::kind::Question;
use super::people::{self, BUDGET_HOLDER, CLERK};
use super::policy::{BUDGET, BUDGET_ABOVE, RECHECK, REVIEW, SUM_MAX};
use crate::clients::call::Call;
use crate::clients::payments::{TREASURER, treasurer};
use crate::dice::dice;
use crate::invariants::{counters, exclusions, progress};
use crate::report;
use crate::rules::PAY;
use crate::shared::Shared;

/// In one turn of a run.
const MOVES_MAX: usize = 30;

/// What happens to a run on its way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Twist {
    /// One payment, which fits only once into the limit of its payee.
    Plain,
    TwoPayments,
    AboveLimit,
    /// An earlier run has paid the invoice of its first action.
    Duplicate,
    /// A limit stops its action, and a person makes it by hand.
    ByHand,
    /// A limit stops its second action, and a person completes the step. Then the run is sent back to that step.
    ByHandAndRework,
    ChangedTool,
    FailedCall,
    UnknownCall,
    /// A person overlooks a payment, and the run is cancelled. Then the agent reports that the call is done.
    LateAnswer,
    /// The same, but she corrects her answer herself.
    Correction,
    /// The review sends the run back after its payment, and the agent proposes one more.
    Rework,
    WaitForRoom,
    /// It is approved on the first day, and no agent takes it until the second.
    Overnight,
}

impl Twist {
    /// Those of its actions, in their order.
    fn amounts(self) -> Vec<u64> {
        let any = || dice().of(&[10, 40]);
        match self {
            Self::Plain | Self::Overnight => vec![60],
            Self::AboveLimit => dice().of(&[&[60, 60][..], &[60, 60, 10], &[120]]).to_vec(),
            Self::ByHand => vec![120],
            Self::ByHandAndRework => vec![60, 60, 10],
            Self::WaitForRoom => vec![5; 4],
            Self::TwoPayments | Self::ChangedTool | Self::FailedCall | Self::UnknownCall => vec![any(), 10],
            Self::Duplicate | Self::LateAnswer | Self::Correction | Self::Rework => vec![any()],
        }
    }
}

#[derive(Debug)]
pub struct Case {
    pub process: &'static str,
    pub run: &'static str,
    pub twist: Twist,
    /// The input `n`, by which the gate decides.
    pub input: u64,
    /// No other run pays her on the same day.
    pub payee: u64,
    /// Action 1 pays the invoice with this number, action 2 the next one, and so on.
    pub first_invoice: u64,
    pub amounts: Vec<u64>,
    /// The action that the agent has last asked to begin, unless a person has skipped it.
    pub current: Option<u32>,
    /// How many calls the agents have brought the bank.
    pub orders: usize,
    /// No agent takes its payment.
    pub is_held: bool,
    pub is_reworked: bool,
    /// A person has completed its payment, or has cancelled it. So not all of its actions are due.
    pub is_taken_over: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Move {
    Made,
    /// Nobody can do anything now.
    Waits,
    Ended,
}

impl Case {
    pub async fn start(process: &'static str, twist: Twist) -> Option<Self> {
        Self::start_with_input(process, twist, dice().of(&[10, BUDGET_ABOVE + 1])).await
    }

    pub async fn start_with_input(process: &'static str, twist: Twist, input: u64) -> Option<Self> {
        static LAST_PAYEE: Shared<u64> = Shared::new(0);
        let start = Call::write(CLERK, "start_run", json!({ "process": process, "inputs": { "n": input } }));
        let run = start.send().await?["run"]["id"].as_str()?;
        report::note(format_args!("{run} of {process} has the twist {twist:?}"));
        if twist == Twist::ChangedTool {
            exclusions::expect(run, 1, &[Question::ChangedTool]);
        }
        if twist == Twist::ByHandAndRework {
            exclusions::expect(run, 2, &[Question::PassedOver]);
        }
        LAST_PAYEE.set(LAST_PAYEE.get() + 1);
        Some(Self {
            process,
            run,
            twist,
            input,
            payee: LAST_PAYEE.get(),
            first_invoice: 1,
            amounts: twist.amounts(),
            current: None,
            orders: 0,
            is_held: twist == Twist::Overnight,
            is_reworked: false,
            is_taken_over: false,
        })
    }

    /// On the second day, some payees get another run. The same invoice needs a person. A new one fits, since the period has ended.
    pub async fn start_sequel(&self) -> Option<Self> {
        if self.twist == Twist::Plain {
            let sequel = Self::start(self.process, Twist::Plain).await?;
            return Some(Self { payee: self.payee, first_invoice: self.first_invoice + 1, ..sequel });
        }
        let is_of_interest = matches!(self.twist, Twist::ByHand | Twist::LateAnswer | Twist::Correction);
        (is_of_interest && counters::may_have_happened(self.run, 1)).then_some(())?;
        let sequel = Self::start(self.process, Twist::Duplicate).await?;
        exclusions::expect(sequel.run, 1, &[Question::Limit]);
        Some(Self { payee: self.payee, ..sequel })
    }

    /// Takes the run as far as it gets now.
    pub async fn play(&mut self) {
        for _ in 0..MOVES_MAX {
            if self.make_move().await != Some(Move::Made) {
                break;
            }
        }
    }

    /// Stops before an agent claims the payment.
    pub async fn prepare(&mut self) {
        self.is_held = true;
        self.play().await;
        self.is_held = false;
    }

    pub async fn try_to_end(&mut self) -> Result<(), String> {
        let made = self.make_move().await;
        if made != Some(Move::Ended) {
            return Err(format!("{} does not end: {made:?} in {self:?}", self.run));
        }
        if !self.is_taken_over {
            progress::check_is_done(self.run, self.amounts.len());
        }
        Ok(())
    }

    async fn make_move(&mut self) -> Option<Move> {
        let view = treasurer::read(self.run).await?;
        if !view["run"]["ended"].is_null() {
            return Some(Move::Ended);
        }
        if let Some(item) = view["workItems"].get(0) {
            if item["kind"] == "approve" {
                self.approve(view, item).await?;
            } else {
                people::answer(self, view, item).await;
            }
            return Some(Move::Made);
        }
        let ready = view["steps"].as_array()?.iter().find(|step| step["state"] == "ready");
        match ready.and_then(|step| step["id"].as_str()) {
            Some(PAY) if self.is_held || !self.is_listed().await? => return Some(Move::Waits),
            Some(PAY) => self.pay().await,
            Some(_) => self.propose().await,
            None => return Some(Move::Waits),
        };
        Some(Move::Made)
    }

    async fn approve(&mut self, view: &'static Value, item: &'static Value) -> Option<()> {
        let step = item["stepId"].as_str()?;
        if [REVIEW, RECHECK].contains(&step) && !self.is_reworked {
            self.is_reworked = true;
            self.amounts.extend((self.twist == Twist::Rework).then_some(20));
            return treasurer::decide_as(TREASURER, view, item, "rejected").await.map(drop);
        }
        let person = if step == BUDGET { BUDGET_HOLDER } else { TREASURER };
        treasurer::decide_as(person, view, item, "approved").await.map(drop)
    }

    /// Whether no limit can have a reason to stop the current action.
    pub fn fits_limits(&self) -> bool {
        let so_far = self.amounts.iter().take(self.current.unwrap_or(0) as usize);
        self.twist != Twist::Duplicate && !self.is_taken_over && so_far.sum::<u64>() <= SUM_MAX
    }
}
