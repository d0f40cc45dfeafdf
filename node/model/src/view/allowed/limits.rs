//! What the limits know about the actions of an open approval, in sentences.

use agentprocess::time::Span;
use quorate_proto::amount::Amount;
use quorate_proto::forecast::{AfterApproval, LimitFinding, LimitState, SEEN_MAX};

use crate::sentence::{exactly, quantity};
use crate::view::actions::{Action, amount_at, limit_findings, shown_pointers};
use crate::view::shown::AnyFormat;
use crate::view::visible::visible;
use crate::view::{Actions, money};

#[derive(Clone, Debug, Default)]
pub struct Findings {
    /// A person must read these before she decides.
    pub warnings: Vec<Warning>,
    /// Notes about limits that have room, or whose state is not known.
    pub notes: Vec<String>,
}

/// An action that a limit would stop.
#[derive(Clone, Debug)]
pub struct Warning {
    /// A short label for lists, such as “Paid before”.
    pub mark: &'static str,
    /// The warning's heading, such as “Paid before, on 14 December”.
    pub heading: String,
    pub details: String,
    /// What the reader's approval does.
    pub consequence: &'static str,
    /// The run of the first call.
    pub run: Option<String>,
    seen: Option<String>,
}

impl Findings {
    pub(super) fn of(actions: &Actions, format: AnyFormat<'_>) -> Self {
        let mut findings = Self::default();
        for finding in &limit_findings(actions).unwrap_or_default() {
            match warning(finding, &actions.actions, format) {
                Some(warning) => findings.warnings.push(warning),
                None if finding.state == LimitState::Fits => findings.notes.push(usage(finding, format)),
                None => findings
                    .notes
                    .push(format!("{} cannot be checked now. It is checked before the call.", name(finding))),
            }
        }
        if findings.warnings.len() > SEEN_MAX {
            let more = quantity(findings.warnings.split_off(SEEN_MAX).len() as u64, "more warning");
            findings.notes.push(format!("The limits have {more}. Your approval does not override those."));
        }
        findings
    }

    pub fn mark(&self) -> Option<&'static str> {
        self.warnings.first().map(|warning| warning.mark)
    }

    /// Returns the value for [`quorate_proto::Caller::saw`]. Send it only if a person has been shown all warnings.
    pub fn seen(&self) -> Option<String> {
        let all: Vec<_> = self.warnings.iter().filter_map(|warning| warning.seen.as_deref()).collect();
        (!all.is_empty()).then(|| all.join(","))
    }

    pub(super) fn lines(&self) -> impl Iterator<Item = String> {
        let line = |Warning { heading, details, consequence, run, .. }: &Warning| {
            let run = run.as_ref().map_or_default(|run| format!(", in run {run}"));
            format!("{heading}{run}. {details} {consequence}")
        };
        self.warnings.iter().map(line).chain(self.notes.iter().cloned())
    }
}

fn name(finding: &LimitFinding) -> String {
    format!("The limit “{}”", visible(&finding.limit))
}

fn warning(finding: &LimitFinding, actions: &[Action], format: AnyFormat<'_>) -> Option<Warning> {
    let action = actions.iter().find(|action| action.action == finding.action);
    let is_payment = action.is_some_and(|it| shown_pointers(it).iter().any(|pointer| amount_at(it, pointer).is_some()));
    let only_once = || format!("{} allows it only once.", name(finding));
    let (mark, details) = match (finding.state, finding.same_as.filter(|_| finding.first_at.is_none())) {
        (LimitState::Fits | LimitState::Unknown, _) => return None,
        (LimitState::Repeated, Some(first)) => {
            ("Proposed twice", format!("It is a duplicate of action {first}. {}", only_once()))
        }
        (LimitState::Repeated, None) => (if is_payment { "Paid before" } else { "Done before" }, only_once()),
        (LimitState::Full, _) => ("Above a limit", usage(finding, format)),
        (LimitState::CannotJudge, _) => {
            let why = finding.why.as_deref().map_or_default(|why| format!(": {}", visible(why)));
            ("Stopped by a limit", format!("{} cannot judge this call{why}.", name(finding)))
        }
    };
    let which = if actions.len() > 1 { format!("Action {}: ", finding.action) } else { String::new() };
    let when = finding.first_time().map_or_default(|at| format!(", on {}", format.time(at)));
    Some(Warning {
        mark,
        heading: format!("{which}{mark}{when}"),
        details,
        consequence: consequence(finding.then.unwrap_or(AfterApproval::Asked)),
        run: finding.run.clone(),
        seen: finding.seen.clone(),
    })
}

fn consequence(then: AfterApproval) -> &'static str {
    match then {
        AfterApproval::Allowed => "If you approve, you allow the call despite this limit.",
        AfterApproval::SecondPerson => {
            "If you approve, you allow the call despite this limit. A second person must allow it, too."
        }
        AfterApproval::Waits => "If you approve, the call waits until the limit has room.",
        AfterApproval::Refused => "Your approval does not override this limit, and nobody else can.",
        AfterApproval::Asked => {
            "Your approval does not override this limit. Those who may allow the call are asked first."
        }
    }
}

/// Describes a limit's use, such as “The limit “month” allows €500.00 in 2027-01. Used before action 1: €480.00. It adds €48.00.”
fn usage(finding: &LimitFinding, format: AnyFormat<'_>) -> String {
    let number = |text: Option<&str>| {
        let text = text?;
        Some(match &finding.currency {
            Some(currency) => money::format(Amount::of_text(text)?, currency, format.locale()),
            None if finding.is_count => quantity(text.parse().ok()?, "call"),
            None => format.locale().number(text, None),
        })
    };
    let period = finding.period.as_deref().unwrap_or_default();
    let period = Span::parse(period).map_or_else(|| period.to_owned(), exactly);
    let parts = [
        number(finding.at_most.as_deref()).map(|at_most| format!("{} allows {at_most} in {period}.", name(finding))),
        number(finding.used.as_deref()).map(|used| format!("Used before action {}: {used}.", finding.action)),
        number(finding.added.as_deref()).map(|added| format!("It adds {added}.")),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(" ")
}
