//! Business keys: at most one open run has a key (RUN-KEY, `docs/contributors/adr/request-ids.md`).
//!
//! A key is a request id that its run uses from its start to its end. A run with a key starts only in the key's home, so one entry
//! checks the key, takes it and starts the run.
//!
//! For example, invoice 4711 has a run in shard 0, and then its home moves to shard 2. As for any used id, the record stays in shard 0,
//! and shard 2 gets a reservation that points there. A second start follows it, and shard 0 refuses. Once the run has ended, the next
//! one starts in shard 2. Shard 0 never starts a run with this key again.

use agentprocess::hex;
use agentprocess::json::{Object, Value, canonical};
use quorate_proto::bindings::KEY_SEPARATOR;
use quorate_proto::shard::BoundStart;
use quorate_proto::{Code, KeyHolder, Refusal, Reply, RunId, RunRevision, codec};
use sha2::{Digest, Sha512};

use super::homes::{self, all_requests};
use super::restore::Repair;
use crate::shard::finish::finish;
use crate::shard::run::advance::end;
use crate::shard::run::change::{Change, SERVER, WriteBatch};
use crate::shard::run::head::Head;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::keys::Key;
use crate::shard::storage::read;
use crate::shard::storage::read::for_each;
use crate::shard::storage::rows::RequestRow;
use crate::store::{Fatal, Overlay, Read, Store};

const KEY_CHARS_MAX: usize = 200;
/// A client's request id has at most 128 characters (IDEM-SCOPE). With this prefix, that of a key has 132.
const ID_PREFIX: &str = "key ";

/// A value as a key: a string as it is, and a number in its shortest decimal form. The error says what to change.
pub fn key_text(value: &Value) -> Result<String, &'static str> {
    if let Value::Number(number) = value {
        // Nobody would look for a key with an exponent.
        let plain = Some(number.canonical()).filter(|text| !text.contains('e'));
        return plain.ok_or("the number is too large or too small for a key; use a string");
    }
    let text = value.as_str().ok_or("a key must be a string or a number")?;
    if text.is_empty() || text.chars().count() > KEY_CHARS_MAX {
        Err("a key must have 1 to 200 characters")
    } else if text.trim_ascii() != text {
        Err("a key must not start or end with white space")
    } else {
        Ok(text.to_owned())
    }
}

/// The request id that stands for a key. Homes store it, so the result must never change.
pub fn key_id(process: &str, key: &str, test: bool) -> String {
    let parts = canonical(&Value::Array(vec![process.into(), key.into(), test.into()]));
    format!("{ID_PREFIX}{}", hex(&Sha512::digest(parts.as_bytes())))
}

pub fn is_key_id(id: &str) -> bool {
    id.is_ascii() && id.strip_prefix(ID_PREFIX).is_some_and(|hash| hash.len() == 128)
}

/// The key of several values, such as `ACME:1001`. Each part but the last has a backslash before its colons and backslashes, so
/// that different values give different keys.
pub fn join_key(parts: &[String]) -> String {
    let Some((last, others)) = parts.split_last() else { return String::new() };
    let escaped = others.iter().map(|part| part.replace('\\', "\\\\").replace(':', "\\:"));
    escaped.chain([last.clone()]).collect::<Vec<_>>().join(":")
}

/// The key of a run with these inputs. `None` if it lacks one of those that `key` names. The error is an issue.
pub fn key_of(key: &str, inputs: &Object) -> Result<Option<String>, String> {
    let mut parts = Vec::new();
    for input in key.split(KEY_SEPARATOR) {
        let Some(value) = inputs.get(input).filter(|value| !value.is_null()) else { return Ok(None) };
        parts.push(key_text(value).map_err(|why| format!("inputs.{input}: {why}"))?);
    }
    let whole = key_text(&join_key(&parts).into());
    whole.map(Some).map_err(|why| format!("inputs: {why}, with all its parts"))
}

/// The id of a new run's key.
pub fn id_of_start(start: &BoundStart) -> Result<Option<String>, String> {
    let Some(key) = &start.key else { return Ok(None) };
    Ok(key_of(key, &start.inputs)?.map(|key| key_id(&start.process, &key, start.test)))
}

/// The issue of a key that looks like another one. Keys of open runs may have such characters, so look-ups take them.
pub fn look_alike(key: &str, inputs: &Object) -> Option<String> {
    let is_space = |c| {
        matches!(c, '\u{a0}' | '\u{1680}' | '\u{2000}'..='\u{200a}' | '\u{2028}' | '\u{2029}' | '\u{202f}' | '\u{205f}')
    };
    let is_hidden = |c| {
        matches!(c, '\0'..='\u{1f}' | '\u{7f}'..='\u{9f}' | '\u{ad}' | '\u{200b}' | '\u{200e}' | '\u{200f}')
            || matches!(c, '\u{202a}'..='\u{202e}' | '\u{2060}'..='\u{2069}' | '\u{feff}')
    };
    // Japanese and Persian words have these between them.
    let is_inner = |c: &char| matches!(c, '\u{3000}' | '\u{200c}' | '\u{200d}');
    key.split(KEY_SEPARATOR).find_map(|input| {
        let text = inputs.get(input)?.as_str()?;
        let at_end = text.chars().take(1).chain(text.chars().next_back()).find(is_inner);
        let code = u32::from(text.chars().find(|c| is_space(*c) || is_hidden(*c)).or(at_end)?);
        Some(format!("inputs.{input}: has the invisible character U+{code:04X}; remove it, or type an ordinary space"))
    })
}

pub fn holder(store: &dyn Read, org: &str, id: &str) -> Result<KeyHolder, Fatal> {
    let mut holder = KeyHolder { later_home: homes::other_home(store, (org, id))?, ..KeyHolder::default() };
    match read::request(store, org, id)? {
        Some(RequestRow::Recorded { reply: Reply::Run(start), .. }) => holder.run = Some(start.run),
        Some(RequestRow::Recorded { .. }) => return Err(Fatal("the record of a key names no run".to_owned())),
        Some(RequestRow::Reserved { reservation, .. }) => holder.earlier_home = Some(reservation.target),
        None => {}
    }
    Ok(holder)
}

/// The refusal for a key without an open run, or with a run that the caller may not read.
pub fn no_open_run() -> Refusal {
    let message = "No open run of this process has this key. Check both, and whether it is a test run.";
    Refusal::new(Code::NotFound, message).with_issues(vec!["no_open_run".to_owned()])
}

/// Gives a key to a new run. This replaces a reservation: the proposer has seen that its run has ended.
pub(crate) fn take(org: &str, id: String, start: RunRevision, writes: &mut WriteBatch) {
    writes.put(&Key::RunKey { run: start.run }, codec::encode(&id));
    let record = RequestRow::Recorded { fingerprint: [0; 32], reply: Reply::Run(start) };
    writes.put(&Key::Request { org: org.to_owned(), id }, codec::encode(&record));
}

/// Frees the key of a run that ends. It needs no fence, because a late copy of the start has its own request id.
pub(crate) fn release(store: &dyn Read, head: &Head) -> Result<Repair, Fatal> {
    let key = Key::RunKey { run: head.run };
    let Some(id) = read::row::<String>(store, &key)? else { return Ok(Repair::new()) };
    let mut rows = Overlay::new(store);
    if homes::other_home(store, (&head.org, &id))?.is_some() {
        homes::forget(&mut rows, (&head.org, &id))?;
    }
    rows.delete(key.encode());
    rows.delete(Key::Request { org: head.org.clone(), id }.encode());
    Ok(rows.into_writes().0)
}

/// Checks that a run with a key is open, and that the key's record names it.
pub(crate) fn verify(shard: &dyn Read, head: &Head) -> Result<(), Fatal> {
    if let Some(id) = read::row::<String>(shard, &Key::RunKey { run: head.run })?
        && (head.ended.is_some() || holder(shard, &head.org, &id)?.run != Some(head.run))
    {
        return Err(Fatal(format!("run {} differs from the record of its key", head.run)));
    }
    Ok(())
}

/// The first repair of request ids after a restore. Returns the rows for each shard, and the runs that it cancels.
///
/// If two shards have an open run with one key, the run in the earlier home had ended before the other one started, and the backup
/// lacks that end. So this cancels it. It also deletes the reservations of all keys, since their runs may have ended.
/// [`super::restore::finish_move`] writes those of open runs again.
pub fn repair_keys<S: Read>(shards: &[S]) -> Result<(Vec<Repair>, Vec<RunId>), Fatal> {
    let (mut repairs, mut cancelled) = (Vec::new(), Vec::new());
    for (number, shard) in shards.iter().enumerate() {
        let mut rows = Overlay::new(shard);
        for_each(shard, all_requests(), |key, _| {
            if let Some(Key::Request { org, id }) = Key::decode(key)
                && is_key_id(&id)
            {
                match holder(shard, &org, &id)?.run {
                    // Keys move only to shards with higher numbers.
                    Some(run) if has_open_run(&shards[number + 1..], &org, &id)? => {
                        cancel(&rows, run)?.apply(&mut rows);
                        cancelled.push(run);
                    }
                    Some(_) => {}
                    None => rows.delete(key.to_vec()),
                }
            }
            Ok(())
        })?;
        repairs.push(rows.into_writes().0);
    }
    Ok((repairs, cancelled))
}

fn has_open_run<S: Read>(shards: &[S], org: &str, id: &str) -> Result<bool, Fatal> {
    for shard in shards {
        if let Some(RequestRow::Recorded { .. }) = read::request(shard, org, id)? {
            return Ok(true);
        }
    }
    Ok(false)
}

fn cancel(store: &dyn Read, run: RunId) -> Result<WriteBatch, Fatal> {
    let head = read::any_head(store, run)?.ok_or_else(|| Fatal(format!("run {run} has a key, but does not exist")))?;
    let mut change = Change::open(store, &Definitions::default(), head, read::clock(store)?)?;
    let note =
        "This run had ended, but the restored backup lacks its last steps and its outcome. A newer run has its key.";
    end(&mut change, None, SERVER, Some(note.to_owned()))?;
    finish(change, SERVER)
}
