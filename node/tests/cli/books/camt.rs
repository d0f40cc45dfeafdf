//! Writes small statements of March in CAMT.053.

/// A debit in euros. `details` is the content of its `<TxDtls>`.
pub(super) fn debit(day: u32, euros: u32, details: &str) -> String {
    format!(
        "<Ntry><Amt Ccy='EUR'>{euros}</Amt><CdtDbtInd>DBIT</CdtDbtInd><Sts>BOOK</Sts><BookgDt><Dt>2027-03-{day:02}</Dt></BookgDt>\
         <NtryDtls><TxDtls>{details}</TxDtls></NtryDtls></Ntry>"
    )
}

pub(super) fn reference(text: &str) -> String {
    format!("<RmtInf><Ustrd>{text}</Ustrd></RmtInf>")
}

pub(super) fn instructed(amount: u32, currency: &str) -> String {
    format!("<AmtDtls><InstdAmt><Amt Ccy='{currency}'>{amount}</Amt></InstdAmt></AmtDtls>")
}

/// `code` is such as `OPBD`, or `OPBD/INTM` with a subtype.
pub(super) fn balance(code: &str, euros: u32) -> String {
    let (code, subtype) = code.split_once('/').unwrap_or((code, ""));
    let date = if code == "OPBD" && subtype.is_empty() { "2027-02-28" } else { "2027-03-31" };
    format!(
        "<Bal><Tp><CdOrPrtry><Cd>{code}</Cd></CdOrPrtry><SubTp><Cd>{subtype}</Cd></SubTp></Tp><Amt Ccy='EUR'>{euros}</Amt>\
         <CdtDbtInd>CRDT</CdtDbtInd><Dt><Dt>{date}</Dt></Dt></Bal>"
    )
}

pub(super) fn message(header: &str, statement: &str) -> String {
    format!("<Document><BkToCstmrStmt><GrpHdr>{header}</GrpHdr><Stmt>{statement}</Stmt></BkToCstmrStmt></Document>")
}

/// The balance falls by `euros`. The first entry is line 2.
pub(super) fn complete(euros: u32, entries: &[String]) -> String {
    message("", &format!("{}{}\n{}", balance("OPBD", euros), balance("CLBD", 0), entries.join("\n")))
}
