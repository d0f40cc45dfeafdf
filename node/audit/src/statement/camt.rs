//! Reads CAMT.053, the statement of ISO 20022. Where its versions differ, a value has several paths.
//!
//! A statement (`Stmt`) has an account, balances and entries (`Ntry`). An entry is one booking, and can list the transactions
//! (`TxDtls`) of a batch.

use anyhow::{Context, bail, ensure};
use jiff::civil::Date;
use quorate_proto::amount::Amount;

use super::bank::{Balance, BankFile, Booking, Position, Remittance, signed_amount};
use super::money::Currency;
use super::pages::{PageBreak, PageLink, Side};
use super::xml::{self, Element};

const TEXTS: [&str; 5] = [
    "RmtInf/Ustrd",
    "RmtInf/Strd/CdtrRefInf/Ref",
    "RmtInf/Strd/RfrdDocInf/Nb",
    "RmtInf/Strd/AddtlRmtInf",
    "AddtlTxInf",
];
const BALANCE_DATES: [&str; 2] = ["Dt/Dt", "Dt/DtTm"];

pub(super) fn is_xml(text: &str) -> bool {
    let start = text.trim_start();
    start.starts_with("<?xml") || (start.starts_with('<') && start.contains("</"))
}

pub(super) fn read(text: &str) -> anyhow::Result<BankFile> {
    let mut file = BankFile::default();
    let mut has_statement = false;
    let mut balance_day = None;
    let mut entries = 0;
    xml::read(text, &mut |parent, element| {
        match (parent, element.name.as_str()) {
            ("GrpHdr", "MsgPgntn") => file.completeness.breaks.extend(page_breaks(element, None)?),
            ("Stmt", "Acct") => element.first(&["Id/IBAN", "Id/Othr/Id"]).clone_into(&mut file.account),
            ("Stmt", "Bal") => {
                balance_day = balance_day.max(date(element, &BALANCE_DATES).ok());
                return Ok(false);
            }
            ("Stmt", "Ntry") => {
                entries += 1;
                add_entry(&mut file, element, balance_day)?;
            }
            (_, "Stmt") => {
                has_statement = true;
                close(&mut file, element)?;
                check_summary(&file, element, std::mem::take(&mut entries))?;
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
        let is_interim = element.first(&["Tp/CdOrPrtry/Cd"]) == "ITBD" || element.first(&["Tp/SubTp/Cd"]) == "INTM";
        anyhow::Ok(Balance { date: date(element, &BALANCE_DATES)?, amount, currency, is_interim })
    };
    if statement.first(&["FrToDt/FrDtTm"]).contains("T00:00:00") {
        file.cover(date(statement, &["FrToDt/FrDtTm"])?);
    }
    for pagination in statement.all("StmtPgntn") {
        file.completeness.breaks.extend(page_breaks(pagination, Some(&file.account))?);
    }
    file.position = Position {
        statement: number(statement, &["LglSeqNb", "ElctrncSeqNb"]),
        page: number(statement, &["StmtPgntn/PgNb"]),
    };
    file.opening = opening.map(balance).transpose()?;
    file.close(statement.line, closing.map(balance).transpose()?)
}

/// `account` is `None` for the pagination of the whole message.
fn page_breaks(pagination: &Element, account: Option<&str>) -> anyhow::Result<Vec<PageBreak>> {
    let page = number(pagination, &["PgNb"]).with_context(|| lacks(pagination, "a number in <PgNb>"))?;
    let new = |side, number| {
        let link = PageLink::Page { account: account.map(str::to_owned), number };
        PageBreak { line: pagination.line, side, link }
    };
    let start = (page > 1).then(|| new(Side::Start, page - 1));
    let end = matches!(pagination.first(&["LastPgInd"]), "false" | "0").then(|| new(Side::End, page));
    Ok(start.into_iter().chain(end).collect())
}

/// The balances do not show that a payment and its return are both missing, but the number of entries does.
fn check_summary(file: &BankFile, statement: &Element, entries: u64) -> anyhow::Result<()> {
    let count = |kind: &str| number(statement, &[&format!("TxsSummry/{kind}/NbOfNtries")]).unwrap_or(0);
    let stated = count("TtlNtries").max(count("TtlDbtNtries").saturating_add(count("TtlCdtNtries")));
    // The summary on a page can count the entries of all pages.
    let has_pages = !file.completeness.breaks.is_empty();
    ensure!(
        has_pages || stated <= entries,
        "the summary counts {stated} entries, but the statement has {entries}; get a complete file from the bank"
    );
    Ok(())
}

/// A pending entry without a date gets `balance_day`.
fn add_entry(file: &mut BankFile, entry: &Element, balance_day: Option<Date>) -> anyhow::Result<()> {
    let status = entry.first(&["Sts", "Sts/Cd", "Sts/Prtry"]);
    if status == "INFO" {
        file.skip(entry.line);
        return Ok(());
    }
    let is_pending = !matches!(status, "BOOK" | "");
    let (amount, currency) = money(entry)?;
    let date = date(entry, &["BookgDt/Dt", "BookgDt/DtTm", "ValDt/Dt", "ValDt/DtTm"]);
    let date = date.or_else(|error| balance_day.filter(|_| is_pending).ok_or(error))?;
    let kind = entry.first(&["BkTxCd/Domn/Fmly/SubFmlyCd", "BkTxCd/Prtry/Cd"]);
    let booking = |line: u64, amount: Amount, instructed, sources: &[&Element]| {
        let references = sources.iter().flat_map(|source| source.texts(&["Refs", "AcctSvcrRef"]));
        let reference = references.filter(|text| *text != "NOTPROVIDED").collect::<Vec<_>>().join(" ");
        let remittance = remittance(sources, amount.is_negative());
        Booking { line, date, amount, currency, instructed, is_pending, reference, kind: kind.to_owned(), remittance }
    };
    let mut transactions = entry.all("NtryDtls/TxDtls");
    let Some(parts) = split_batch(&transactions, amount, currency) else {
        // One transaction does not explain the sum of a batch.
        let is_batch = transactions.len() > 1 || number(entry, &["NtryDtls/Btch/NbOfTxs"]) > Some(1);
        transactions.push(entry);
        let instructed = transactions.iter().copied().find_map(instructed).filter(|_| !is_batch);
        return file.add(&booking(entry.line, amount, instructed, &transactions));
    };
    for (transaction, part) in transactions.into_iter().zip(parts) {
        file.add(&booking(transaction.line, part, instructed(transaction), &[transaction]))?;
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

/// Returns the instructed amount of a transaction or an entry.
fn instructed(element: &Element) -> Option<(Amount, Currency)> {
    let amount = signed_amount(element.first(&["AmtDtls/InstdAmt/Amt"]), '.', false);
    amount.zip(Currency::read(element.first(&["AmtDtls/InstdAmt/Amt/Ccy"])))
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

/// Returns the signed amount and the currency of an entry or a balance.
fn money(element: &Element) -> anyhow::Result<(Amount, Currency)> {
    let is_debit = is_debit(element).with_context(|| lacks(element, "DBIT or CRDT in <CdtDbtInd>"))?;
    let amount = signed_amount(element.first(&["Amt"]), '.', is_debit);
    let Some(money) = amount.zip(Currency::read(element.first(&["Amt/Ccy"]))) else {
        bail!(lacks(element, r#"an amount such as <Amt Ccy="EUR">48.00</Amt>"#));
    };
    Ok(money)
}

fn number(element: &Element, paths: &[&str]) -> Option<u64> {
    element.first(paths).parse().ok()
}

fn date(element: &Element, paths: &[&str]) -> anyhow::Result<Date> {
    let day = element.first(paths).get(.."2027-03-01".len()).and_then(|day| day.parse().ok());
    day.with_context(|| lacks(element, &format!("a date such as 2027-03-01 in {}", paths[0])))
}

fn lacks(element: &Element, what: &str) -> String {
    format!("<{}> lacks {what}; use the file as the bank sent it", element.name)
}
