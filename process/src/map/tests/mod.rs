//! Checks the geometry of maps.
#![expect(clippy::unwrap_used, reason = "tests")]

mod generate;

use super::graph::NodeKind;
use super::size::{Point, Rect};
use super::{Map, MapOptions, MarkState, Notes, RunMarks, StepMark, svg, svg_with_notes};
use crate::model::{Document, Next, Process, StepKind, Target};
use generate::Random;

/// Lines that are closer cannot be told apart.
const DISTANCE_MIN: usize = 5;

fn read(text: &str) -> Process {
    Document::read(text.as_bytes()).unwrap_or_else(|issues| panic!("{issues:#?}\n{text}")).process
}

const FILES: [&str; 8] = [
    include_str!("../../../../examples/contractor-offboarding/PROCESS.md"),
    include_str!("../../../../examples/data-subject-request/PROCESS.md"),
    include_str!("../../../../examples/equipment-loan/PROCESS.md"),
    include_str!("../../../../examples/goodwill-refund/PROCESS.md"),
    include_str!("../../../../examples/release-rollout/PROCESS.md"),
    include_str!("../../../../examples/review-reply/PROCESS.md"),
    include_str!("../../../../examples/supplier-onboarding/PROCESS.md"),
    include_str!("../../../../tests/scenarios/processes/supplier.md"),
];

fn cross(a: (usize, usize), b: (usize, usize)) -> bool {
    a.0.max(b.0) < a.1.min(b.1)
}

/// The parts of a line: the horizontal and the vertical extent of each.
fn parts(points: &[Point]) -> impl Iterator<Item = ((usize, usize), (usize, usize))> {
    let extent = |a: usize, b: usize| (a.min(b), a.max(b));
    points.windows(2).map(move |ends| (extent(ends[0].0, ends[1].0), extent(ends[0].1, ends[1].1)))
}

fn extents(area: &Rect) -> ((usize, usize), (usize, usize)) {
    ((area.x, area.x + area.width), (area.y, area.y + area.height))
}

/// Whether two vertical or two horizontal parts lie beside each other without room between.
fn collide(a: ((usize, usize), (usize, usize)), b: ((usize, usize), (usize, usize))) -> bool {
    let near = |a: (usize, usize), b: (usize, usize)| a.0 == a.1 && b.0 == b.1 && a.0.abs_diff(b.0) < DISTANCE_MIN;
    (near(a.0, b.0) && cross(a.1, b.1)) || (near(a.1, b.1) && cross(a.0, b.0))
}

/// Returns what is wrong with the picture of a process.
fn faults(process: &Process, options: &MapOptions<'_>) -> Vec<String> {
    let map = Map::new(process, options, &Notes::new()).unwrap();
    let (graph, picture) = (&map.graph, &map.picture);
    let name = |node: usize| format!("{} ({node})", graph.step(node).map_or("", |step| &step.id));
    let mut faults = Vec::new();
    for (a, area) in picture.boxes.iter().enumerate() {
        let (x, y) = extents(area);
        if x.1 > picture.width || y.1 > picture.height {
            faults.push(format!("{} is outside", name(a)));
        }
        for (b, other) in picture.boxes.iter().enumerate().skip(a + 1) {
            let other = extents(other);
            if cross(x, other.0) && cross(y, other.1) {
                faults.push(format!("{} covers {}", name(a), name(b)));
            }
        }
    }
    for (a, (edge, points)) in graph.edges.iter().zip(&picture.lines).enumerate() {
        let line = format!("line from {} to {}", name(edge.from), name(edge.to));
        let target = extents(&picture.boxes[edge.to]);
        let (x, y) = *points.last().unwrap();
        if y != target.1.0 || x <= target.0.0 || x >= target.0.1 {
            faults.push(format!("{line} misses its target"));
        }
        for part in parts(points) {
            if part.0.1 > picture.width || part.1.1 > picture.height || (part.0.0 != part.0.1 && part.1.0 != part.1.1) {
                faults.push(format!("{line} is outside or oblique"));
            }
            for (node, area) in picture.boxes.iter().enumerate() {
                let area = extents(area);
                // A part has no area of its own: widen it by a pixel.
                let widen = |(from, to): (usize, usize)| (from, to + usize::from(from == to));
                let is_inside = |part: (usize, usize), area: (usize, usize)| {
                    if part.0 == part.1 { area.0 < part.0 && part.0 < area.1 } else { cross(widen(part), area) }
                };
                if is_inside(part.0, area.0) && is_inside(part.1, area.1) {
                    faults.push(format!("{line} crosses {}", name(node)));
                }
            }
        }
        for (other, others) in graph.edges.iter().zip(&picture.lines).skip(a + 1) {
            let is_same_end = (edge.to, edge.rejected) == (other.to, other.rejected);
            // Branches start together.
            let is_same_fork = edge.from == other.from && graph.nodes[edge.from].kind == NodeKind::Fork;
            if !is_same_end && !is_same_fork && parts(points).any(|a| parts(others).any(|b| collide(a, b))) {
                faults.push(format!("{line} lies on that from {} to {}", name(other.from), name(other.to)));
            }
        }
    }
    if options.narrow {
        faults.extend(misleading_ends(&map).into_iter().map(|end| format!("{} lies below another step", name(end))));
    }
    faults
}

/// The ends of a narrow map that lie directly below a step that does not lead to them.
fn misleading_ends(map: &Map<'_>) -> Vec<usize> {
    let graph = &map.graph;
    let mut column: Vec<_> = (0..graph.nodes.len()).collect();
    column.sort_by_key(|&node| map.picture.boxes[node].y);
    let leads = |from, to| graph.edges.iter().any(|edge| (edge.from, edge.to) == (from, to));
    let misleads = |&&[above, end]: &&[usize; 2]| graph.is_finish(end) && !graph.is_finish(above) && !leads(above, end);
    column.array_windows().filter(misleads).map(|&[_, end]| end).collect()
}

fn assert_readable(process: &Process) {
    let marks = random_marks(process, &mut Random(7));
    for narrow in [false, true] {
        for run in [None, Some(&marks)] {
            let options = MapOptions { narrow, run, ..MapOptions::default() };
            let faults = faults(process, &options);
            assert!(faults.is_empty(), "{}, narrow: {narrow}\n{}", process.name, faults.join("\n"));
            assert_eq!(svg(process, &options), svg(&process.clone(), &options));
        }
    }
}

fn random_marks(process: &Process, random: &mut Random) -> RunMarks {
    let states = [
        MarkState::Done,
        MarkState::Active,
        MarkState::Waiting,
        MarkState::Overdue,
        MarkState::Failed,
        MarkState::Reset,
    ];
    let mut marks = RunMarks::default();
    for step in process.steps.iter().filter(|_| random.below(3) > 0).collect::<Vec<_>>() {
        let mark = StepMark {
            state: states[random.below(states.len())],
            times_before: u32::try_from(random.below(3)).unwrap(),
        };
        marks.steps.insert(step.id.clone(), mark);
        marks
            .taken
            .extend(step.next_targets().first().map(|to| (step.id.clone(), process.target_name(*to).to_owned())));
    }
    marks
}

#[test]
fn maps_of_files_are_readable() {
    for file in FILES {
        assert_readable(&read(file));
    }
}

#[test]
fn maps_of_generated_processes_are_readable() {
    for seed in 0..1000 {
        assert_readable(&read(&generate::process(seed, 2 + Random(seed).below(59))));
    }
}

/// The library gets processes from stores, too. An invalid one must not stop a server.
#[test]
fn damaged_processes_do_not_panic() {
    for seed in 0..500 {
        let mut random = Random(seed);
        let mut process = read(&generate::process(seed, 30));
        let count = process.steps.len();
        for step in &mut process.steps {
            let (to, other) = (random.below(count + 3), random.below(count + 3));
            if let Some(branch) = &mut step.branch {
                (branch.parallel, branch.entry) = (to, other);
            }
            match &mut step.kind {
                StepKind::Agent(work) | StepKind::Task { work, .. } => work.next = Next::One(Target::Step(to)),
                StepKind::Approve { next, on_reject, .. } => (*next, *on_reject) = (Target::Join, Some(other)),
                StepKind::Parallel { branches, next } => (branches[0], *next) = (to, other),
                StepKind::Wait { next, .. } | StepKind::WaitUntil { next, .. } | StepKind::WaitFor { next, .. } => {
                    *next = Target::Step(to);
                }
                StepKind::Finish { .. } => {}
            }
        }
        for narrow in [false, true] {
            svg(&process, &MapOptions { narrow, ..MapOptions::default() });
        }
    }
}

#[test]
fn texts_are_escaped() {
    let evil = r#"<script>alert(1)</script>\u0001&\"'\uFFFE"#;
    let process = read(&format!(
        "---\nname: p\ndescription: d\nsteps:\n  - {{ id: a, agent: \"{evil}\", output: {{ \"{evil}\": string }}, next: [{{ to: b, when: \"{evil}\" }}, z] }}\n  - {{ id: b, task: x, person: \"{evil}\" }}\n  - {{ id: z, finish: \"{evil}\" }}\n---\n"
    ));
    for standalone in [false, true] {
        for narrow in [false, true] {
            let svg = svg(&process, &MapOptions { standalone, narrow, run: None });
            assert!(!svg.contains("<script") && svg.to_lowercase().contains("&lt;script"), "{svg}");
            assert!(!svg.contains(['\u{1}', '\u{fffe}']), "{svg}");
        }
    }
}

#[test]
fn large_processes_get_a_notice() {
    let steps = (0..301).map(|number| format!("  - {{ id: s{number}, agent: x }}\n")).collect::<Vec<_>>().concat();
    let process = read(&format!("---\nname: p\ndescription: d\nsteps:\n{steps}  - {{ id: z, finish: ok }}\n---\n"));
    assert!(svg(&process, &MapOptions::default()).contains("too large for a map: it has 302 steps"));
}

#[test]
fn states_have_words() {
    let process = read(
        "---\nname: p\ndescription: d\nsteps:\n  - { id: a, agent: x }\n  - { id: b, approve: x, person: r, on_reject: a }\n  - { id: z, finish: ok }\n---\n",
    );
    let mark = |state, times_before| StepMark { state, times_before };
    let run = RunMarks {
        steps: [("a".to_owned(), mark(MarkState::Active, 2)), ("b".to_owned(), mark(MarkState::Reset, 1))].into(),
        taken: [("a".to_owned(), "b".to_owned()), ("b".to_owned(), "a".to_owned())].into(),
    };
    let svg = svg(&process, &MapOptions { run: Some(&run), ..MapOptions::default() });
    assert!(svg.contains(">Active, 3×<") && svg.contains(">Done 1× before<"), "{svg}");
    assert_eq!(svg.matches(" taken\"").count(), 3, "{svg}");
    assert_eq!(svg.matches("class=\"pile\"").count(), 2, "{svg}");
    assert!(svg.contains("node finish is-off"), "{svg}");
}

#[test]
fn notes_are_text_in_their_card() {
    let (process, options) = (read(FILES[6]), MapOptions::default());
    let notes = |lines: usize| Notes::from([(process.steps[0].id.clone(), vec!["3 < 4".to_owned(); lines])]);
    assert_eq!(svg_with_notes(&process, &options, &notes(2)).matches(">3 &lt; 4</text>").count(), 2);
    let height = |lines| Map::new(&process, &options, &notes(lines)).unwrap().cards.cards[0].height;
    assert_eq!(height(3), height(2) + 16);
}
