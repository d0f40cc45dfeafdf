//! What `quorate call` or `quorate actions` and its worker say to each other.
//!
//! The token of a claim changes with each renewal, so the script does not have it. The command talks to its worker over a socket, in lines
//! of JSON. It sends a [`Question`], and gets an [`Instruction`]. After `Run`, it sends a [`Report`], and gets another instruction.

use std::io;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sha2::{Digest, Sha256};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufStream};
use tokio::net::UnixStream;

use crate::exact;
use crate::tools::{CallResult, Request};

/// The environment variable with the name of the socket.
pub const VARIABLE: &str = "QUORATE_JOURNAL";
const LINE_BYTES_MAX: u64 = 64 << 20;

#[derive(Deserialize, Serialize)]
pub enum Question {
    Call(ScriptCall),
    List,
    /// Withdraws the proposal with this number, or all proposals.
    Withdraw(Option<u32>),
    #[serde(rename = "Make")]
    Execute {
        has_program: bool,
    },
}

#[derive(Deserialize, Serialize)]
pub struct ScriptCall {
    pub tool: String,
    pub arguments: Value,
    pub has_program: bool,
    /// Whether the script sends the output to /dev/null.
    pub discards_output: bool,
}

#[derive(Deserialize, Serialize)]
pub enum Instruction {
    Run(Request),
    Exit(Ending),
    /// The worker is about to stop the script, which must not go on until then.
    Wait,
}

#[derive(Default, Deserialize, Serialize)]
pub struct Ending {
    pub status: u8,
    /// Stands in for the output of a program that has not run.
    pub output: String,
    /// A note for standard error.
    pub note: Option<String>,
}

#[derive(Deserialize, Serialize)]
pub struct Report {
    pub result: CallResult,
    pub output: Fingerprint,
}

/// Recognizes the output of a call in that of its script.
#[derive(Deserialize, Serialize)]
pub struct Fingerprint {
    bytes: usize,
    hash: [u8; 32],
}

impl Fingerprint {
    pub fn of(output: &[u8]) -> Self {
        Self { bytes: output.len(), hash: Sha256::digest(output).into() }
    }

    pub fn strip_prefix<'a>(&self, text: &'a [u8]) -> Option<&'a [u8]> {
        let (start, rest) = text.split_at_checked(self.bytes)?;
        (Self::of(start).hash == self.hash).then_some(rest)
    }

    pub fn strip_suffix<'a>(&self, text: &'a [u8]) -> Option<&'a [u8]> {
        let (rest, end) = text.split_at(text.len().checked_sub(self.bytes)?);
        (Self::of(end).hash == self.hash).then_some(rest)
    }
}

pub struct Lines(BufStream<UnixStream>);

impl Lines {
    pub fn new(stream: UnixStream) -> Self {
        Self(BufStream::new(stream))
    }

    pub async fn send(&mut self, message: &impl Serialize) -> io::Result<()> {
        self.0.write_all(format!("{}\n", exact::to_string(message)).as_bytes()).await?;
        self.0.flush().await
    }

    pub async fn receive<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        let mut line = String::new();
        (&mut self.0).take(LINE_BYTES_MAX).read_line(&mut line).await?;
        Ok(exact::parse(&line)?)
    }
}
