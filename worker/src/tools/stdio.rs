//! MCP over the pipes of a child. Unlike rmcp's transport, it writes exact numbers, and tells whether a failed write has sent anything.

use std::io;
use std::sync::Arc;

use rmcp::RoleClient;
use rmcp::model::{ClientJsonRpcMessage, ServerJsonRpcMessage};
use rmcp::transport::Transport;
use rmcp::transport::async_rw::AsyncRwTransport;
use tokio::io::{AsyncWriteExt, Sink};
use tokio::process::{ChildStdin, ChildStdout};
use tokio::sync::Mutex;

use crate::exact;

/// No pipe reports this kind by itself.
const UNSENT: io::ErrorKind = io::ErrorKind::NotConnected;

pub fn is_unsent(error: &io::Error) -> bool {
    error.kind() == UNSENT
}

pub struct Pipes {
    reader: AsyncRwTransport<RoleClient, ChildStdout, Sink>,
    stdin: Arc<Mutex<ChildStdin>>,
}

impl Pipes {
    pub fn new(stdin: ChildStdin, stdout: ChildStdout) -> Self {
        Self { reader: AsyncRwTransport::new(stdout, tokio::io::sink()), stdin: Arc::new(Mutex::new(stdin)) }
    }
}

impl Transport<RoleClient> for Pipes {
    type Error = io::Error;

    fn send(&mut self, message: ClientJsonRpcMessage) -> impl Future<Output = io::Result<()>> + Send + 'static {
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
        self.reader.receive().await
    }

    async fn close(&mut self) -> io::Result<()> {
        self.reader.close().await
    }
}
