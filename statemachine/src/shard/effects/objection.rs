//! Why the shard refuses a call. The model gets advice from it, and pages get its parts, to say in their own words what the agent has tried.

use agentprocess::json::Object;
use agentprocess::truncate_for_issue;
use quorate_proto::views::{self, ObjectionKind, Reason};
use quorate_views::Fields;
use quorate_views::texts::OR_ESCALATE;

/// A rule that actions break.
#[derive(Debug)]
pub(crate) struct Violation {
    pub(crate) text: String,
    /// The violation in words for people, without pointers where possible.
    pub(crate) for_people: String,
    /// The parts of a check of `require`.
    pub(crate) details: Reason,
}

impl From<String> for Violation {
    fn from(text: String) -> Self {
        Self { for_people: text.clone(), text, details: Reason::default() }
    }
}

/// `advice` is for the model alone.
#[derive(Debug)]
pub(crate) enum Objection {
    Require(Vec<Violation>),
    NoTool {
        step: String,
        tool: String,
    },
    OnlyActions {
        step: String,
    },
    /// `expected` has the bound values that the call lacks.
    WrongArguments {
        expected: Object,
        unknown: Vec<String>,
        is_approved: bool,
    },
    TooMany {
        tool: String,
        max: u32,
    },
    NotApproved {
        why: String,
    },
    Repeat {
        call: u32,
        advice: String,
    },
    Malformed {
        advice: String,
    },
    TooLarge {
        advice: String,
    },
}

impl Objection {
    /// Journals store this text, so other words need a new feature level.
    pub(crate) fn for_model(&self) -> String {
        match self {
            Self::Require(violations) => {
                let texts: Vec<_> = violations.iter().map(|violation| violation.text.as_str()).collect();
                format!("{} Correct the call{OR_ESCALATE}", texts.join(" "))
            }
            Self::NoTool { step, tool } => {
                format!("The step {step} does not have the tool {tool}. Do the step without it{OR_ESCALATE}")
            }
            Self::OnlyActions { step } => {
                format!("The step {step} makes only the actions that were proposed for it. Submit it{OR_ESCALATE}")
            }
            Self::WrongArguments { expected, unknown, is_approved } => {
                let source = if *is_approved { "as approved" } else { "as in the run" };
                let wrong = expected.iter().map(|(name, value)| {
                    format!("{name} must be {}, {source}", truncate_for_issue(&value.to_string()))
                });
                let unknown = unknown.iter().map(|name| format!("{} is not allowed", truncate_for_issue(name)));
                let issues: Vec<_> = wrong.chain(unknown).collect();
                format!("The arguments are wrong: {}. Correct them{OR_ESCALATE}", issues.join("; "))
            }
            Self::TooMany { tool, max } => {
                let limit = if *max == 1 { "once".to_owned() } else { format!("{max} times") };
                format!(
                    "The step may call {tool} {limit}, and has done so. A failed call counts too. Submit what is done{OR_ESCALATE}"
                )
            }
            Self::NotApproved { why } => format!("{why} Escalate the step."),
            Self::Repeat { advice, .. } | Self::Malformed { advice } | Self::TooLarge { advice } => advice.clone(),
        }
    }

    pub(crate) fn to_json(&self) -> Object {
        let of = |kind| views::Objection { kind, ..views::Objection::default() };
        let shown = match self {
            Self::Require(violations) => {
                let checks = violations.iter().map(|violation| violation.details.clone()).collect();
                views::Objection { checks, ..of(ObjectionKind::Require) }
            }
            Self::NoTool { .. } => of(ObjectionKind::NoTool),
            Self::OnlyActions { .. } => of(ObjectionKind::OnlyActions),
            Self::WrongArguments { expected, unknown, .. } => views::Objection {
                expected: Some(expected.clone()),
                unknown: Some(unknown.clone()),
                ..of(ObjectionKind::WrongArguments)
            },
            Self::TooMany { max, .. } => views::Objection { max: Some(*max), ..of(ObjectionKind::TooMany) },
            Self::NotApproved { .. } => of(ObjectionKind::NotApproved),
            Self::Repeat { call, .. } => views::Objection { call: Some(*call), ..of(ObjectionKind::Repeat) },
            Self::Malformed { .. } => of(ObjectionKind::Malformed),
            Self::TooLarge { .. } => of(ObjectionKind::TooLarge),
        };
        shown.into_object()
    }
}
