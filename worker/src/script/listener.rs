//! The worker's side of `quorate call`, for one try of a script.

use std::io;

use serde::de::IgnoredAny;
use tokio::net::UnixListener;
use uuid::Uuid;

use super::messages::{Ending, Fingerprint, Instruction, Lines, Question, Report};
use crate::answer::Failure;
use crate::tools::{Call, CallResult, Called, Caller, Outcome, Recorded, Replayed, Request};

/// `EX_NOPERM` of sysexits.h.
const REFUSED: u8 = 77;

/// An abstract socket, since the path of a step's folder can be too long for one.
pub struct Listener {
    pub name: String,
    socket: UnixListener,
    /// What the calls have printed, in their order.
    outputs: Vec<Fingerprint>,
    /// Set if the last call has failed, and another try would only get the same failure.
    pub failed: Option<FailedCall>,
}

pub struct FailedCall {
    pub tool: String,
    pub status: u8,
}

impl Listener {
    pub fn new() -> io::Result<Self> {
        let name = format!("quorate-{}", Uuid::new_v4());
        Ok(Self { socket: UnixListener::bind(format!("\0{name}"))?, name, outputs: Vec::new(), failed: None })
    }

    /// Serves one call at a time. Returns why the script must stop.
    pub async fn serve(&mut self, caller: &Caller<'_>) -> Failure {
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
            match self.answer(question, &mut lines, caller).await {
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

    async fn answer(&mut self, question: Question, lines: &mut Lines, caller: &Caller<'_>) -> Result<Ending, Failure> {
        let Question { tool, arguments, discards_output } = question;
        let call = Call { tool: &tool, arguments, may_write: true };
        let attempt = caller.call(call, |request| self.run(request, lines)).await?;
        self.failed = None;
        if let Called::Made(result) | Called::Recorded(Recorded { result, .. }) = &attempt
            && result.outcome == Outcome::Failed
            && !caller.rules.is_repeatable(&tool)
        {
            self.failed = Some(FailedCall { tool: tool.clone(), status: result.exit_status() });
        }
        Ok(match attempt {
            Called::Made(result) => {
                let is_overruled = result.status == Some(0) && result.outcome != Outcome::Done;
                let note = is_overruled.then(|| format!("The output does not meet the rule of success of {tool}."));
                Ending { status: result.exit_status(), output: String::new(), note }
            }
            Called::Recorded(recorded) => repeat(&tool, recorded, discards_output)?,
            Called::Refused(why) | Called::Replayed(Replayed::Refused(why)) => {
                Ending { status: REFUSED, output: String::new(), note: Some(why) }
            }
            Called::Replayed(Replayed::Done(output)) => Ending { status: 0, output, note: None },
            Called::Replayed(Replayed::Failed(output)) => Ending { status: 1, output, note: None },
            Called::Replayed(Replayed::NoAnswer) => Ending::default(),
        })
    }

    async fn run(&mut self, request: Request, lines: &mut Lines) -> CallResult {
        if lines.send(&Instruction::Run(request)).await.is_err() {
            return CallResult::new(Outcome::NotMade, "quorate call ended before it could start the program");
        }
        let Ok(Report { result, output }) = lines.receive().await else {
            return CallResult::unknown("quorate call ended before its program");
        };
        self.outputs.push(output);
        result
    }

    /// A script's standard output without that of the calls which it has not captured. A call's program can also print the result itself.
    pub fn own_output<'a>(&self, stdout: &'a [u8]) -> &'a [u8] {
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
