//! Collects the figures of repeated measurements, and reports their medians.

use std::collections::BTreeMap;

use quorate_load::stats::median;
use serde_json::json;

use super::Figures;

/// The names and values of one measurement. All measurements of a case have the same names in the same order.
pub(super) type Row = Vec<(&'static str, f64)>;

#[derive(Default)]
pub(super) struct Series(BTreeMap<String, Vec<Row>>);

impl Series {
    pub(super) fn record(&mut self, case: String, row: Row) {
        print(&case, &row);
        self.0.entry(case).or_default().push(row);
    }

    /// Each median gets the name `PREFIX_CASE_FIGURE`.
    pub(super) fn report(&self, prefix: &str, figures: &mut Figures) {
        println!("medians");
        for (case, rows) in &self.0 {
            let column = |n: usize| (rows[0][n].0, median(rows.iter().map(|row| row[n].1)));
            let medians: Row = (0..rows[0].len()).map(column).collect();
            print(case, &medians);
            figures.extend(medians.iter().map(|(name, value)| (format!("{prefix}_{case}_{name}"), json!(value))));
        }
    }
}

fn print(case: &str, row: &Row) {
    let cells: Vec<_> = row.iter().map(|(name, value)| format!("{name} {value:.2}")).collect();
    println!("{case}: {}", cells.join(", "));
}

/// Prints whether a figure is at most `goal`. Returns `None` if it was not measured.
pub(super) fn meets(figures: &Figures, name: &str, goal: f64) -> Option<bool> {
    let value = figures.get(name)?.as_f64()?;
    let is_met = value <= goal;
    println!("{name}: {value:.2}, goal at most {goal:.2}: {}", if is_met { "met" } else { "missed" });
    Some(is_met)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_goal_applies_to_the_median_of_its_figure() {
        let mut series = Series::default();
        for (rate, cpu) in [(10.0, 9.0), (20.0, 1.0), (30.0, 2.0)] {
            series.record("case".to_owned(), vec![("rate", rate), ("cpu", cpu)]);
        }
        let mut figures = Figures::new();
        series.report("test", &mut figures);
        assert_eq!([1.9, 2.0].map(|goal| meets(&figures, "test_case_cpu", goal)), [Some(false), Some(true)]);
        assert_eq!(meets(&figures, "test_other_cpu", 2.0), None);
    }
}
