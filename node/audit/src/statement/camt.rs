//! Reads CAMT.053, the statement of ISO 20022. Where its versions differ, a value has several paths.
//!
//! A statement (`Stmt`) has an account, balances and entries (`Ntry`). An entry is one booking, and can list the transactions
//! (`TxDtls`) of a batch.

use anyhow::{Context, bail, ensure};
use jiff::civil::Date;
use quorate_proto::amount::Amount;

use super::bank::{Balance, BankFile, Booking, Remittance, signed_amount};
use super::money::Currency;
use super::xml::{self, Element};

const TEXTS: [&str; 5] = [
    "RmtInf/Ustrd",
    "RmtInf/Strd/CdtrRefInf/Ref",
    "RmtInf/Strd/RfrdDocInf/Nb",
    "RmtInf/Strd/AddtlRmtInf",
    "AddtlTxInf",
];

pub(super) fn is_xml(text: &str) -> bool {
    let start = text.trim_start();
    start.starts_with("<?xml") || (start.starts_with('<') && start.contains("</"))
}

pub(super) fn read(text: &str) -> anyhow::Result<BankFile> {
    let mut file = BankFile::default();
    let mut has_statement = false;
    xml::read(text, &mut |parent, element| {
        match (parent, element.name.as_str()) {
            ("Stmt", "Acct") => element.first(&["Id/IBAN", "Id/Othr/Id"]).clone_into(&mut file.account),
            ("Stmt", "Ntry") => add_entry(&mut file, element)?,
            (_, "Stmt") => {
                has_statement = true;
                close(&mut file, element)?;
            }
            _ => return Ok(false),
        }
        Ok(true)
    })?;
    ensure!(has_statement, "it is XML, but no CAMT.053 statement; ask the bank for CAMT.053, MT940 or CSV");
    Ok(file)
}

fn close(file: &mut BankFile, statement: &Element) -> anyhow::Result<()> {
    let all = statement.all("Bal");
    let with_code = |code: &'static str| all.iter().filter(move |it| it.first(&["Tp/CdOrPrtry/Cd"]) == code);
    // The pages of a long statement begin or end with an interim balance.
    let mut interim = with_code("ITBD");
    let opening = with_code("OPBD").chain(with_code("PRCD")).next().or_else(|| interim.next());
    let closing = with_code("CLBD").next().or_else(|| interim.next());
    let balance = |element: &&Element| {
        let (amount, currency) = money(element)?;
        anyhow::Ok(Balance { date: date(element, &["Dt/Dt", "Dt/DtTm"])?, amount, currency })
    };
    if statement.first(&["FrToDt/FrDtTm"]).contains("T00:00:00") {
        file.cover(date(statement, &["FrToDt/FrDtTm"])?);
    }
    file.opening = opening.map(balance).transpose()?;
    file.close(closing.map(balance).transpose()?)
}

fn add_entry(file: &mut BankFile, entry: &Element) -> anyhow::Result<()> {
    if matches!(entry.first(&["Sts", "Sts/Cd"]), "PDNG" | "INFO" | "FUTR") {
        file.skip(entry.line);
        return Ok(());
    }
    let (amount, currency) = money(entry)?;
    let date = date(entry, &["BookgDt/Dt", "BookgDt/DtTm", "ValDt/Dt", "ValDt/DtTm"])?;
    let kind = entry.first(&["BkTxCd/Domn/Fmly/SubFmlyCd", "BkTxCd/Prtry/Cd"]);
    let booking = |line: u64, amount: Amount, sources: &[&Element]| {
        let references = sources.iter().flat_map(|source| source.texts(&["Refs", "AcctSvcrRef"]));
        let reference = references.filter(|text| *text != "NOTPROVIDED").collect::<Vec<_>>().join(" ");
        let remittance = remittance(sources, amount.is_negative());
        Booking { line, date, amount, currency, reference, kind: kind.to_owned(), remittance }
    };
    let mut transactions = entry.all("NtryDtls/TxDtls");
    let Some(parts) = split_batch(&transactions, amount, currency) else {
        transactions.push(entry);
        return file.add(&booking(entry.line, amount, &transactions));
    };
    for (transaction, part) in transactions.into_iter().zip(parts) {
        file.add(&booking(transaction.line, part, &[transaction]))?;
    }
    Ok(())
}

/// The amount of each transaction, if there are several and they add up to the entry's amount.
fn split_batch(transactions: &[&Element], total: Amount, currency: Currency) -> Option<Vec<Amount>> {
    let part = |transaction: &&Element| {
        let paths = ["Amt", "AmtDtls/TxAmt/Amt", "AmtDtls/InstdAmt/Amt"];
        let mut amounts = paths.into_iter().flat_map(|path| transaction.all(path));
        let amount = amounts.find(|amount| amount.first(&["Ccy"]) == currency.code())?;
        signed_amount(amount.text(), '.', is_debit(transaction).unwrap_or(total.is_negative()))
    };
    let parts: Vec<_> = transactions.iter().map(part).collect::<Option<_>>()?;
    let sum = parts.iter().copied().try_fold(Amount::default(), Amount::checked_add)?;
    (parts.len() > 1 && sum == total).then_some(parts)
}

/// `sources` are transactions, or their entry.
fn remittance(sources: &[&Element], is_debit: bool) -> Remittance {
    let party = if is_debit { "RltdPties/Cdtr" } else { "RltdPties/Dbtr" };
    let join = |paths: &[&str]| sources.iter().flat_map(|source| source.texts(paths)).collect::<Vec<_>>().join(" ");
    Remittance {
        name: join(&[&format!("{party}/Nm"), &format!("{party}/Pty/Nm")]),
        iban: join(&[&format!("{party}Acct/Id/IBAN"), &format!("{party}Acct/Id/Othr/Id")]),
        text: format!("{} {}", join(&TEXTS), join(&["AddtlNtryInf"])),
    }
}

/// A reversal has the direction in which it moves the money, too.
fn is_debit(element: &Element) -> Option<bool> {
    match element.first(&["CdtDbtInd"]) {
        "DBIT" => Some(true),
        "CRDT" => Some(false),
        _ => None,
    }
}

/// Of an entry or a balance.
fn money(element: &Element) -> anyhow::Result<(Amount, Currency)> {
    let is_debit = is_debit(element).with_context(|| lacks(element, "DBIT or CRDT in <CdtDbtInd>"))?;
    let amount = signed_amount(element.first(&["Amt"]), '.', is_debit);
    let Some(money) = amount.zip(Currency::read(element.first(&["Amt/Ccy"]))) else {
        bail!(lacks(element, r#"an amount such as <Amt Ccy="EUR">48.00</Amt>"#));
    };
    Ok(money)
}

fn date(element: &Element, paths: &[&str]) -> anyhow::Result<Date> {
    let day = element.first(paths).get(.."2027-03-01".len()).and_then(|day| day.parse().ok());
    day.with_context(|| lacks(element, &format!("a date such as 2027-03-01 in {}", paths[0])))
}

fn lacks(element: &Element, what: &str) -> String {
    format!("<{}> lacks {what}; use the file as the bank sent it", element.name)
}
