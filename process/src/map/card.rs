//! Step 4: writes the cards, each around the position 0, 0.

use std::fmt::Write as _;

use super::graph::{EdgeIndex, Graph, NodeIndex, NodeKind};
use super::route::{Exit, Routes};
use super::text::{duration, escape, field, fit, performer, readable, titled, width, wrap};
use super::{MapOptions, MarkState, Notes, StepMark, Titles};
use crate::model::{Check, EvidenceKind, Step, StepKind, Work};

/// Maximum number of badges on a card. Further fields and files are only counted.
const BADGES_MAX: usize = 6;

pub(super) struct Cards {
    /// The width of each card.
    pub width: usize,
    /// The card of each node.
    pub cards: Vec<Card>,
}

#[derive(Default)]
pub(super) struct Card {
    pub height: usize,
    /// The content as SVG. Empty for bars.
    pub content: String,
    /// The height of each line that leaves at a place of its own.
    pub ports: Vec<(EdgeIndex, usize)>,
    pub state: State,
}

/// The state of a step in the run that the map shows.
#[derive(Default)]
pub(super) struct State {
    pub class: &'static str,
    pub word: String,
    icon: &'static str,
    /// Whether the step was completed before. Its card is then a pile of cards.
    pub is_repeated: bool,
}

impl Cards {
    pub(super) fn new(
        graph: &Graph<'_>,
        routes: &Routes,
        options: &MapOptions<'_>,
        notes: &Notes,
        has_only_notes: bool,
    ) -> Self {
        let is_small = options.narrow || options.run.is_some() || has_only_notes;
        let width = if is_small { 208 } else { 232 };
        let card = |node: NodeIndex| match (graph.nodes[node].kind, graph.step(node)) {
            (NodeKind::Fork | NodeKind::Join, _) => Card { height: 22, ..Card::default() },
            (NodeKind::Step, Some(step)) => {
                let state = options.run.map_or_else(State::default, |run| State::new(step, run.steps.get(&step.id)));
                let mut writer = Writer { svg: String::new(), y: 0, width };
                if step.text().is_some() {
                    writer.work(graph, step, &state, options, is_small);
                } else {
                    writer.pill(graph, step, &state);
                }
                if let Some(lines) = notes.get(&step.id) {
                    writer.notes(lines);
                }
                let ports = writer.routes(graph, routes, node, step);
                Card { height: writer.y, content: writer.svg, ports, state }
            }
            (NodeKind::Start | NodeKind::Step, _) => {
                let content = format!(r#"<circle class="dot" cx="{}" cy="8" r="7"/>"#, width / 2);
                Card { height: 15, content, ..Card::default() }
            }
        };
        Self { width, cards: (0..graph.nodes.len()).map(card).collect() }
    }
}

impl State {
    fn new(step: &Step, mark: Option<&StepMark>) -> Self {
        let Some(mark) = mark else { return Self { class: " is-off", ..Self::default() } };
        let times = u64::from(mark.times_before);
        let (class, word, icon) = match mark.state {
            MarkState::Done => (" is-done", "Done", "done"),
            MarkState::Active => (" is-active", "Active", "now"),
            MarkState::Waiting => (" is-waiting", "Waiting", "waiting"),
            MarkState::Overdue => (" is-overdue", "Overdue", "overdue"),
            MarkState::Failed if matches!(step.kind, StepKind::Approve { .. }) => {
                (" is-failed", "Not approved", "failed")
            }
            MarkState::Failed => (" is-failed", "Failed", "failed"),
            MarkState::Reset => (" is-off", "Done before", "repeat"),
        };
        let word = match times {
            0 => word.to_owned(),
            _ if mark.state == MarkState::Reset => format!("Done {times}× before"),
            _ => format!("{word}, {}×", times + 1),
        };
        Self { class, word, icon, is_repeated: times > 0 || mark.state == MarkState::Reset }
    }
}

struct Writer {
    svg: String,
    /// The height of what is written already.
    y: usize,
    width: usize,
}

impl Writer {
    /// Writes an SVG text element. `more` has further attributes.
    fn text(&mut self, class: &str, x: usize, y: usize, text: &str, more: &str) {
        // Writing to a String cannot fail.
        let _ = write!(self.svg, r#"<text class="{class}" x="{x}" y="{y}"{more}>{}</text>"#, escape(text));
    }

    fn icon(&mut self, name: &str, x: usize, y: usize, class: &str) {
        let _ =
            write!(self.svg, r##"<use class="icon{class}" href="#i-{name}" x="{x}" y="{y}" width="14" height="14"/>"##);
    }

    /// A wait or an end: one title.
    fn pill(&mut self, graph: &Graph<'_>, step: &Step, state: &State) {
        self.icon(kind(step).0, 13, 10, "");
        let room = self.width - if state.icon.is_empty() { 48 } else { 66 };
        for line in wrap(&title(graph, step), 14, room, 2) {
            self.text("title", 34, self.y + 22, &line, "");
            self.y += 17;
        }
        self.y += 17;
        if !state.icon.is_empty() {
            self.icon(state.icon, self.width - 28, 10, " state");
        }
    }

    /// The work of an agent or a person.
    fn work(&mut self, graph: &Graph<'_>, step: &Step, state: &State, options: &MapOptions<'_>, is_small: bool) {
        let (icon, kind) = kind(step);
        self.icon(icon, 11, 9, "");
        let mut room = self.width - 42;
        let due = due(step).filter(|_| options.run.is_none()).map(|due| format!("due in {}", duration(due)));
        if !state.word.is_empty() {
            self.icon(state.icon, self.width - 25, 9, " state");
            self.text("state", self.width - 29, 20, &state.word, END);
            room = room.saturating_sub(width(&state.word, 11) + 27);
        } else if let Some(due) = due {
            let due = fit(&due, 11, self.width / 2);
            self.text("due", self.width - 12, 20, &due, END);
            room = room.saturating_sub(width(&due, 11) + 10);
        }
        // A narrow map has no lane that names the person.
        let person =
            step.person().filter(|_| options.narrow).map(|person| performer(graph.process, &graph.titles, person));
        let who = fit(person.as_deref().unwrap_or(kind), 11, room);
        self.text("kind", 30, 20, &who, "");
        self.y = 24;
        for line in wrap(&title(graph, step), 15, self.width - 24, 2) {
            self.text("title", 12, self.y + 15, &line, "");
            self.y += 18;
        }
        if !is_small {
            for line in wrap(step.text().unwrap_or_default(), 12, self.width - 26, 2) {
                self.text("text", 12, self.y + 14, &line, "");
                self.y += 15;
            }
            if let Some(work) = step.work() {
                self.badges(work, &graph.titles);
            }
        }
        self.y += 10;
    }

    fn notes(&mut self, lines: &[String]) {
        for line in lines {
            self.text("note", 12, self.y + 8, &fit(line, 12, self.width - 24), "");
            self.y += 16;
        }
        self.y += 4;
    }

    /// What a submission must contain.
    fn badges(&mut self, work: &Work, titles: &Titles) {
        let mut badges: Vec<_> =
            work.output.declared.iter().map(|field| (titled(&titles.fields, &field.name), "badge")).collect();
        for (kind, name) in [(EvidenceKind::File, "File needed"), (EvidenceKind::Link, "Link needed")] {
            if work.evidence.iter().flatten().any(|each| *each == kind) {
                badges.push((name.to_owned(), "badge must"));
            }
        }
        if let Some(Check { advisory, .. }) = work.check {
            badges.push((if advisory { "Rated by a model" } else { "Checked by a model" }.to_owned(), "badge must"));
        }
        if badges.is_empty() {
            return;
        }
        if badges.len() > BADGES_MAX {
            let more = badges.len() + 1 - BADGES_MAX;
            // Fields come first, and evidence and checks last. Those matter more to a reader.
            let start = badges.iter().filter(|(_, class)| *class == "badge").count().saturating_sub(more);
            badges.splice(start..start + more, [(format!("{more} more"), "badge")]);
        }
        let mut x = 12;
        self.y += 9;
        for (badge, class) in badges {
            let badge = fit(&badge, 11, self.width - 36);
            let needed = width(&badge, 11) + 12;
            if x + needed > self.width - 12 && x > 12 {
                x = 12;
                self.y += 22;
            }
            let _ = write!(
                self.svg,
                r#"<rect class="{class}" x="{x}" y="{}" width="{needed}" height="18" rx="3"/>"#,
                self.y
            );
            self.text("small", x + 6, self.y + 13, &badge, "");
            x += needed + 5;
        }
        self.y += 18;
    }

    /// The routes from which somebody chooses, each beside the place where its line leaves.
    fn routes(&mut self, graph: &Graph<'_>, routes: &Routes, node: NodeIndex, step: &Step) -> Vec<(EdgeIndex, usize)> {
        if matches!(step.kind, StepKind::Approve { on_reject: None, .. }) {
            self.route("Rejected: the run ends", "route no", Exit::Left);
        }
        let mut ports = Vec::new();
        for &index in routes.exits[node].iter().filter(|&&index| !graph.edges[index].label.is_empty()) {
            let edge = &graph.edges[index];
            let class = if edge.rejected { "route no" } else { "route" };
            ports.push((index, self.route(&edge.label, class, routes.lines[index].exit)));
        }
        ports
    }

    /// Returns the height at which a line to the side leaves.
    fn route(&mut self, label: &str, class: &str, exit: Exit) -> usize {
        let _ = write!(self.svg, r#"<path class="rule" d="M0 {}H{}"/>"#, self.y, self.width);
        let (x, anchor) = match exit {
            Exit::Bottom => (self.width / 2, MIDDLE),
            Exit::Left => (16, ""),
            Exit::Right => (self.width - 16, END),
        };
        let (top, lines) = (self.y, wrap(label, 12, self.width - 36, 3));
        for (number, line) in lines.iter().enumerate() {
            self.text(class, x, top + 16 + 15 * number, line, anchor);
        }
        self.y += 9 + 15 * lines.len() + if exit == Exit::Bottom { 4 } else { 0 };
        top.midpoint(self.y)
    }
}

const END: &str = r#" text-anchor="end""#;
const MIDDLE: &str = r#" text-anchor="middle""#;

/// The name of a step on the map.
pub(super) fn title(graph: &Graph<'_>, step: &Step) -> String {
    if let Some(title) = graph.titles.steps.get(&step.id) {
        return title.clone();
    }
    match &step.kind {
        StepKind::Finish { outcome } => readable(outcome),
        StepKind::Wait { span, .. } => format!("Wait {}", duration(*span)),
        StepKind::WaitUntil { at, .. } => format!("Wait until {}", field(at, &graph.titles)),
        StepKind::WaitFor { event, .. } => format!("Wait for {}", readable(event).to_lowercase()),
        StepKind::Agent(_) | StepKind::Task { .. } | StepKind::Approve { .. } | StepKind::Parallel { .. } => {
            readable(&step.id)
        }
    }
}

/// The icon and the name of the kind of a step.
pub(super) fn kind(step: &Step) -> (&'static str, &'static str) {
    match step.kind {
        StepKind::Agent(_) => ("agent", "Agent"),
        StepKind::Task { .. } => ("task", "Task"),
        StepKind::Approve { .. } => ("approve", "Approval"),
        StepKind::Wait { .. } | StepKind::WaitUntil { .. } => ("clock", "Wait"),
        StepKind::WaitFor { .. } => ("event", "Event"),
        StepKind::Finish { .. } => ("end", "End"),
        StepKind::Parallel { .. } => ("", "Parallel"),
    }
}

fn due(step: &Step) -> Option<crate::time::Span> {
    if let StepKind::Approve { due, .. } = step.kind { due } else { step.work()?.due }
}
