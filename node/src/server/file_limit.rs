//! The limit of open files of this process.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Maximum number of connections. With more, memory would be the limit.
const CONNECTIONS_MAX: usize = 10_000;
const FEW_CONNECTIONS: usize = 1_000;
/// The highest limit of open files that macOS accepts, although its hard limit is higher.
const MACOS_FILES_MAX: u64 = 10_240;

/// Raises the limit as far as the system allows, and returns how many connections each listener may have. Half of the
/// files are reserved for the store: it fails if it cannot open a file.
pub(super) fn connections_max() -> usize {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let mut limits = [maximum, current.max(Some(MACOS_FILES_MAX))].into_iter();
    let raised = limits.find(|files| setrlimit(Resource::Nofile, Rlimit { current: *files, maximum }).is_ok());
    // `None` is no limit.
    let files = raised.unwrap_or(current);
    let connections = files.map_or(CONNECTIONS_MAX, |files| usize::try_from(files / 4).unwrap_or(usize::MAX));
    if connections < FEW_CONNECTIONS {
        tracing::warn!(
            files,
            connections,
            "few files can be open, so clients can have few connections; raise the hard limit (ulimit -Hn, LimitNOFILE)"
        );
    }
    connections.min(CONNECTIONS_MAX)
}
