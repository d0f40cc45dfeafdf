//! The books of the sample month: a statement with ten planted differences, as different banks save it.

use jiff::ToSpan as _;
use jiff::civil::Date;

use super::*;

#[derive(Clone)]
struct Booking {
    run: String,
    date: Date,
    /// Negative for a payment.
    cents: i64,
    currency: &'static str,
    payee: String,
    reference: String,
}

struct Spelling {
    /// The rows up to the header.
    head: &'static str,
    row: fn(&Booking) -> String,
    foot: &'static str,
    encode: fn(&str) -> Vec<u8>,
    options: &'static [&'static str],
}

const SPELLINGS: [Spelling; 6] = [
    Spelling {
        head: "date,payee,reference,amount,currency\n",
        row: |it| format!("{},{},{},{},{}\n", it.date, it.payee, it.reference, signed_amount(it, "", '.'), it.currency),
        foot: "",
        encode: |text| text.into(),
        options: &[],
    },
    Spelling {
        head: "Umsatzanzeige;Geschäftskonto\r\n\r\nKontostand;12.345,67;EUR\r\n\"\"\r\n\
               Buchungstag;Valuta;Auftraggeber/Empfänger;Verwendungszweck;Betrag;Währung\r\n",
        row: |it| {
            let (date, amount) = (it.date.strftime("%d.%m.%y"), signed_amount(it, ".", ','));
            let payee = it.payee.to_uppercase().replace('Ü', "UE");
            format!("{date};{date};\"{payee}\";\"EREF+{}SVWZ+Reise; März\";{amount};{}\r\n", it.reference, it.currency)
        },
        foot: "\r\nSumme;;;;-31.000,00;EUR\r\nAlle Angaben ohne Gewähr\r\n",
        encode: |text| encoding_rs::WINDOWS_1252.encode(text).0.into(),
        options: &["--encoding=windows-1252"],
    },
    Spelling {
        head: "\u{feff}Date\tBeneficiary\tDetails\tPaid out\tPaid in\tCurrency\tBalance\r\n",
        row: |it| {
            let amount = amount(it, ",", '.');
            let cells = if it.cents < 0 { format!("{amount}\t") } else { format!("\t{amount}") };
            format!(
                "{}\t{}\t{}\t{cells}\t{}\t1,000.00\r\n",
                it.date.strftime("%d/%m/%Y"),
                it.payee,
                it.reference,
                it.currency
            )
        },
        foot: "\t\tTotal\t31,000.00\t12,500.00\t\t\r\n",
        encode: |text| text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        options: &[],
    },
    Spelling {
        head: "\u{feff}\"Posting Date\",\"Name\",\"Memo\",\"Amount\"\r\n",
        row: |it| {
            let amount = format!("{} {}", it.currency, amount(it, ",", '.'));
            let amount = if it.cents < 0 { format!("({amount})") } else { amount };
            format!("{},\"{}\",\"Paid\n{}\",\"{amount}\"\r\n", it.date.strftime("%-m/%-d/%Y"), it.payee, it.reference)
        },
        foot: ",,,\r\n",
        encode: |text| text.into(),
        options: &[],
    },
    Spelling {
        head: "sep=;\nDate d'opération;Bénéficiaire;Libellé;Débit;Crédit;Devise\n",
        row: |it| {
            let amount = signed_amount(it, "\u{a0}", ',');
            let cells = if it.cents < 0 { format!("{amount};0,00") } else { format!("0,00;{amount}") };
            let (date, reference) = (it.date.strftime("%-d %b %Y"), it.reference.replace('-', " "));
            format!("{date};{};VIR {reference};{cells};{}\n", it.payee, it.currency)
        },
        foot: "Solde;;;;1\u{a0}000,00;EUR",
        encode: |text| text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        options: &["--encoding=utf-16be"],
    },
    Spelling {
        head: "Datum;Naam;Mededelingen;Af Bij;Bedrag;Munt\r",
        row: |it| {
            let (date, side) = (it.date.strftime("%Y%m%d"), if it.cents < 0 { "Af" } else { "Bij" });
            format!("{date};{};{};{side};{};{}\r", it.payee, it.reference, amount(it, "", ','), it.currency)
        },
        foot: "",
        encode: |text| text.into(),
        options: &[],
    },
];

fn amount(booking: &Booking, group: &str, mark: char) -> String {
    let (euros, cents) = (booking.cents.abs() / 100, booking.cents.abs() % 100);
    let whole = if euros < 1000 { euros.to_string() } else { format!("{}{group}{:03}", euros / 1000, euros % 1000) };
    format!("{whole}{mark}{cents:02}")
}

fn signed_amount(booking: &Booking, group: &str, mark: char) -> String {
    format!("{}{}", if booking.cents < 0 { "-" } else { "" }, amount(booking, group, mark))
}

/// The bank books each transfer that is done on the next day.
fn bookings(entries: &[Value]) -> Vec<Booking> {
    let is_done = |call: &&Value| {
        let is_end = |it: &Value| it["run"] == call["run"] && it["call"] == call["call"] && it["outcome"] == "done";
        call["what"] == "call_begun" && entries.iter().any(is_end)
    };
    let booking = |call: &Value| {
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        let cents = format!("{:.2}", call["arguments"]["amount"].as_f64().unwrap()).replace('.', "");
        Booking {
            run: text(&call["run"]),
            date: text(&call["at"])[..10].parse::<Date>().unwrap() + 1.day(),
            cents: -cents.parse::<i64>().unwrap(),
            currency: "EUR",
            payee: text(&call["arguments"]["payee"]),
            reference: text(&call["arguments"]["reference"]),
        }
    };
    entries.iter().filter(is_done).map(booking).collect()
}

/// Returns the kind and the run of each difference.
fn plant(all: &mut Vec<Booking>) -> Vec<String> {
    let kinds = ["differs", "differs", "differs", "differs", "made_twice", "made_twice", "missing", "missing"];
    let mut planted: Vec<_> = kinds.iter().zip(&all[20..]).map(|(kind, it)| format!("{kind} {}", it.run)).collect();
    all[20].cents -= 1;
    "Offshore Holdings".clone_into(&mut all[21].payee);
    all[22].currency = "USD";
    all[23].date -= 5.days();
    all.extend([all[24].clone(), Booking { date: all[25].date + 3.days(), ..all[25].clone() }]);
    all.drain(26..28);
    all.push(Booking { cents: -480_000, reference: "TE-1999-1".to_owned(), ..all[30].clone() });
    all.push(Booking { payee: "Offshore Holdings".to_owned(), reference: "Travel".to_owned(), ..all[31].clone() });
    planted.extend(["never_allowed -".to_owned(), "never_allowed -".to_owned()]);
    // Money that comes in is no difference.
    all.push(Booking { cents: 1_250_000, reference: "Sales".to_owned(), ..all[32].clone() });
    all.sort_by_key(|booking| booking.date);
    planted.sort();
    planted
}

/// `data` is the folder of a running `quorate dev --sample`.
pub fn check_books(data: &str) {
    let export = |arguments: &[&str]| {
        let (status, out, err) = run(&[&["audit"], arguments, &["--as", "audit@example.com", "--data", data]].concat());
        assert_eq!(status, 0, "{err}");
        out
    };
    let log = export(&["log"]);
    let entries: Vec<Value> = log.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    for process in ["travel-expenses", "goodwill-refund"] {
        assert!(entries.iter().any(|entry| entry["what"] == "bound" && entry["process"] == process), "{process}");
    }
    let mut bookings = bookings(&entries);
    assert!(bookings.len() > 50, "{} transfers", bookings.len());

    // Only finance approves a transfer itself, and the sample needs that above 400 euros.
    let report: Value = serde_json::from_str(&audit("verify", &[log.as_bytes()], &["--json"]).1).unwrap();
    let calls = &report["files"][0]["calls"]["tools"]["bank/transfer"];
    assert_eq!((&calls["calls"], &calls["approvedByRequester"]), (&json!(bookings.len()), &json!(0)), "{report}");
    let large = bookings.iter().filter(|booking| booking.cents < -40_000).count();
    assert!(calls["approvedByOthers"].as_u64().unwrap() >= large as u64, "{report}");

    // This run has a failed transfer, and its retry.
    let run = entries.iter().find(|entry| entry["what"] == "call_settled").unwrap()["run"].as_str().unwrap();
    let record = export(&["export", run]);
    let (status, out, err) = audit("verify", &[record.as_bytes(), log.as_bytes()], &[]);
    assert!(status == 0 && out.contains("     3  An approval had shown the action."), "{out}{err}");
    assert!(
        out.contains("a threshold counts in the lines about actions") && !out.contains("had no four-eyes rule"),
        "{out}"
    );
    let other_log = entries.iter().filter(|entry| entry["type"] == "entry").map(|entry| {
        let mut entry: Value = serde_json::from_str(&entry.to_string().replace("Hotel Central", "Motel")).unwrap();
        entry.as_object_mut().unwrap().retain(|name, _| name != "prev" && name != "type");
        entry
    });
    let other_log = signed(other_log, &json!({ "at": entries.last().unwrap()["at"] }));
    let (status, out, _) = audit("verify", &[record.as_bytes(), other_log.as_bytes()], &[]);
    assert!(status == 1 && out.contains("Contradictions: 2\n") && out.contains("differs in arguments"), "{out}");

    let planted = plant(&mut bookings);
    for Spelling { head, row, foot, encode, options } in SPELLINGS {
        let file = encode(&format!("{head}{}{foot}", bookings.iter().map(row).collect::<String>()));
        let without_line = |found: &String| found.split(' ').step_by(2).collect::<Vec<_>>().join(" ");
        let mut found: Vec<_> = findings(&log, &file, options).iter().map(without_line).collect();
        found.sort();
        assert_eq!(found, planted, "{head}");
    }
}
