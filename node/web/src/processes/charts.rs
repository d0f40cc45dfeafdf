//! Bar charts of the figures, with one bar for each day. `chart.html` draws them.

use jiff::civil::Date;
use quorate_model::admin::ProcessFigures;
use quorate_model::figures::tables::time;
use quorate_model::sentence::quantity;

/// The height of a chart in the units of its SVG. A day is one unit wide.
const HEIGHT: u64 = 1000;

pub(super) struct Chart {
    pub(super) title: &'static str,
    /// What filled bars and outlined bars mean.
    pub(super) legend: [&'static str; 2],
    /// The values at the top and in the middle.
    pub(super) scale: [String; 2],
    /// The first day and the last.
    pub(super) dates: Vec<String>,
    pub(super) days: usize,
    pub(super) bars: Vec<Bar>,
}

pub(super) struct Bar {
    pub(super) day: usize,
    pub(super) text: String,
    pub(super) height: u64,
    /// The height of the lower part, which open runs cannot change any more.
    pub(super) final_height: u64,
}

/// Builds the charts of the figures, omitting those without bars.
pub(super) fn charts(figures: &ProcessFigures) -> Vec<Chart> {
    let parse = |day: &str| Date::strptime("%Y-%m-%d", day).ok();
    let Some(last) = parse(&figures.to) else { return Vec::new() };
    let days = std::iter::successors(parse(&figures.from), |day| day.tomorrow().ok());
    let days: Vec<Date> = days.take_while(|day| *day <= last).collect();
    let mut dates: Vec<String> = days.first().into_iter().chain(days.last()).map(|day| label(*day)).collect();
    dates.dedup();

    let top_runs = round_up(figures.days.values().map(|runs| runs.started).max().unwrap_or(0));
    let top_ms = round_up_time(figures.day_durations.values().map(|times| times.median_ms).max().unwrap_or(0));
    let chart =
        |title, legend, scale| Chart { title, legend, scale, dates: dates.clone(), days: days.len(), bars: Vec::new() };
    let scale = [top_runs, top_runs / 2].map(|runs| runs.to_string());
    let mut started = chart("Runs started", ["Ended or cancelled", "Still open"], scale);
    let legend = ["No run is open", "Open runs can still raise it"];
    let mut durations = chart("Median from start to end", legend, [top_ms, top_ms / 2].map(time));
    for (day, date) in days.iter().enumerate() {
        let key = date.to_string();
        let Some(runs) = figures.days.get(&key) else { continue };
        let text = |value: String| format!("{}: {value}, {} open", label(*date), runs.open);
        started.bars.push(Bar {
            day,
            text: text(quantity(runs.started, "run")),
            height: scaled(runs.started, top_runs),
            final_height: scaled(runs.started.saturating_sub(runs.open), top_runs),
        });
        if let Some(times) = figures.day_durations.get(&key) {
            let height = scaled(times.median_ms, top_ms).max(1);
            let final_height = if runs.open == 0 { height } else { 0 };
            durations.bars.push(Bar { day, text: text(time(times.median_ms)), height, final_height });
        }
    }
    [started, durations].into_iter().filter(|chart| !chart.bars.is_empty()).collect()
}

fn label(day: Date) -> String {
    day.strftime("%-d %b %Y").to_string()
}

fn scaled(value: u64, top: u64) -> u64 {
    value.saturating_mul(HEIGHT).div_ceil(top)
}

/// The top of an axis: a round number that has a whole half.
fn round_up(value: u64) -> u64 {
    let step = 10u64.pow(value.max(1).ilog10()).max(2);
    value.max(1).div_ceil(step).saturating_mul(step)
}

/// Rounds a duration up in the largest unit that fits.
fn round_up_time(ms: u64) -> u64 {
    let unit = [86_400_000, 3_600_000, 60_000, 1000].into_iter().find(|unit| ms >= *unit).unwrap_or(1);
    round_up(ms.div_ceil(unit)).saturating_mul(unit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_axis_of_the_figures_ends_at_a_round_value() {
        assert_eq!([0, 1, 2, 7, 10, 11, 99, 101, 100_000].map(round_up), [2, 2, 2, 8, 10, 20, 100, 200, 100_000]);
        let times = [0, 1500, 3_500_000, 18_000_000, 320_000_000].map(|ms| time(round_up_time(ms)));
        assert_eq!(times, ["2 ms", "2 s", "1 h", "6 h", "4 d"]);
        assert_eq!([0, 1, 100_000].map(|runs| scaled(runs, 100_000)), [0, 1, HEIGHT]);
    }
}
