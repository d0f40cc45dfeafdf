//! The list of the writing calls of all runs.

use std::collections::BTreeMap;

use quorate_proto::call_list::{CallFacet, CallFilter};
use quorate_proto::call_state::KnownOutcome;
use quorate_proto::views::{CallDisplay, Objection};
use quorate_proto::{Code, Refusal};
use quorate_statemachine::shard::lists::call_terms::{self, TERMS_PER_CALL_MAX};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use utoipa::{IntoParams, ToSchema};

use super::read_time;

const FILTER_BYTES_MAX: usize = 1000;

#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct CallQuery {
    /// Whole words of the arguments, such as a recipient. Secrets are never found.
    pub q: Option<String>,
    /// Name of a process.
    pub process: Option<String>,
    /// `SERVER/TOOL`.
    pub tool: Option<String>,
    /// Identity id of the agent that made the call.
    pub agent: Option<String>,
    /// E-mail address or identity id of a person who approved the call.
    pub approver: Option<String>,
    /// `running`, `done`, `failed`, `unknown`, `not_made` or `refused`.
    pub outcome: Option<String>,
    /// Only calls that began at this time or later: RFC 3339, or a day in UTC.
    pub since: Option<String>,
    /// Only calls that began before this time.
    pub until: Option<String>,
    /// The `next` value of the previous page, with the same filters. The CSV file ignores it.
    pub cursor: Option<String>,
    /// Number of calls: 1 to 100, 50 by default. The CSV file ignores it.
    pub limit: Option<usize>,
}

fn listed_outcome(text: &str) -> Option<KnownOutcome> {
    KnownOutcome::parse(&text.replace('-', "_")).filter(|outcome| KnownOutcome::LISTED.contains(outcome))
}

impl CallQuery {
    /// `id_of` finds the identity id for an address.
    pub fn filter(&self, id_of: impl Fn(&str) -> Option<String>) -> Result<CallFilter, Refusal> {
        let mut filter = CallFilter::default();
        let mut issues = Vec::new();
        let approver = self.approver.as_deref().map(|who| id_of(who).unwrap_or_else(|| who.to_owned()));
        let texts: [(_, _, FacetOf); 4] = [
            ("process", &self.process, CallFacet::Process),
            ("tool", &self.tool, CallFacet::Tool),
            ("agent", &self.agent, CallFacet::Agent),
            ("approver", &approver, CallFacet::Approver),
        ];
        for (name, text, facet) in texts {
            match text {
                Some(text) if (1..=FILTER_BYTES_MAX).contains(&text.len()) => filter.facets.push(facet(text.clone())),
                Some(_) => issues.push(format!("{name}: must have 1 to {FILTER_BYTES_MAX} bytes, or be left out")),
                None => {}
            }
        }
        match self.q.as_deref().map(call_terms::of_search) {
            Some(terms) if (1..=TERMS_PER_CALL_MAX).contains(&terms.len()) => {
                filter.facets.extend(terms.into_iter().map(CallFacet::Term));
            }
            Some(_) => issues.push(format!("q: must have 1 to {TERMS_PER_CALL_MAX} words, or be left out")),
            None => {}
        }
        match self.outcome.as_deref().map(listed_outcome) {
            Some(Some(outcome)) => filter.facets.push(CallFacet::Outcome(outcome)),
            Some(None) => {
                issues.push(format!(
                    "outcome: must be one of {}",
                    KnownOutcome::LISTED.map(|outcome| outcome.as_str()).join(", ")
                ));
            }
            None => {}
        }
        for (name, text, time) in
            [("since", &self.since, &mut filter.since), ("until", &self.until, &mut filter.before)]
        {
            *time = text.as_deref().and_then(read_time);
            if text.is_some() && time.is_none() {
                issues.push(format!("{name}: must be a date or a time, such as 2026-01-31 or 2026-01-31T12:00:00Z"));
            }
        }
        if issues.is_empty() {
            return Ok(filter);
        }
        Err(Refusal::new(Code::Invalid, "The query is invalid.").with_issues(issues))
    }
}

/// A call of a tool that may write, or an attempt that the server has refused.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ListedCall {
    /// When it began, or was refused (RFC 3339).
    pub at: String,
    pub run: String,
    pub process: String,
    pub step: String,
    /// `test` for a test run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mode: Option<String>,
    /// Its number in the step, from 1. A refused call has none.
    pub call: Option<u32>,
    /// The number of the action that it executes.
    pub action: Option<u32>,
    /// `SERVER/TOOL`.
    pub tool: String,
    #[schema(value_type = Object)]
    pub arguments: Box<RawValue>,
    /// The hash of each other argument: those that are secret, or too large.
    #[serde(default)]
    pub hashed: BTreeMap<String, String>,
    /// The idempotency key. A refused call has none.
    pub key: Option<String>,
    /// Identity id of the agent.
    pub agent: String,
    /// Identity id of the person or agent who started the run.
    pub requester: String,
    /// Identity ids of the people whose approvals allowed it.
    #[serde(default)]
    pub approved_by: Vec<String>,
    /// Whether one of them is the requester, or the person whose assistant started the run.
    #[serde(default)]
    pub same_person: bool,
    /// `running`, `done`, `failed`, `unknown`, `not_made` or `refused`.
    pub outcome: String,
    /// Identity id of the person who said that it happened, or that it did not.
    #[serde(rename = "settledBy")]
    pub reconciled_by: Option<String>,
    /// Only of a call that another cluster, such as this one before a restore, was about to execute: when (RFC 3339).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "announcedAt")]
    pub foreign_intent_at: Option<String>,
    /// The first 4 KiB of the tool's answer, or a person's reference.
    pub result: Option<String>,
    /// Why it was refused.
    pub reason: Option<String>,
    /// The web UI builds a sentence for people from this and the next field.
    #[serde(skip)]
    pub objection: Option<Objection>,
    #[serde(skip)]
    pub display: Option<CallDisplay>,
}

impl ListedCall {
    /// The identity ids that may be those of people.
    pub fn people(&self) -> impl Iterator<Item = &str> {
        self.approved_by.iter().chain(&self.reconciled_by).chain([&self.requester]).map(String::as_str)
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct CallPage {
    /// Newest first. There can be fewer than `limit`, or none, even if older ones match.
    pub items: Vec<ListedCall>,
    /// The `cursor` value for the next page. `null` on the last page.
    pub next: Option<String>,
    /// Name and address of the people in the items, by identity id, as far as they are known.
    pub people: BTreeMap<String, String>,
}

impl CallPage {
    /// An agent or an unknown person keeps the identity id.
    pub fn name<'a>(&'a self, id: &'a str) -> &'a str {
        self.people.get(id).map_or(id, String::as_str)
    }

    pub fn approvers(&self, call: &ListedCall) -> String {
        call.approved_by.iter().map(|id| self.name(id)).collect::<Vec<_>>().join(", ")
    }
}

type FacetOf = fn(String) -> CallFacet;
