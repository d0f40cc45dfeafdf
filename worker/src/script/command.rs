//! `quorate call`: runs the program that makes a script's call, if its worker says so.

use std::ffi::OsString;
use std::io::{self, Write as _};
use std::process::Stdio;

use anyhow::Context;
use serde_json::{Map, Value};
use tokio::io::AsyncWriteExt;
use tokio::net::UnixStream;
use tokio::process::{Child, Command};

use super::messages::{Fingerprint, Instruction, Lines, Question, Report, ScriptCall, VARIABLE};
use crate::tools::{CallResult, Outcome, RESULT_BYTES_MAX, Request};
use crate::{child, exact};

const LOST: &str = "the worker does not answer; the claim may be lost";

/// In a script of a worker: propose or execute a call of a tool, as the bindings allow
///
/// If the step proposes this tool, nothing is sent, and the command prints the action, such as {"action":1,"done":false}. Otherwise it
/// records the call, and runs the program with the arguments on its standard input, and with the variables QUORATE_TOOL,
/// QUORATE_IDEMPOTENCY_KEY and QUORATE_RECEIPT. Its exit status 0 means done, and 111 that it has sent nothing, so the step waits. 75,
/// 124 or a signal means unknown, and any other status means failed. If an earlier attempt has executed the call, the script gets its recorded
/// output and status. If the call is refused, the program does not run, and the exit status is 77. Without a program, the worker
/// calls the tool of its --mcp-config.
///
///   "$QUORATE" call shop/refund '{"order": "A-17", "amount": 48}'
///   "$QUORATE" call shop/refund '{"order": "A-17", "amount": 48}' -- ./pay
#[derive(clap::Args)]
#[command(verbatim_doc_comment)]
#[expect(clippy::doc_markdown, reason = "the help shows this text as it is")]
pub struct CallArgs {
    /// The name of the tool, as in the bindings
    #[arg(value_name = "SERVER/TOOL")]
    tool: String,
    /// The arguments, as a JSON object
    #[arg(value_name = "JSON")]
    arguments: String,
    /// The program that executes the call
    #[arg(last = true, value_name = "PROGRAM")]
    command: Vec<OsString>,
}

/// Exits with the status of the call.
pub async fn call(CallArgs { tool, arguments, command }: CallArgs) -> anyhow::Result<()> {
    let arguments: Map<String, Value> = exact::parse(&arguments).context("the arguments must be one JSON object")?;
    let discards_output = std::fs::read_link("/proc/self/fd/1").is_ok_and(|target| target.as_os_str() == "/dev/null");
    let call = ScriptCall { tool, arguments: arguments.into(), has_program: !command.is_empty(), discards_output };
    ask(&Question::Call(call), &command).await
}

/// Runs `command` as often as the worker says, and exits with the status that it gives.
pub(super) async fn ask(question: &Question, command: &[OsString]) -> anyhow::Result<()> {
    let name = std::env::var(VARIABLE).ok().context("this works only in a script that quorate worker runs")?;
    let mut lines = Lines::new(UnixStream::connect(format!("\0{name}")).await.context(LOST)?);
    lines.send(question).await.context(LOST)?;
    let mut output = Vec::new();
    let ending = loop {
        match lines.receive().await.context(LOST)? {
            Instruction::Run(request) => {
                let mut result = match start(command, &request) {
                    Ok(program) => finish(program, &request, &mut output).await?,
                    Err(error) => CallResult::new(Outcome::NotExecuted, format!("{error:#}")),
                };
                result.cut(RESULT_BYTES_MAX);
                // The results of actions come back in one list.
                if !matches!(question, Question::Call(_)) {
                    output.clear();
                }
                lines.send(&Report { result, output: Fingerprint::of(&output) }).await.context(LOST)?;
            }
            Instruction::Exit(ending) => break ending,
            Instruction::Wait => std::future::pending().await,
        }
    };
    output.extend(ending.output.bytes());
    // A closed pipe must not make a call that is done look failed.
    if let Some(note) = ending.note {
        drop(writeln!(io::stderr(), "quorate: {note}"));
    }
    match io::stdout().write_all(&output).and_then(|()| io::stdout().flush()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(error.into()),
        Ok(()) | Err(_) => std::process::exit(ending.status.into()),
    }
}

fn start(words: &[OsString], request: &Request) -> anyhow::Result<Child> {
    let (program, arguments) = words.split_first().context("name a program after --")?;
    let mut command = Command::new(child::find_program(program)?);
    command.args(arguments).env_remove(VARIABLE).env("QUORATE_IDEMPOTENCY_KEY", &request.key);
    command.env("QUORATE_TOOL", &request.tool).env("QUORATE_RECEIPT", request.receipt.as_deref().unwrap_or_default());
    let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
    child.with_context(|| format!("cannot start {} (a script needs a valid #! line)", program.display()))
}

async fn finish(mut program: Child, request: &Request, output: &mut Vec<u8>) -> anyhow::Result<CallResult> {
    let mut stdin = program.stdin.take().context("the program has no standard input")?;
    // What was checked, and not what was typed: that can have a name twice.
    let input = async move { stdin.write_all(format!("{}\n", exact::to_string(&request.arguments)).as_bytes()).await };
    let ended = tokio::join!(input, program.wait_with_output()).1?;
    *output = ended.stdout;
    Ok(CallResult::of_program(ended.status.code().and_then(|code| u8::try_from(code).ok()), output))
}
