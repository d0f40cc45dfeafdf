use std::ffi::OsStr;
use std::process::Command;

use crate::Error;

/// Runs a program until it exits and returns its standard output. Fails unless the exit status is 0.
pub fn run<S: AsRef<OsStr>>(program: impl AsRef<OsStr>, arguments: &[S]) -> Result<String, Error> {
    let program = program.as_ref();
    let name = program.to_string_lossy();
    let output = Command::new(program).args(arguments).output().map_err(|e| format!("{name}: {e}"))?;
    let stdout = String::from_utf8_lossy(&output.stdout).trim().to_owned();
    if output.status.success() {
        return Ok(stdout);
    }
    let arguments: Vec<_> = arguments.iter().map(|a| a.as_ref().to_string_lossy()).collect();
    let stderr = String::from_utf8_lossy(&output.stderr);
    Err(format!("{name} {}: {stdout}{}", arguments.join(" "), stderr.trim()).into())
}
