//! What `audit verify` says of the calls in a log, and of two logs.

use super::*;

fn call(number: u32, day: u32) -> Value {
    begun(number, day, &json!({ "amount": 48 }))
}

#[test]
fn a_log_shows_which_calls_another_person_has_approved() {
    let good = [ended(call(1, 2), "done", ""), ended(with(call(2, 3), &json!({ "approvedBy": [] })), "not_made", "")];
    let log = signed(good.concat(), &march());
    let (status, out, _) = audit("verify", &[log.as_bytes()], &["--four-eyes"]);
    assert!(status == 0 && out.contains("Each call was approved by somebody other than its requester."), "{out}");
    assert!(out.contains("Period: from 2027-03-01T00:00:00") && out.contains("1 call not executed"), "{out}");

    let others = [
        with(call(3, 4), &json!({ "approvedBy": ["mira"] })),
        with(call(4, 5), &json!({ "approvedBy": ["mira-at-home"], "samePerson": true })),
        with(call(5, 6), &json!({ "approvedBy": [], "tool": "mail/send" })),
    ];
    let log = signed(good.concat().into_iter().chain(others), &march());
    let verify = |options: &[&str]| audit("verify", &[log.as_bytes()], options);
    let calls = serde_json::from_str::<Value>(&verify(&["--json"]).1).unwrap()["files"][0]["calls"].take();
    let counts = json!({ "calls": 3, "approvedByOthers": 1, "approvedByRequester": 2, "notApproved": 0 });
    assert_eq!((&calls["tools"]["bank/transfer"], &calls["tools"]["mail/send"]["notApproved"]), (&counts, &json!(1)));
    assert_eq!(verify(&[]).0, 0);
    let (status, out, err) = verify(&["--four-eyes", "--tool", "bank/transfer"]);
    assert!(status == 1 && err.contains("2 calls") && out.contains("r_4 pay 1") && !out.contains("r_5"), "{out}{err}");
    assert!(verify(&["--tool", "bank/transfr"]).2.contains("has no such call"));
    assert_eq!(audit("verify", &[signed([], &march()).as_bytes()], &["--four-eyes"]).0, 1);
}

#[test]
fn a_call_from_before_the_period_that_turns_out_to_be_done_is_named_as_not_checked() {
    let unchecked = "the approvals of 1 call from before this period";
    let [begun, done] = ended(call(1, 2), "done", "").try_into().unwrap();
    let verify =
        |entries: &[Value]| audit("verify", &[signed(entries.to_vec(), &march()).as_bytes()], &["--four-eyes"]).1;
    assert!(verify(&[done.clone(), call(2, 3)]).contains(unchecked));
    assert!(!verify(&[begun, done, call(2, 3)]).contains(unchecked));
}

#[test]
fn payments_by_hand_are_listed_with_the_limit_that_had_stopped_them() {
    let rule = json!({ "action": 1, "approval": "ok", "approvedIn": "ok", "stoppedBy": ["daily"] });
    let recorded = with(call(1, 2), &json!({ "what": "call_made_by_hand", "by": "olga", "rule": rule }));
    let answered = json!({ "question": ["limit"], "answer": "completed" });
    let completed = json!({
        "at": "2027-03-03T00:00:00Z", "by": "kim", "what": "completed", "run": "r_2", "step": "pay", "answered": answered,
    });
    let log = signed([recorded, completed], &march());
    let (status, out, err) = audit("verify", &[log.as_bytes()], &["--rules"]);
    let has_row = |parts: [&str; 3]| out.lines().any(|line| parts.iter().all(|part| line.contains(part)));
    assert!(
        status == 0 && has_row(["r_1 pay 1", "olga", "limit daily"]) && has_row(["r_2 pay", "kim", "limit"]),
        "{out}{err}"
    );
}

#[test]
fn calls_that_needed_no_approval_are_marked() {
    let below =
        json!({ "approvedBy": [], "rule": { "approval": "ok", "approval_if": { "/amount": { "above": 400 } } } });
    let log = signed([with(call(1, 2), &below), with(call(2, 3), &json!({ "approvedBy": [] }))], &march());
    let (status, out, _) = audit("verify", &[log.as_bytes()], &["--four-eyes"]);
    let is_marked = |run: &str| out.lines().find(|line| line.contains(run)).unwrap().contains("none needed");
    assert!(status == 1 && is_marked("r_1") && !is_marked("r_2"), "{out}");
    assert!(out.contains("Of these, 1 passed a threshold"), "{out}");
}

/// The exit status with this option, and the kind of each broken rule.
fn breaches(entries: impl IntoIterator<Item = Value>, option: &str) -> (i32, String) {
    let (status, out, err) = audit("verify", &[signed(entries, &march()).as_bytes()], &[option, "--json"]);
    let report: Value = serde_json::from_str(&out).unwrap_or_else(|_| panic!("{err}"));
    let broken = report["files"][0]["calls"]["brokenRules"].as_array().unwrap();
    (status, broken.iter().map(|call| call["breach"].as_str().unwrap()).collect::<Vec<_>>().join(" "))
}

/// An action of 48 in the run `r_1`, which nobody has approved.
fn unapproved(action: u32, threshold: &Value) -> Value {
    let rule = json!({ "action": action, "approval": "ok", "approval_if": { "/amount": { "above": threshold } } });
    with(call(1, 2), &json!({ "call": action, "approvedBy": [], "rule": rule }))
}

#[test]
fn a_payment_below_its_threshold_follows_its_rule() {
    let small = |action, outcome| ended(unapproved(action, &json!(50)), outcome, "");
    assert_eq!(breaches(small(1, "done"), "--rules"), (0, String::new()));
    assert_eq!(breaches([small(1, "not_made"), small(2, "done")].concat(), "--rules").0, 0);
    assert_eq!(breaches([small(1, "done"), small(2, "done")].concat(), "--rules"), (1, "above_threshold".into()));
    assert_eq!(breaches([unapproved(1, &json!(47))], "--rules"), (1, "above_threshold".into()));
    let always = with(call(1, 2), &json!({ "approvedBy": [], "rule": { "approval": "ok" } }));
    assert_eq!(breaches([always], "--rules"), (1, "not_approved".into()));
    assert_eq!(breaches([with(call(1, 2), &json!({ "samePerson": true }))], "--rules").0, 1);
    assert_eq!(breaches([], "--rules").0, 1);
}

#[test]
fn a_call_is_read_as_at_the_feature_level_of_its_entry() {
    let older = json!({ "approval": "ok", "approval_if": { "/amount": { "above": 100, "from_text": true } } });
    for (rule, status) in [(older.clone(), 0), (with(older, &json!({ "level": 6 })), 1)] {
        let call = with(begun(1, 2, &json!({ "amount": "4.800" })), &json!({ "rule": rule, "approvedBy": [] }));
        assert_eq!(breaches([call], "--rules").0, status);
    }
}

#[test]
fn each_tier_judges_the_call_and_needs_its_own_person() {
    let tiers = json!({
        "amount": { "at": "/amount", "currency": "/currency", "minor_units": true },
        "approvals": { "finance": { "above": { "EUR": 100 } }, "director": { "above": { "EUR": 10_000 } } },
    });
    let none = json!({ "neededApprovals": [] });
    let one = json!({ "neededApprovals": ["finance"], "approvedIn": "finance" });
    let half = json!({ "neededApprovals": ["finance", "director"], "approvedIn": "finance" });
    let both = with(half.clone(), &json!({ "alsoApprovedIn": ["director"] }));
    let shared = with(both.clone(), &json!({ "same_approver": true }));
    for (units, currency, recorded, people, breach, four_eyes_status) in [
        (100, "eur", &none, &[][..], "", 1),
        (99, "KWD", &none, &[], "above_threshold", 1),
        (480, "EUR", &one, &["fin"], "", 0),
        (48_000, "EUR", &one, &["fin"], "above_threshold", 0),
        (48_000, "EUR", &half, &["fin"], "not_approved", 1),
        (48_000, "EUR", &both, &["fin"], "same_approver", 1),
        (48_000, "EUR", &both, &["fin", "dora"], "", 0),
        (48_000, "EUR", &shared, &["fin"], "", 0),
    ] {
        let call = begun(1, 2, &json!({ "amount": units * 100, "currency": currency }));
        let call = with(call, &json!({ "rule": with(tiers.clone(), recorded), "approvedBy": people }));
        assert_eq!(breaches([call.clone()], "--rules"), (i32::from(!breach.is_empty()), breach.into()), "{call}");
        assert_eq!(breaches([erased(call.clone())], "--four-eyes").0, four_eyes_status, "{call}");
    }
}

#[test]
fn the_last_line_names_what_verify_has_not_checked() {
    let restore = json!({ "at": "2027-03-09T00:00:00Z", "by": "restore", "what": "cluster_restored" });
    let erasure = json!({ "at": "2027-03-10T00:00:00Z", "by": "olga", "what": "erasure_requested", "run": "r_9" });
    let mail = with(call(3, 3), &json!({ "tool": "mail/send" }));
    let by_run_data = unapproved(1, &json!({ "path": "inputs.budget" }));
    let log = signed([by_run_data, call(2, 3), mail, restore, erasure], &march());
    let last = not_checked("verify", &[log.as_bytes()], &["--rules", "--tool", "bank/transfer"]);
    for part in ["1 call of other", "threshold of 1 call", "1 call whose rule", "1 erased run", "1 restore", "signer"] {
        assert!(last.contains(part), "{part} is not in {last}");
    }
    assert!(not_checked("verify", &[log.as_bytes()], &[]).contains("the approvals of 3 calls"));
}

#[test]
fn an_erased_call_passes_a_threshold_only_if_the_auditor_accepts_it() {
    let hidden = erased(unapproved(1, &json!(47)));
    assert_eq!(breaches([hidden.clone()], "--rules"), (1, "erased".into()));
    let last = not_checked("verify", &[signed([hidden], &march()).as_bytes()], &["--rules", "--accept-erased", "r_1"]);
    assert!(last.contains("the threshold of 1 call"), "{last}");
}

#[test]
fn a_wrong_or_converted_file_is_not_called_a_forgery() {
    let log = signed([call(1, 2)], &march());
    let utf16: Vec<_> = format!("\u{feff}{log}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (file, expected) in [
        ("\u{feff}run,tool\r\n".into(), "line 1: this is not a signed export"),
        (utf16, "line 1: the file is UTF-16"),
        (format!("{log}\n").into_bytes(), "line 3: it is empty"),
        (format!("\u{feff}{log}").into_bytes(), "byte order mark"),
    ] {
        let (status, _, err) = audit("verify", &[&file], &[]);
        assert!(status == 1 && err.contains(expected), "{expected} is not in {err}");
    }
}

#[test]
fn two_logs_contradict_each_other_only_in_the_period_that_they_share() {
    let earlier = signed([call(1, 2), call(2, 10), call(3, 20)], &march());
    let compare = |entries: Vec<Value>, since: &str| {
        let later =
            signed(entries, &json!({ "at": "2027-05-01T00:00:00Z", "since": since, "until": "2027-05-01T00:00:00Z" }));
        let (status, out, err) = audit("verify", &[later.as_bytes(), earlier.as_bytes()], &["--json"]);
        let report: Value = serde_json::from_str(&out).unwrap_or_else(|_| panic!("{err}"));
        let found = report["comparison"]["contradictions"].as_array().unwrap();
        assert_eq!(status, i32::from(!found.is_empty()));
        found.iter().map(|it| format!("{} {}", it["line"], it["text"])).collect::<Vec<_>>().join("\n")
    };
    let (april, start) = (json!({ "at": "2027-04-20T00:00:00Z" }), "2027-03-05T00:00:00Z");
    assert_eq!(
        compare(vec![call(2, 10), with(call(3, 20), &json!({ "new": 1 })), with(call(4, 1), &april)], start),
        ""
    );

    let changed = with(call(3, 20), &json!({ "arguments": { "amount": 48, "to": "X" } }));
    let found = compare(vec![call(2, 10), changed], start);
    assert!(
        found.starts_with("3 \"call_begun at 2027-03-20") && found.contains("differs in arguments from line 2"),
        "{found}"
    );
    let found = compare(vec![call(2, 10)], start);
    assert!(found.starts_with("3 ") && found.contains("lacks the whole run"), "{found}");
    let found = compare(vec![call(2, 10), call(9, 15), call(3, 20)], start);
    assert!(found.starts_with("2 ") && found.contains("r_9") && found.contains("signed after that time"), "{found}");

    let mut erased = with(call(2, 10), &json!({ "erased": true }));
    erased.as_object_mut().unwrap().remove("arguments");
    let erasure = with(json!({ "by": "olga", "what": "erasure_requested", "run": "r_3" }), &april);
    assert_eq!(compare(vec![erased.clone(), erasure], start), "");
    assert!(
        compare(vec![with(erased, &json!({ "erased": false })), call(3, 20)], start).contains("differs in arguments")
    );

    let may = signed(
        [],
        &json!({ "at": "2027-06-01T00:00:00Z", "since": "2027-05-01T00:00:00Z", "until": "2027-06-01T00:00:00Z" }),
    );
    assert!(audit("verify", &[earlier.as_bytes(), may.as_bytes()], &[]).2.contains("nothing in common"));
}
