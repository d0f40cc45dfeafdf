//! The server to judge, and how to reach it.

use std::io::Read;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use serde::Deserialize;

use crate::mcp::{http, shorten};

/// Access tokens of the identities that the checks use.
#[derive(Clone, Debug, Deserialize)]
pub struct Tokens {
    pub agents: [String; 2],
    /// Two people of one group.
    pub people: [String; 2],
    /// A person who is an operator, and not in the group of `people`.
    pub operator: String,
    /// Any identity of another organization.
    pub foreign: String,
    /// Default for [`Settings::publish`].
    pub publish: Option<Hook>,
    /// Default for [`Settings::clock`].
    pub clock: Option<Hook>,
}

/// A shell command or a URL that does what the protocol has no tool for.
#[derive(Clone, Debug, Deserialize)]
#[serde(from = "String")]
pub enum Hook {
    Command(String),
    Url(String),
}

impl From<String> for Hook {
    fn from(text: String) -> Self {
        if text.starts_with("http://") || text.starts_with("https://") { Self::Url(text) } else { Self::Command(text) }
    }
}

pub struct Settings {
    /// MCP URLs of one server. With several, each call goes to the next.
    pub urls: Vec<String>,
    pub tokens: Tokens,
    /// Publishes a process.
    pub publish: Option<Hook>,
    /// Advances the clock of the server.
    pub clock: Option<Hook>,
    /// Runs only the rules whose id or section starts with one of these. Empty: all rules.
    pub sections: Vec<String>,
    /// Number of checks at the same time.
    pub parallel: usize,
    pub call_timeout: Duration,
    /// Longest time for a check, without the time that it waits for the server's clock.
    pub check_timeout: Duration,
    /// Without a clock hook, a check waits at most this long for a lease or a timer.
    pub patience: Duration,
}

impl Settings {
    pub fn new(urls: Vec<String>, tokens: Tokens) -> Self {
        Self {
            urls,
            publish: tokens.publish.clone(),
            clock: tokens.clock.clone(),
            tokens,
            sections: Vec::new(),
            parallel: 8,
            call_timeout: Duration::from_secs(30),
            check_timeout: Duration::from_mins(2),
            patience: Duration::from_secs(10),
        }
    }
}

/// What a hook gets: a body for a URL, and variables for a command.
pub struct HookInput<'a> {
    pub content_type: &'a str,
    pub body: Vec<u8>,
    pub variables: &'a [(&'a str, &'a str)],
}

impl Hook {
    /// Returns the output, or why the hook failed.
    pub fn call(&self, token: &str, input: HookInput, timeout: Duration) -> Result<String, String> {
        match self {
            Self::Url(url) => post(url, token, input, timeout),
            Self::Command(command) => {
                let mut shell = Command::new("sh");
                shell.args(["-c", command]).envs(input.variables.iter().copied()).env("OPERATOR_TOKEN", token);
                execute(shell, timeout).map_err(|error| format!("the hook cannot run: {error}"))?
            }
        }
    }
}

/// Returns the output of a command, or its status and output if it failed.
fn execute(mut command: Command, timeout: Duration) -> std::io::Result<Result<String, String>> {
    let (mut reader, writer) = std::io::pipe()?;
    let mut child = command.stdin(Stdio::null()).stdout(writer.try_clone()?).stderr(writer).spawn()?;
    // Holds the writing ends of the pipe.
    drop(command);
    let output = std::thread::spawn(move || {
        let mut bytes = Vec::new();
        let _ = reader.read_to_end(&mut bytes);
        shorten(&String::from_utf8_lossy(&bytes))
    });
    let deadline = Instant::now() + timeout;
    let status = loop {
        if let Some(status) = child.try_wait()? {
            break status;
        }
        if Instant::now() > deadline {
            child.kill()?;
            child.wait()?;
            return Ok(Err(format!("the hook did not end within {} seconds", timeout.as_secs())));
        }
        std::thread::sleep(Duration::from_millis(5));
    };
    let text = output.join().unwrap_or_default();
    Ok(if status.success() { Ok(text) } else { Err(format!("{status}: {text}")) })
}

fn post(url: &str, token: &str, input: HookInput, timeout: Duration) -> Result<String, String> {
    let request = http()
        .post(url)
        .header("authorization", format!("Bearer {token}"))
        .header("content-type", input.content_type)
        .config()
        .timeout_global(Some(timeout))
        .build();
    let mut response = request.send(input.body).map_err(|error| format!("{url}: {error}"))?;
    let text = response.body_mut().read_to_string().map_err(|error| format!("{url}: {error}"))?;
    if response.status().is_success() { Ok(text) } else { Err(format!("{}: {}", response.status(), shorten(&text))) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn call(command: &str, timeout: Duration) -> Result<String, String> {
        let variables = [("PROCESS_NAME", "a b")];
        let input = HookInput { content_type: "", body: Vec::new(), variables: &variables };
        Hook::from(command.to_owned()).call("token", input, timeout)
    }

    #[test]
    fn a_command_gets_variables_and_reports_its_failure() {
        let minute = Duration::from_mins(1);
        assert_eq!(call(r#"echo "$PROCESS_NAME, $OPERATOR_TOKEN""#, minute).as_deref(), Ok("a b, token"));
        let failure = call("echo wrong >&2; exit 3", minute);
        assert!(failure.as_ref().is_err_and(|e| e.contains('3') && e.contains("wrong")), "{failure:?}");
    }

    #[test]
    fn a_command_that_hangs_is_stopped() {
        let failure = call("exec sleep 60", Duration::from_millis(50));
        assert!(failure.as_ref().is_err_and(|e| e.contains("did not end")), "{failure:?}");
    }
}
