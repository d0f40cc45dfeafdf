//! Runs seeds, each in a fresh process: no counter, cache or thread-local of a library carries over to the next one.

use std::collections::BTreeMap;
use std::ops::Range;
use std::process::{Command, ExitCode};
use std::time::Instant;

use serde_json::json;
use sha2::{Digest as _, Sha256};

use crate::options::{Options, USAGE};
use crate::plan::{self, Story, plan};
use crate::report::Report;
use crate::shared::Shared;
use crate::swarm::features;
use crate::{cases, coverage, large, rare, scenario};

/// Lines of the timeline that a failure prints.
const TIMELINE_LINES: usize = 60;
/// `--with` refuses a name that the plans of this many seeds lack, since it is probably misspelt.
const KNOWN_FEATURE_SEEDS: u64 = 5000;
/// A few hundred seeds can miss a rare event by chance. So `--coverage` goes on until all is reached.
/// It runs at most this multiple of `--seeds`.
const COVERAGE_FACTOR_MAX: u64 = 4;
/// One heap that never shrinks, with large caches. It saves a quarter of a seed's CPU time.
const GLIBC_TUNABLES: &str = "glibc.malloc.arena_max=1:glibc.malloc.tcache_count=4096:glibc.malloc.top_pad=67108864:glibc.malloc.mmap_threshold=33554432";

#[derive(Default)]
struct Totals {
    /// The hash of each seed's timeline.
    seeds: BTreeMap<u64, [u8; 32]>,
    failures: BTreeMap<u64, (String, String)>,
    coverage: BTreeMap<(String, String), u64>,
    /// The number of seeds that have reached each rare state.
    rare_states: BTreeMap<String, u64>,
    virtual_s: u64,
}

pub fn main() -> ExitCode {
    let result = Options::parse(std::env::args().skip(1)).and_then(|options| {
        if options.is_child {
            scenario::simulate(&options)
        }
        if let Some(pattern) = &options.case {
            return run_cases(pattern);
        }
        if options.large { Ok(run_large(&options)) } else { run(&options) }
    });
    result.map_or_else(
        |why| {
            eprintln!("simulate: {why}\n\n{USAGE}");
            ExitCode::from(2)
        },
        |is_clean| ExitCode::from(u8::from(!is_clean)),
    )
}

fn run_large(options: &Options) -> bool {
    let report = simulate(options, options.first, &[]);
    let lines: Vec<_> = report.timeline.lines().collect();
    if let Some((invariant, why)) = &report.violation {
        println!("{}\n{invariant}: {why}", last_lines(&lines));
    }
    let figures = lines.iter().rev().find_map(|line| line.split_once(large::FIGURES));
    println!("{}", figures.map_or(r#"{"violations":1}"#, |(_, figures)| figures));
    report.violation.is_none()
}

fn run_cases(wanted: &str) -> Result<bool, String> {
    let names: Vec<_> = cases::NAMES.iter().filter(|name| wanted == "all" || wanted == **name).collect();
    if names.is_empty() {
        return Err(format!("--case: choose all, or one of {}", cases::NAMES.join(", ")));
    }
    let mut violations = 0;
    for name in &names {
        let report = simulate(&Options { case: Some((**name).to_owned()), ..Options::default() }, 1, &[]);
        if let Some((invariant, why)) = &report.violation {
            let lines: Vec<_> = report.timeline.lines().collect();
            println!("{}\ncase {name} violates {invariant}: {why}", last_lines(&lines));
            violations += 1;
        }
    }
    println!("{}", json!({ "cases": names.len(), "violations": violations }));
    Ok(violations == 0)
}

fn last_lines(lines: &[&str]) -> String {
    lines[lines.len().saturating_sub(TIMELINE_LINES)..].join("\n")
}

fn run(options: &Options) -> Result<bool, String> {
    let is_known = |wanted: &&String| (1..=KNOWN_FEATURE_SEEDS).any(|seed| plan::features(seed).contains(wanted));
    if let Some(unknown) = options.with.iter().find(|wanted| !is_known(wanted)) {
        return Err(format!("--with: no plan has {unknown}. Seed 1 has {}", plan::features(1).join(", ")));
    }
    let start = Instant::now();
    let end = options.first.saturating_add(options.seeds);
    let mut totals = run_seeds(options, options.first..end, Totals::default(), |_| start.elapsed() < options.limit);
    if options.coverage {
        let wants_more = |totals: &Totals| start.elapsed() < options.limit && !totals.unreached().is_empty();
        let last_end = options.first.saturating_add(options.seeds.saturating_mul(COVERAGE_FACTOR_MAX));
        totals = run_seeds(options, end..last_end, totals, wants_more);
    }
    if options.twice {
        for (seed, hash) in &totals.seeds {
            if Sha256::digest(simulate(options, *seed, &options.without).timeline)[..] != *hash {
                totals.failures.insert(*seed, ("determinism".to_owned(), "the seed gave two timelines".to_owned()));
            }
        }
    }
    let mut shown = totals.seeds.keys().last().map(|seed| (*seed, options.without.clone()));
    if options.keep_going {
        for (seed, (invariant, why)) in &totals.failures {
            println!("seed {seed} violates {invariant}: {why}");
        }
    } else if let Some((seed, violation)) = totals.failures.first_key_value() {
        shown = Some((*seed, explain(options, *seed, violation)));
    }
    if let Some((file, (seed, without))) = options.trace.as_ref().zip(shown) {
        std::fs::write(file, simulate(options, seed, &without).timeline).map_err(|error| format!("{file}: {error}"))?;
        println!("The timeline of seed {seed} is in {file}");
    }
    if options.coverage {
        print_coverage(&totals);
    }
    let unreached = totals.unreached().len();
    let too_rare = report_rare_states(&totals, options.coverage);
    let unmet_pairs = if options.lasting { 0 } else { report_pairs(&totals) };
    let sum =
        |wanted| totals.coverage.iter().filter(|((topic, _), _)| topic == wanted).map(|(_, count)| count).sum::<u64>();
    let failure =
        totals.failures.first_key_value().map(|(seed, (invariant, _))| json!({ "seed": seed, "invariant": invariant }));
    let figures = json!({
        "seeds": totals.seeds.len(), "calls": sum("tool"), "faults": sum("fault"), "violations": totals.failures.len(),
        "unknown": totals.coverage.get(&("event".to_owned(), "UnknownOutcome".to_owned())).unwrap_or(&0),
        "unreached": unreached, "too_rare": too_rare, "unmet_pairs": unmet_pairs, "virtual_s": totals.virtual_s, "seconds": start.elapsed().as_secs(),
        "failure": failure,
    });
    println!("{figures}");
    Ok(totals.failures.is_empty() && unmet_pairs == 0 && (unreached + too_rare == 0 || !options.coverage))
}

/// Adds the seeds to `totals`, as long as `wants_more`.
fn run_seeds(
    options: &Options,
    seeds: Range<u64>,
    totals: Totals,
    wants_more: impl Fn(&Totals) -> bool + Sync,
) -> Totals {
    let totals = Shared::new(totals);
    let is_wanted = |seed: &u64| options.with.iter().all(|wanted| plan::features(*seed).contains(wanted));
    let seeds = Shared::new(seeds.filter(is_wanted));
    let goes_on = || totals.with(|totals| wants_more(totals) && (options.keep_going || totals.failures.is_empty()));
    std::thread::scope(|scope| {
        for _ in 0..options.jobs {
            scope.spawn(|| {
                while goes_on()
                    && let Some(seed) = seeds.with(Iterator::next)
                {
                    let report = simulate(options, seed, &options.without);
                    totals.with(|totals| {
                        totals.add(seed, report);
                        print_progress(totals, options);
                    });
                }
            });
        }
    });
    totals.with(std::mem::take)
}

impl Totals {
    fn add(&mut self, seed: u64, report: Report) {
        self.seeds.insert(seed, Sha256::digest(report.timeline).into());
        if let Some((invariant, _)) = &report.violation {
            eprintln!("seed {seed} fails ({invariant})");
        }
        self.failures.extend(report.violation.map(|violation| (seed, violation)));
        self.virtual_s += report.virtual_s;
        for name in report.coverage.get(rare::TOPIC).into_iter().flat_map(BTreeMap::keys) {
            *self.rare_states.entry(name.clone()).or_default() += 1;
        }
        for (topic, names) in report.coverage {
            for (name, count) in names {
                *self.coverage.entry((topic.clone(), name)).or_default() += count;
            }
        }
    }

    /// The expected names that no seed has reached, each after its topic.
    fn unreached(&self) -> Vec<String> {
        let expected = coverage::expected()
            .into_iter()
            .flat_map(|(topic, names)| names.into_iter().map(|name| (topic.to_owned(), name)));
        expected.filter(|key| !self.coverage.contains_key(key)).map(|(topic, name)| format!("{topic} {name}")).collect()
    }
}

fn print_progress(totals: &Totals, options: &Options) {
    if !totals.seeds.len().is_multiple_of(100) {
        return;
    }
    eprintln!("{} seeds, {} failed", totals.seeds.len(), totals.failures.len());
    let unreached = totals.unreached();
    if options.coverage && !unreached.is_empty() {
        eprintln!("not reached yet: {}", unreached.join(", "));
    }
}

fn simulate(options: &Options, seed: u64, without: &[u64]) -> Report {
    let mut child = Command::new(std::env::current_exe().expect("the path of this program"));
    child
        .env("GLIBC_TUNABLES", GLIBC_TUNABLES)
        .args(["--child", "--first", &seed.to_string(), "--without", &list(without)])
        .args(options.large.then_some("--large"))
        .args(options.lasting.then_some("--lasting"))
        .args(["--limit", &options.limit.as_secs().to_string()])
        .args(options.case.iter().flat_map(|name| ["--case", name]))
        .args(options.late_flush.then_some("--late-flush"));
    let output = child.output().expect("this program can start itself");
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| {
        let why = format!("{}: {}", output.status, String::from_utf8_lossy(&output.stderr));
        Report { violation: Some(("no_panic".to_owned(), why)), ..Report::default() }
    })
}

fn list(numbers: &[u64]) -> String {
    numbers.iter().map(u64::to_string).collect::<Vec<_>>().join(",")
}

/// Leaves out each fault without which the seed still violates the invariant, and prints what is left. Returns the others.
///
/// With fewer faults, the same ids stand for other calls and runs. So all that it prints comes from the last replay.
fn explain(options: &Options, seed: u64, violation: &(String, String)) -> Vec<u64> {
    let invariant = &violation.0;
    let ((setup, faults), mut without) = (plan(seed), options.without.clone());
    for number in
        (1..=faults.len() as u64).rev().filter(|number| !options.no_shrink && !options.without.contains(number))
    {
        without.push(number);
        if simulate(options, seed, &without).violation.is_none_or(|(violated, _)| violated != *invariant) {
            without.pop();
        }
    }
    without.sort_unstable();
    let report = simulate(options, seed, &without);
    let (invariant, why) = report.violation.as_ref().unwrap_or(violation);
    println!("seed {seed} violates {invariant}: {why}");
    println!("\n{setup:?}\n\nThese of its {} faults are enough:", faults.len());
    for (number, fault) in (1..).zip(&faults).filter(|(number, _)| !without.contains(number)) {
        println!("{number:3}. at {:?}: {:?} for {:?}", fault.at, fault.kind, fault.lasts);
    }
    let ids: Vec<_> =
        why.split([' ', ':', ',', '"']).filter(|word| word.starts_with("r_") || word.starts_with("request-")).collect();
    let is_shown = |line: &&str| !line.contains(" calls ") || line.split([' ', ':']).any(|word| ids.contains(&word));
    let lines: Vec<_> = report.timeline.lines().filter(is_shown).collect();
    println!("\nThe end of the timeline, without unrelated calls:\n{}", last_lines(&lines));
    println!("\n{invariant}: {why}\nReplay it: make sim SEED={seed} WITHOUT={}", list(&without));
    without
}

/// Returns how many pairs of features have never met, once enough seeds of the swarm have run.
fn report_pairs(totals: &Totals) -> usize {
    let seeds = totals.seeds.keys().filter(|seed| plan(**seed).0.story == Story::Swarm).count() as u64;
    if seeds < features::SEEDS_PER_MEETING_MAX {
        return 0;
    }
    let mut unmet = features::pairs();
    unmet.retain(|pair| !totals.coverage.contains_key(&(features::TOPIC.to_owned(), pair.clone())));
    for pair in &unmet {
        println!("{pair} have not met on one invoice in {seeds} seeds of the swarm");
    }
    unmet.len()
}

/// Returns how many states were reached by too few seeds.
fn report_rare_states(totals: &Totals, prints: bool) -> usize {
    let seeds = totals.seeds.len() as u64;
    let mut too_rare = 0;
    for name in rare::NAMES {
        let reached = totals.rare_states.get(*name).copied().unwrap_or(0);
        let is_too_rare = reached * rare::SEEDS_PER_REACH_MAX < seeds;
        too_rare += usize::from(is_too_rare);
        if prints {
            let verdict = if is_too_rare { ", TOO RARE" } else { "" };
            println!("{:16} {name:30} {reached:>9} of {seeds} seeds{verdict}", rare::TOPIC);
        }
    }
    too_rare
}

fn print_coverage(totals: &Totals) {
    for (topic, names) in coverage::expected() {
        for name in names {
            let count = totals.coverage.get(&(topic.to_owned(), name.clone()));
            println!("{topic:16} {name:30} {:>9}", count.map_or_else(|| "NEVER".to_owned(), u64::to_string));
        }
    }
}
