//! Reads from the entry of a call what a statement can repeat: its amount, its payee with the account, and its references.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::json::{Object, Value};
use quorate_proto::amount::Amount;
use quorate_proto::checks::values_at;
use quorate_proto::views::{AuditAct, AuditEntry};
use quorate_statemachine::shard::actions::secrets::MASK;

use super::amounts::AmountReader;
use super::options::CallOptions;
use crate::log::calls::Details;
use crate::statement::iban::Iban;
use crate::statement::money::Currency;
use crate::statement::words::Texts;

/// The names of arguments that hold a payment reference, in lower case and without underscores.
const REFERENCES: [&str; 16] = [
    "reference",
    "ref",
    "paymentreference",
    "endtoendid",
    "invoice",
    "invoiceid",
    "invoicenumber",
    "order",
    "orderid",
    "ordernumber",
    "payment",
    "paymentid",
    "paymentintent",
    "charge",
    "chargeid",
    "transactionid",
];
const PAYEES: [&str; 5] = ["payee", "payeename", "recipient", "recipientname", "beneficiary"];
/// An IBAN is the payer's own if the name of its argument has one of these.
const PAYER_WORDS: [&str; 7] = ["from", "source", "sender", "origin", "debit", "debtor", "payer"];
/// Maximum number of ids taken from one tool result.
const IDS_MAX: usize = 8;

pub(super) struct PaymentDetails {
    /// The amount. `None` if it is hashed or erased, or the call has none, as for a full refund.
    pub(super) amount: Option<Amount>,
    pub(super) currency: Currency,
    pub(super) payee: Option<Box<str>>,
    pub(super) iban: Option<Iban>,
    pub(super) references: Texts,
    pub(super) is_by_hand: bool,
    /// The idempotency key.
    pub(super) key: Box<str>,
    result: CallResult,
}

enum CallResult {
    /// The arguments are JSON. A word that the result repeats from them is no id.
    Awaited { arguments: Box<str> },
    /// The words that look like an id of the other system, such as `T-4711`.
    Ids(Texts),
}

/// What all calls of one tool have shown.
#[derive(Default)]
pub(super) struct ToolObservations {
    /// Whether a call has an amount, or a hashed argument that can be one.
    has_amounts: bool,
    /// Whether any call is not erased.
    pub(super) has_arguments: bool,
    /// The pointers of `--reference` and `--payee` that any call has.
    pub(super) found_pointers: BTreeSet<String>,
    /// Why the first unreadable amount is unreadable. That matters only if the tool makes payments.
    pub(super) error: Option<String>,
}

pub(super) struct TermsReader<'a> {
    options: &'a CallOptions,
    amounts: AmountReader<'a>,
    pub(super) tools: BTreeMap<String, ToolObservations>,
}

impl ToolObservations {
    pub(super) fn may_pay(&self) -> bool {
        self.has_amounts || self.error.is_some() || !self.has_arguments
    }
}

impl<'a> TermsReader<'a> {
    /// `currency` is that of the calls that name none.
    pub(super) fn new(options: &'a CallOptions, currency: Option<Currency>) -> Self {
        Self { options, amounts: AmountReader::new(options, currency), tools: BTreeMap::new() }
    }

    pub(super) fn read(&mut self, entry: &AuditEntry) -> PaymentDetails {
        let options = self.options;
        let arguments = entry.arguments.json().unwrap_or(&Value::Null);
        let money = self.amounts.read(entry, arguments);
        let name = entry.tool.as_deref().unwrap_or_default();
        let tool = self.tools.entry(name.to_owned()).or_default();
        let (amount, currency) = money.unwrap_or_else(|error| {
            let number = entry.call.json().unwrap_or(&Value::Null);
            let AuditEntry { run, step, .. } = entry;
            tool.error.get_or_insert_with(|| format!("call {run} {step} {number} of {name}: {error}"));
            (None, Currency::Unknown)
        });
        tool.has_amounts |= amount.is_some() || entry.hashed.is_present();
        tool.has_arguments |= !entry.erased;
        let pointers = options.references.iter().chain(&options.payee);
        tool.found_pointers.extend(pointers.filter(|pointer| values_at(arguments, pointer)[0].is_some()).cloned());
        let is_known = |text: &&str| *text != MASK || !entry.secrets.is_present();
        let payees = values(arguments, options.payee.as_slice(), &PAYEES);
        let references = values(arguments, &options.references, &REFERENCES)
            .into_iter()
            .filter_map(|value| value.as_str().map(str::to_owned).or_else(|| Some(value.as_number()?.canonical())))
            .collect::<Vec<_>>();
        let payee = payees.into_iter().filter_map(Value::as_str).find(is_known);
        PaymentDetails {
            amount,
            currency,
            payee: payee.map(Box::from),
            iban: payee.and_then(Iban::read).or_else(|| only_iban(arguments)),
            references: references.iter().map(String::as_str).filter(is_known).collect(),
            is_by_hand: entry.is(AuditAct::CallExecutedByHand),
            key: entry.key.as_deref().unwrap_or_default().into(),
            result: CallResult::Awaited { arguments: arguments.to_string().into() },
        }
    }
}

impl PaymentDetails {
    /// The ids of the result, and the idempotency key.
    pub(super) fn ids(&self) -> impl Iterator<Item = &str> {
        let of_result = match &self.result {
            CallResult::Awaited { .. } => None,
            CallResult::Ids(ids) => Some(ids),
        };
        of_result.into_iter().flat_map(Texts::iter).chain([&*self.key])
    }
}

impl Details for PaymentDetails {
    fn finish(&mut self, result: &str) {
        let CallResult::Awaited { arguments } = &self.result else { return };
        let is_id = |word: &&str| {
            let is_number = word.len() >= 6 && word.bytes().all(|byte| byte.is_ascii_digit());
            let is_code = word.contains(|c: char| c.is_ascii_digit()) && word.contains(char::is_alphabetic);
            (is_number || is_code) && !arguments.contains(*word)
        };
        let words = result.split(|c: char| !c.is_alphanumeric() && c != '-' && c != '_');
        self.result = CallResult::Ids(words.filter(is_id).take(IDS_MAX).collect());
    }
}

/// Returns the payee's IBAN, or `None` if the arguments have several that can be it.
fn only_iban(arguments: &Value) -> Option<Iban> {
    let mut found = BTreeSet::new();
    let mut open = vec![(String::new(), arguments)];
    while let Some((name, value)) = open.pop() {
        if PAYER_WORDS.iter().any(|word| name.contains(word)) {
            continue;
        }
        let iban = value.as_str().and_then(Iban::read);
        found.extend(iban.filter(|iban| name.contains("iban") || iban.has_valid_check_digits()));
        let fields = value.as_object().into_iter().flat_map(Object::iter);
        open.extend(fields.map(|(name, value)| (name.to_ascii_lowercase(), value)));
        open.extend(value.as_array().unwrap_or_default().iter().map(|item| (name.clone(), item)));
    }
    found.pop_first().filter(|_| found.is_empty())
}

/// The values at these pointers. Without any, those of the arguments with a usual name.
fn values<'a>(arguments: &'a Value, pointers: &[String], usual: &[&str]) -> Vec<&'a Value> {
    if !pointers.is_empty() {
        return pointers.iter().flat_map(|pointer| values_at(arguments, pointer)).flatten().collect();
    }
    let is_usual = |name: &str| usual.contains(&name.to_ascii_lowercase().replace('_', "").as_str());
    let all = arguments.as_object().into_iter().flat_map(Object::iter);
    all.filter(|(name, _)| is_usual(name)).map(|(_, value)| value).collect()
}
