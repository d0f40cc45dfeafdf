//! The result of one seed, and its timeline. The process of the seed prints it as JSON.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::sync::LazyLock;

use madsim::task::NodeId;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use tracing::field::Field;
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Metadata, Subscriber};

use crate::coverage;
use crate::shared::Shared;
use crate::world::elapsed;

#[derive(Default, PartialEq, Serialize, Deserialize)]
pub struct Report {
    /// The invariant, and what is wrong.
    pub violation: Option<(String, String)>,
    /// Faults, calls and the logs of all nodes. The last line has a hash of when each frame arrived.
    pub timeline: String,
    /// By topic and name.
    pub coverage: BTreeMap<String, BTreeMap<String, u64>>,
    pub virtual_s: u64,
}

static REPORT: LazyLock<Shared<Report>> = LazyLock::new(Shared::default);
static DIGEST: LazyLock<Shared<Sha256>> = LazyLock::new(Shared::default);
static MACHINES: Shared<BTreeMap<NodeId, u16>> = Shared::new(BTreeMap::new());

pub fn name_process(process: NodeId, machine: u16) {
    MACHINES.with(|machines| machines.insert(process, machine));
}

pub fn note(text: fmt::Arguments) {
    let machine = MACHINES.with(|machines| machines.get(&madsim::plugin::node()).map(|machine| format!("m{machine}")));
    let line = format!("{:8.3} {:3} {text}\n", elapsed().as_secs_f64(), machine.unwrap_or_default());
    REPORT.with(|report| report.timeline.push_str(&line));
}

pub fn count(topic: &str, name: &str) {
    REPORT
        .with(|report| *report.coverage.entry(topic.to_owned()).or_default().entry(name.to_owned()).or_default() += 1);
}

pub fn add_to_digest(bytes: &[u8]) {
    DIGEST.with(|digest| {
        digest.update(elapsed().as_nanos().to_le_bytes());
        digest.update(bytes);
    });
}

/// Prints the report, and ends the process.
pub fn finish(violation: Option<(&str, String)>) -> ! {
    let mut report = REPORT.with(std::mem::take);
    report.violation = violation.map(|(invariant, why)| (invariant.to_owned(), why));
    report.virtual_s = elapsed().as_secs();
    let _ = writeln!(
        report.timeline,
        "{:8.3}     end; frames {:02x?}",
        elapsed().as_secs_f64(),
        &DIGEST.get().finalize()[..8]
    );
    println!("{}", serde_json::to_string(&report).expect("plain data"));
    std::process::exit(0)
}

/// Adds the logs of the nodes to the timeline.
pub struct NodeLog;

impl Subscriber for NodeLog {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.is_event() && metadata.target().starts_with("quorate")
    }

    fn event(&self, event: &Event<'_>) {
        let mut line = String::new();
        event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
            let _ =
                if field.name() == "message" { write!(line, "{value:?}") } else { write!(line, " {field}={value:?}") };
        });
        coverage::count_log_line(&line);
        note(format_args!("{line}"));
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}
