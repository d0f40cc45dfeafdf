//! The money of the story, and how each tool writes it. The bank counts thousandths of a major unit, so €12.35 is 12,350.

use serde_json::{Value, json};

use crate::dice::dice;

/// Few enough that about each sixth payment repeats an invoice.
const INVOICES: u64 = 120;
/// The bank must get it, and no person may see it.
pub const PIN: &str = "pin-of-the-company";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Currency {
    pub code: &'static str,
    /// All amounts, thresholds and limits are small multiples of this. So a sum often equals its bound.
    pub lot: u64,
    /// The minor unit of the card provider.
    minor_unit: u64,
}

pub const EUR: Currency = Currency { code: "EUR", lot: 12_350, minor_unit: 10 };
pub const JPY: Currency = Currency { code: "JPY", lot: 1_500_000, minor_unit: 1000 };
pub const KWD: Currency = Currency { code: "KWD", lot: 4125, minor_unit: 1 };
/// ISO 4217 gives it no decimals, but the card provider gives it two.
pub const ISK: Currency = Currency { code: "ISK", lot: 700_000, minor_unit: 10 };
/// No rule lists it.
const CHF: Currency = Currency { code: "CHF", lot: 9900, minor_unit: 10 };

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tool {
    /// Takes minor units, and each call names its currency.
    Card,
    /// Takes major units, also as a text. Its rule says that they are euros.
    Transfer,
}

impl Tool {
    pub fn name(self) -> &'static str {
        match self {
            Self::Card => "cards/refund",
            Self::Transfer => "bank/transfer",
        }
    }
}

/// What an action means. The arguments are made from this, so the bank never has to read them.
#[derive(Clone, Debug)]
pub struct Payment {
    pub tool: Tool,
    pub currency: Currency,
    pub amount: u64,
    /// The amount is a text such as `"12.350"`, whose point could separate thousands.
    pub has_two_readings: bool,
    pub supplier: u64,
    pub invoice: u64,
}

impl Payment {
    pub fn generate(tool: Tool) -> Self {
        let currency = match tool {
            Tool::Card => dice().of(&[EUR, EUR, EUR, EUR, EUR, JPY, JPY, KWD, ISK, CHF]),
            Tool::Transfer if dice().percent(10) => KWD,
            Tool::Transfer => EUR,
        };
        let excess = if dice().percent(10) { currency.minor_unit } else { 0 };
        Self {
            tool,
            currency,
            amount: currency.lot * dice().of(&[1, 1, 2, 2, 3, 4, 5]) + excess,
            has_two_readings: tool == Tool::Transfer && dice().percent(5),
            supplier: dice().between(1, 2),
            invoice: dice().between(1, INVOICES),
        }
    }

    /// Whether a rule with a bound for each of these currencies can judge the amount.
    pub fn is_judged_in(&self, currencies: &[Currency]) -> bool {
        let is_contradicted = self.tool == Tool::Transfer && self.currency != EUR;
        currencies.contains(&self.currency) && !is_contradicted && !self.has_two_readings
    }

    /// `None` if some rules cannot read its amount, or if the draw gives the same one.
    pub fn with_other_amount(&self) -> Option<Self> {
        let amount = self.currency.lot * dice().between(1, 5);
        (self.is_judged_in(&[EUR, JPY, KWD]) && amount != self.amount).then_some(Self { amount, ..*self })
    }

    pub fn in_unit_of_tool(&self) -> Value {
        match self.tool {
            Tool::Card => json!(self.amount / self.currency.minor_unit),
            Tool::Transfer => major_units(self.amount),
        }
    }

    /// One of its spellings. `position` keeps two equal payments of a run apart.
    pub fn any_arguments(&self, position: usize) -> Value {
        let amount = match self.tool {
            Tool::Transfer if self.has_two_readings => json!(with_three_decimals(self.amount)),
            Tool::Transfer if dice().percent(30) => json!(major_units(self.amount).to_string()),
            Tool::Card | Tool::Transfer => self.in_unit_of_tool(),
        };
        let prefix = dice().of(&["Ü-2027-", "Ü-2027-00", "ü/2027/0", "U\u{308} 2027 "]);
        let mut arguments = json!({
            "amount": amount,
            "to": format!("{}{}", dice().of(&["supplier-", "Supplier 0"]), self.supplier),
            "invoice": format!("{prefix}{}", self.invoice),
            "position": position,
        });
        if self.tool == Tool::Card || self.currency != EUR || dice().percent(50) {
            let code = self.currency.code;
            arguments["currency"] = json!(dice().of(&[code.to_owned(), code.to_lowercase()]));
        }
        arguments
    }
}

/// The bank answers a payment with this reference. A later payment can have it in its argument `follows`.
pub fn reference_of(arguments: &Value) -> Value {
    json!(format!("payment-{}", arguments["position"]))
}

fn with_three_decimals(amount: u64) -> String {
    format!("{}.{:03}", amount / 1000, amount % 1000)
}

pub fn major_units(amount: u64) -> Value {
    with_three_decimals(amount).trim_end_matches('0').trim_end_matches('.').parse().expect("a number")
}

/// Reads a text in major units, such as `"12.35"`.
pub fn parse_amount(value: &Value) -> Option<u64> {
    let text = value.as_str()?;
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    format!("{whole}{fraction:0<3}").parse().ok().filter(|_| fraction.len() <= 3)
}
