//! Applies one entry of a shard's log.

use std::cell::OnceCell;

use agentprocess::time::Timestamp;
use quorate_proto::limits::Needs;
use quorate_proto::shard::{InstallVersion, Notification, ShardCommand, Write};
use quorate_proto::{Code, Outcome, Refusal, Reply, RequestIdStatus, codec};

use super::access::readers;
use super::command::{self, WriteCall};
use super::deletion::{attached_files, chunks, file_retention, retention};
use super::people::{reassign, reminders, review};
use super::refuse::{self, CommandError};
use super::request_ids::request::{self, IdCheck};
use super::request_ids::scheduled;
use super::run::change::WriteBatch;
use super::storage::definitions::Definitions;
use super::storage::keys::{Key, KeyRef, rare_tags};
use super::storage::rows::{Definition, InstalledVersion, RequestRow};
use super::submission::refused_work::{end_evaluation, record_events, record_issues};
use super::timers::tick::{fire_timers, fire_timers_of};
use super::{gate_review, read};
use crate::replay;
use crate::store::{Fatal, Read, Store, find_empty_tags};

/// Applies a command that the leader proposed at `proposed_at`.
pub fn apply(
    store: &mut dyn Store,
    definitions: &Definitions,
    proposed_at: Timestamp,
    command: &ShardCommand,
) -> Result<Outcome, Fatal> {
    find_empty_tags(store, rare_tags())?;
    let at = advance_clock(store, proposed_at, command)?;
    match command {
        ShardCommand::InstallVersion(install) => install_version(store, install),
        ShardCommand::InstallWithWorkflows { install, workflows, source } => {
            let is_new = read::version(store, &install.org, &install.process.name, install.version)?.is_none();
            let outcome = install_version(store, install)?;
            if is_new && outcome.is_ok() {
                super::steps::workflows::store(store, install, workflows, source);
            }
            Ok(outcome)
        }
        ShardCommand::Write { id_status, write } => {
            if let Some(run) = command::run_of(&write.action) {
                if gate_review::is_running(store)? {
                    gate_review::review_run(store, definitions, run, at)?;
                }
                fire_timers_of(store, definitions, run, at)?;
            }
            fire_timers(store, definitions, at)?;
            apply_write(store, definitions, (*id_status, write), at)
        }
        ShardCommand::Tick { run: Some(run) } => {
            fire_timers_of(store, definitions, *run, at)?;
            Ok(Ok(Reply::Ticked { more: false }))
        }
        ShardCommand::Tick { run: None } => {
            let more_timers = fire_timers(store, definitions, at)?;
            let more_reminders = reminders::fire(store, definitions, at)?;
            let more_chunks = chunks::delete_expired(store, at)?;
            let more_runs = replay::reindex::advance(store)?;
            let more_readers = readers::backfill(store)?;
            let more_gates = gate_review::advance(store, definitions, at)?;
            let more_calls = replay::backfill::advance(store, definitions, at)?;
            let more = [more_timers, more_reminders, more_chunks, more_runs, more_readers, more_gates, more_calls];
            Ok(Ok(Reply::Ticked { more: more.contains(&true) }))
        }
        ShardCommand::StoreChunk { file, index, bytes } => chunks::store_chunk(store, (*file, *index), bytes, at),
        ShardCommand::Request { org, request, command } => request::apply(store, (org, request), command).map(Ok),
        ShardCommand::FenceTime { id, time, refusal } => scheduled::fence(store, id, *time, refusal),
        ShardCommand::DeleteRuns { runs, ended_for } => done(retention::delete_runs(store, at, runs, *ended_for)),
        ShardCommand::ReleaseRequests { requests } => retention::release_requests(store, requests),
        ShardCommand::Homes(command) => super::request_ids::homes::apply(store, command),
        ShardCommand::EraseRuns { runs } => done(retention::erase_runs(store, runs)),
        ShardCommand::DeleteFiles { files } => done(file_retention::delete_files(store, at, files)),
        ShardCommand::ForgetFiles { files, until } => done(file_retention::forget_files(store, files, *until)),
        ShardCommand::InstallRules(install) => super::install_rules(store, install),
        ShardCommand::InstallPauses(install) => super::pauses::install::apply(store, definitions, at, install),
        ShardCommand::ResetClock { .. } => Ok(Ok(Reply::Done)),
        ShardCommand::CountRuns(batch) => super::figures::apply(store, batch),
        ShardCommand::HandOver { org, person, deputy } => {
            done(reassign::hand_over(store, definitions, at, org, (person, deputy), None, &[]))
        }
        ShardCommand::HandOverWithAlias { org, person, deputy, alias } => {
            done(reassign::hand_over(store, definitions, at, org, (person, deputy), Some(alias), &[]))
        }
        ShardCommand::HandOverNamed { org, person, deputy, alias, named_by } => {
            done(reassign::hand_over(store, definitions, at, org, (person, deputy), alias.as_deref(), named_by))
        }
        ShardCommand::ReviewApprovals(reviews) => done(review::apply(store, definitions, at, reviews)),
        ShardCommand::RecordMessages { messages, delivered } => {
            reminders::store_messages(store, messages, delivered);
            Ok(Ok(Reply::Done))
        }
        ShardCommand::Remind { org, by, runs, dry_run } => {
            let reminded = reminders::remind(store, definitions, at, (org, by), (runs, *dry_run))?;
            Ok(Ok(Reply::Reminded(reminded)))
        }
        ShardCommand::Webhook { webhook, command } => done(super::webhooks::apply(store, at, webhook, command)),
        ShardCommand::Tell(notice) => {
            let mut writes = WriteBatch::default();
            reminders::add_rows(store, &mut writes, Vec::new(), vec![Notification { at, ..(**notice).clone() }])?;
            writes.apply(store);
            Ok(Ok(Reply::Done))
        }
        ShardCommand::EndSamples { run } => {
            fire_timers_of(store, definitions, *run, at)?;
            done(super::submission::blind::end_samples(store, definitions, *run, at))
        }
        ShardCommand::SetDays { org, days } => done(super::figures::set_days(store, org, days, at)),
        ShardCommand::Counter(command) => super::limits::apply(store, at, command),
        ShardCommand::OutboxSent { sequences } => {
            for sequence in sequences {
                store.delete(Key::Outbox { sequence: *sequence }.encode());
            }
            Ok(Ok(Reply::Done))
        }
    }
}

/// Tries a write that begins a call, and changes nothing. Returns what the call needs, unless something else would stop it.
pub fn needs(store: &dyn Read, definitions: &Definitions, write: &Write, at: Timestamp) -> Result<Needs, Fatal> {
    let call =
        WriteCall { store, definitions, write, reserved: None, at, id_used_by_other: false, rules: OnceCell::new() };
    match command::execute(&call) {
        Err(CommandError::Unprepared(needs)) => Ok(*needs),
        Err(CommandError::Fatal(fatal)) => Err(fatal),
        Ok(_) | Err(_) => Ok(Needs::default()),
    }
}

fn done(result: Result<(), Fatal>) -> Result<Outcome, Fatal> {
    result.map(|()| Ok(Reply::Done))
}

/// Sets the group's clock. Only a reset sets it back, even if the leader's clock goes back (CLOCK-ONE).
fn advance_clock(store: &mut dyn Store, proposed_at: Timestamp, command: &ShardCommand) -> Result<Timestamp, Fatal> {
    let before = match store.cache().and_then(|cache| cache.clock) {
        Some(before) => before,
        None => read::clock(store)?,
    };
    let before = if let ShardCommand::ResetClock { to } = command { before.min(*to) } else { before };
    let at = before.max(proposed_at);
    store.put(Key::Clock.encode(), codec::encode(&at));
    if let Some(cache) = store.cache() {
        cache.clock = Some(at);
    }
    Ok(at)
}

fn apply_write(
    store: &mut dyn Store,
    definitions: &Definitions,
    (id_status, write): (RequestIdStatus, &Write),
    at: Timestamp,
) -> Result<Outcome, Fatal> {
    let id_used_by_other = match request::check_id(store, id_status, write)? {
        IdCheck::Answer(reply) => return Ok(Ok(reply)),
        IdCheck::Unused => false,
        IdCheck::Used => true,
    };
    let reserved = if let RequestIdStatus::Reserved(attempt) = id_status { Some(attempt) } else { None };
    let result = match scheduled::refusal(store, write)? {
        Some(refusal) => Err(refusal.into()),
        None => command::execute(&WriteCall {
            store,
            definitions,
            write,
            reserved,
            at,
            id_used_by_other,
            rules: OnceCell::new(),
        }),
    };
    let result = result.and_then(|done| command::take_step::after(store, definitions, (write, reserved), at, done));
    let refusal = match result {
        // The same write follows with its evaluation.
        Ok((writes, reply @ Reply::NeedsEvaluation { .. })) => {
            writes.apply(store);
            return Ok(Ok(reply));
        }
        Ok((mut writes, reply)) => {
            let key = KeyRef::Request { org: &write.caller.org, id: &write.request };
            let row = RequestRow::Recorded { fingerprint: write.fingerprint, reply: reply.clone() };
            writes.put(&key, codec::encode(&row));
            writes.apply(store);
            scheduled::remember(store, write)?;
            return Ok(Ok(reply));
        }
        Err(CommandError::Refused(refusal)) => {
            end_evaluation(store, definitions, write, at)?;
            refusal
        }
        Err(CommandError::Recorded { run, events, refusal }) => {
            record_events(store, definitions, run, events, (&write.caller.id, at))?;
            refusal
        }
        Err(CommandError::NotAccepted { run, step, issues, cause, .. }) => {
            record_issues(store, definitions, (run, step), &issues, (&write.caller.id, at))?;
            refuse::with_cause(refuse::not_accepted(issues), cause)
        }
        Err(CommandError::Unprepared(_)) => {
            Refusal::new(Code::Retry, "Do not make this call yet. Its rules have just changed. Try again.")
        }
        Err(CommandError::Fatal(fatal)) => return Err(fatal),
    };
    attached_files::attach_refused(store, write)?;
    if !id_used_by_other {
        request::fence_refused_write(store, id_status, write)?;
    }
    Ok(Err(refusal))
}

/// Installs a version, or updates its role map (ROLE-VERSIONS). Its content never changes (§6.5).
fn install_version(store: &mut dyn Store, install: &InstallVersion) -> Result<Outcome, Fatal> {
    let name = &install.process.name;
    let installed = read::version(store, &install.org, name, install.version)?;
    if installed.as_ref().is_some_and(|v| v.hash != install.hash) {
        let message = format!("Version {} of {name} is installed with another content hash.", install.version);
        return Ok(Err(Refusal::new(Code::Conflict, message)));
    }
    if let Some(role) = install.process.roles().into_iter().find(|role| !install.roles.contains_key(*role)) {
        let message = format!("Role {role} of {name} has no group. Map every role (ROLE-UNMAPPED).");
        return Ok(Err(Refusal::new(Code::Invalid, message)));
    }
    let definition =
        Key::Definition { org: install.org.clone(), process: name.clone(), version: install.version }.encode();
    if store.get(&definition)?.is_none() {
        let row = Definition { process: install.process.clone(), body: install.body.clone() };
        store.put(definition, codec::encode(&row));
    }
    // Nodes install the role map that they last read. A newer one may have arrived from another node: keep that.
    let newer = installed.filter(|installed| installed.mapping > install.mapping);
    let escalations = match &newer {
        Some(newer) if replay::NEWER_ESCALATION_GROUP.applies(store)? => newer.escalations.clone(),
        Some(_) | None => install.escalations.clone(),
    };
    let (roles, mapping) = match newer {
        Some(newer) => (newer.roles, newer.mapping),
        None => (install.roles.clone(), install.mapping),
    };
    let row = InstalledVersion {
        hash: install.hash.clone(),
        roles,
        mapping,
        escalations,
        operators: install.operators.clone(),
    };
    let key = Key::Version { org: install.org.clone(), process: name.clone(), version: install.version };
    store.put(key.encode(), codec::encode(&row));
    Ok(Ok(Reply::Done))
}
