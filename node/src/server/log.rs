//! Sets up logging to standard error.

use anyhow::Context;
use quorate_adapters::telemetry::TraceLayer;
use quorate_http::diagnostics::RecentLog;
use quorate_worker::stderr;
use tracing_subscriber::fmt::writer::MakeWriterExt as _;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{EnvFilter, Layer as _, fmt, registry, reload};

use crate::config::LogFormat;

/// A function that changes the log filter.
pub(crate) type SetFilter = Box<dyn Fn(&str) -> anyhow::Result<()> + Send + Sync>;

/// Returns the log's latest lines. `traces` gets the spans.
pub(crate) fn init(
    format: LogFormat,
    filter: &str,
    traces: Option<TraceLayer>,
) -> anyhow::Result<(RecentLog, SetFilter)> {
    let (filter, handle) = reload::Layer::new(parse(filter)?);
    let recent = RecentLog::default();
    // It would write its own errors directly to standard error.
    let log = fmt::layer().with_writer((|| QueuedStderr).and(recent.clone())).log_internal_errors(false);
    let log = match format {
        LogFormat::Json => log.json().flatten_event(true).with_filter(filter).boxed(),
        LogFormat::Text => {
            log.with_ansi(std::io::IsTerminal::is_terminal(&std::io::stderr())).with_filter(filter).boxed()
        }
    };
    registry().with(traces).with(log).try_init().context("cannot set up logging")?;
    Ok((recent, Box::new(move |filter| Ok(handle.reload(parse(filter)?)?))))
}

/// Gets each line in one write.
struct QueuedStderr;

impl std::io::Write for QueuedStderr {
    fn write(&mut self, line: &[u8]) -> std::io::Result<usize> {
        stderr::write(line, |lines| tracing::warn!(lines, "dropped log lines, because their reader had stalled"));
        Ok(line.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

fn parse(filter: &str) -> anyhow::Result<EnvFilter> {
    // The libraries log too much at other levels: openraft each vote, rmcp each call, and object_store each retry. When a group
    // stops, `raft_inner` logs an error for each message that still arrives. The filter can still name them.
    let mut filter = filter.to_owned();
    for (library, level) in
        [("openraft", "error"), ("openraft::raft::raft_inner", "off"), ("rmcp", "warn"), ("object_store", "warn")]
    {
        if !filter.contains(library) {
            filter.extend([",", library, "=", level]);
        }
    }
    EnvFilter::try_new(filter).context("invalid log filter")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retries_of_the_object_store_are_logged_only_on_request() {
        for (filter, is_logged) in [("info", false), ("info,object_store=info", true)] {
            let _default = registry().with(parse(filter).expect("a valid filter")).set_default();
            assert_eq!(tracing::enabled!(target: "object_store::client::retry", tracing::Level::INFO), is_logged);
        }
    }
}
