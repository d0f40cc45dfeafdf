//! Step 6: writes the picture.

use std::fmt::Write as _;

use super::graph::{Edge, Graph, NodeIndex, NodeKind};
use super::place::Performer;
use super::route::Exit;
use super::size::{Point, Rect};
use super::text::{self, escape, fit, performer, readable};
use super::{Map, MapOptions, RunMarks, card, standalone};
use crate::model::{Process, Step, StepKind};

/// Maximum length of a route's label in the text for screen readers.
const LABEL_WIDTH: usize = 1000;

pub(super) fn draw(map: &Map<'_>, options: &MapOptions<'_>) -> String {
    let Map { graph, grid, picture, .. } = map;
    let mut svg = head(graph.process, options, picture.width, picture.height, &description(map));
    for (lane, (x, area)) in grid.lanes.iter().zip(&picture.lanes) {
        write_lane(&mut svg, graph, lane.performer, *x, area, options.narrow);
    }
    for (edge, points) in graph.edges.iter().zip(&picture.lines) {
        let is_taken = options.run.is_some_and(|run| is_taken(graph, edge, run));
        let back = if edge.rejected { " back" } else { "" };
        write_line(&mut svg, points, &format!("line{back}{}", if is_taken { " taken" } else { "" }));
    }
    for (node, area) in picture.boxes.iter().enumerate() {
        if graph.nodes[node].is_bar() {
            write_bar(&mut svg, graph, node, area);
        } else {
            write_card(&mut svg, map, node, area, !options.standalone);
        }
    }
    svg.push_str("</svg>\n");
    svg
}

/// The picture for a process that is too large for a map.
pub(super) fn too_large(process: &Process, options: &MapOptions<'_>) -> String {
    let text = format!("This process is too large for a map: it has {} steps.", process.steps.len());
    let mut svg = head(process, options, 460, 60, &text);
    let _ = write!(svg, r#"<text x="20" y="35">{text}</text></svg>"#);
    svg.push('\n');
    svg
}

/// Writes the start of the file, with a title and a text for people who do not see the picture.
fn head(process: &Process, options: &MapOptions<'_>, width: usize, height: usize, description: &str) -> String {
    let class = if options.narrow { "map narrow" } else { "map" };
    let title = format!("Map of {}", escape(&readable(&process.name)));
    let mut svg = format!(
        r#"<svg xmlns="http://www.w3.org/2000/svg" class="{class}" viewBox="0 0 {width} {height}" width="{width}" height="{height}" "#
    );
    if options.standalone {
        let _ = write!(svg, r#"role="img"><title>{title}</title><desc>{}</desc>"#, escape(description));
        standalone::write_style_and_icons(&mut svg);
    } else {
        // A <title> would show a tooltip above each card.
        let _ = write!(svg, r#"role="group" aria-label="{title}"><desc>{}</desc>"#, escape(description));
    }
    svg.push('\n');
    svg
}

/// Says where each step leads.
fn description(map: &Map<'_>) -> String {
    let Map { graph, routes, cards, .. } = map;
    let mut text = String::new();
    for (index, step) in graph.process.steps.iter().enumerate() {
        let state = &cards.cards[index].state.word;
        let _ = write!(
            text,
            "{}{}{}",
            card::title(graph, step),
            if state.is_empty() { "" } else { ", " },
            state.to_lowercase()
        );
        let mut separator = ": ";
        for &exit in &routes.exits[index] {
            let edge = &graph.edges[exit];
            let label = fit(&edge.label, 12, LABEL_WIDTH);
            let target = match (graph.nodes[edge.to].kind, graph.step(edge.to)) {
                (NodeKind::Join, _) => "the end of the branch".to_owned(),
                (_, Some(step)) => card::title(graph, step),
                (_, None) => continue,
            };
            let _ = write!(text, "{separator}{label}{}to {target}", if label.is_empty() { "" } else { ", " });
            separator = "; ";
        }
        if let StepKind::Parallel { next, .. } = step.kind
            && let Some(next) = graph.process.steps.get(next)
        {
            let _ = write!(text, "; after all branches, to {}", card::title(graph, next));
        }
        text.push_str(". ");
    }
    text
}

fn write_lane(svg: &mut String, graph: &Graph<'_>, who: Performer<'_>, x: usize, area: &Rect, narrow: bool) {
    let (class, title) = match who {
        Performer::Any if narrow => ("lane", String::new()),
        Performer::Any => ("lane", "Server".to_owned()),
        Performer::Agent => ("lane agents", "Agent".to_owned()),
        Performer::Person(person) => ("lane", performer(graph.process, &graph.titles, person)),
    };
    let title = fit(&title, 13, area.x + area.width - x - 6);
    let Rect { x: left, width, height, .. } = area;
    let _ = write!(svg, r#"<g class="{class}"><rect x="{left}" width="{width}" height="{height}"/>"#);
    if !title.is_empty() {
        let _ = write!(svg, r#"<text x="{x}" y="21">{}</text>"#, escape(&title));
    }
    svg.push_str("</g>\n");
}

/// Whether the run has gone this way.
fn is_taken(graph: &Graph<'_>, edge: &Edge, run: &RunMarks) -> bool {
    let id = |node: NodeIndex| graph.step(node).map_or("", |step| step.id.as_str());
    let has = |from: &str, to: &str| run.taken.contains(&(from.to_owned(), to.to_owned()));
    match (graph.nodes[edge.from].kind, graph.nodes[edge.to].kind) {
        (NodeKind::Start, _) => true,
        (NodeKind::Fork, _) => run.steps.contains_key(id(edge.to)) || has(id(edge.from), id(edge.to)),
        (NodeKind::Step, NodeKind::Join) => has(id(edge.from), "join"),
        (NodeKind::Step | NodeKind::Join, _) => has(id(edge.from), id(edge.to)),
    }
}

/// Writes a line with round corners and an arrow head.
fn write_line(svg: &mut String, points: &[Point], class: &str) {
    let (Some(start), Some(end)) = (points.first(), points.last()) else { return };
    let _ = write!(svg, r#"<g class="{class}"><path d="M{} {}"#, start.0, start.1);
    for corner in points.windows(3) {
        let (before, at, after) = (corner[0], corner[1], corner[2]);
        let (a, b) = (towards(at, before), towards(at, after));
        let _ = write!(svg, "L{} {}Q{} {} {} {}", a.0, a.1, at.0, at.1, b.0, b.1);
    }
    let (x, y) = *end;
    let _ = write!(svg, r#"L{x} {}"/><path class="head" d="M{x} {y}l-4.5 -7.5h9z"/></g>"#, y.saturating_sub(3));
    svg.push('\n');
}

/// The point near `from` in the direction of `to`, where a round corner starts.
fn towards(from: Point, to: Point) -> Point {
    let step = |from: usize, to: usize| {
        let radius = (from.abs_diff(to) / 2).min(6);
        if to > from { from + radius } else { from - radius }
    };
    (step(from.0, to.0), step(from.1, to.1))
}

fn write_bar(svg: &mut String, graph: &Graph<'_>, node: NodeIndex, area: &Rect) {
    let Some(Step { id, kind: StepKind::Parallel { branches, .. }, .. }) = graph.step(node) else { return };
    let count = branches.len();
    let end = if graph.nodes[node].kind == NodeKind::Join {
        format!(": waits for all {count}")
    } else {
        format!(": {count} branches start")
    };
    let Rect { x, y, width, height } = *area;
    // If there is too little room, the name is cut.
    let name = fit(&readable(id), 12, (width - 24).saturating_sub(text::width(&end, 12)));
    let _ = write!(svg, r#"<g class="bar"><rect x="{x}" y="{y}" width="{width}" height="{height}" rx="4"/>"#);
    let _ = write!(svg, r#"<text x="{}" y="{}">{}{end}</text></g>"#, x + 12, y + 15, escape(&name));
    svg.push('\n');
}

fn write_card(svg: &mut String, map: &Map<'_>, node: NodeIndex, area: &Rect, is_link: bool) {
    let Rect { x, y, width, height } = *area;
    let card = &map.cards.cards[node];
    let step = map.graph.step(node).filter(|_| map.graph.nodes[node].kind == NodeKind::Step);
    let Some(step) = step else {
        let _ = writeln!(svg, r#"<g class="node start" transform="translate({x} {y})">{}</g>"#, card.content);
        return;
    };
    if is_link {
        let _ = write!(svg, r##"<a href="#step-{}">"##, escape(&step.id));
    }
    let _ = write!(svg, r#"<g class="node {}{}" transform="translate({x} {y})">"#, step.kind_name(), card.state.class);
    if card.state.is_repeated {
        let (right, bottom) = (width + 2, height - 3);
        let _ = write!(svg, r#"<path class="pile" d="M{right} 5v{bottom}H5M{} 8v{bottom}H8"/>"#, right + 3);
    }
    let radius = if step.text().is_some() { 6 } else { 17 };
    let _ = write!(svg, r#"<rect class="box" width="{width}" height="{height}" rx="{radius}"/>{}"#, card.content);
    for &(index, port) in &card.ports {
        write_port(svg, map.graph.edges[index].rejected, map.routes.lines[index].exit, port, area);
    }
    svg.push_str(if is_link { "</g></a>\n" } else { "</g>\n" });
}

/// Writes the diamond from which a line leaves.
fn write_port(svg: &mut String, is_rejected: bool, exit: Exit, port: usize, area: &Rect) {
    let (x, y) = match exit {
        Exit::Bottom => (area.width / 2, area.height),
        Exit::Left => (0, port),
        Exit::Right => (area.width, port),
    };
    let class = if is_rejected { "port no" } else { "port" };
    let _ = write!(svg, r#"<path class="{class}" d="M{x} {}l5 5l-5 5l-5-5z"/>"#, y.saturating_sub(5));
}
