//! Finds the columns of a statement by their headers. If two could be meant, an option must decide.

use anyhow::{Context, bail};
use quorate_model::sentence::list;

use super::money::Currency;
use super::options::StatementOptions;
use super::words::fold;

/// The usual headers of a column, separated by commas. A later group counts only if the file has no header of an earlier one.
type Headers = &'static [&'static str];

const DATE: Headers = &[
    "booking date, book date, booked, booked at, booked on, posting date, posted date, post date, completed date, date completed, \
     buchungstag, buchungsdatum, buchung, boekdatum, boekingsdatum, date comptable, date de comptabilisation, fecha contable, \
     data contabile, bokföringsdag, bokföringsdatum, data księgowania",
    "date, transaction date, txn date, payment date, created, created at, created date, created on, date time, datetime, \
     timestamp, datum, transactiedatum, date opération, date d'opération, date de l'opération, fecha, fecha operación, \
     fecha de operación, data, data operazione, data operacji, dato",
    "value date, value dt, valuta, valutadatum, wertstellung, wertstellungsdatum, date de valeur, date valeur, fecha valor, \
     data valuta, rentedatum",
];
const AMOUNT: Headers = &[
    "amount, transaction amount, payment amount, refund amount, refunded amount, amount refunded, gross, net, betrag, umsatz, \
     brutto, netto, montant, importe, importo, bedrag, transactiebedrag, belopp, beløb, beløp, kwota, valor, montante",
    "value, total, sum, summe",
];
const DEBIT: Headers = &[
    "debit, debits, debit amount, amount debit, paid out, money out, withdrawal, withdrawals, withdrawal amt, withdrawal amount, \
     outflow, soll, belastung, lastschrift, ausgang, debet, af, débito, cargo, debe, addebiti, uscite, dare",
];
const CREDIT: Headers = &[
    "credit, credits, credit amount, amount credit, paid in, money in, deposit, deposits, deposit amt, deposit amount, inflow, \
     haben, gutschrift, eingang, bij, crédito, abono, haber, accrediti, entrate, avere",
];
const CURRENCY: Headers =
    &["currency, currency code, ccy, währung, whg, devise, monnaie, moneda, divisa, munt, muntsoort, moeda, waluta"];
const PAYEE: Headers = &[
    "payee, payee name, beneficiary, beneficiary name, recipient, recipient name, counterparty, counter party, counterparty name, \
     partner name, empfänger, zahlungsempfänger, zahlungsempfänger in, begünstigter, auftraggeber empfänger, \
     empfänger auftraggeber, auftraggeber begünstigter, begünstigter auftraggeber, begünstigter zahlungspflichtiger, \
     name zahlungsbeteiligter, bénéficiaire, beneficiario, naam tegenpartij, tegenpartij, mottagare, odbiorca",
    "name, naam, naam omschrijving",
];
const IBAN: Headers = &[
    "payee iban, beneficiary iban, recipient iban, creditor iban, counterparty iban, partner iban, payee account, \
     beneficiary account, recipient account, counterparty account, empfänger iban, iban empfänger, iban zahlungsbeteiligter, \
     kontonummer iban, gegenkonto, tegenrekening, tegenrekening iban bban, iban bénéficiaire, iban beneficiario",
    "iban",
];
const STATUS: Headers = &["status, state, statut, estado, stato"];
const OTHER_NUMBERS: Headers =
    &["balance, running balance, closing balance, saldo, solde, kontostand, guthaben, fee, gebühr, time, uhrzeit"];
/// Words that can end a column header and look like a currency code.
const SHORT_WORDS: [&str; 11] = ["amt", "bij", "day", "due", "fee", "net", "out", "ref", "tax", "utc", "vat"];

/// The positions of a statement's columns, from 0.
pub(super) struct Columns {
    pub(super) date: usize,
    pub(super) amount: usize,
    /// Whether `amount` has only the money that went out.
    pub(super) is_debit: bool,
    pub(super) credit: Option<usize>,
    pub(super) currency: Option<usize>,
    pub(super) payee: Option<usize>,
    pub(super) iban: Option<usize>,
    /// The column of the instructed amount. Only the banks' formats have it.
    pub(super) instructed: Option<usize>,
    pub(super) status: Option<usize>,
    /// The columns that are searched for references.
    pub(super) texts: Vec<usize>,
}

pub(super) fn is_header(header: &[String], options: &StatementOptions) -> bool {
    let has = |given: &Option<String>, kinds: &[Headers]| match given {
        Some(given) => !named(header, given).is_empty(),
        None => kinds.iter().any(|kind| !usual(header, kind).is_empty()),
    };
    header.len() > 1 && has(&options.date_column, &[DATE]) && has(&options.amount_column, &[AMOUNT, DEBIT])
}

impl Columns {
    pub(super) fn find(header: &[String], options: &StatementOptions) -> anyhow::Result<Self> {
        let choose = |option: &str, given: &Option<String>, candidates: Vec<usize>| match given.as_deref() {
            Some("none") => Ok(None),
            Some(given) => column(header, option, given).map(Some),
            None => only(header, option, &candidates),
        };
        let (debits, credits) = (usual(header, DEBIT), usual(header, CREDIT));
        let amounts = [usual(header, &AMOUNT[..1]), debits.clone()].concat();
        let amounts = if amounts.is_empty() { usual(header, AMOUNT) } else { amounts };
        let amount = choose("--amount-column", &options.amount_column, amounts)?.context("set --amount-column")?;
        let date = choose("--date-column", &options.date_column, usual(header, DATE))?.context("set --date-column")?;
        let currency = choose("--currency-column", &options.currency_column, usual(header, CURRENCY))?;
        let payee = choose("--payee-column", &options.payee_column, usual(header, PAYEE))?;
        let given = options.reference_columns.iter().map(|given| column(header, "--reference-column", given));
        let mut texts = given.collect::<anyhow::Result<Vec<_>>>()?;
        if texts.is_empty() {
            let groups = [DATE, AMOUNT, DEBIT, CREDIT, OTHER_NUMBERS].concat();
            let numbers: Vec<_> = groups.iter().flat_map(|group| usual(header, &[group])).collect();
            let is_text =
                |at: &usize| !numbers.contains(at) && ![Some(date), Some(amount), currency].contains(&Some(*at));
            texts = (0..header.len()).filter(is_text).collect();
        }
        let is_debit = debits.contains(&amount);
        let credit = credits.first().copied().filter(|_| is_debit);
        // Of two such columns, either can have the payer's own account.
        let iban = <[usize; 1]>::try_from(usual(header, IBAN)).ok().map(|[at]| at);
        let status = usual(header, STATUS).pop();
        Ok(Self { date, amount, is_debit, credit, currency, payee, iban, instructed: None, status, texts })
    }
}

pub(super) fn column(header: &[String], option: &str, given: &str) -> anyhow::Result<usize> {
    only(header, option, &named(header, given))?.with_context(|| {
        let all: Vec<_> = (0..header.len()).map(|at| label(header, at)).collect();
        format!("{option} {given}: there is no such column, but {}", list(&all))
    })
}

/// The position for a number from 1.
pub(super) fn position(given: &str) -> Option<usize> {
    given.parse::<usize>().ok()?.checked_sub(1)
}

/// Names a column, such as `“Betrag” (column 5)`.
pub(super) fn label(header: &[String], at: usize) -> String {
    if header[at].is_empty() {
        format!("column {}", at + 1)
    } else {
        format!("“{}” (column {})", header[at], at + 1)
    }
}

/// The currency in a header such as `Amount (EUR)` or `Betrag in €`.
pub(super) fn currency_in(header: &str) -> Currency {
    split_currency(header).1
}

fn split_currency(header: &str) -> (&str, Currency) {
    let text = header.trim_end_matches([')', ']', ' ']);
    let Some((name, last)) = text.rsplit_once([' ', '(', '[', '_']) else { return (header, Currency::Unknown) };
    let is_word = SHORT_WORDS.contains(&last.to_lowercase().as_str());
    match Currency::read(last).filter(|_| !is_word) {
        Some(currency) => (name.trim_end().trim_end_matches(" in"), currency),
        None => (header, Currency::Unknown),
    }
}

pub(super) fn only(header: &[String], option: &str, candidates: &[usize]) -> anyhow::Result<Option<usize>> {
    let [first, _, ..] = candidates else { return Ok(candidates.first().copied()) };
    let labels: Vec<_> = candidates.iter().map(|at| label(header, *at)).collect();
    bail!("{} could each be meant; choose one with {option}, such as {option} {}", list(&labels), first + 1)
}

fn named(header: &[String], given: &str) -> Vec<usize> {
    if let Some(at) = position(given) {
        return (at < header.len()).then_some(at).into_iter().collect();
    }
    (0..header.len()).filter(|at| squeeze(&header[*at]) == squeeze(given)).collect()
}

fn usual(header: &[String], groups: &[&str]) -> Vec<usize> {
    let without_remark = |text: &String| squeeze(split_currency(text).0.split(['(', '[']).next().unwrap_or_default());
    let names: Vec<_> = header.iter().map(without_remark).collect();
    let of_group = |group: &&str| {
        let known: Vec<_> = group.split(',').map(squeeze).collect();
        (0..names.len()).filter(|at| known.contains(&names[*at])).collect::<Vec<_>>()
    };
    groups.iter().map(of_group).find(|found| !found.is_empty()).unwrap_or_default()
}

/// Normalizes a column header, so that `Booking Date`, `booking_date` and `BookingDate` are equal.
fn squeeze(text: &str) -> String {
    fold(text).replace(' ', "")
}
