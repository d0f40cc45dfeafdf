use std::collections::BTreeMap;

use serde_json::{Value, json};

const VIOLATIONS_PRINTED_MAX: usize = 20;

/// The results of one test or of several.
#[derive(Default)]
pub struct Report {
    pub started_runs: usize,
    pub writes: usize,
    /// Answered reads.
    pub reads: usize,
    pub unanswered_reads: usize,
    pub faults: BTreeMap<&'static str, FaultReport>,
    pub longest_gap_ms: u32,
    /// Faults that this machine does not support, each with the reason.
    pub unavailable: BTreeMap<&'static str, String>,
    pub violations: Vec<String>,
}

#[derive(Default)]
pub struct FaultReport {
    count: usize,
    /// The longest time without an acknowledged write, from the fault to the recovery.
    longest_gap_ms: u32,
}

impl Report {
    pub fn add_fault(&mut self, name: &'static str, gap_ms: u32) {
        let fault = self.faults.entry(name).or_default();
        fault.count += 1;
        fault.longest_gap_ms = fault.longest_gap_ms.max(gap_ms);
    }

    pub fn add(&mut self, other: Self) {
        self.started_runs += other.started_runs;
        self.writes += other.writes;
        self.reads += other.reads;
        self.unanswered_reads += other.unanswered_reads;
        self.faults.extend(other.faults);
        self.longest_gap_ms = self.longest_gap_ms.max(other.longest_gap_ms);
        self.unavailable.extend(other.unavailable);
        self.violations.extend(other.violations);
    }

    pub fn print_violations(&self) {
        for violation in self.violations.iter().take(VIOLATIONS_PRINTED_MAX) {
            println!("VIOLATION {violation}");
        }
    }

    pub fn to_json(&self) -> Value {
        let fault = |(name, fault): (&&'static str, &FaultReport)| {
            ((*name).to_owned(), json!({"count": fault.count, "longest_gap_ms": fault.longest_gap_ms}))
        };
        let by_fault: serde_json::Map<_, _> = self.faults.iter().map(fault).collect();
        let faults: usize = self.faults.values().map(|fault| fault.count).sum();
        json!({"runs": self.started_runs, "calls": self.writes, "reads": self.reads,
               "reads_unanswered": self.unanswered_reads, "faults": faults,
               "violations": self.violations.len(), "longest_gap_ms": self.longest_gap_ms, "by_fault": by_fault,
               "left_out": self.unavailable})
    }
}
