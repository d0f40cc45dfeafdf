//! The report as one HTML file.

use std::fs::File;
use std::io::{BufWriter, Write as _};

use anyhow::Context;
use askama::Template;

use super::results::{Compared, Decision, Results};
use super::summary::{NOT_WRONG, Summary};

/// The heading, the decision, and whether the result has changed. The first ones need a reader most.
const SECTIONS: [(&str, Decision, bool); 6] = [
    ("Approved, and would change", Decision::Approved, true),
    ("Without a decision, and would change", Decision::Undecided, true),
    ("Rejected, and would be repeated", Decision::Rejected, false),
    ("Rejected, and would change", Decision::Rejected, true),
    ("Approved, and the same", Decision::Approved, false),
    ("Without a decision, and the same", Decision::Undecided, false),
];
const OPEN_SECTIONS: usize = 3;

#[derive(Template)]
#[template(path = "backtest.html")]
struct Head<'a> {
    summary: &'a Summary,
    not_wrong: &'static str,
}

#[derive(Template)]
#[template(path = "backtest_case.html")]
struct CaseSection<'a> {
    /// The section's heading, set only for its first case.
    heading: Option<&'a str>,
    is_open: bool,
    case: &'a Compared,
}

pub(super) fn write(summary: &Summary, results: &Results) -> anyhow::Result<()> {
    let mut file = BufWriter::new(
        File::create(&summary.report).with_context(|| format!("cannot write {}", summary.report.display()))?,
    );
    Head { summary, not_wrong: NOT_WRONG }.write_into(&mut file)?;
    for (position, (heading, decision, is_changed)) in SECTIONS.into_iter().enumerate() {
        let mut heading = Some(heading);
        for case in results.all()? {
            let case = case?;
            if case.decision == decision && case.is_changed() == is_changed {
                CaseSection { heading: heading.take(), is_open: position < OPEN_SECTIONS, case: &case }
                    .write_into(&mut file)?;
            }
        }
    }
    writeln!(file, "</main></body></html>")?;
    Ok(file.flush()?)
}
