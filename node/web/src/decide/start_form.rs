//! What the form of a work item holds before anybody has typed.

use quorate_model::view::Record;

use crate::form::{self, FormData};
use crate::item::run::{Item, Run};
use crate::time::Clock;

/// The work that a check was unsure about, or the earlier answers to a task that was sent back. `follows_decision`: the page
/// has opened by itself.
pub(super) fn start_form(run: &Run, item: &Item, clock: &Clock, follows_decision: bool) -> FormData {
    let history = run.view.data.step(&item.view.step_id).filter(|_| !item.view.is_escalated());
    let earlier = item.view.candidate().or_else(|| history?.history.last());
    let mut posted = earlier.map_or_default(|record| filled(item, record, clock));
    if let Some(candidate) = item.view.candidate() {
        for (name, text) in [("next", &candidate.next), ("reason", &candidate.reason)] {
            posted.add(name.to_owned(), text.clone().unwrap_or_default());
        }
    }
    // Nothing is chosen, so that no button is where the second click of a slow double click lands.
    if follows_decision {
        posted.add("decision".to_owned(), String::new());
    }
    posted
}

fn filled(item: &Item, record: &Record, clock: &Clock) -> FormData {
    let mut posted = form::posted(&item.view.output(), &record.output(), clock);
    posted.add("summary".to_owned(), record.summary.clone().unwrap_or_default());
    let (files, links): (Vec<_>, Vec<_>) = record.evidence().iter().partition(|evidence| evidence.is_file());
    for file in files {
        posted.add("uploaded".to_owned(), file.reference.clone());
    }
    let links: Vec<&str> = links.iter().map(|link| link.reference.as_str()).collect();
    posted.add("links".to_owned(), links.join("\n"));
    posted
}
