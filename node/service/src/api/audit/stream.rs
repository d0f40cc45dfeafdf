//! Produces the lines of a file while they are read, so that a file of any size needs little memory.

use futures_util::stream::{self, StreamExt as _};
use quorate_audit::record::{AuditKey, Chain, LineKind, SignatureLine};
use quorate_env::object_storage::LineStream;
use quorate_proto::{Code, Refusal};
use quorate_views::Fields;
use tokio::sync::mpsc;
use tokio::task::{JoinError, JoinHandle};

/// Adds lines to a [`LineStream`], each once the reader has taken the one before.
pub struct LineWriter {
    chain: Chain,
    reader: mpsc::Sender<Vec<u8>>,
}

impl LineWriter {
    pub async fn add(&mut self, kind: LineKind, fields: impl Fields) -> Result<(), Refusal> {
        let line = self.chain.line(kind.as_str(), fields.into_object());
        self.send(line).await
    }

    pub async fn sign(&mut self, key: &AuditKey, fields: SignatureLine) -> Result<(), Refusal> {
        let line = self.chain.sign(key, fields.into_object());
        self.send(line).await
    }

    async fn send(&self, line: Vec<u8>) -> Result<(), Refusal> {
        let gone = |_| Refusal::new(Code::Retry, "The reader has stopped reading.");
        self.reader.send(line).await.map_err(gone)
    }
}

/// The lines that `write` adds. Dropping the stream ends `write`.
pub fn stream<F>(chain: Chain, write: impl FnOnce(LineWriter) -> F) -> LineStream
where
    F: Future<Output = Result<(), Refusal>> + Send + 'static,
{
    let (reader, lines) = mpsc::channel(1);
    let written = tokio::spawn(write(LineWriter { chain, reader }));
    let next = |(mut lines, written): (mpsc::Receiver<_>, Option<JoinHandle<Result<(), Refusal>>>)| async move {
        if let Some(line) = lines.recv().await {
            return Some((Ok(line), (lines, written)));
        }
        let panicked = |error: JoinError| Refusal::new(Code::Retry, format!("The export failed: {error}"));
        let result = written?.await.map_err(panicked).flatten();
        result.err().map(|error| (Err(error), (lines, None)))
    };
    stream::unfold((lines, Some(written)), next).boxed()
}
