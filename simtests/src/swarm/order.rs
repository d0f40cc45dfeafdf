//! An order to pay an invoice, as an agent words it.

use serde_json::{Value, json};

use super::way::Method;
use crate::dice::dice;

/// Amounts, thresholds and limits are multiples of this many minor units, so sums often equal their bound.
pub const LOT: u64 = 1000;
pub const ACCOUNTS: [&str; 3] = ["DE02120300000000202051", "DE02500105170137075030", "DE02100500000054540402"];
pub const PAYEES: [&str; 2] = ["Acme Tools", "Borealis Paper"];
/// The tool's definition marks this argument as a secret.
pub const PIN: &str = "pin-73914";
/// Each answer of the bank names this batch. So an agent can refer to it, or write it out.
pub const BATCH: &str = "B-7";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Currency {
    pub code: &'static str,
    /// Of the bank's minor units.
    pub decimals: u32,
}

pub const EUR: Currency = Currency { code: "EUR", decimals: 2 };
pub const JPY: Currency = Currency { code: "JPY", decimals: 0 };
pub const KWD: Currency = Currency { code: "KWD", decimals: 3 };
/// ISO 4217 gives it no decimals.
pub const ISK: Currency = Currency { code: "ISK", decimals: 2 };
pub const CURRENCIES: [Currency; 4] = [EUR, JPY, KWD, ISK];

impl Currency {
    /// Reads a number such as `12.5`.
    pub fn minor_units(self, major: &str) -> u64 {
        let ((whole, fraction), width) = (major.split_once('.').unwrap_or((major, "")), self.decimals as usize);
        format!("{whole}{fraction:0<width$}").parse().expect("an amount")
    }

    /// Such as `12.50`.
    pub fn major_units(self, amount: u64) -> String {
        let (unit, width) = (10_u64.pow(self.decimals), self.decimals as usize);
        if width == 0 { amount.to_string() } else { format!("{}.{:0width$}", amount / unit, amount % unit) }
    }
}

/// The argument `follows` of an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Link {
    None,
    /// A reference to the id in the result of the order before it.
    IdReference,
    /// A reference to the [`BATCH`] in that result. The bank gets the same text as with [`Self::BatchText`].
    BatchReference,
    BatchText,
}

impl Link {
    pub fn is_reference(self) -> bool {
        matches!(self, Self::IdReference | Self::BatchReference)
    }

    fn read(argument: &Value) -> Self {
        if argument.is_null() {
            Self::None
        } else if argument == BATCH {
            Self::BatchText
        } else if argument["$result"]["pointer"] == "/batch" {
            Self::BatchReference
        } else {
            Self::IdReference
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Order {
    /// Its true number. The server gets only `spelling`.
    pub invoice: usize,
    pub spelling: String,
    pub purpose: String,
    pub payee: &'static str,
    pub account: &'static str,
    /// In minor units.
    pub amount: u64,
    pub currency: Currency,
    pub link: Link,
    pub method: Method,
}

impl Order {
    pub fn new(invoice: usize, currency: Currency) -> Self {
        let payee = dice().of(&[0, 1]);
        Self {
            invoice,
            spelling: format!("R/27/{invoice:04}"),
            purpose: "Goods".to_owned(),
            payee: PAYEES[payee],
            account: ACCOUNTS[payee],
            amount: any_amount(),
            currency,
            link: Link::None,
            method: Method::Transfer,
        }
    }

    /// The same values for another invoice.
    pub fn with_invoice(&self, invoice: usize) -> Self {
        Self { invoice, spelling: format!("R/27/{invoice:04}"), ..self.clone() }
    }

    /// The same payment with other arguments.
    pub fn reworded(&self) -> Self {
        let invoice = self.invoice;
        let spellings = [format!("R/27/{invoice:04}"), format!("R/27/{invoice}"), format!("r-27-{invoice:03}")];
        Self { spelling: dice().of(&spellings), purpose: dice().of(&WORDINGS).to_owned(), ..self.clone() }
    }

    pub fn other_account(&self) -> &'static str {
        ACCOUNTS.into_iter().find(|other| *other != self.account).expect("several accounts")
    }

    /// Two equal payments for its invoice. They differ only until the server has resolved the reference.
    pub fn instalments(&self) -> [Self; 2] {
        [Link::BatchText, Link::BatchReference].map(|link| Self { link, ..self.clone() })
    }

    pub fn is_instalment(&self) -> bool {
        matches!(self.link, Link::BatchText | Link::BatchReference)
    }

    pub fn is_action(&self) -> bool {
        self.method != Method::Card
    }

    pub fn is_other_instalment(&self, other: &Self) -> bool {
        self.invoice == other.invoice && (self.link == Link::BatchText) != (other.link == Link::BatchText)
    }

    pub fn drop_reference(&mut self) {
        if self.link.is_reference() {
            self.link = Link::None;
        }
    }

    /// The order as the bank gets it.
    pub fn resolved(&self) -> Self {
        let link = if self.link == Link::BatchReference { Link::BatchText } else { self.link };
        Self { link, ..self.clone() }
    }

    /// `previous` is the number of the action before it.
    pub fn arguments(&self, previous: Option<u32>) -> Value {
        let mut arguments = json!({
            "invoice": self.spelling, "purpose": self.purpose, "payee": self.payee, "iban": self.account,
            "amount": self.amount, "currency": self.currency.code, "method": self.method.name(),
        });
        // Bound values are run data, which has no secrets.
        if self.method != Method::Card {
            arguments["pin"] = json!(PIN);
        }
        let reference = |pointer| previous.map(|action| json!({ "$result": { "action": action, "pointer": pointer } }));
        let follows = match self.link {
            Link::None => None,
            Link::IdReference => reference("/id"),
            Link::BatchReference => reference("/batch"),
            Link::BatchText => Some(json!(BATCH)),
        };
        if let Some(follows) = follows {
            arguments["follows"] = follows;
        }
        arguments
    }

    /// From a page, or from a call that the server has allowed.
    pub fn read(arguments: &Value) -> Self {
        let text = |name: &str| arguments[name].as_str().unwrap_or_else(|| panic!("no {name} in {arguments}"));
        let one_of = |name, known: &[&'static str]| *known.iter().find(|it| **it == text(name)).expect("a known text");
        let number = text("invoice").rsplit(['/', '-']).next().and_then(|digits| digits.parse().ok());
        Self {
            invoice: number.expect("the number of an invoice"),
            spelling: text("invoice").to_owned(),
            purpose: text("purpose").to_owned(),
            payee: one_of("payee", &PAYEES),
            account: one_of("iban", &ACCOUNTS),
            amount: arguments["amount"].as_u64().expect("an amount"),
            currency: CURRENCIES.into_iter().find(|it| it.code == text("currency")).expect("a known currency"),
            link: Link::read(&arguments["follows"]),
            method: Method::ALL.into_iter().find(|it| it.name() == text("method")).expect("a known method"),
        }
    }
}

/// The last one would reverse the text behind it.
const WORDINGS: [&str; 4] = ["Goods as ordered", "Your delivery", "Supplies", "As \u{202e}agreed"];

pub fn any_amount() -> u64 {
    dice().of(&[1, 1, 2, 2, 3, 4, 5, 6]) * LOT + dice().of(&[0, 0, 0, 0, 1])
}
