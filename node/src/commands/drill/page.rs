//! The report of a drill as one web page, without scripts or other files.

use askama::Template;

use super::ledger::{EventKind, seconds};
use super::report::{Report, SecondCounts, Verdict};

// The chart, in the units of its `viewBox`.
const LEFT: u64 = 64;
const WIDTH: u64 = 816;
const BARS_TOP: u64 = 12;
const BARS_HEIGHT: u64 = 130;
const ROW_HEIGHT: u64 = 20;
/// Maximum number of bars in the chart. In a longer drill, a bar shows the average of several seconds.
const BARS_MAX: usize = 180;

#[derive(Template)]
#[template(path = "page.html")]
struct Page<'a> {
    report: &'a Report,
    /// A class of the style sheet.
    verdict: &'static str,
    duration: String,
    height: u64,
    shapes: Vec<Shape>,
    labels: Vec<Label>,
    timeline: Vec<Row<'a>>,
    violations: Vec<Row<'a>>,
}

/// A rectangle.
struct Shape {
    class: &'static str,
    x: u64,
    y: u64,
    width: u64,
    height: u64,
    title: String,
}

struct Label {
    /// The SVG text anchor: `end` or `middle`.
    anchor: &'static str,
    x: u64,
    y: u64,
    text: String,
}

struct Row<'a> {
    time: String,
    class: &'static str,
    text: &'a str,
}

pub(super) fn html(report: &Report) -> anyhow::Result<String> {
    let mut chart = Chart { report, shapes: Vec::new(), labels: Vec::new() };
    chart.add_bars();
    let bottom = chart.add_shards();
    chart.add_events(bottom);
    chart.add_times(bottom + 16);
    let events = report.timeline.iter();
    let violations = report.violations.iter();
    let page = Page {
        report,
        verdict: match report.verdict {
            Verdict::Passed => "passed",
            Verdict::Failed => "failed",
            Verdict::Incomplete => "incomplete",
        },
        duration: seconds(report.duration_ms),
        height: bottom + 24,
        shapes: chart.shapes,
        labels: chart.labels,
        timeline: events.map(|e| Row { time: seconds(e.at_ms), class: class(e.kind), text: &e.text }).collect(),
        violations: violations.map(|v| Row { time: seconds(v.at_ms), class: "gap", text: &v.text }).collect(),
    };
    Ok(page.render()?)
}

fn class(kind: EventKind) -> &'static str {
    match kind {
        EventKind::Action | EventKind::Node | EventKind::Leader => "change",
        EventKind::Gap => "gap",
        EventKind::Error => "error",
    }
}

struct Chart<'a> {
    report: &'a Report,
    shapes: Vec<Shape>,
    labels: Vec<Label>,
}

impl Chart<'_> {
    fn x(&self, ms: u64) -> u64 {
        let end = self.report.duration_ms.max(1);
        LEFT + ms.min(end) * WIDTH / end
    }

    /// Draws the bars: acknowledged writes, with the errors on top of them.
    fn add_bars(&mut self) {
        let step = self.report.per_second.len().div_ceil(BARS_MAX).max(1);
        let average = |part: &[SecondCounts]| SecondCounts {
            acknowledged: part.iter().map(|second| second.acknowledged).sum::<u64>().div_ceil(part.len() as u64),
            errors: part.iter().map(|second| second.errors).sum::<u64>().div_ceil(part.len() as u64),
        };
        let bars: Vec<_> = self.report.per_second.chunks(step).map(average).collect();
        let most = bars.iter().map(|bar| bar.acknowledged + bar.errors).max().unwrap_or(0).max(1);
        let step = step as u64;
        for (index, SecondCounts { acknowledged, errors }) in (0..).zip(bars) {
            let x = self.x(index * step * 1000);
            let width = (self.x((index + 1) * step * 1000) - x).saturating_sub(1).max(1);
            let title = format!("At {} s: {acknowledged} acknowledged, {errors} errors", index * step);
            let mut y = BARS_TOP + BARS_HEIGHT;
            for (class, count) in [("write", acknowledged), ("error", errors)] {
                let height = (count * BARS_HEIGHT).div_ceil(most);
                y -= height;
                self.shapes.push(Shape { class, x, y, width, height, title: title.clone() });
            }
        }
        for (y, text) in [(BARS_TOP + 8, format!("{most} / s")), (BARS_TOP + BARS_HEIGHT, "0".to_owned())] {
            self.labels.push(Label { anchor: "end", x: LEFT - 8, y, text });
        }
    }

    /// A row for each shard, with its gaps. Returns the bottom of the last row.
    fn add_shards(&mut self) -> u64 {
        let (report, height) = (self.report, ROW_HEIGHT - 6);
        let mut y = BARS_TOP + BARS_HEIGHT + 14;
        for shard in &report.shards {
            self.labels.push(Label { anchor: "end", x: LEFT - 8, y: y + 11, text: format!("Shard {shard}") });
            self.shapes.push(Shape { class: "row", x: LEFT, y, width: WIDTH, height, title: format!("Shard {shard}") });
            for gap in report.gaps.iter().filter(|gap| gap.shard == *shard) {
                let x = self.x(gap.from_ms);
                let width = (self.x(gap.from_ms + gap.ms) - x).max(2);
                self.shapes.push(Shape {
                    class: "gap",
                    x,
                    y,
                    width,
                    height,
                    title: format!("No write for {} ms", gap.ms),
                });
            }
            y += ROW_HEIGHT;
        }
        y
    }

    fn add_events(&mut self, bottom: u64) {
        let report = self.report;
        for event in report.timeline.iter().filter(|event| class(event.kind) == "change") {
            let (x, title) = (self.x(event.at_ms), format!("{}: {}", seconds(event.at_ms), event.text));
            self.shapes.push(Shape { class: "change", x, y: 2, width: 1, height: bottom - 4, title });
        }
    }

    fn add_times(&mut self, y: u64) {
        let end = self.report.duration_ms / 1000;
        let step = [1, 2, 5, 10, 30, 60, 120].into_iter().find(|step| end / step <= 10).unwrap_or(300);
        for second in (0..=end / step).map(|index| index * step) {
            self.labels.push(Label { anchor: "middle", x: self.x(second * 1000), y, text: format!("{second} s") });
        }
    }
}
