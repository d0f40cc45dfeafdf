#![expect(clippy::unwrap_used, reason = "tests")]

use std::path::PathBuf;

use super::rocks::Rocks;
use super::tests::{Folder, flush_now, killed, put};
use super::{Engine as _, EngineError, EngineRead as _, ScrubLimits, Table};

const FLUSHED_ROWS: u8 = 30;
const ALL_ROWS: u8 = 40;

/// A store that was killed after [`FLUSHED_ROWS`], and the write-ahead log of the same store with [`ALL_ROWS`].
struct Crash {
    folder: Folder,
    log: PathBuf,
    flushed_bytes: usize,
    all_bytes: Vec<u8>,
}

impl Crash {
    fn new() -> Self {
        let folder = Folder::new();
        let engine = Rocks::open(folder.path()).unwrap();
        let write = |rows: std::ops::Range<u8>| {
            for row in rows {
                // Some records are in two blocks of the log, which have 32 KiB.
                put(&engine, Table::Log, &[row], &[row + 1; 3000]);
                flush_now(&engine).unwrap();
            }
        };
        write(0..FLUSHED_ROWS);
        let flushed = killed(&folder);
        write(FLUSHED_ROWS..ALL_ROWS);
        let log = logs(&flushed).remove(0);
        let all_bytes = std::fs::read(folder.path().join(&log)).unwrap();
        Self { flushed_bytes: std::fs::read(flushed.path().join(&log)).unwrap().len(), folder: flushed, log, all_bytes }
    }

    /// Opens the store with this log, twice, and returns the number of rows.
    fn open(&self, log: &[u8]) -> Result<usize, EngineError> {
        let copy = killed(&self.folder);
        std::fs::write(copy.path().join(&self.log), log).unwrap();
        let open = || {
            let engine = Rocks::open(copy.path())?;
            put(&engine, Table::Meta, b"a", b"written after the crash");
            flush_now(&engine)?;
            engine.scan(Table::Log, vec![0]..vec![255], false, 999)
        };
        let (first, second) = (open(), open());
        assert_eq!(first, second);
        first.map(|rows| rows.len())
    }
}

/// The names of the write-ahead logs, oldest first.
fn logs(folder: &Folder) -> Vec<PathBuf> {
    let names = std::fs::read_dir(folder.path()).unwrap().map(|file| PathBuf::from(file.unwrap().file_name()));
    let mut logs: Vec<_> = names.filter(|name| name.extension().is_some_and(|end| end == "log")).collect();
    logs.sort();
    logs
}

/// Ignoring the damage would silently lose acknowledged writes. Refusing a torn end would stop a node after each power cut.
#[test]
fn a_damaged_write_ahead_log_stops_the_start_and_a_torn_end_does_not() {
    let crash = Crash::new();
    let (flushed, all) = (crash.flushed_bytes, &crash.all_bytes);
    assert_eq!(crash.open(&all[..flushed]), Ok(FLUSHED_ROWS.into()));
    assert_eq!(crash.open(all), Ok(ALL_ROWS.into()));

    let mut cuts: Vec<_> = (flushed..all.len()).step_by(6_997).collect();
    cuts.extend([flushed + 6, flushed + 8, all.len() - 1]);
    for cut in cuts {
        let torn = all[..cut].to_vec();
        let zeros = [torn.as_slice(), &vec![0; all.len() + 5_000 - cut]].concat();
        // Later blocks can be on the disk without earlier ones.
        let mut hole = all.clone();
        hole[cut..all.len().min(cut + 4_096)].fill(0);
        for log in [torn, zeros, hole] {
            let rows = crash.open(&log).unwrap_or_else(|e| panic!("cut at {cut} of {flushed}: {e}"));
            assert!(rows >= FLUSHED_ROWS.into(), "cut at {cut}: {rows} rows");
        }
    }

    let mut cuts: Vec<_> = (0..flushed).step_by(30_011).collect();
    cuts.push(flushed - 1);
    for cut in cuts {
        let zeros = [&all[..cut], &vec![0; all.len() - cut]].concat();
        let mut flipped = all.clone();
        flipped[cut] ^= 1;
        for log in [all[..cut].to_vec(), zeros, flipped] {
            let error = crash.open(&log).expect_err(&format!("damaged at {cut} of {flushed}")).to_string();
            assert!(error.contains("is damaged") && error.contains("Replace this node"), "{error}");
        }
    }
}

/// `RocksDB` itself finds no damage if a log ends between two records.
#[test]
fn an_older_log_that_became_shorter_stops_the_start() {
    let folder = Folder::new();
    let engine = Rocks::open(folder.path()).unwrap();
    put(&engine, Table::Log, b"a", b"1");
    flush_now(&engine).unwrap();
    let between_records = std::fs::metadata(folder.path().join(&logs(&folder)[0])).unwrap().len();
    for row in 0..40 {
        // More than a memtable holds, so that the next log begins.
        put(&engine, Table::State, &[row], &vec![1; 1 << 20]);
    }
    flush_now(&engine).unwrap();
    // Closing does not write the memory to files.
    drop(engine);
    assert!(logs(&folder).len() > 1, "there is only one log");
    let oldest = std::fs::File::options().write(true).open(folder.path().join(&logs(&folder)[0])).unwrap();
    oldest.set_len(between_records).unwrap();
    let error = Rocks::open(folder.path()).err().unwrap().to_string();
    assert!(error.contains("orruption"), "{error}");
}

/// The error has the words "block checksum mismatch".
#[test]
fn a_damaged_table_file_is_named_and_is_not_taken_for_a_lock() {
    let folder = Folder::new();
    let engine = Rocks::open(folder.path()).unwrap();
    assert!(matches!(Rocks::open(folder.path()), Err(EngineError::InUse(_))));
    put(&engine, Table::State, b"a", b"1");
    engine.scrub(ScrubLimits::default()).unwrap();
    engine.close().unwrap();
    let names = std::fs::read_dir(folder.path()).unwrap().map(|file| file.unwrap().file_name());
    let tables: Vec<_> = names.map(PathBuf::from).filter(|name| name.extension() == Some("sst".as_ref())).collect();
    let mut refused = 0;
    for table in tables {
        let intact = std::fs::read(folder.path().join(&table)).unwrap();
        // The blocks that a start reads are at the end.
        for back in [1, 70, 400] {
            let (copy, mut bytes) = (killed(&folder), intact.clone());
            bytes[intact.len() - back] ^= 1;
            std::fs::write(copy.path().join(&table), bytes).unwrap();
            let error = Rocks::open(copy.path()).map(drop).unwrap_err().to_string();
            assert!(error.contains("is damaged") && error.contains("Replace this node"), "{error}");
            assert!(error.contains(table.to_str().unwrap()), "{error}");
            refused += usize::from(error.contains("block checksum mismatch"));
        }
    }
    assert!(refused > 0);
}
