//! The worker's side of `quorate call` and `quorate actions`, for one try of a script.

use std::io;

use serde::de::IgnoredAny;
use tokio::net::UnixListener;
use uuid::Uuid;

use super::messages::{Ending, Fingerprint, Instruction, Lines, Question, Report, ScriptCall};
use crate::answer::Failure;
use crate::child::Children;
use crate::tools::{
    CallReply, CallResult, Caller, Connections, Outcome, Proposed, Recorded, Replayed, Request, RequestedCall,
};
use crate::{exact, executing};

/// The exit status for a refused call: `EX_NOPERM` of sysexits.h.
const REFUSED: u8 = 77;

/// An abstract socket, since the path of a step's folder can be too long for one.
pub struct Listener<'a> {
    pub name: String,
    socket: UnixListener,
    caller: &'a Caller<'a>,
    children: &'a Children,
    connections: Connections<'a>,
    /// What the calls have printed, in their order.
    outputs: Vec<Fingerprint>,
    /// The last call, if it has failed and another try would only get the same failure.
    pub failed: Option<FailedCall>,
}

pub struct FailedCall {
    pub tool: String,
    pub status: u8,
}

impl<'a> Listener<'a> {
    pub fn new(caller: &'a Caller<'a>, children: &'a Children) -> io::Result<Self> {
        let name = format!("quorate-{}", Uuid::new_v4());
        let (socket, connections) = (UnixListener::bind(format!("\0{name}"))?, Connections::new(caller.toolbox));
        Ok(Self { name, socket, caller, children, connections, outputs: Vec::new(), failed: None })
    }

    /// Serves one call at a time. Returns why the script must stop.
    pub async fn serve(&mut self) -> Failure {
        loop {
            let stream = match self.socket.accept().await {
                Ok((stream, _)) => stream,
                Err(error) => {
                    return Failure::Broken(format!("The worker cannot accept a call of its script: {error}"));
                }
            };
            // Each user of the machine can connect.
            if !stream.peer_cred().is_ok_and(|peer| peer.uid() == rustix::process::geteuid().as_raw()) {
                continue;
            }
            let mut lines = Lines::new(stream);
            let Ok(question) = lines.receive().await else { continue };
            match self.answer(question, &mut lines).await {
                Ok(ending) => {
                    self.outputs.extend((!ending.output.is_empty()).then(|| Fingerprint::of(ending.output.as_bytes())));
                    drop(lines.send(&Instruction::Exit(ending)).await);
                }
                Err(failure) => {
                    drop(lines.send(&Instruction::Wait).await);
                    return failure;
                }
            }
        }
    }

    async fn answer(&mut self, question: Question, lines: &mut Lines) -> Result<Ending, Failure> {
        match question {
            Question::Call(call) => self.call(call, lines).await,
            Question::List => self.list().await,
            Question::Withdraw(action) => Ok(self.caller.withdraw(action).await?.map_or_default(refused)),
            Question::Execute { has_program } => self.execute(has_program, lines).await,
        }
    }

    async fn list(&self) -> Result<Ending, Failure> {
        Ok(Ending { output: exact::to_string(&self.caller.list_actions().await?) + "\n", ..Ending::default() })
    }

    async fn execute(&mut self, has_program: bool, lines: &mut Lines) -> Result<Ending, Failure> {
        let Self { caller, children, .. } = *self;
        if caller.is_live() && !caller.rules.execute_actions() {
            return Ok(refused("This step executes no actions. The bindings name such a step in made_in.".to_owned()));
        }
        if !has_program && let Some(tool) = executing::missing_tool(&mut self.connections, caller, children).await? {
            return Ok(lacks(&tool));
        }
        for open in caller.open_actions() {
            if self.connections.execute(&open, caller, children).await? {
                continue;
            }
            if !has_program {
                return Ok(lacks(&open.tool));
            }
            children.progress.report(&format!("trying action {} with {}", open.action, open.tool));
            caller.execute(&open, None, async |request| run(request, lines).await.0).await?;
        }
        self.list().await
    }

    /// Makes or proposes a script's call. `None` if the call has no program, no MCP tool and no rule to propose it.
    async fn attempt(&mut self, call: ScriptCall, lines: &mut Lines) -> Result<Option<CallReply>, Failure> {
        let Self { caller, children, .. } = *self;
        let ScriptCall { tool, arguments, has_program, .. } = call;
        let may_propose = caller.rules.requires_proposal(&tool);
        if (may_propose || !has_program)
            && let Some(found) = self.connections.find(&tool, caller, children).await?
        {
            return self.connections.call(&found, arguments, caller, children).await.map(Some);
        }
        if !has_program && !may_propose {
            return Ok(None);
        }
        let send = async |request| {
            if !has_program {
                return CallResult::new(Outcome::Failed, "This call only reads, so name its program after --.");
            }
            let (result, output) = run(request, lines).await;
            self.outputs.extend(output);
            result
        };
        caller.call(RequestedCall { tool: &tool, arguments, may_write: true, listed: None }, send).await.map(Some)
    }

    async fn call(&mut self, call: ScriptCall, lines: &mut Lines) -> Result<Ending, Failure> {
        let (tool, discards_output, printed) = (call.tool.clone(), call.discards_output, self.outputs.len());
        let Some(attempt) = self.attempt(call, lines).await? else { return Ok(lacks(&tool)) };
        self.failed = None;
        if let CallReply::Executed(result) | CallReply::Recorded(Recorded { result, .. }) = &attempt
            && result.outcome == Outcome::Failed
            && !self.caller.rules.is_repeatable(&tool)
        {
            self.failed = Some(FailedCall { tool: tool.clone(), status: result.exit_status() });
        }
        Ok(match attempt {
            // No program has printed the result.
            CallReply::Executed(result) if self.outputs.len() == printed => {
                Ending { status: result.exit_status(), output: result.text + "\n", note: None }
            }
            CallReply::Executed(result) => {
                let is_overruled = result.status == Some(0) && result.outcome != Outcome::Done;
                let note = is_overruled.then(|| format!("The output does not meet the rule of success of {tool}."));
                Ending { status: result.exit_status(), output: String::new(), note }
            }
            CallReply::Recorded(recorded) => repeat(&tool, recorded, discards_output)?,
            CallReply::Proposed(proposed) => proposal(proposed),
            CallReply::Replayed(Replayed::Proposed(action)) => proposal(Proposed { action, is_done: false }),
            CallReply::Refused(why) | CallReply::Replayed(Replayed::Refused(why)) => refused(why),
            CallReply::Replayed(Replayed::Done(output)) => Ending { status: 0, output, note: None },
            CallReply::Replayed(Replayed::Failed(output)) => Ending { status: 1, output, note: None },
            CallReply::Replayed(Replayed::NoAnswer) => Ending::default(),
        })
    }

    /// A script's standard output without that of the calls which it has not captured. A call's program can also print the result itself.
    pub fn own_output<'b>(&self, stdout: &'b [u8]) -> &'b [u8] {
        let is_json = |text: &[u8]| serde_json::from_slice::<IgnoredAny>(text).is_ok();
        let mut rest = stdout;
        for output in &self.outputs {
            rest = output.strip_prefix(rest).filter(|_| !is_json(rest)).unwrap_or(rest);
        }
        for output in self.outputs.iter().rev() {
            rest = output.strip_suffix(rest).filter(|_| !is_json(rest)).unwrap_or(rest);
        }
        rest
    }
}

/// Lets the command run its program. Also returns what the command will print.
async fn run(request: Request, lines: &mut Lines) -> (CallResult, Option<Fingerprint>) {
    if lines.send(&Instruction::Run(request)).await.is_err() {
        return (CallResult::new(Outcome::NotExecuted, "quorate call ended before it could start the program"), None);
    }
    match lines.receive().await {
        Ok(Report { result, output }) => (result, Some(output)),
        Err(_) => (CallResult::unknown("quorate call ended before its program"), None),
    }
}

fn refused(why: String) -> Ending {
    Ending { status: REFUSED, output: String::new(), note: Some(why) }
}

fn lacks(tool: &str) -> Ending {
    refused(format!("The worker has no tool {tool}. Name a program after --, or add the tool to --mcp-config."))
}

fn proposal(proposed: Proposed) -> Ending {
    let note = format!("Nothing was sent. The call is action {}.", proposed.action);
    Ending { status: 0, output: exact::to_string(&proposed) + "\n", note: Some(note) }
}

/// No exit status fits a call that is done, but whose output is cut. With 0, the script would use a wrong output. With any other, it
/// might make the call again.
fn repeat(tool: &str, recorded: Recorded, discards_output: bool) -> Result<Ending, Failure> {
    let status = recorded.result.exit_status();
    let explanation = recorded.explanation();
    if !recorded.result.is_cut {
        return Ok(Ending { status, output: recorded.result.text, note: Some(explanation.to_owned()) });
    }
    if recorded.result.outcome == Outcome::Done && !discards_output {
        return Err(Failure::Escalate(format!(
            "An earlier try has called {tool} with success, but the journal does not have the whole output.\n\
             The script cannot continue without it, so complete this step yourself."
        )));
    }
    Ok(Ending { status, output: String::new(), note: Some(format!("{explanation} Its output was not kept.")) })
}
