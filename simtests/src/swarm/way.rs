//! The ways in which a run can pay: by one of two tools, on one of two routes.
//!
//! Each route has its own steps to propose, approve and pay. For example, the second one has `assess_2`, `release_2` and `pay_2`.
//! A route can have further paying steps, one for each [`Method`].

use super::policy::PAY;

/// For transfers.
pub const TOOLS: [&str; 2] = ["bank/transfer", "bank/instant_transfer"];
pub const CHEQUE_TOOL: &str = "bank/cheque";
pub const CARD_TOOL: &str = "bank/charge_card";

/// How an order is paid. Each method has its own step and its own rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    Transfer,
    /// An action whose step is parallel to that of the transfers.
    Cheque,
    /// A direct call. Its arguments are bound to the output of the step that proposes. It has no approval and no limit.
    Card,
}

impl Method {
    pub const ALL: [Self; 3] = [Self::Transfer, Self::Cheque, Self::Card];
    pub const OF_ACTIONS: [Self; 2] = [Self::Transfer, Self::Cheque];

    pub fn name(self) -> &'static str {
        match self {
            Self::Transfer => "transfer",
            Self::Cheque => "cheque",
            Self::Card => "card",
        }
    }

    /// The name of the step that pays in this way.
    pub fn step(self) -> &'static str {
        match self {
            Self::Transfer => PAY,
            Self::Cheque => "pay_by_cheque",
            Self::Card => "pay_by_card",
        }
    }

    /// `None` unless the step pays.
    pub fn of_step(id: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|method| method.step() == name_of(id))
    }
}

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

impl Way {
    /// The tool of this way is only that of its transfers.
    pub fn for_method(self, method: Method) -> Self {
        let tool = match method {
            Method::Transfer => self.tool,
            Method::Cheque => CHEQUE_TOOL,
            Method::Card => CARD_TOOL,
        };
        Self { tool, ..self }
    }
}

/// Names a call within its run. Each paying step counts its own calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CallNumber {
    pub route: Route,
    pub method: Method,
    pub number: u32,
}

impl CallNumber {
    pub fn new(step: &str, number: impl TryInto<u32>) -> Self {
        let method = Method::of_step(step).expect("a step that pays");
        Self { route: Route::of_step(step), method, number: number.try_into().ok().expect("a few calls") }
    }

    pub fn step(self) -> String {
        self.route.step(self.method.step())
    }
}
