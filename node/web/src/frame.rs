//! What all pages have in common: title, navigation, the person's name.

use std::collections::BTreeSet;

use askama::Template;
use axum::http::StatusCode;
use axum::response::{Html, IntoResponse, Response};

use super::assets;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Section {
    Inbox,
    Requests,
    Runs,
    Processes,
    Cluster,
    Audit,
    None,
}

/// The data of `frame.html`, which each page extends.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each shows one part of the page")]
pub(super) struct Frame {
    pub(super) title: String,
    pub(super) section: Section,
    /// Who has signed in, if anybody.
    pub(super) person: Option<String>,
    /// Whether the visitor is an operator, who sees more sections.
    pub(super) is_operator: bool,
    /// Whether the person is an operator or an auditor.
    pub(super) reads_everything: bool,
    /// Whether the visitor can change nothing, like an auditor.
    pub(super) only_reads: bool,
    /// The processes of an owner who is not an operator.
    pub(super) owned: BTreeSet<String>,
    /// Whether the person has signed in at `quorate dev`.
    pub(super) is_dev: bool,
    /// Whether the server has the sample month of `quorate dev`.
    pub(super) has_sample: bool,
    /// The number of items in the person's inbox, if known.
    pub(super) inbox: Option<String>,
    /// The person's most urgent items, for the palette.
    pub(super) urgent: Vec<UrgentItem>,
    pub(super) assets: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct UrgentItem {
    pub(super) address: String,
    /// The item's label, such as “Northwind: Approve, today, 17:04”.
    pub(super) text: String,
}

impl Frame {
    pub(super) fn without_person(title: &str, section: Section) -> Self {
        Self {
            title: title.to_owned(),
            section,
            person: None,
            is_operator: false,
            reads_everything: false,
            only_reads: false,
            owned: BTreeSet::new(),
            is_dev: false,
            has_sample: false,
            inbox: None,
            urgent: Vec::new(),
            assets: assets::folder(),
        }
    }

    pub(super) fn owns(&self, process: &str) -> bool {
        self.is_operator || self.owned.contains(process)
    }

    pub(super) fn owns_any(&self) -> bool {
        self.is_operator || !self.owned.is_empty()
    }

    /// Whether the page belongs to this section of the navigation.
    pub(super) fn is_in(&self, section: Section) -> bool {
        self.section == section
    }
}

pub(super) fn html(page: &impl Template) -> Response {
    match page.render() {
        Ok(text) => Html(text).into_response(),
        Err(error) => {
            tracing::error!(%error, "cannot render a page");
            StatusCode::INTERNAL_SERVER_ERROR.into_response()
        }
    }
}
