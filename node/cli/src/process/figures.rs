//! `quorate process figures`.

use anyhow::ensure;
use clap::Args;
use quorate_model::admin::{FigureRunsQuery, FiguresQuery, ProcessFigures, RunPage};
use quorate_model::figures::csv;
use quorate_model::figures::summary::{headlines, limits};
use quorate_model::figures::tables::{Table, open_work, parts, warnings};
use quorate_model::routes;

use crate::client::Client;
use crate::output::print_file;
use crate::output::terminal::{align, line, table};

#[derive(Args)]
pub(super) struct Figures {
    /// Name of the process
    name: String,
    /// Number of the version [default: the latest]
    #[arg(long, value_name = "N")]
    version: Option<u32>,
    /// Count all versions together, at most the latest 50
    #[arg(long, conflicts_with = "version")]
    all_versions: bool,
    /// Only runs that started on this day or later, in the time zone of the organization [default: a period of 30 days]
    #[arg(long, value_name = "YYYY-MM-DD")]
    from: Option<String>,
    /// Only runs that started on this day or earlier [default: today]
    #[arg(long, value_name = "YYYY-MM-DD")]
    to: Option<String>,
    /// Print CSV, one value in each line
    #[arg(long, conflicts_with = "runs")]
    csv: bool,
    /// List the runs behind a number, such as outcome:paid, now:STEP, rejected:STEP or disagreed:STEP
    #[arg(long, value_name = "FIGURE")]
    runs: Option<String>,
    /// Continue the list of runs
    #[arg(long, value_name = "CURSOR", requires = "runs")]
    cursor: Option<String>,
}

impl Figures {
    pub(super) async fn run(self, client: &Client) -> anyhow::Result<()> {
        ensure!(!(self.csv && client.json), "use either --csv or --json");
        let Self { name: process, version, all_versions, from, to, cursor, .. } = self;
        if let Some(figure) = self.runs {
            let query = FigureRunsQuery { figure, version, all_versions, from, to, cursor };
            return client.run(routes::ListFigureRuns { process, query }, print_runs).await;
        }
        let query = FiguresQuery { version, all_versions, from, to };
        let figures = client.send(routes::ShowFigures { process, query }).await?;
        if self.csv {
            print_file(&csv(&figures));
        } else {
            client.print(&figures, print_figures)?;
        }
        ensure!(
            figures.complete,
            "the analytics are incomplete; try again in a moment. {}",
            warnings(&figures).join(" ")
        );
        Ok(())
    }
}

fn print_figures(figures: &ProcessFigures) {
    let ProcessFigures { process, from, to, .. } = figures;
    let version = figures.version_range();
    println!(
        "Version {version} of {process}: runs that started from {from} to {to} ({}), without test runs\n",
        figures.zone_name()
    );
    for headline in headlines(figures) {
        println!("{}: {}. {}.", headline.label, line(&headline.value), headline.detail);
    }
    for limit in limits(figures) {
        println!("{limit}");
    }
    print_table(&open_work(figures, &|_, _, _| String::new()));
    for part in parts(figures, &|_, _, _| String::new()) {
        println!("\n{}. {}.", line(&part.title), part.hint);
        for sentence in &part.sentences {
            println!("{}", line(&sentence.text));
        }
        for table in &part.tables {
            print_table(table);
        }
    }
}

/// Numbers are aligned to the right, and never cut.
fn print_table(table: &Table) {
    println!("\n{}", line(&table.caption));
    let mut rows: Vec<Vec<String>> = vec![table.columns.iter().map(|name| line(name)).collect()];
    for row in &table.rows {
        rows.push(std::iter::once(line(&row.name)).chain(row.cells.iter().map(|cell| line(&cell.text))).collect());
    }
    for text in align(&rows, |_, column| column > 0) {
        println!("  {text}");
    }
}

fn print_runs(page: &RunPage) {
    let rows = page.items.iter().map(|run| {
        let name = run.subject.as_ref().map_or_default(|subject| subject.value.clone());
        [run.id.clone(), run.started_at.clone(), run.outcome.clone().unwrap_or_else(|| run.state.clone()), name]
    });
    if page.items.is_empty() {
        println!("no runs");
    } else {
        println!("{}", table(["RUN", "STARTED", "STATE", "NAME"], &rows.collect::<Vec<_>>()).trim_end());
    }
    if let Some(next) = &page.next {
        println!("Older runs may match. To continue, add: --cursor {next}");
    }
}
