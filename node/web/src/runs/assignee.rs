//! The controls that name who gets work: a person, or a group.

use quorate_model::admin::AssignedTo;
use quorate_model::input;
use quorate_model::sentence::capital;

use crate::Web;
use crate::error::PageError;
use crate::form::{FormData, group_list, people_list};
use crate::visitor::Visitor;

/// The data of `assignee.html`.
pub(super) struct Controls {
    pub(super) person: String,
    pub(super) group: String,
    /// The lists of people and groups to pick from, as safe HTML.
    pub(super) lists: String,
    /// The issues of the whole form.
    pub(super) issues: Vec<String>,
}

impl Controls {
    pub(super) async fn new(web: &Web, visitor: &Visitor, form: &FormData, issues: Vec<String>) -> Self {
        let AssignedTo { group, person } = typed(form);
        let lists = people_list(web, visitor).await + &group_list(web, visitor).await;
        Self { person: person.unwrap_or_default(), group: group.unwrap_or_default(), lists, issues }
    }
}

/// Links name a group by `to` and `kind=group`.
fn typed(form: &FormData) -> AssignedTo {
    let text = |name| form.filled(name).map(|text| text.trim().to_owned());
    if form.one("kind") == Some("group") {
        return AssignedTo { group: text("to"), person: None };
    }
    AssignedTo { group: text("to_group"), person: text("to") }
}

pub(super) fn read(form: &FormData) -> Result<AssignedTo, PageError> {
    let AssignedTo { group, person } = typed(form);
    if group.is_some() == person.is_some() {
        return Err(PageError::refused("invalid", "Name who gets the work: either a person or a group."));
    }
    Ok(AssignedTo { group, person: person.as_deref().map(input::person) })
}

/// What the person has to correct, with the labels of the form. Other errors stay errors.
pub(super) fn issues(error: PageError) -> Result<Vec<String>, PageError> {
    let PageError::Refused(details) = &error else { return Err(error) };
    if details.code != "invalid" {
        return Err(error);
    }
    let labels = [
        ("to.", ""),
        ("person:", "absent person:"),
        ("since:", "first day:"),
        ("until:", "last day:"),
        ("deputy:", "delegate:"),
    ];
    let labelled = |issue: &String| {
        let found = labels.iter().find_map(|(field, label)| Some(format!("{label}{}", issue.strip_prefix(field)?)));
        capital(found.as_ref().unwrap_or(issue))
    };
    Ok(if details.issues.is_empty() {
        vec![labelled(&details.message)]
    } else {
        details.issues.iter().map(labelled).collect()
    })
}
