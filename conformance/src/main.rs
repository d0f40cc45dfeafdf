//! `agentprocess-conformance`.

use std::io::{IsTerminal, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use agentprocess_conformance::report::{CheckReport, Verdict};
use agentprocess_conformance::{Hook, Report, Settings, Tokens, rules, run};
use clap::{Parser, ValueEnum};

/// Test whether a server conforms to the Agent Process protocol
///
/// Calls the server over MCP as any client would, and reports each rule that the server breaks.
/// Exits with status 0 if no check failed, 1 if a check failed, and 2 if the tests could not run.
#[derive(Parser)]
#[command(version, after_long_help = HELP)]
struct Options {
    /// MCP URL of the server. With several, such as the nodes of a cluster, each call goes to the next
    #[arg(long, required_unless_present = "rules", value_delimiter = ',')]
    url: Vec<String>,
    /// JSON file with access tokens, see below
    #[arg(long, value_name = "FILE", required_unless_present = "rules")]
    tokens: Option<PathBuf>,
    /// Shell command or URL that publishes a process, see below. Without it, few checks can run
    #[arg(long, value_name = "HOOK")]
    publish: Option<String>,
    /// Shell command or URL that advances the server's clock, see below
    #[arg(long, value_name = "HOOK")]
    clock: Option<String>,
    /// Without --clock: longest time that a check may wait for a lease or a timer, in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 10)]
    patience: u64,
    /// Run only checks whose id or section begins with this, such as claims, work/limits or "specification 3.4"
    #[arg(long, value_name = "SECTION", value_delimiter = ',')]
    section: Vec<String>,
    /// Format of the report on standard output
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    report: Format,
    /// Number of checks at the same time
    #[arg(long, value_name = "N", default_value_t = 8)]
    parallel: usize,
    /// Longest time for a call, in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 30)]
    timeout: u64,
    /// Print all rules with their checks, and exit
    #[arg(long)]
    rules: bool,
}

const HELP: &str = r#"Tokens:
  The checks act as several identities. The file contains their bearer tokens:

    {"agents": ["…", "…"], "people": ["…", "…"], "operator": "…", "foreign": "…"}

  agents    two agents that may claim any step
  people    two people in the same group
  operator  a person who is an operator, and not in that group
  foreign   any identity of another organization

  The file may also have default values for --publish and --clock, as "publish" and "clock".

Hooks:
  The protocol has no tool to publish a process, and none to let time pass. A hook does this for
  your server. It is a URL, which gets a POST request with the operator's token, or a shell command.

  --publish  Publishes a PROCESS.md, with the role `reviewer` bound to the group of the two
             people. It must fail if the server refuses the file.
             URL: the body of the request is the file.
             Command: $PROCESS_FOLDER contains the file, $PROCESS_NAME is the name of the
             process, $PROCESS_ROLE is `reviewer` if the process has this role, else empty, and
             $OPERATOR_TOKEN is the operator's token.
  --clock    Advances the clock that decides about leases and timers, and lets due timers fire.
             Optional.
             URL: the body of the request is {"advance": "90s"}.
             Command: $ADVANCE is the time, such as 90s.

  The checks leave the processes that they publish, named conformance-…; retire them if you like.
  All runs are test runs, except one that asks nobody for anything. Each is cancelled when its
  check ends.

Examples:
  quorate dev --data /tmp/dev --test-clock &
  agentprocess-conformance --url http://127.0.0.1:8080/mcp --tokens /tmp/dev/conformance.json

  agentprocess-conformance --url https://processes.example.com/mcp --tokens tokens.json \
    --publish './publish.sh "$PROCESS_FOLDER"' --report html > report.html
"#;

#[derive(Clone, Copy, ValueEnum)]
enum Format {
    Text,
    #[value(name = "md")]
    Markdown,
    Json,
    Junit,
    Html,
}

fn main() -> ExitCode {
    let options = Options::parse();
    if options.rules {
        return write_output(&rules::document(), ExitCode::SUCCESS);
    }
    let format = options.report;
    match judge(options) {
        Ok(report) => write_output(&print(&report, format), ExitCode::from(u8::from(report.failed > 0))),
        Err(error) => fail(&error),
    }
}

/// Unlike `print!`, it does not panic if the reader has closed the pipe.
fn write_output(text: &str, status: ExitCode) -> ExitCode {
    match std::io::stdout().write_all(text.as_bytes()) {
        Err(error) if error.kind() != std::io::ErrorKind::BrokenPipe => {
            fail(&format!("cannot write the output: {error}"))
        }
        Ok(()) | Err(_) => status,
    }
}

fn fail(error: &str) -> ExitCode {
    let _ = writeln!(std::io::stderr(), "error: {error}");
    ExitCode::from(2)
}

fn judge(options: Options) -> Result<Report, String> {
    let path = options.tokens.unwrap_or_default();
    let error = |error: &dyn std::fmt::Display| format!("{}: {error}", path.display());
    let text = std::fs::read_to_string(&path).map_err(|e| error(&e))?;
    let tokens: Tokens =
        serde_json::from_str(&text).map_err(|e| error(&format!("not a file with tokens as in --help: {e}")))?;
    let mut settings = Settings::new(options.url, tokens);
    settings.publish = options.publish.map(Hook::from).or(settings.publish);
    settings.clock = options.clock.map(Hook::from).or(settings.clock);
    settings.sections = options.section;
    settings.parallel = options.parallel;
    settings.patience = Duration::from_secs(options.patience);
    settings.call_timeout = Duration::from_secs(options.timeout);
    let terminal = std::io::stderr().is_terminal();
    let report = run(settings, &|check, remaining| {
        if terminal {
            show_progress(check, remaining);
        }
    });
    if terminal {
        eprint!("{CLEAR_LINE}");
    }
    report
}

const CLEAR_LINE: &str = "\r\x1b[K";

fn show_progress(check: &CheckReport, remaining: usize) {
    if matches!(check.verdict, Verdict::Failed { .. }) {
        eprintln!("{CLEAR_LINE}failed: {}", check.id);
    }
    eprint!("{CLEAR_LINE}{remaining} checks remaining");
    let _ = std::io::stderr().flush();
}

fn print(report: &Report, format: Format) -> String {
    match format {
        Format::Text => report.text(),
        Format::Markdown => report.markdown(),
        Format::Json => report.json(),
        Format::Junit => report.junit(),
        Format::Html => report.html(),
    }
}
