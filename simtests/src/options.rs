//! The command line of `simulate`.

use std::time::Duration;

pub const USAGE: &str = "simulate [OPTION]…
  --first N        the first seed (default 1)
  --seeds N        how many seeds (default 1)
  --limit SECONDS  start no seed after this time (default 3600)
  --jobs N         seeds at the same time (default: the number of CPUs)
  --with A,B       skip the seeds whose plan lacks one of these faults or settings, such as Restore,has_backup=true
  --without A,B    leave out these faults of the plan
  --trace FILE     write the timeline of the last seed, or of the failure
  --twice          run each seed again alone, and compare the timelines
  --coverage       add seeds until all is reached, and print how often; fail if anything never was, or a rare state is too rare
  --keep-going     list all seeds that fail, without shrinking
  --no-shrink      report the first failure with its whole plan
  --case NAME      run one scripted case instead of seeds, or `all`
  --large          grow one cluster to 50 nodes and 100 shards, and count its messages
  --lasting        give each seed three or five nodes, and only faults that stay
  --late-flush     let the disks lie about flushes: the simulation must fail";

#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "flags")]
pub struct Options {
    pub first: u64,
    pub seeds: u64,
    pub limit: Duration,
    pub jobs: u64,
    pub with: Vec<String>,
    pub without: Vec<u64>,
    pub trace: Option<String>,
    pub case: Option<String>,
    pub twice: bool,
    pub coverage: bool,
    pub keep_going: bool,
    pub no_shrink: bool,
    pub late_flush: bool,
    pub large: bool,
    pub lasting: bool,
    /// This process simulates the first seed, for its parent.
    pub is_child: bool,
}

impl Options {
    pub fn parse(mut arguments: impl Iterator<Item = String>) -> Result<Self, String> {
        let jobs = std::thread::available_parallelism().map_or(1, |cpus| cpus.get() as u64);
        let mut options = Self { first: 1, seeds: 1, limit: Duration::from_hours(1), jobs, ..Self::default() };
        while let Some(argument) = arguments.next() {
            let mut value = || arguments.next().ok_or_else(|| format!("{argument} needs a value"));
            let number =
                |text: &str| text.parse::<u64>().map_err(|_| format!("{argument}: {text:?} is not a whole number"));
            match argument.as_str() {
                "--first" => options.first = number(&value()?)?,
                "--seeds" => options.seeds = number(&value()?)?,
                "--limit" => options.limit = Duration::from_secs(number(&value()?)?),
                "--jobs" => options.jobs = number(&value()?)?.max(1),
                "--with" => options.with = value()?.split_terminator(',').map(str::to_owned).collect(),
                "--without" => {
                    options.without = value()?.split_terminator(',').map(number).collect::<Result<_, _>>()?;
                }
                "--trace" => options.trace = Some(value()?),
                "--case" => options.case = Some(value()?),
                "--twice" => options.twice = true,
                "--coverage" => options.coverage = true,
                "--keep-going" => options.keep_going = true,
                "--no-shrink" => options.no_shrink = true,
                "--late-flush" => options.late_flush = true,
                "--large" => options.large = true,
                "--lasting" => options.lasting = true,
                "--child" => options.is_child = true,
                other => return Err(format!("{other} is no option")),
            }
        }
        Ok(options)
    }
}
