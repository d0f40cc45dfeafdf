use std::path::Path;

use tokio::signal::unix::{SignalKind, signal};

use crate::Error;

/// Runs a test in a new folder, and removes the folder if the test finds no violation. Fails otherwise. The test returns
/// the number of violations.
pub async fn run_in_folder(
    name: &str,
    keep: bool,
    test: impl AsyncFnOnce(&Path) -> Result<usize, Error>,
) -> Result<(), Error> {
    let data = std::env::temp_dir().join(format!("{name}-{}", std::process::id()));
    std::fs::create_dir_all(&data)?;
    let violations = tokio::select! {
        violations = test(&data) => violations,
        // Returning drops the servers, networks and disks, which removes them.
        () = termination() => Err("interrupted".into()),
    };
    if keep || !matches!(violations, Ok(0)) {
        eprintln!("data and logs are in {}", data.display());
    } else {
        std::fs::remove_dir_all(&data)?;
    }
    match violations? {
        0 => Ok(()),
        n => Err(format!("{n} violations").into()),
    }
}

async fn termination() {
    let (Ok(mut term), Ok(mut int)) = (signal(SignalKind::terminate()), signal(SignalKind::interrupt())) else {
        return std::future::pending().await;
    };
    tokio::select! {
        _ = term.recv() => (),
        _ = int.recv() => (),
    }
}
