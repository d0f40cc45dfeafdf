//! Messages about restricted runs (ACCESS).
//!
//! The server does not know who reads a channel or a mailing list, and knows a person's groups only as of the last sign-in. So only
//! a person whom the run names gets its content. All others learn only that something waits in the process.

use std::collections::BTreeSet;

use quorate_env::delivery::{Item, Letter, is_channel};
use quorate_proto::Caller;
use quorate_proto::bindings::Principal;
use quorate_proto::shard::Notification;
use quorate_raft::groups::GroupState;
use quorate_statemachine::shard::Definitions;
use quorate_statemachine::shard::access::{is_restricted, readers};
use quorate_statemachine::shard::people::refused_calls::REFUSED_CALL;
use quorate_statemachine::shard::tools::unreconciled::UNRECONCILED_CALL;
use quorate_statemachine::store::Fatal;

use super::letter::write_letter;
use super::updates;
use crate::api::Names;

/// The message about these notices for an address, and for the identity id that is known to have it.
pub(super) fn letter_for(
    (address, id): (&str, Option<&str>),
    reader: &Caller,
    state: &GroupState,
    definitions: &Definitions,
    notices: Vec<Notification>,
    (public_url, zone, names): (&str, Option<&str>, &Names),
) -> Result<Option<Letter>, Fatal> {
    let write = |notices: Vec<Notification>, hints: Vec<Item>| {
        let (news, work): (Vec<_>, Vec<_>) = notices.into_iter().partition(updates::is_update);
        let letter = write_letter(state, definitions, &work, reader, (public_url, zone, names))?;
        updates::add_to(letter, state, definitions, (&news, hints), (public_url, names))
    };
    let mut own = BTreeSet::new();
    if !is_channel(address) {
        own.insert(Principal::Person(address.to_ascii_lowercase()));
        own.extend(id.map(|id| Principal::Identity(id.to_owned())));
    }
    let mut shown = Vec::new();
    let mut hints: Vec<Item> = Vec::new();
    for notice in notices {
        if updates::is_about_process(&notice)
            || !is_restricted(state, &notice.org, &notice.process)?
            || !readers::of_run(state, &notice.org, notice.run)?.is_disjoint(&own)
        {
            shown.push(notice);
            continue;
        }
        let hint = hint(&notice, &names.titles(&notice.process).process(&notice.process), public_url);
        // There is no letter about work that is done.
        if hints.iter().all(|other| other.ask != hint.ask) && write(vec![notice], Vec::new())?.is_some() {
            hints.push(hint);
        }
    }
    write(shown, hints)
}

fn hint(Notification { kind, process, .. }: &Notification, title: &str, public_url: &str) -> Item {
    let news = match kind.as_str() {
        "work_opened" | "work_reminder" | "work_reassigned" => "Work waits",
        "step_overdue" => "A step is overdue",
        UNRECONCILED_CALL => "A tool call needs an answer",
        REFUSED_CALL => "A tool call was refused",
        _ => "A run needs help",
    };
    // The run of such a call may have ended.
    let page = match kind.as_str() {
        UNRECONCILED_CALL => "stuck".to_owned(),
        REFUSED_CALL => format!("runs?process={process}&refusedCall=true"),
        _ => format!("runs?process={process}&state=open"),
    };
    let ask = format!("{news} in {title}");
    Item {
        title: ask.clone(),
        ask,
        process: process.clone(),
        run: String::new(),
        url: format!("{public_url}/{page}"),
        waits_for: String::new(),
        due: None,
        is_overdue: false,
        facts: Vec::new(),
        notes: vec!["The runs of this process are restricted. Sign in to read them.".to_owned()],
        then: Vec::new(),
        allows: None,
    }
}
