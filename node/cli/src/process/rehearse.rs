//! `quorate process try`.

use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::Instant;

use agentprocess::Document;
use agentprocess::json::{Object, Value};
use anyhow::{Context, bail, ensure};
use clap::Args;
use quorate_env::clock::system_time;
use quorate_model::rehearsal::{Move, MoveKind, PlayedMove, ProposedCall, Rehearsal, Turn};
use quorate_model::view::instruction::{Values, in_utc};
use quorate_service::rehearsal::{TIME_LIMIT, rehearse};
use quorate_views::encoding::decode;

use super::file::ProcessFile;
use crate::client::fields::ask_for_missing;
use crate::output::terminal::{Colour, ask, is_interactive, line, paint, plain};

/// Maximum size of a file with moves, which may be indented.
const FILE_BYTES_MAX: usize = 2 << 20;

/// Rehearse a process without a server: play every agent and person, and skip waits
///
/// At a terminal, asks for each move. With `--moves`, plays a JSON list of moves, and exits with status 1 if one is refused.
///
///   quorate process try ./supplier-onboarding --save moves.json
///   quorate process try ./supplier-onboarding --moves moves.json --expect onboarded
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Try {
    /// A PROCESS.md, or its folder. The folder must have the name of the process
    #[arg(value_name = "FOLDER|FILE")]
    path: PathBuf,
    /// Play the moves in this JSON file and ask nothing; - reads standard input
    #[arg(long, value_name = "FILE")]
    moves: Option<PathBuf>,
    /// Write the moves that you play at the terminal to this new file
    #[arg(long, value_name = "FILE", conflicts_with = "moves")]
    save: Option<PathBuf>,
    /// Exit with status 1 unless the run ends with this outcome
    #[arg(long, value_name = "OUTCOME")]
    expect: Option<String>,
}

impl Try {
    pub(super) fn run(&self, json: bool) -> anyhow::Result<()> {
        let document = ProcessFile::read(&self.path)?.document(json)?;
        for warning in document.warnings.iter().filter(|_| !json) {
            eprintln!("warning: {}", line(&warning.to_string()));
        }
        let report = if self.moves.is_none() && !json && is_interactive() {
            self.interact(&document)?
        } else {
            ensure!(self.save.is_none(), "--save needs a terminal, and cannot be used with --json");
            self.play_script(&document, json)?
        };
        match (&self.expect, &report.outcome) {
            (Some(expected), None) => bail!("the run has not ended; expected the outcome {expected}"),
            (Some(expected), Some(outcome)) if expected != outcome => {
                bail!("the run ended as {}; expected {expected}", line(outcome))
            }
            (Some(_) | None, _) => Ok(()),
        }
    }

    fn play_script(&self, document: &Document, json: bool) -> anyhow::Result<Rehearsal> {
        let moves = self.moves.as_deref().map(read_moves).transpose()?.unwrap_or_default();
        let report = self.play(document, &moves)?;
        if json {
            println!("{}", serde_json::to_string(&report)?);
        } else {
            report.history.iter().for_each(print_move);
            for turn in &report.turns {
                let moves: Vec<_> = turn.moves.iter().map(|kind| kind.as_str()).collect();
                println!("Open: {}. Moves: {}", heading(turn), moves.join(", "));
                print_actions(turn);
            }
            if self.moves.is_none() {
                eprintln!("To play, use a terminal or --moves FILE.");
            }
        }
        if let Some(refused) = &report.refused {
            for issue in refused.issues.iter().filter(|_| !json) {
                eprintln!("{}", line(issue));
            }
            bail!("move {} was refused: {}", refused.number, refused.message);
        }
        Ok(report)
    }

    fn interact(&self, document: &Document) -> anyhow::Result<Rehearsal> {
        if let Some(path) = &self.save {
            std::fs::File::create_new(path).with_context(|| format!("cannot create {}", path.display()))?;
        }
        println!("This is a rehearsal. No run is created, and nobody is told.");
        let (mut moves, mut printed) = (Vec::new(), 0);
        loop {
            let report = self.play(document, &moves)?;
            report.history.iter().skip(printed).for_each(print_move);
            printed = report.history.len();
            moves.truncate(printed);
            if let Some(refused) = &report.refused {
                println!("{}", paint(Colour::Red, &refused.message));
                for issue in &refused.issues {
                    println!("  {}", line(issue));
                }
            }
            if let Some(path) = &self.save {
                let text = serde_json::to_string_pretty(&moves)? + "\n";
                std::fs::write(path, text).with_context(|| format!("cannot write {}", path.display()))?;
            }
            let options = print_menu(&report);
            let answer = ask("Number of a move, d for run data, u to undo, q to quit:")?;
            let chosen = answer.parse::<usize>().ok().and_then(|number| options.get(number.checked_sub(1)?));
            match (chosen, answer.as_str()) {
                (Some((turn, kind)), _) => match ask_move(turn, *kind)? {
                    Ok(next) => moves.push(next),
                    Err(issue) => println!("{}", paint(Colour::Red, &issue)),
                },
                (None, "d") => println!("{}", plain(&report.data.0.to_string())),
                (None, "u") => println!("{}", if moves.pop().is_some() { "Undone." } else { "Nothing to undo." }),
                (None, "q") => return Ok(report),
                (None, _) => println!("There is no such move."),
            }
        }
    }

    fn play(&self, document: &Document, moves: &[Move]) -> anyhow::Result<Rehearsal> {
        let (rules, _) = super::bindings::read_rules(&self.path, &document.process)?.unwrap_or_default();
        let start = Instant::now();
        Ok(rehearse(document, &rules, moves, system_time(), &|| start.elapsed() > TIME_LIMIT)?.report)
    }
}

fn read_moves(path: &Path) -> anyhow::Result<Vec<Move>> {
    let error = || format!("cannot read the moves in {}", path.display());
    let file: Box<dyn Read> = if path == Path::new("-") {
        Box::new(std::io::stdin())
    } else {
        Box::new(std::fs::File::open(path).with_context(error)?)
    };
    let mut bytes = Vec::new();
    file.take(FILE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes).with_context(error)?;
    ensure!(bytes.len() <= FILE_BYTES_MAX, "{}: larger than {FILE_BYTES_MAX} bytes", error());
    serde_json::from_str(&decode(&bytes, None).with_context(error)?).with_context(error)
}

fn print_move(played: &PlayedMove) {
    println!("{}  {}", played.at, line(&played.text));
}

fn print_actions(turn: &Turn) {
    if !turn.proposes.is_empty() {
        println!("It can propose calls of {}.", line(&turn.proposes.join(", ")));
    }
    if let Some(actions) = &turn.actions {
        println!("{}", plain(actions));
    }
}

fn heading(turn: &Turn) -> String {
    let until = turn.until.as_ref().map_or_default(|until| format!(", until {until}"));
    let overdue = if turn.overdue { ", overdue" } else { "" };
    line(&format!("{} ({}{until}{overdue})", turn.step.as_deref().unwrap_or("start"), turn.who))
}

fn turns_with_values(report: &Rehearsal) -> Vec<Turn> {
    let values = Values { data: &Value::Object(report.data.0.clone()), time: &in_utc };
    let mut turns = report.turns.clone();
    for turn in &mut turns {
        turn.text = values.insert(&turn.text);
        for when in turn.routes.iter_mut().filter_map(|route| route.when.as_mut()) {
            *when = values.insert(when);
        }
    }
    turns
}

/// Returns the moves in the order of their numbers.
fn print_menu(report: &Rehearsal) -> Vec<(Turn, MoveKind)> {
    let mut options = Vec::new();
    for turn in turns_with_values(report) {
        println!("\n{}\n{}", paint(Colour::Bold, &heading(&turn)), plain(&turn.text).trim());
        print_actions(&turn);
        for kind in &turn.moves {
            options.push((turn.clone(), *kind));
            println!("  {}. {}", options.len(), turn.label(*kind));
        }
    }
    options
}

/// The inner error is an issue of a typed value.
fn ask_move(turn: &Turn, kind: MoveKind) -> anyhow::Result<Result<Move, String>> {
    let mut values = Object::new();
    if kind.takes_values() {
        ask_for_missing(&turn.fields.0, &mut values)?;
    }
    let mut next = match turn.new_move(kind, values, system_time()) {
        Ok(next) => next,
        Err(issue) => return Ok(Err(issue)),
    };
    if kind.takes_note() {
        next.note = Some(ask("Note:")?).filter(|note| !note.is_empty());
    }
    if kind == MoveKind::Submit {
        for tool in &turn.proposes {
            match ProposedCall::read_typed(tool, &ask(&format!("Calls of {} ({}):", line(tool), ProposedCall::HELP))?) {
                Ok(calls) => next.actions.extend(calls),
                Err(issue) => return Ok(Err(issue)),
            }
        }
        ask_work(turn, &mut next)?;
    }
    Ok(Ok(next))
}

fn ask_work(turn: &Turn, next: &mut Move) -> anyhow::Result<()> {
    if let Some(first) = turn.routes.first() {
        for route in &turn.routes {
            println!("  {}  {}", route.to, line(route.when.as_deref().unwrap_or_default()));
        }
        next.next = Some(ask_or("Next step", &first.to)?);
        next.reason = Some(ask_or("Why this next step", "It fits this case.")?);
    }
    if turn.needs("file") {
        next.files.push(ask_or("Name of a file as evidence", "report.pdf")?);
    }
    if turn.needs("link") {
        next.links.push(ask_or("Link as evidence", "https://example.com/record")?);
    }
    next.summary = Some(ask_or("What was done", "Done.")?);
    let names: Vec<_> = turn.verdicts.iter().map(|verdict| verdict.as_str()).collect();
    while let Some(first) = names.first().filter(|_| next.check.is_none()) {
        let answer = ask_or(&format!("Verdict of the check ({})", names.join(", ")), first)?;
        next.check = turn.verdicts.iter().copied().find(|verdict| verdict.as_str() == answer);
    }
    Ok(())
}

fn ask_or(question: &str, usual: &str) -> anyhow::Result<String> {
    let answer = ask(&format!("{question} [{usual}]:"))?;
    Ok(if answer.is_empty() { usual.to_owned() } else { answer })
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use super::*;

    #[test]
    fn turns_show_values_for_paths() {
        let file = "---\nname: p\ndescription: d\ninputs: { weeks: number }\nsteps:
  - { id: a, agent: Grant inputs.weeks weeks, next: [{ to: y, when: inputs.weeks fit }, z] }
  - { id: y, finish: granted }
  - { id: z, finish: refused }\n---\n";
        let moves: Vec<Move> = serde_json::from_str(r#"[{"do": "start", "inputs": {"weeks": 12}}]"#).unwrap();
        let document = Document::read(file.as_bytes()).unwrap();
        let played =
            rehearse(&document, &quorate_proto::controls::Controls::default(), &moves, system_time(), &|| false)
                .unwrap();
        let turns = turns_with_values(&played.report);
        assert_eq!(turns[0].text, "Grant “12” weeks");
        assert_eq!(turns[0].routes[0].when.as_deref(), Some("“12” fit"));
    }
}
