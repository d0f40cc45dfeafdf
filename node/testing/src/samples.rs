//! Samples of messages and stored data for each feature level (docs/reference/compatibility.md). Those of a released level are in
//! `tests/released/COMMIT/level-N`, and never change. Those of a new level are in `node/formats/level-N`.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_env::engine::memory::Memory;
use quorate_env::engine::{Batch, Engine as _, Table};
use quorate_proto::FeatureLevels;

/// Writes the samples of the newest feature level, unless it is released.
const WRITE: &str = "WRITE_SAMPLES";
const HOW_TO_CHANGE: &str = "nodes with the previous release would read it wrongly. Keep the released forms, and add new ones with \
                             the next feature level: see docs/reference/compatibility.md";
const HOW_TO_WRITE: &str = "run: WRITE_SAMPLES=1 cargo nextest run --workspace -E 'test(feature_level)'";
pub const TABLES: [(Table, &str); 3] = [(Table::Meta, "meta"), (Table::Log, "log"), (Table::State, "state")];

/// The messages of released levels that no served release sends.
const UNUSED: [&str; 3] = ["Starters", "Figures", "FigureRuns"];

/// A message or a row: its kind, its name or key, and its bytes.
pub type Sample = (String, Vec<u8>, Vec<u8>);

/// The levels whose data this release opens.
pub fn levels() -> std::ops::RangeInclusive<u32> {
    1..=FeatureLevels::SERVED.newest
}

/// The folders in `tests/released/`.
pub fn releases() -> impl Iterator<Item = PathBuf> {
    let entries = std::fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/released")).unwrap();
    entries.map(|entry| entry.unwrap().path()).filter(|path| path.is_dir())
}

fn released_folder(level: u32) -> Option<PathBuf> {
    releases().map(|release| release.join(format!("level-{level}"))).find(|folder| folder.exists())
}

/// `None` if the level is released.
fn writable_folder(level: u32) -> Option<PathBuf> {
    released_folder(level).is_none().then(|| format!("{}/../formats/level-{level}", env!("CARGO_MANIFEST_DIR")).into())
}

/// What to do about a sample that is missing or differs.
fn advice(level: u32) -> &'static str {
    if released_folder(level).is_some() { HOW_TO_CHANGE } else { HOW_TO_WRITE }
}

/// Reads the samples of a feature level.
pub fn read(level: u32, name: &str) -> Vec<Sample> {
    let path = released_folder(level).or_else(|| writable_folder(level)).unwrap().join(format!("{name}.txt"));
    let text = std::fs::read_to_string(&path).unwrap_or_else(|e| panic!("{}: {e}; {}", path.display(), advice(level)));
    let sample = |line: &str| {
        let mut fields = line.split('\t');
        (fields.next().unwrap().to_owned(), unescape(fields.next().unwrap()), unescape(fields.next().unwrap()))
    };
    text.lines().map(sample).collect()
}

/// Writes the samples of the newest feature level if `WRITE_SAMPLES` is set, and the level is not released.
pub fn write(name: &str, samples: &[Sample]) {
    let Some(folder) = std::env::var_os(WRITE).and_then(|_| writable_folder(*levels().end())) else { return };
    std::fs::create_dir_all(&folder).unwrap();
    let line = |(name, key, value): &Sample| format!("{name}\t{}\t{}\n", key.escape_ascii(), value.escape_ascii());
    std::fs::write(folder.join(format!("{name}.txt")), samples.iter().map(line).collect::<String>()).unwrap();
}

/// An engine with these rows.
pub fn memory_with(rows: &[Sample]) -> Arc<Memory> {
    let (engine, mut batch) = (Arc::new(Memory::new()), Batch::default());
    for (name, key, value) in rows {
        let (table, _) = TABLES.into_iter().find(|(_, table)| table == name).unwrap();
        batch.put(table, key.clone(), value.clone());
    }
    engine.write(batch).unwrap();
    engine
}

/// Checks that this release still has all messages of the supported feature levels, in the same form.
pub fn check_messages(name: &str, messages: &[Sample]) {
    write(name, messages);
    for level in levels() {
        for sample in read(level, name) {
            let (kind, name, _) = &sample;
            let name = name.escape_ascii().to_string();
            assert!(
                messages.contains(&sample) || UNUSED.contains(&name.as_str()),
                "the {kind} {name} of feature level {level} has changed: {}",
                advice(level)
            );
        }
    }
    let newest = *levels().end();
    assert_eq!(read(newest, name).len(), messages.len(), "a message has no sample: {}", advice(newest));
}

/// The reverse of [`slice::escape_ascii`].
fn unescape(text: &str) -> Vec<u8> {
    let (mut bytes, mut rest) = (Vec::new(), text.bytes());
    while let Some(byte) = rest.next() {
        bytes.push(match byte {
            b'\\' => match rest.next().unwrap() {
                b't' => b'\t',
                b'r' => b'\r',
                b'n' => b'\n',
                b'x' => {
                    let digits = [rest.next().unwrap(), rest.next().unwrap()];
                    u8::from_str_radix(std::str::from_utf8(&digits).unwrap(), 16).unwrap()
                }
                quoted => quoted,
            },
            byte => byte,
        });
    }
    bytes
}

#[test]
fn samples_can_be_escaped() {
    let bytes: Vec<u8> = (0..=255).collect();
    assert_eq!(unescape(&bytes.escape_ascii().to_string()), bytes);
}

#[test]
fn only_an_unreleased_level_can_be_written() {
    assert!(writable_folder(1).is_none() && !advice(1).contains(WRITE));
    let next = levels().end() + 1;
    assert!(writable_folder(next).is_some() && advice(next).contains(WRITE));
}
