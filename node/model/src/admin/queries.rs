//! Checks the queries of lists.

use std::str::FromStr;

use agentprocess::time::Timestamp;
use quorate_proto::{Code, Refusal, RunSearch, RunState};

use super::{PageQuery, RunQuery};

impl PageQuery {
    /// The first page.
    pub fn first(limit: usize) -> Self {
        Self { after: None, limit: Some(limit) }
    }

    pub fn limit(&self) -> Result<usize, Refusal> {
        match self.limit.unwrap_or(50) {
            limit @ 1..=100 => Ok(limit),
            _ => Err(Refusal::new(Code::Invalid, "limit: must be from 1 to 100")),
        }
    }

    /// `after` of a list that is sorted by number.
    pub fn after_number<T: FromStr>(&self) -> Result<Option<T>, Refusal> {
        let number = self.after.as_deref().map(str::parse).transpose();
        number.map_err(|_| Refusal::new(Code::Invalid, "after: must be the next value of the previous page"))
    }
}

impl RunQuery {
    pub fn version_number(&self) -> Result<Option<u32>, Refusal> {
        let Some(text) = self.version.as_deref().map(str::trim).filter(|text| !text.is_empty()) else {
            return Ok(None);
        };
        if self.process.as_deref().is_none_or(|process| process.trim().is_empty()) {
            return Err(Refusal::new(Code::Invalid, "version: needs the name of the process, too"));
        }
        text.parse().map(Some).map_err(|_| Refusal::new(Code::Invalid, "version: must be a number, such as 1"))
    }

    /// Returns all issues at once.
    pub fn search(&self) -> Result<RunSearch, Refusal> {
        let given = |text: &Option<String>| text.clone().filter(|text| !text.trim().is_empty());
        let mut issues = Vec::new();
        let mut time = |name: &str, text: &Option<String>| {
            let text = given(text)?;
            let time = read_time(text.trim());
            if time.is_none() {
                issues.push(format!("{name}: must be a date or a time, such as 2026-01-31T12:00:00Z"));
            }
            time
        };
        let (since, before) = (time("after", &self.after), time("before", &self.before));
        let states = match given(&self.state).as_deref() {
            None => Vec::new(),
            Some("open") => vec![RunState::Active, RunState::Waiting],
            Some(state) => RunState::parse(state).map_or_else(
                || {
                    issues.push("state: must be open, active, waiting, ended or cancelled".to_owned());
                    Vec::new()
                },
                |state| vec![state],
            ),
        };
        if !issues.is_empty() {
            let message = "the arguments are not valid; fix every issue and call again";
            return Err(Refusal::new(Code::Invalid, message).with_issues(issues));
        }
        let person = given(&self.person).map(|person| person.trim().to_owned());
        let (process, outcome) = (given(&self.process), given(&self.outcome));
        Ok(RunSearch { text: self.q.clone().unwrap_or_default(), process, states, outcome, person, since, before })
    }
}

/// A time, or the start of a day in UTC.
pub fn read_time(text: &str) -> Option<Timestamp> {
    Timestamp::parse(text).or_else(|| Timestamp::parse(&format!("{text}T00:00:00Z")))
}
