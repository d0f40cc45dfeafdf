//! How `audit reconcile` reads CAMT.053 and MT940.

use super::*;

/// It has a batch of two payments, a pending entry and a fee.
const CAMT: &str = r#"<?xml version="1.0" encoding="UTF-8"?>
<Document xmlns="urn:iso:std:iso:20022:tech:xsd:camt.053.001.02"><BkToCstmrStmt><Stmt><Acct><Id><IBAN>DE02</IBAN></Id></Acct>
<Bal><Tp><CdOrPrtry><Cd>OPBD</Cd></CdOrPrtry></Tp><Amt Ccy="EUR">100</Amt><CdtDbtInd>CRDT</CdtDbtInd><Dt><Dt>2027-02-28</Dt></Dt></Bal>
<Bal><Tp><CdOrPrtry><Cd>CLBD</Cd></CdOrPrtry></Tp><Amt Ccy="EUR">1198.5</Amt><CdtDbtInd>DBIT</CdtDbtInd><Dt><Dt>2027-03-31</Dt></Dt></Bal>
<Ntry><Amt Ccy="EUR">1298.00</Amt><CdtDbtInd>DBIT</CdtDbtInd><Sts>BOOK</Sts><BookgDt><Dt>2027-03-03</Dt></BookgDt><NtryDtls>
<TxDtls><Refs><EndToEndId>INV-1</EndToEndId></Refs><AmtDtls><TxAmt><Amt Ccy="EUR">1250</Amt></TxAmt></AmtDtls>
  <RltdPties><Cdtr><Nm>M&#252;ller &amp; Co</Nm></Cdtr></RltdPties></TxDtls>
<TxDtls><Amt Ccy="EUR">48.000</Amt><RltdPties><Cdtr><Nm>Acme</Nm></Cdtr></RltdPties>
  <RmtInf><Ustrd><![CDATA[INV-2]]></Ustrd></RmtInf></TxDtls></NtryDtls></Ntry>
<Ntry><Amt Ccy="EUR">7</Amt><CdtDbtInd>DBIT</CdtDbtInd><Sts>PDNG</Sts></Ntry>
<Ntry><Amt Ccy="EUR">.5</Amt><CdtDbtInd>DBIT</CdtDbtInd><Sts>BOOK</Sts><BookgDt><DtTm>2027-03-20T23:00:00+01:00</DtTm></BookgDt>
  <BkTxCd><Prtry><Cd>NCHG</Cd></Prtry></BkTxCd></Ntry>
</Stmt></BkToCstmrStmt></Document>
"#;

/// It has the same bookings.
const MT940: &str = ":20:1
:25:DE02
:28C:3/1
:60F:C270228EUR100,
:61:2612310303DR1250,00NTRFNONREF//B1
:86:116?00SEPA?20EREF+IN?21V-1?31DE89?32MUEL?3
3LER + CO
:61:270303D0048,NTRFINV-2
:86:/BENM//NAME/Acme/REMI/at 10
:30:00
:61:2702300320RC0,5NCHGNONREF
:62F:D270331EUR1198,50
-";
const WITHOUT_FEES: [&str; 2] = ["--ignore", "Type=NCHG"];

fn log() -> String {
    let call = |(number, amount, payee): (u32, u32, &str)| {
        let arguments =
            json!({ "amount": amount, "currency": "EUR", "payee": payee, "invoice": format!("INV-{number}") });
        ended(begun(number, 2, &arguments), "done", "")
    };
    signed([(1, 1250, "Müller & Co"), (2, 48, "Acme")].map(call).concat(), &march())
}

#[test]
fn both_formats_are_read_in_their_variants() {
    let version_8 = CAMT.replace("<Cdtr>", "<Cdtr><Pty>").replace("</Cdtr>", "</Pty></Cdtr>");
    for file in [
        CAMT.to_owned(),
        version_8.replace("<Sts>", "<Sts><Cd>").replace("</Sts>", "</Cd></Sts>"),
        format!("\u{feff}{}", CAMT.replace("<Ntry>", "<c:Ntry>").replace("</Ntry>", "</c:Ntry>")),
        MT940.to_owned(),
        format!("{{1:F01BANK}}{{4:{}}}", MT940.replace('\n', "\r\n")),
    ] {
        let report = report(&[log().as_bytes(), file.as_bytes()], &[]);
        let pending = file.contains("PDNG").then_some("not_compared 10 -");
        let with_pending = |found| [found].into_iter().chain(pending).collect::<Vec<_>>();
        assert_eq!(findings_in(&report), with_pending("never_allowed 11 -"), "{file}");
        assert_eq!(report["findings"][0]["amount"], "0.50");
        assert_eq!(["firstDay", "lastDay"].map(|name| &report["statement"][name]), ["2027-03-01", "2027-03-31"]);
        let other_payee = file.replace("Acme", "Offshore");
        assert_eq!(findings(&log(), other_payee.as_bytes(), &WITHOUT_FEES), with_pending("differs 8 r_2"));
    }
}

#[test]
fn xml_is_read_in_the_encoding_that_it_declares() {
    let declaring = |name: &str| CAMT.replace("UTF-8", name).replace("M&#252;ller", "Müller");
    let in_windows = |text: String| encoding_rs::WINDOWS_1252.encode(&text).0.into_owned();
    let found = |file: &[u8]| findings(&log(), file, &WITHOUT_FEES);
    assert_eq!(found(&in_windows(declaring("windows-1252"))), ["not_compared 10 -"]);
    assert_eq!(found(declaring("UTF-16").as_bytes()), ["not_compared 10 -"]);
    assert_refused(&log(), &in_windows(declaring("UTF-8")), &[], "is not UTF-8");
}

#[test]
fn a_batch_whose_parts_do_not_add_up_is_one_line() {
    let file = CAMT.replace("1298.00", "2298.00").replace("1198.5", "2198.5");
    assert_eq!(
        findings(&log(), file.as_bytes(), &WITHOUT_FEES),
        ["missing - r_2", "differs 5 r_1", "not_compared 10 -"]
    );
}

#[test]
fn a_name_that_the_payer_wrote_is_not_the_payee() {
    let file = MT940.replace("/BENM//NAME/Acme/REMI/", "/REMI//NAME/Acme/");
    let last = not_checked("reconcile", &[log().as_bytes(), file.as_bytes()], &WITHOUT_FEES);
    assert!(last.contains("the payee of 1 payment"), "{last}");
}

#[test]
fn balances_show_a_missing_statement() {
    for (balance, has_gap) in [("1198,50", false), ("5998,50", true)] {
        let april = format!(":20:2\n:25:DE02\n:60F:D270331EUR{balance}\n:62F:D270401EUR{balance}");
        let last = not_checked("reconcile", &[log().as_bytes(), april.as_bytes(), CAMT.as_bytes()], &WITHOUT_FEES);
        assert_eq!(last.contains("1 gap between the statements' balances"), has_gap, "{last}");
    }
}

#[test]
fn a_damaged_file_is_refused_with_its_place() {
    for (file, expected) in [
        (
            CAMT.replace(">.5<", ">.4<"),
            "line 2: the balance changes by -1298.50 EUR, but the bookings add up to -1298.40",
        ),
        (CAMT.replace(">.5<", ">0,5<"), "line 11: <Ntry> lacks an amount"),
        (CAMT.replace("2027-03-03", "3.3.2027"), "line 5: <Ntry> lacks a date"),
        (CAMT.replace("</Stmt></BkToCstmrStmt></Document>", ""), "line 2: <Stmt> has no end"),
        (CAMT.replace("&amp;", "&other;"), "line 7 is not valid XML"),
        (CAMT.replace("Acme", &"<a>".repeat(100)), "line 8 has more than 64 levels"),
        (CAMT.replace("Stmt>", "Rpt>"), "it is XML, but no CAMT.053"),
        (MT940.replace("D0048,", "C0048,"), "line 12: the balance changes by"),
        (MT940.replace("D0048,", "D48.00"), "line 8: “270303D48.00NTRFINV-2” is no booking"),
        (MT940.replace(":62F:", ""), "it ends without a closing balance"),
        (MT940.replace(":60F:", ""), "line 5: no opening balance"),
        (MT940.replace(":60F:", ":34F:"), "line 4: it is an interim report"),
    ] {
        assert_refused(&log(), file.as_bytes(), &[], expected);
    }
}
