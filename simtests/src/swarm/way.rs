//! The ways in which a run can pay: by one of two tools, on one of two routes.
//!
//! Each route has its own steps to propose, approve and pay. For example, the second one has `assess_2`, `release_2` and `pay_2`.

pub const TOOLS: [&str; 2] = ["bank/transfer", "bank/instant_transfer"];

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Route {
    #[default]
    First,
    Second,
}

const SECOND_SUFFIX: &str = "_2";

impl Route {
    pub fn of_step(id: &str) -> Self {
        if id.ends_with(SECOND_SUFFIX) { Self::Second } else { Self::First }
    }

    /// The id of this route's step with that name.
    pub fn step(self, name: &str) -> String {
        match self {
            Self::First => name.to_owned(),
            Self::Second => format!("{name}{SECOND_SUFFIX}"),
        }
    }
}

/// The name that a step has on both routes.
pub fn name_of(id: &str) -> &str {
    id.trim_end_matches(SECOND_SUFFIX)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Way {
    pub tool: &'static str,
    pub route: Route,
}

impl Default for Way {
    fn default() -> Self {
        Self { tool: TOOLS[0], route: Route::First }
    }
}

/// Names a call within its run. Each paying step counts its own calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CallNumber {
    pub route: Route,
    pub number: u32,
}

impl CallNumber {
    pub fn new(step: &str, number: impl TryInto<u32>) -> Self {
        Self { route: Route::of_step(step), number: number.try_into().ok().expect("a few calls") }
    }
}
