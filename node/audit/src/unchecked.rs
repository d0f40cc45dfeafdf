//! The last line of `verify` and `reconcile`.
//!
//! Both follow one rule: with the exit status 0, everything agrees, apart from what the last line names. So code that skips or assumes
//! something must count it here.

use std::collections::BTreeMap;

use quorate_model::sentence::quantity;
use serde::{Serialize, Serializer};
use serde_json::json;

/// How often each subject was not checked.
#[derive(Default)]
pub struct Unchecked(BTreeMap<Subject, usize>);

/// The subjects of the report's last line, "Not checked", in their order there.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Subject {
    EarlierCalls,
    LaterCalls,
    DaysOutsideLog,
    LinesOutsideLog,
    DaysBetweenStatements,
    MissingStatements,
    StatementsWithoutBalances,
    AcceptedDifferences,
    Outcomes,
    Amounts,
    FeesAndRates,
    Currencies,
    Payees,
    Accounts,
    References,
    Statuses,
    IncomingLines,
    IgnoredLines,
    SkippedRows,
    OtherTools,
    Approvals,
    EarlierApprovals,
    LostApprovals,
    Thresholds,
    CallsWithoutApprovalRule,
    CasesWithoutRule,
    ErasedRuns,
    Restores,
    RulesOfRuns,
    ChoiceOfRules,
    LostCalls,
    OutsideCalls,
    Signer,
}

impl Unchecked {
    pub(crate) fn add(&mut self, subject: Subject, count: usize) {
        if count > 0 {
            *self.0.entry(subject).or_default() += count;
        }
    }

    pub(crate) fn add_if(&mut self, subject: Subject, applies: bool) {
        self.add(subject, usize::from(applies));
    }

    pub(crate) fn add_all(&mut self, other: &Self) {
        for (subject, count) in &other.0 {
            self.add(*subject, *count);
        }
    }

    pub(crate) fn count(&self, subject: Subject) -> usize {
        self.0.get(&subject).copied().unwrap_or(0)
    }

    pub fn texts(&self) -> Vec<String> {
        self.0.iter().map(|(subject, count)| subject.text(*count)).collect()
    }
}

impl Serialize for Unchecked {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let items =
            self.0.iter().map(|(kind, count)| json!({ "kind": kind, "count": count, "text": kind.text(*count) }));
        serializer.collect_seq(items)
    }
}

impl Subject {
    fn text(self, count: usize) -> String {
        let some = |unit: &str| quantity(count as u64, unit);
        match self {
            Self::EarlierCalls => format!("{} that an earlier statement can have (add its file)", some("call")),
            Self::LaterCalls => format!("{} that the next statement can have (reconcile both together)", some("call")),
            Self::DaysOutsideLog => format!("the calls of {} that the log does not cover completely", some("day")),
            Self::LinesOutsideLog => format!("{} outside the log's period", some("line")),
            Self::DaysBetweenStatements => format!("{} between the statements", some("day")),
            Self::MissingStatements => format!("the lines of {} between the statements' balances", some("gap")),
            Self::StatementsWithoutBalances => format!("the completeness of {} without balances", some("statement")),
            Self::AcceptedDifferences => format!("{} that --accept-different lets pass", some("payment")),
            Self::Outcomes => format!("the unknown outcome of {}", some("call")),
            Self::Amounts => format!("the amount of {}", some("payment")),
            Self::FeesAndRates => format!("the fee or the exchange rate of {}", some("payment")),
            Self::Currencies => format!("the currency of {} (--currency-column, --currency)", some("payment")),
            Self::Payees => format!("the payee of {} (--payee-column, --payee)", some("payment")),
            Self::Accounts => format!("the payee's account of {}", some("payment")),
            Self::References => format!("the reference of {}", some("payment")),
            Self::Statuses => format!("the status of {} (--only)", some("line")),
            Self::IncomingLines => some("incoming line"),
            Self::IgnoredLines => format!("{} left out by options", some("line")),
            Self::SkippedRows => some("skipped row"),
            Self::OtherTools => format!("{} of other tools", some("call")),
            Self::Approvals => format!("the approvals of {} (--rules, --four-eyes)", some("call")),
            Self::EarlierApprovals => {
                format!("the approvals of {} from before this period (verify a longer one)", some("call"))
            }
            Self::LostApprovals => format!("the approvals of {} that a restore has lost", some("call")),
            Self::Thresholds => format!("the threshold of {}", some("call")),
            Self::CallsWithoutApprovalRule => format!("{} whose rule names no approval", some("call")),
            Self::CasesWithoutRule => format!("{} that no recorded rule covers, as listed above", some("case")),
            Self::ErasedRuns => format!("the content of {}", some("erased run")),
            Self::Restores => format!("the calls that were lost in {}", some("restore")),
            Self::RulesOfRuns => "the other rules of each run (verify its record)".to_owned(),
            Self::ChoiceOfRules => "whether the recorded rules were the right ones (see the audit log)".to_owned(),
            Self::LostCalls => {
                "calls that the log lacks after retention, a later restore or an older release".to_owned()
            }
            Self::OutsideCalls => "calls executed without Quorate (audit reconcile)".to_owned(),
            Self::Signer => "the signer (--key)".to_owned(),
        }
    }
}
