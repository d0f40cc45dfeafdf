//! MCP over the pipes of a child. Unlike rmcp's transport, it writes exact numbers, and tells whether a failed write has sent anything.

use std::io;
use std::sync::Arc;

use rmcp::RoleClient;
use rmcp::model::{ClientJsonRpcMessage, ServerJsonRpcMessage};
use rmcp::transport::Transport;
use rmcp::transport::async_rw::{AsyncRwTransport, DEFAULT_MAX_LINE_LENGTH};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, DuplexStream, Sink};
use tokio::process::{ChildStdin, ChildStdout};
use tokio::sync::Mutex;

use super::progress::{self, ProgressRouter};
use super::readable::readable;
use crate::exact;

const BUFFER_BYTES: usize = 64 << 10;
/// The error kind that marks an unsent message. No pipe reports it by itself.
const UNSENT: io::ErrorKind = io::ErrorKind::NotConnected;

pub fn is_unsent(error: &io::Error) -> bool {
    error.kind() == UNSENT
}

pub struct Pipes {
    reader: AsyncRwTransport<RoleClient, DuplexStream, Sink>,
    stdin: Arc<Mutex<ChildStdin>>,
    progress: Arc<ProgressRouter>,
}

impl Pipes {
    pub fn new(stdin: ChildStdin, stdout: ChildStdout, progress: Arc<ProgressRouter>) -> Self {
        let (writer, lines) = tokio::io::duplex(BUFFER_BYTES);
        tokio::spawn(copy_readable(stdout, writer));
        Self { reader: AsyncRwTransport::new(lines, tokio::io::sink()), stdin: Arc::new(Mutex::new(stdin)), progress }
    }
}

/// Ends with the program or the transport. A line above rmcp's limit passes in parts, and rmcp fails its request.
async fn copy_readable(stdout: ChildStdout, mut writer: DuplexStream) -> io::Result<()> {
    let mut stdout = BufReader::new(stdout);
    loop {
        let mut line = Vec::new();
        if (&mut stdout).take(DEFAULT_MAX_LINE_LENGTH as u64).read_until(b'\n', &mut line).await? == 0 {
            return Ok(());
        }
        if let Some(whole) = line.strip_suffix(b"\n") {
            line = format!("{}\n", readable(&String::from_utf8_lossy(whole))).into_bytes();
        }
        writer.write_all(&line).await?;
    }
}

impl Transport<RoleClient> for Pipes {
    type Error = io::Error;

    fn send(&mut self, mut message: ClientJsonRpcMessage) -> impl Future<Output = io::Result<()>> + Send + 'static {
        progress::set_token(&mut message);
        let stdin = self.stdin.clone();
        let line = (exact::to_string(&message) + "\n").into_bytes();
        let write = async move {
            let mut stdin = stdin.lock().await;
            let written = stdin.write(&line).await.map_err(|error| io::Error::new(UNSENT, error))?;
            stdin.write_all(&line[written..]).await
        };
        // rmcp may drop this future, which must not leave half a line in the pipe.
        async { tokio::spawn(write).await? }
    }

    async fn receive(&mut self) -> Option<ServerJsonRpcMessage> {
        self.reader.receive().await.inspect(|message| self.progress.deliver(message))
    }

    async fn close(&mut self) -> io::Result<()> {
        self.reader.close().await
    }
}
