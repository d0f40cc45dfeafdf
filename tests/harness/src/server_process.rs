use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, kill_process};

pub use rustix::process::Signal;

use crate::Error;

const EXIT_TIMEOUT: Duration = Duration::from_mins(1);
const DROP_TIMEOUT: Duration = Duration::from_secs(5);
/// Short, since benchmarks measure how long a stop takes.
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// An operating system process that tests can kill and start again. It is killed on drop.
/// Only its async methods need a runtime.
pub struct ServerProcess {
    command: Vec<OsString>,
    /// `None`: it inherits the variables of this process.
    environment: Option<Vec<(OsString, OsString)>>,
    /// It has these variables in any case.
    variables: Vec<(String, String)>,
    /// Standard output and standard error are appended to this file.
    log: PathBuf,
    child: Option<Child>,
    /// Once this is known, the id of `child` may belong to another process.
    exit_status: Option<ExitStatus>,
}

impl ServerProcess {
    /// Does not start it yet. `command` is the program and its arguments.
    pub fn new<S: Into<OsString>>(command: impl IntoIterator<Item = S>, log: impl Into<PathBuf>) -> Self {
        let command = command.into_iter().map(Into::into).collect();
        Self { command, environment: None, variables: Vec::new(), log: log.into(), child: None, exit_status: None }
    }

    /// From the next start on, it has only these environment variables.
    pub fn set_environment<S: Into<OsString>>(&mut self, variables: impl IntoIterator<Item = (S, S)>) {
        self.environment = Some(variables.into_iter().map(|(name, value)| (name.into(), value.into())).collect());
    }

    /// From the next start on, it also has this environment variable.
    pub fn add_variable(&mut self, name: &str, value: &str) {
        self.variables.push((name.to_owned(), value.to_owned()));
    }

    /// Moves the running process out, for example into another task. `self` can be started again.
    #[must_use]
    pub fn take(&mut self) -> Self {
        let (command, environment, log) = (self.command.clone(), self.environment.clone(), self.log.clone());
        let variables = self.variables.clone();
        std::mem::replace(self, Self { command, environment, variables, log, child: None, exit_status: None })
    }

    /// The next start runs this binary, for example that of another release. It is the word before `serve`.
    pub(crate) fn replace_binary(&mut self, binary: &Path) {
        let serve = self.command.iter().position(|word| word == "serve");
        if let Some(old) = serve.and_then(|serve| self.command.get_mut(serve.checked_sub(1)?)) {
            *old = binary.into();
        }
    }

    pub fn start(&mut self) -> Result<(), Error> {
        self.start_with(&[])
    }

    /// Starts it through a wrapper such as `env NAME=VALUE`, which must `exec` the command that follows it.
    pub fn start_with(&mut self, wrapper: &[String]) -> Result<(), Error> {
        let log = std::fs::File::options().create(true).append(true).open(&self.log)?;
        let mut words = wrapper.iter().map(AsRef::as_ref).chain(self.command.iter().map(OsString::as_os_str));
        let mut command = Command::new(words.next().ok_or("there is no program to start")?);
        command.args(words).stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        if let Some(variables) = &self.environment {
            command.env_clear().envs(variables.iter().cloned());
        }
        command.envs(self.variables.iter().cloned());
        drop(self.take());
        self.child = Some(command.spawn()?);
        Ok(())
    }

    /// Sends SIGKILL and waits for the exit.
    pub async fn kill(&mut self) -> Result<(), Error> {
        if let Some(child) = &mut self.child {
            child.kill()?;
            self.wait_for_exit().await?;
        }
        Ok(())
    }

    /// Sends SIGTERM and waits for the exit. Fails unless the exit status is 0.
    pub async fn terminate(&mut self) -> Result<(), Error> {
        self.signal(Signal::TERM)?;
        match self.wait_for_exit().await? {
            status if status.success() => Ok(()),
            status => Err(format!("the process failed on SIGTERM: {status}; see {}", self.log.display()).into()),
        }
    }

    /// Waits until the process exits by itself with an error, and returns the last line of its log.
    pub async fn wait_for_failure(&mut self) -> Result<String, Error> {
        if self.wait_for_exit().await?.success() {
            return Err(format!("the process ended without an error; see {}", self.log.display()).into());
        }
        Ok(self.log()?.lines().last().unwrap_or_default().to_owned())
    }

    async fn wait_for_exit(&mut self) -> Result<ExitStatus, Error> {
        let (mut process, start) = (self.take(), Instant::now());
        loop {
            match process.poll_exit(start)? {
                Some(status) => return Ok(status),
                None => tokio::time::sleep(POLL_INTERVAL).await,
            }
        }
    }

    /// Blocks this thread until the process exits.
    pub fn blocking_wait_for_exit(&mut self) -> Result<ExitStatus, Error> {
        let (mut process, start) = (self.take(), Instant::now());
        loop {
            match process.poll_exit(start)? {
                Some(status) => return Ok(status),
                None => std::thread::sleep(POLL_INTERVAL),
            }
        }
    }

    fn poll_exit(&mut self, waiting_since: Instant) -> Result<Option<ExitStatus>, Error> {
        match self.try_wait()? {
            None if !self.is_started() => Err("the process is not running".into()),
            None if waiting_since.elapsed() > EXIT_TIMEOUT => {
                Err(format!("the process still runs after {EXIT_TIMEOUT:?}; see {}", self.log.display()).into())
            }
            status => Ok(status),
        }
    }

    fn try_wait(&mut self) -> Result<Option<ExitStatus>, Error> {
        self.exit_status = self.child.as_mut().map(Child::try_wait).transpose()?.flatten();
        Ok(self.exit_status)
    }

    /// The output of all its starts.
    pub fn log(&self) -> Result<String, Error> {
        Ok(String::from_utf8_lossy(&std::fs::read(&self.log)?).into_owned())
    }

    pub fn signal(&self, signal: Signal) -> Result<(), Error> {
        let pid = self.pid().and_then(|pid| i32::try_from(pid).ok()).and_then(Pid::from_raw);
        Ok(kill_process(pid.ok_or("the process is not running")?, signal)?)
    }

    /// Whether it was started and not stopped since. It may have exited by itself.
    pub fn is_started(&self) -> bool {
        self.child.is_some()
    }

    /// Fails if the process has exited by itself since its start.
    pub fn check_running(&mut self) -> Result<(), Error> {
        match self.try_wait()? {
            Some(status) => Err(format!("the process has exited: {status}; see {}", self.log.display()).into()),
            None => Ok(()),
        }
    }

    pub fn pid(&self) -> Option<u32> {
        self.child.as_ref().filter(|_| self.exit_status.is_none()).map(Child::id)
    }

    /// The CPU time used since the start.
    pub fn cpu_ms(&self) -> Option<u64> {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", self.pid()?)).ok()?;
        // Fields 14 and 15 are user and system ticks. Field 2 is the program's name, which may contain anything.
        let mut fields = stat.rsplit_once(')')?.1.split_whitespace().skip(11);
        let mut ticks = || fields.next()?.parse::<u64>().ok();
        Some((ticks()? + ticks()?) * 1000 / rustix::param::clock_ticks_per_second())
    }

    /// How often its present threads have gone to sleep.
    pub fn wake_ups(&self) -> Option<u64> {
        let of_thread = |thread: std::fs::DirEntry| {
            let status = std::fs::read_to_string(thread.path().join("status")).ok()?;
            status.lines().find_map(|line| line.strip_prefix("voluntary_ctxt_switches:"))?.trim().parse::<u64>().ok()
        };
        Some(std::fs::read_dir(format!("/proc/{}/task", self.pid()?)).ok()?.flatten().filter_map(of_thread).sum())
    }

    /// The resident memory.
    pub fn memory_mib(&self) -> Option<u32> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.pid()?)).ok()?;
        let kib = status.lines().find_map(|l| l.strip_prefix("VmRSS:"))?.trim().split(' ').next()?;
        Some(kib.parse::<u32>().ok()? / 1024)
    }
}

impl Drop for ServerProcess {
    fn drop(&mut self) {
        let Some(child) = &mut self.child else { return };
        let (start, killed) = (Instant::now(), child.kill());
        // The networks and disks that are removed next must not be in use. A process that hangs in the kernel stays.
        while killed.is_ok() && matches!(child.try_wait(), Ok(None)) && start.elapsed() < DROP_TIMEOUT {
            std::thread::sleep(POLL_INTERVAL);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(script: &str) -> ServerProcess {
        ServerProcess::new(["/bin/sh", "-c", script], "/dev/null")
    }

    #[tokio::test]
    async fn a_restart_a_kill_and_a_drop_leave_no_process() -> Result<(), Error> {
        let mut process = shell("exec sleep 600");
        let start = |process: &mut ServerProcess| -> Result<PathBuf, Error> {
            process.start()?;
            Ok(format!("/proc/{}", process.pid().ok_or("no id")?).into())
        };
        let (first, second) = (start(&mut process)?, start(&mut process)?);
        assert!(!first.exists() && second.exists());
        process.kill().await?;
        assert!(!second.exists() && !process.is_started());
        let third = start(&mut process)?;
        drop(process);
        assert!(!third.exists());
        Ok(())
    }

    #[test]
    fn a_process_that_has_exited_keeps_its_status_and_loses_its_id() -> Result<(), Error> {
        let mut process = shell("exit $STATUS");
        process.set_environment([("STATUS", "7")]);
        process.start()?;
        while process.check_running().is_ok() {
            std::thread::sleep(POLL_INTERVAL);
        }
        assert_eq!(process.pid(), None);
        assert_eq!(process.blocking_wait_for_exit()?.code(), Some(7));
        Ok(())
    }
}
