//! A rule of the protocol, and how it is checked.

use crate::test::{Outcome, Test};

pub struct Rule {
    /// Group and name, such as `claims/held-step`.
    pub id: &'static str,
    /// Where the protocol says it, such as `specification 6.2`.
    pub section: &'static str,
    pub sentence: &'static str,
    /// The optional tools and profiles that the check needs.
    pub needs: Vec<&'static str>,
    /// The check needs time to pass on the server.
    pub takes_time: bool,
    pub proof: Proof,
}

pub enum Proof {
    Check(fn(&Test) -> Outcome),
    /// The checks of these rules also prove this one.
    Others(&'static [&'static str]),
    /// Why no client can see whether a server keeps the rule.
    Unseen(&'static str),
}

impl Rule {
    fn new(id: &'static str, section: &'static str, sentence: &'static str, proof: Proof) -> Self {
        Self { id, section, sentence, needs: Vec::new(), takes_time: false, proof }
    }

    #[must_use]
    pub fn needs(mut self, tools_and_profiles: &[&'static str]) -> Self {
        self.needs.extend(tools_and_profiles);
        self
    }

    #[must_use]
    pub fn takes_time(mut self) -> Self {
        self.takes_time = true;
        self
    }
}

pub fn check(id: &'static str, section: &'static str, sentence: &'static str, function: fn(&Test) -> Outcome) -> Rule {
    Rule::new(id, section, sentence, Proof::Check(function))
}

pub fn proven_by(
    id: &'static str,
    section: &'static str,
    sentence: &'static str,
    others: &'static [&'static str],
) -> Rule {
    Rule::new(id, section, sentence, Proof::Others(others))
}

pub fn unseen(id: &'static str, section: &'static str, sentence: &'static str, reason: &'static str) -> Rule {
    Rule::new(id, section, sentence, Proof::Unseen(reason))
}
