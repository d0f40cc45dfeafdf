//! What the comparison reports about one line or call.

use quorate_model::shell::quote;
use serde::Serialize;

use super::payments::Payment;
use crate::log::calls::CallId;
use crate::statement::Line;
use crate::statement::money::digits;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    NeverAllowed,
    Missing,
    Differs,
    #[serde(rename = "made_twice")]
    ExecutedTwice,
    Erased,
    Happened,
    NotHappened,
    WithoutReference,
    NotCompared,
}

#[derive(Serialize)]
pub struct Finding {
    pub kind: Kind,
    /// The line number in the statement. The date, the amount and the payee are those of the line, or else of the call.
    pub line: Option<u64>,
    /// The file of the line, if there are several statements.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    pub call: Option<CallId>,
    pub date: String,
    /// A text, so that no reader rounds it.
    pub amount: Option<String>,
    pub currency: String,
    pub payee: Option<String>,
    /// The texts of the line, or the references of the call.
    pub text: String,
    pub remark: String,
    /// The command that gives the suggested answer.
    pub command: Option<String>,
    /// Where the call is booked, if the line proves that it happened. Otherwise a person must check it.
    #[serde(skip)]
    pub proof: Option<String>,
}

impl Kind {
    pub(super) fn is_difference(self) -> bool {
        self <= Self::Erased
    }
}

impl Finding {
    pub(super) fn of_line(
        kind: Kind,
        line: &Line,
        file: Option<&str>,
        payment: Option<&Payment<'_>>,
        remark: &str,
    ) -> Self {
        Self {
            kind,
            line: Some(line.number),
            file: file.map(str::to_owned),
            call: payment.map(|payment| payment.call.id.clone()),
            date: line.date.to_string(),
            amount: Some(digits(line.amount, line.currency)),
            currency: line.currency.code().to_owned(),
            payee: line.payee.as_deref().map(str::to_owned),
            text: line.texts.iter().collect::<Vec<_>>().join(" | "),
            remark: remark.to_owned(),
            command: None,
            proof: None,
        }
    }

    pub(super) fn of_payment(kind: Kind, payment: &Payment<'_>, remark: &str) -> Self {
        let texts = payment.payee().into_iter().chain(payment.references());
        Self {
            kind,
            line: None,
            file: None,
            call: Some(payment.call.id.clone()),
            date: payment.day.to_string(),
            amount: payment.amount().map(|amount| digits(amount, payment.currency)),
            currency: payment.currency.code().to_owned(),
            payee: payment.payee().map(str::to_owned),
            text: texts.collect::<Vec<_>>().join(" | "),
            remark: remark.to_owned(),
            command: None,
            proof: None,
        }
    }

    pub(super) fn answered(self, answer: &str) -> Self {
        let command = |id: &CallId| {
            format!("quorate runs settle-call {} {} {} {answer}", quote(&id.run), quote(&id.step), id.call)
        };
        Self { command: self.call.as_ref().map(command), ..self }
    }
}
