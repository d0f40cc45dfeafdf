//! How `audit reconcile` notices that a part of a statement is missing.

use super::camt::{balance, debit, message};
use super::*;

/// The status and the whole output. Every payment is left out, so only the statement itself can fail.
fn reconcile(files: &[&String]) -> (i32, String) {
    let log = signed([], &march());
    let files: Vec<_> = [&log].iter().chain(files).map(|file| file.as_bytes()).collect();
    let (status, out, err) = audit("reconcile", &files, &["--ignore", "Currency=EUR"]);
    (status, out + &err)
}

/// `numbers` is like `3/1`, and a balance like `F100`.
fn mt940(numbers: &str, opening: &str, closing: &str) -> String {
    let [(start, before), (end, after)] =
        [opening, closing].map(|text| (&text[..1], text[1..].parse::<u32>().unwrap()));
    format!(
        ":20:1\n:25:DE02\n:28C:{numbers}\n:60{start}:C270331EUR{before},\n:61:270331D{},NTRFNONREF\n:62{end}:C270331EUR{after},\n",
        before - after
    )
}

fn pagination(name: &str, page: u32) -> String {
    format!("<{name}><PgNb>{page:05}</PgNb><LastPgInd>{}</LastPgInd></{name}>", page == 3)
}

/// Page 1, 2 or 3. Each has a debit of 100.
fn camt_page(page: u32, opening: &str, closing: &str) -> String {
    [balance(opening, 400 - 100 * page), balance(closing, 300 - 100 * page), debit(10, 100, "")].concat()
}

#[test]
fn each_page_of_a_statement_must_be_given() {
    let with_interim_balances = |opening, closing| {
        [camt_page(1, "OPBD", closing), camt_page(2, opening, closing), camt_page(3, opening, "CLBD")]
            .map(|page| message("", &page))
    };
    let plain = |page| camt_page(page, "OPBD", "CLBD");
    for [first, second, third] in [
        [mt940("3/1", "F300", "M200"), mt940("3/2", "M200", "M100"), mt940("3/3", "M100", "F0")],
        with_interim_balances("ITBD", "ITBD"),
        with_interim_balances("OPBD/INTM", "CLBD/INTM"),
        [1, 2, 3].map(|page| message(&pagination("MsgPgntn", page), &plain(page))),
        [1, 2, 3].map(|page| message("", &(pagination("StmtPgntn", page) + &plain(page)))),
    ] {
        let (status, out) = reconcile(&[&first, &second, &third]);
        assert!(status == 0 && !out.contains("gap"), "{first}\n{out}");
        assert_eq!(reconcile(&[&third, &first, &second]).0, 0, "{first}");
        for (files, expected) in [
            (&[&first][..], "the page after this one is missing"),
            (&[&first, &second], "the page after this one is missing"),
            (&[&second, &third], "the page before this one is missing"),
            (&[&second], "this one is missing"),
            (&[&first, &third], "this one is missing"),
        ] {
            let (status, out) = reconcile(files);
            assert!(status == 1 && out.contains(expected), "{files:?}\n{out}");
        }
    }
}

#[test]
fn a_page_does_not_continue_itself_or_another_account() {
    let other_account = mt940("3/2", "M200", "F0").replace("DE02", "DE03");
    for file in [mt940("3", "M200", "M200"), mt940("3/1", "F300", "M200") + &other_account] {
        let (status, out) = reconcile(&[&file]);
        assert!(status == 1 && out.contains("file-1: line 6: the page"), "{out}");
    }
}

#[test]
fn numbers_show_a_gap_that_the_balances_hide() {
    let camt = |number: u32| {
        message("", &format!("<ElctrncSeqNb>{number}</ElctrncSeqNb>{}{}", balance("OPBD", 5), balance("CLBD", 5)))
    };
    for (first, second, has_gap) in [
        (mt940("3/1", "F300", "F200"), mt940("4/1", "F200", "F0"), false),
        (mt940("3/1", "F300", "F200"), mt940("5/1", "F200", "F0"), true),
        (mt940("3/1", "F300", "M200"), mt940("3/3", "M200", "F0"), true),
        (mt940("3/1", "F300", "F200"), mt940("4/2", "F200", "F0"), true),
        (mt940("3/2", "F300", "F200"), mt940("4/1", "F200", "F0"), true),
        (mt940("250/1", "F300", "F200").replace("0331", "0330"), mt940("1/1", "F200", "F0"), false),
        (camt(3), camt(4), false),
        (camt(3), camt(5), true),
    ] {
        let (status, out) = reconcile(&[&second, &first]);
        assert_eq!((status, out.contains("the lines of 1 gap")), (0, has_gap), "{first}{second}{out}");
    }
}

#[test]
fn a_statement_that_lacks_entries_or_balances_says_so() {
    let count = |kind: &str, count: u32| format!("<{kind}><NbOfNtries>{count}</NbOfNtries></{kind}>");
    let camt =
        |summary: &str| message("", &format!("<TxsSummry>{summary}</TxsSummry>{}", camt_page(1, "OPBD", "CLBD")));
    for (file, expected_status, expected) in [
        (camt(&count("TtlNtries", 1)), 0, "Differences: 0."),
        (camt(&count("TtlNtries", 3)), 1, "the summary counts 3 entries"),
        (camt(&(count("TtlDbtNtries", 1) + &count("TtlCdtNtries", 1))), 1, "the summary counts 2 entries"),
        (message("", &camt_page(1, "OPBD", "CLAV")), 0, "the completeness of 1 statement without balances"),
        (mt940("3/1", "F300", "F200") + ":20:2\n:25:DE02\n", 1, "it ends without a closing balance"),
        (mt940("3/1", "F300", "F200") + ":64:C270331EUR200,\n:86:Goodbye\n-", 0, "Differences: 0."),
    ] {
        let (status, out) = reconcile(&[&file]);
        assert!(status == expected_status && out.contains(expected), "{file}\n{out}");
    }
}
