//! An approver reads ordinary money, and what the limits know.

use super::actions::{Payouts, TABLE};
use super::people::assert_has;
use super::*;

const POLICY: &str = "escalations: g_finance
actions:
  bank/pay:
    made_in: pay
    amount: { at: /amount, currency: /currency, minor_units: true }
    success: { text: { not_equals: declined } }
    approvals: { ok: { above: { EUR: 100 } } }
    limits:
      invoice: { once_for: /invoice }
      month: { at_most: { EUR: 50000 }, per: month, zone: Europe/Berlin }";
const CALL: &[&str] = &[r#"{"amount":480000,"currency":"eur","invoice":"R/27/1"}"#];

/// Approves on this page. Returns whether the call then begins without another question.
fn pays(payouts: &Payouts, run: &str, page: &str) -> bool {
    assert_eq!(payouts.send(run, page, "approved").status, StatusCode::SEE_OTHER);
    let answer = payouts.call("quorate_begin_action", &format!(r#"{},"action":1"#, payouts.claim(run, "pay")));
    at(&answer, "call").is_some()
}

#[test]
fn the_approver_of_a_duplicate_is_told_of_the_first_payment_and_is_not_asked_again() {
    let payouts = Payouts::new(POLICY);
    let [first, second, third] = ["A", "B", "C"].map(|name| payouts.waiting(name, CALL, "{}"));
    let early_page = payouts.item(&third);
    assert_has(&early_page, &["is €4,800.00, which is above €100.00.", "allows €50,000.00"]);
    assert!(pays(&payouts, &first, &payouts.item(&first)));

    assert_has(&payouts.page("/"), &[">Paid before</span>"]);
    let table = payouts.0.post(&caller("fin"), TABLE, &[("request", "r"), ("pick", &payouts.pick(&second))]);
    assert_has(&table.html(), &["Paid before, on "]);
    assert!(payouts.is_open(&second));

    let page = payouts.item(&second);
    assert_has(&page, &["Paid before, on ", "you allow the call despite this limit", &format!("/runs/{first}")]);
    assert!(pays(&payouts, &second, &page));
    assert!(!pays(&payouts, &third, &early_page), "that page had no warning");
}

#[test]
fn no_page_shows_a_currency_that_the_call_contradicts() {
    let payouts = Payouts::new(
        "actions: { bank/pay: { made_in: pay, success: { text: { not_equals: declined } }, show: { /amount: { currency: EUR } } } }",
    );
    let run = payouts.waiting("A", &[r#"{"amount":4800,"currency":"KWD"}"#], "{}");
    assert_has(&payouts.item(&run), &["is in another currency than EUR"]);
    for path in ["/", TABLE, &payouts.0.item(&run), &format!("/runs/{run}")] {
        let page = payouts.page(path);
        assert!(
            page.contains(if path == "/" { "an unknown amount" } else { "KWD" }) && !page.contains("€4,800"),
            "{page}"
        );
    }
}
