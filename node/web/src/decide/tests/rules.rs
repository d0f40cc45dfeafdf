//! An owner changes rules with forms, and others hand drafts to her.

use super::people::{EXPENSES, assert_has, expenses};
use super::*;

const RULES: &str = "/processes/spesen/rules";
const OWNED: &str = "access: { owners: [kim@example.com] }\n";

/// The answer to the first step of a form, and a function that saves it.
fn propose<'a>(site: &'a Site, fields: &'a [(&str, &str)]) -> (String, impl Fn() -> site::Answer + 'a) {
    let page = site.page(&caller("kim"), RULES);
    let [request, revision] = ["request", "revision"].map(|name| Site::control(&page, name));
    let send = move |more: &[(&str, &str)]| {
        site.post(&caller("kim"), RULES, &[fields, &[("request", &request), ("revision", &revision)], more].concat())
    };
    (send(&[]).html(), move || send(&[("save", "yes")]))
}

fn file(site: &Site) -> String {
    Site::control(&site.page(&caller("olga"), "/processes/spesen/bindings"), "text").replace("\r\n", "\n")
}

#[test]
fn each_form_says_its_change_before_it_writes_the_bindings() {
    let site = expenses(OWNED);
    let gate = [
        ("edit", "gate"),
        ("step", "zahlung"),
        ("needs", "freigabe"),
        ("path", "inputs.betrag"),
        ("relation", "above"),
        ("limit", "100,50"),
    ];
    let schedule = [
        ("edit", "schedule"),
        ("days", "month L"),
        ("time", "06:30"),
        ("zone", "Asia/Tokyo"),
        ("field.zweck", "家賃"),
        ("field.betrag", "900"),
    ];
    let rights = [
        ("edit", "rights"),
        ("owners", "kim@example.com"),
        ("starters", "g_staff\r\nMira@example.com"),
        ("withdraw_at", "freigabe"),
    ];
    for (form, sentence, yaml) in [
        (
            &gate[..],
            "支払い needs Prüfung der Belege if Erstatteter Betrag is above €100.50.",
            "inputs.betrag: { above: 100.5",
        ),
        (
            &[("edit", "approvals"), ("requester", "freigabe")],
            "The requester cannot decide Prüfung der Belege.",
            "requester: true",
        ),
        (&schedule, "(Asia/Tokyo). Zweck: 家賃; Erstatteter Betrag: €900.00.", "30 6 L * *"),
        (&rights, "Runs are started by the group g_staff and mira@example.com.", "withdraw_at: [freigabe]"),
    ] {
        let (preview, save) = propose(&site, form);
        assert_has(&preview, &["Not saved yet", sentence]);
        assert!(!file(&site).contains(yaml));
        assert_eq!(save().status, StatusCode::SEE_OTHER);
        assert_has(&file(&site), &[yaml, "Reisekosten-Abrechnung"]);
        assert_has(&site.page(&caller("kim"), RULES), &[sentence]);
    }
    assert!(!site.page(&caller("kim"), RULES).contains("L * *"));
    let (preview, save) = propose(&site, &[("edit", "remove_gate"), ("remove_rule", "zahlung 0")]);
    assert_has(&preview, &["No longer:", "The rules get weaker.", "the need for freigabe is removed"]);
    site.bind("spesen", &format!("{}one_by_one: [freigabe]\n", file(&site)));
    assert_has(&save().html(), &["have changed since you read them"]);
    assert_has(&file(&site), &["gates:"]);
}

#[test]
fn the_form_of_a_gate_repairs_or_questions_a_pasted_value() {
    let site = expenses(&format!("{OWNED}key: zweck\n"));
    for (path, relation, limit, answer) in [
        ("inputs.zweck", "equals", "payroll ", "if Zweck is payroll."),
        ("inputs.zweck", "equals", "RU, BY", "For several values, choose “one of”"),
        ("inputs.zweck", "one_of", "RU,BY", "if Zweck is one of RU, BY."),
        ("inputs.betrag", "above", "1.000,00\u{a0}€", "000.00."),
        ("inputs.金額", "exists", "no", "if 金額 has no value."),
    ] {
        let gate = [("edit", "gate"), ("step", "zahlung"), ("needs", "freigabe")];
        let form = [gate, [("path", path), ("relation", relation), ("limit", limit)]].concat();
        assert_has(&propose(&site, &form).0, &[answer, "Only one run is open for each Zweck."]);
    }
}

#[test]
fn a_wrong_answer_is_explained_and_kept() {
    let site = expenses(OWNED);
    let gate = |step, limit| {
        vec![
            ("edit", "gate"),
            ("step", step),
            ("needs", "freigabe"),
            ("path", "inputs.betrag"),
            ("relation", "above"),
            ("limit", limit),
        ]
    };
    for (form, parts) in [
        (gate("zahlung", "1.000"), ["“1.000” is not clear", "value=\"1.000\""]),
        (gate("freigabe", "5"), ["An approval cannot need itself", "value=\"5\""]),
        (
            gate("zahlung", "x")
                .into_iter()
                .map(|pair| if pair.0 == "path" { ("path", "inputs.zweck") } else { pair })
                .collect(),
            ["Zweck is no number", "value=\"x\""],
        ),
        (
            vec![("edit", "rights"), ("owners", "kim@example.com, a@b.c")],
            ["Write one on each line", "kim@example.com, a@b.c</textarea>"],
        ),
        (
            vec![("edit", "schedule"), ("days", "week MON"), ("time", "06:00"), ("zone", "Mars")],
            ["Zone: is no known time zone", "value=\"Mars\""],
        ),
    ] {
        assert_has(&propose(&site, &form).0, &parts);
    }
    assert_eq!(site.post(&caller("mira"), RULES, &[("edit", "rights")]).status, StatusCode::FORBIDDEN);
}

#[test]
fn a_draft_is_handed_to_the_owner_without_replacing_hers() {
    let (site, kim, mira) = (expenses(OWNED), caller("kim"), caller("mira"));
    let hand_over = |source: &str| site.post(&mira, "/editor", &[("do", "hand_over"), ("text", source)]).html();
    assert_has(&hand_over("no process"), &["Fix all issues"]);
    let source = EXPENSES.replace("Zahle es.", "Zahle es sofort.");
    for _ in 0..2 {
        assert_has(&hand_over(&source), &["It is handed over"]);
    }
    let notices = site.notices();
    assert_eq!(
        notices
            .iter()
            .filter(|notice| notice.kind == "draft_suggested")
            .map(|notice| &*notice.people[0])
            .collect::<Vec<_>>(),
        ["kim@example.com"]
    );
    assert!(!site.page(&kim, "/drafts/spesen").contains("sofort"));

    let address = "/editor?suggestion=spesen&by=mira";
    assert_has(&site.page(&kim, "/processes"), &["Handed to you", address]);
    assert_eq!(site.get(&caller("fin"), address).status, StatusCode::FORBIDDEN);
    let editor = site.page(&kim, address);
    let [origin, text] = ["origin", "text"].map(|name| Site::control(&editor, name));
    assert_eq!(
        site.post(&kim, "/editor", &[("do", "publish"), ("origin", &origin), ("text", &text)]).location(),
        "/drafts/spesen"
    );
    assert!(
        site.page(&kim, "/drafts/spesen").contains("sofort")
            && !site.page(&kim, "/processes").contains("Handed to you")
    );
    let refused = (0..9).find(|number| {
        hand_over(&source.replace("name: spesen", &format!("name: s{number}"))).contains("At most 5 drafts")
    });
    assert_eq!(refused, Some(5));
}

/// With a threshold of 100 euros, in cents.
fn payout(more: &str) -> Site {
    let site = Site::new(None);
    site.server.publish(&payout_source());
    let rule = "success: { text: { not_equals: declined } }, \
        approval_if: { /cents: { above: 10000 } }, show: { /cents: { title: Payout, currency: EUR, minor_units: true } }";
    site.bind("spesen", &format!("{OWNED}{more}actions: {{ bank/pay: {{ {rule} }} }}"));
    site
}

fn payout_source() -> String {
    EXPENSES.replace("steps:\n", "steps:\n  - { id: prepare, agent: Prepare it., next: [freigabe, zahlung] }\n")
}

#[test]
fn an_owner_changes_the_threshold_of_an_action_in_its_currency() {
    let form = |amount| {
        [("edit", "threshold"), ("threshold", "zahlung approvals.freigabe above bank/pay /cents"), ("amount", amount)]
    };
    let site = payout("");
    let page = site.page(&caller("kim"), RULES);
    assert_has(&page, &["They need Freigabe if the total Payout is above €100.00.", form("")[1].1]);
    assert_eq!(site.post(&caller("mira"), RULES, &form("250")).status, StatusCode::FORBIDDEN);
    assert_has(&propose(&site, &form("0,0010")).0, &["Not saved", "too many decimals"]);
    for (typed, shown, stored, is_weaker) in [("50,50 €", "€50.50", "5050", false), ("250", "€250.00", "25000", true)]
    {
        let fields = form(typed);
        let (preview, save) = propose(&site, &fields);
        assert_has(&preview, &["Not saved yet", &format!("is above {shown}.")]);
        assert_eq!(preview.contains("more calls need no approval"), is_weaker);
        assert_eq!(preview.contains("can block open runs"), !is_weaker);
        assert_has(&preview, &["may still have the old number"]);
        assert_eq!(save().status, StatusCode::SEE_OTHER);
        assert_has(&file(&site), &[&format!("above: {stored}\n")]);
    }
    let (protected, higher) = (payout("protected: true\n"), form("250"));
    let (preview, save) = propose(&protected, &higher);
    assert_has(&preview, &["A second owner or operator has to confirm this."]);
    assert_has(&save().html(), &["Your change waits for a second person"]);
    assert_has(&file(&protected), &["above: 10000\n"]);
    assert_has(&protected.page(&caller("olga"), "/audit?q=only+proposes"), &["proposed new bindings for"]);
    for (who, is_asked) in [("olga", true), ("kim", false), ("mira", false)] {
        assert_eq!(protected.page(&caller(who), "/").contains("Changes that need a second person"), is_asked, "{who}");
    }
}

#[test]
fn an_owner_changes_tiers_and_limits_as_ordinary_money() {
    let site = Site::new(None);
    site.server.publish(&payout_source());
    let rule = "success: { text: { not_equals: declined } }, \
        amount: { at: /cents, currency: /in, minor_units: true }, approvals: { freigabe: { above: { EUR: 100 } } }, \
        limits: { month: { at_most: { EUR: 900 }, per: month, zone: Europe/Berlin } }";
    site.bind("spesen", &format!("{OWNED}actions: {{ bank/pay: {{ {rule} }} }}"));
    for (key, typed) in [("zahlung approvals.freigabe above bank/pay /cents EUR", "250"), ("limits month EUR", "800")] {
        assert_has(&site.page(&caller("kim"), RULES), &[key]);
        let fields = [("edit", "threshold"), ("threshold", key), ("amount", typed)];
        let (preview, save) = propose(&site, &fields);
        assert_has(&preview, &["Not saved yet", &format!("€{typed}.00")]);
        assert_eq!(save().status, StatusCode::SEE_OTHER);
        assert_has(&file(&site), &[&format!("EUR: {typed}\n")]);
    }
}

#[test]
fn limits_are_in_the_language_of_the_browser() {
    let site = Site::new(None);
    site.server.publish(&payout_source());
    let rule = "success: { text: { not_equals: declined } }, show: { /sum: { currency: EUR } }, approval_if: { /sum: { above: 100 } }, \
        limits: { daily: { sum: /sum, at_most: 2000, per: 1d } }";
    site.bind("spesen", &format!("{OWNED}actions: {{ bank/pay: {{ {rule} }} }}"));
    assert_has(&site.page_in(&caller("kim"), "de", "/processes/spesen"), &["of 2.000,00"]);
    assert_has(&site.page(&caller("kim"), RULES), &["Change a threshold", "The limit “daily” allows"]);
}

#[test]
fn pages_use_the_titles_of_people_outcomes_and_paused_processes() {
    let (site, kim) = (Site::new(None), caller("kim"));
    site.server.publish(
        "---\nname: pay\ndescription: d\ninputs: { boss: person }\nsteps:\n  \
         - { id: check, agent: Check it., next: [ask, sign, done] }\n  \
         - { id: ask, approve: Fine?, person: inputs.boss }\n  \
         - { id: sign, approve: Sure?, person: finance-approver }\n  \
         - { id: done, finish: paid }\n---\n",
    );
    let titles =
        "process: Zahlung, steps: { done: Bezahlt }, roles: { finance-approver: Kasse }, fields: { boss: Chefin }";
    site.bind("pay", &format!("{OWNED}titles: {{ {titles} }}"));
    let page = site.page(&kim, "/processes/pay");
    assert_has(
        &page,
        &["The person named in the field “Chefin”", "the run ends as Bezahlt", ">Chefin</text>", ">Kasse</text>"],
    );

    let [ended, open] = ["a", "b"].map(|boss| {
        site.server.advance(1);
        site.start("pay", &format!(r#"{{"boss":"{boss}@example.com"}}"#))
    });
    site.work(&ended, "check", "submit", r#""summary":"s","output":{},"next":"done","reason":"r""#);
    assert_has(&site.page(&kim, &format!("/runs/{ended}")), &["<strong>Bezahlt</strong>"]);
    assert_has(&site.page(&kim, "/runs?outcome=Bezahlt"), &["</span> Bezahlt", &ended]);

    let page = site.page(&kim, "/writes");
    assert_has(&page, &[r#"<option value="pay">Zahlung</option>"#]);
    let request = Site::control(&page, "request");
    let form = [("request", &*request), ("scope", "process"), ("name", "pay"), ("reason", "Fraud")];
    let notice = "The writes of the process Zahlung are paused.";
    assert_has(&site.post(&kim, "/writes", &form).html(), &[notice, ">Zahlung</a></h3>"]);
    assert_has(&site.page(&kim, &format!("/runs/{open}")), &[notice]);
}

#[test]
fn the_editor_rehearses_the_actions_of_the_published_process() {
    let (site, source) = (payout(""), payout_source());
    let mut page = site.post(&caller("mira"), "/editor", &[("text", &source), ("do", "check")]).html();
    let mut play = |fields: &[(&str, &str)]| {
        let kept = ["moves", "played", "turn"].map(|name| (name, Site::control(&page, name)));
        let kept: Vec<_> = kept.iter().map(|(name, value)| (*name, value.as_str())).collect();
        page = site.post(&caller("mira"), "/editor", &[fields, &kept, &[("text", &source)]].concat()).html();
        page.clone()
    };
    let started = play(&[("do", "start"), ("field.zweck", "Taxi"), ("field.betrag", "1")]);
    assert_has(&started, &["Calls of bank/pay", "Needs Freigabe"]);
    let work = |calls, next| [("do", "submit"), ("summary", "s"), ("reason", "r"), ("calls-0", calls), ("next", next)];
    assert_has(&play(&work("48", "zahlung")), &["bank/pay: expected JSON"]);
    let calls = r#"[{"cents": 6000, "to": "<b>"}, {"cents": 6000}]"#;
    assert_has(&play(&work(calls, "zahlung")), &["zahlung needs the approval freigabe"]);
    let approval = play(&work(calls, "freigabe"));
    assert_has(&approval, &["Approving does this:", "€120.00", "to: “<b>”"]);
    assert!(!approval.contains("<b>"));
}
