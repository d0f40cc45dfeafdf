//! How `audit reconcile` reads a statement, and where it asks for an option.

use super::*;

/// On 2 March, 1,250 euros were paid to Jonas Müller.
fn log() -> String {
    let arguments = json!({ "amount": 1250, "currency": "EUR", "payee": "Jonas Müller", "reference": "INV-0042" });
    signed(ended(begun(1, 2, &arguments), "done", ""), &march())
}

#[track_caller]
fn assert_agrees(statement: &str, options: &[&str]) {
    let (status, out, err) = audit("reconcile", &[log().as_bytes(), statement.as_bytes()], options);
    assert!(status == 0 && out.contains("Agreed: 1. Differences: 0. Not compared: 0."), "{statement}\n{out}{err}");
    assert!(!out.contains("without a reference"), "{out}");
}

#[test]
fn the_encoding_is_marked_or_named_and_never_guessed() {
    let text = "Date;Amount;Payee;Text\r\n03.03.27;-1.250,00 €;Jonas Müller;INV-0042\r\n";
    let utf16 = |text: &str| text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>();
    let windows = encoding_rs::WINDOWS_1252.encode(text).0;
    for (file, options) in [
        (&*windows, &["--encoding=windows-1252"][..]),
        (&utf16(text), &["--encoding=utf-16le"]),
        (format!("{text}\0\0\0").as_bytes(), &[]),
        (&utf16(&format!("\u{feff}{text}")), &[]),
        (format!("\u{feff}{text}").as_bytes(), &["--encoding=windows-1252"]),
    ] {
        assert_eq!(report(&[log().as_bytes(), file], options)["differences"], 0, "{options:?}");
    }
    let repair = "save it as UTF-8, or name its encoding with --encoding";
    assert_refused(&log(), &windows, &[], &format!("line 2 is not UTF-8; {repair}"));
    assert_refused(&log(), &utf16(text), &[], &format!("UTF-16 without a byte order mark; {repair}"));
}

#[test]
fn an_accented_e_after_a_vowel_has_several_spellings() {
    let arguments = json!({ "amount": 48, "currency": "EUR", "payee": "Zoë Noël", "reference": "INV-0042" });
    let log = signed(ended(begun(1, 2, &arguments), "done", ""), &march());
    for payee in ["ZOE NOEL", "Zoe\u{308} Noe\u{308}l"] {
        let statement = format!("Date,Amount,Currency,Payee,Text\n2027-03-03,-48.00,EUR,{payee},INV-0042\n");
        assert_eq!(report(&[log.as_bytes(), statement.as_bytes()], &[])["agreed"], 1, "{payee}");
    }
}

#[test]
fn amounts_dates_and_names_have_many_spellings() {
    for row in [
        "03.03.27;-1.250,00 €;JONAS MUELLER;EREF+INV-0042SVWZ+Reise",
        "3 Mar 2027;(1,250.00);Muller, Jonas;inv 0042",
        "March 3, 2027 2:15 PM;EUR -1'250.00;Mr Jonas Mu\u{308}ller;INV0042",
        "2027-03-03T23:30:00+01:00;1\u{202f}250,00-;Jonas Müller;=\"INV-0042\"",
        "20270303;1250.00 DR;Jonas Müller;\"Two\nlines; INV-0042\"",
        "03-Mar-27;\u{2212}1250,-;Jonas Müller;'INV-0042",
    ] {
        assert_agrees(&format!("Date;Amount;Payee;Text\r{row}\r"), &[]);
    }
    assert_agrees("Datum|Af Bij|Bedrag (EUR)|Tekst\n20270303|Af|1250,00|INV-0042\n20270304|Bij|7,00|Rente\n", &[]);
}

#[test]
fn each_doubt_names_the_option_that_decides() {
    for (statement, options) in [
        ("Date,Amount,Text\n04/03/2027,-1250.00,INV-0042", &["--date-order", "dmy"][..]),
        ("Date;Amount;Text\n2027-03-03;-1.250;INV-0042", &["--decimal-mark", "comma"]),
        ("Date,Gross,Net,Text\n2027-03-03,-1250.00,-1251.00,INV-0042", &["--amount-column", "gross"]),
        ("Date,Created,Amount,Text\n2027-03-03,2027-03-01,-1250,INV-0042", &["--date-column", "1"]),
        ("Date,Amount,Payee,Recipient,Text\n2027-03-03,-1250,X,Jonas Müller,INV-0042", &["--payee-column", "4"]),
        ("Date,Amount,Text\n2027-03-03,-$1250,INV-0042", &["--currency", "EUR"]),
        ("Date,Amount,Text\n2027-03-03,1250,INV-0042\n2027-03-04,-900,Thanks", &["--payments", "positive"]),
        ("Date,Amount,Text\n2027-03-03,-1250,INV-0042\n,-1250,", &["--skip-lines", "3"]),
        ("Date,Amount,Text\n2027-03-03,-1250,INV-0042\n\n2027-03-04,-12,50,Fee", &["--skip-lines", "4"]),
        ("Date,Amount,State,Text\n2027-03-03,-1250,Paid,INV-0042\n2027-03-04,-9,Failed,", &["--only", "State=Paid"]),
        ("03.03.2027;INV-0042;-1250,00;", &["--date-column", "1", "--amount-column", "3"]),
        ("Päivä;Määrä;Viite\n3.3.2027;-1250,00;INV-0042", &["--date-column", "päivä", "--amount-column", "määrä"]),
        ("Date:Amount:Text\n2027-03-03:-1250:INV-0042", &["--delimiter", ":"]),
    ] {
        assert_refused(&log(), statement.as_bytes(), &[], options[0]);
        assert_agrees(statement, options);
    }
    let fees = "Date,Type,Amount,Text\n2027-03-03,Transfer,-1250,INV-0042\n,Fee,-2,\n2027-03-20,fee,-3,";
    assert_agrees(fees, &["--ignore", "Type=Fee"]);
}

#[test]
fn a_damaged_file_is_refused_with_its_line() {
    for (rows, expected) in [
        ("2027-03-03,-5,\"Acme\n2027-03-04,-900,Hidden", "line 2 has a quote that is not closed"),
        ("2027-03-03,-5,A\r\n\r\n2027-02-30,-900,B", "line 4 has an amount, but “2027-02-30” is no date"),
        ("2027-03-03,EUR,A", "line 2 has a date, but “EUR” is no amount"),
        ("2027-03-03", "line 2 has a date, but “” is no amount"),
        ("2027-03-03,-5.50,A\n2027-03-04,\"-5,50\",B", "line 3: “-5,50” is no amount"),
        ("2027-03-03,1.2E+3,A", "line 2: “1.2E+3” is no amount"),
        ("13/03/2027,-5,A\n03/14/2027,-5,B", "line 3: the date “03/14/2027” has another order"),
        ("2026-03-03,-5,A", "export the log of the statement's period"),
        ("", "state its period with --since and --until"),
    ] {
        assert_refused(&log(), format!("Date,Amount,Text\n{rows}").as_bytes(), &[], expected);
    }
    assert_refused(&log(), b"PK\x03\x04", &[], "save the statement as CSV");
    assert_refused(&log(), log().as_bytes(), &[], "name the log first");
    assert_refused(&log().replace("1250", "1251"), b"Date,Amount\n2027-03-03,-1251", &[], "is not valid: line 2");
}

#[test]
fn currencies_and_payees_are_found_by_their_content() {
    let found = |statement: &str| findings(&log(), statement.as_bytes(), &[]);
    for header in ["Valuta", "Mena", ""] {
        let file = |code: &str| format!("Date,Amount,{header},Via,Day,Text\n2027-03-03,-1250,{code},ATM,Fr,INV-0042");
        assert_agrees(&file("EUR"), &[]);
        for other in ["USD", "usd", "£"] {
            assert_eq!(found(&file(other)), ["differs 2 r_1"], "{header} {other}");
        }
    }
    assert_refused(&log(), b"Date,Amount,A,B,Text\n2027-03-03,-1250,EUR,USD,INV-0042", &[], "--currency-column");

    let two = "Date,Amount,Saaja,Text\n2027-03-03,-1250,Offshore,INV-0042\n2027-03-04,-5,JONAS MUELLER,Lunch";
    assert_eq!(found(two), ["never_allowed 3 -", "differs 2 r_1"]);
    for account in ["DE89370400440532013000", "NL91 ABNA 0417 1643 00", "0532013000"] {
        let file =
            |name: &str| format!("Date,Amount,Counterparty,Name,Text\n2027-03-03,-1250,{account},{name},INV-0042");
        assert_agrees(&file("Jonas Müller"), &[]);
        assert_refused(&log(), file("Offshore").as_bytes(), &[], "has account numbers, but the calls have names");
    }
    // The agent writes the text, so it cannot stand in for the bank's column.
    let in_text = "Date,Amount,Payee,Text,Reference\n2027-03-03,-1250,Offshore,Jonas Müller,INV-0042";
    assert_eq!(found(in_text), ["differs 2 r_1"]);
}

#[test]
fn the_last_line_names_what_reconcile_has_not_compared() {
    let last = |file: &str, options: &[&str]| not_checked("reconcile", &[log().as_bytes(), file.as_bytes()], options);
    let good = "Date,Amount,Currency,Payee,Text\n2027-03-02,-1250,EUR,Jonas Müller,INV-0042\n";
    let of_good = last(good, &[]);
    assert!(
        of_good.starts_with("Not checked: the payee's account of 1 payment; calls that the log lacks"),
        "{of_good}"
    );
    for (file, options, expected) in [
        (good.replace("Payee", "Saaja").replace("Jonas", "Kim"), &[][..], "the payee of 1 payment"),
        (good.to_owned(), &["--payee-column", "none"], "the payee of 1 payment"),
        (good.replace("EUR", ""), &[], "the currency of 1 payment"),
        (good.replace("INV-0042", ""), &[], "the reference of 1 payment"),
        (good.replace("Text", "Text,Status").replace("0042", "0042,Declined"), &[], "the status of 1 line"),
        (format!("{good}2027-03-04,4800,EUR,,"), &[], "1 incoming line"),
        (format!("{good},-4800,EUR,Total Energies,"), &[], "1 skipped row"),
        (format!("{good}2027-03-04,-4800,EUR,,"), &["--skip-lines", "3"], "1 line left out"),
        (format!("{good}2027-03-04,-4800,EUR,,Fee"), &["--ignore", "Text=Fee"], "1 line left out"),
        (format!("{good}2027-04-02,-4800,EUR,,"), &[], "2 days that the log does not cover completely; 1 line outside"),
    ] {
        let last = last(&file, options);
        assert!(last.contains(expected), "{expected} is not in {last}");
    }
}

#[test]
fn a_card_statement_must_say_which_sign_is_a_payment() {
    for rows in [
        "2027-03-04,-900,Thank you",
        "2027-03-03,1250,Shop\n2027-03-04,-900,Thank you",
        "2027-03-03,1250,INV-0042\n2027-03-04,-1250,Thank you",
        "2027-03-03,1250,INV-0042\n2027-03-04,-1250,Refund of INV-0042",
    ] {
        let file = format!("Date,Amount,Text\n2027-03-03,4800,Casino\n{rows}");
        assert_refused(&log(), file.as_bytes(), &[], "--payments positive, as for a credit card");
        assert_eq!(findings(&log(), file.as_bytes(), &["--payments", "positive"])[0], "never_allowed 2 -");
    }
}

#[test]
fn a_memo_can_have_dates_but_cannot_hide_a_booking() {
    for memo in ["2027-03-01, two nights", "01.03.2027, 48.00", "Stay,2027-03-01,\"\"Central\"\"\n\n2027-03-02, late"] {
        assert_agrees(&format!("Date,Amount,Text\n\n2027-03-03,-1250,\"INV-0042\n{memo}\"\n"), &[]);
        assert_agrees(&format!("Date,Text,Amount\r\n2027-03-03,\"INV-0042\r\n{memo}\",-1250"), &[]);
    }
    let two_quotes = b"Date,Amount,Text\n2027-03-03,-1250,\"INV-0042\n2027-03-04,-900,Pipe 5\"";
    assert_refused(&log(), two_quotes, &[], "line 2 has a quoted text with a line that looks like a booking");
    let one_quote = b"Date,Amount,Text\n2027-03-03,-5,\"Acme\n2027-03-04,-900,\"Hidden\"";
    assert_refused(&log(), one_quote, &["--skip-lines", "2"], "line 2 has a quote that is not closed");
}

#[test]
fn statements_that_are_too_large_are_refused_before_any_is_read() {
    let folder = Folder::new();
    let [empty, large] = ["empty.csv", "large.csv"].map(|name| folder.file(name, ""));
    std::fs::File::create(&large).unwrap().set_len((1 << 30) + 1).unwrap();
    let (status, _, err) = run(&["audit", "reconcile", "log", empty.to_str().unwrap(), large.to_str().unwrap()]);
    assert!(status == 1 && err.contains("large.csv: with 1073741825 bytes, the statements are above 1 GiB"), "{err}");
}
