//! `quorate process backtest`. `tests/system/docs/test` follows its guide with the sample month.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use futures_util::{StreamExt as _, stream};
use serde_json::{Value, json};

use crate::chat::{Chat, RESULT, answers, calls, converse, error, says};
use crate::fixture::{Fixture, LONG_LEASE_S, assert_contains, binary};
use crate::refunds::{ACCOUNT, CONFIG, ledger, paid, proposal, refund, shop, start};

struct Ended {
    status: i32,
    report: Value,
    errors: String,
}

fn command(fixture: &Fixture, options: &str) -> tokio::process::Command {
    fixture.write("ops.token", &fixture.cluster.cli.operator_token().unwrap());
    let mut command = tokio::process::Command::new(binary());
    command
        .current_dir(fixture.path(""))
        .env("OPENAI_API_KEY", "model-key")
        .env_remove("QUORATE_SERVER")
        .kill_on_drop(true);
    command.args(["process", "backtest", "--json"]);
    if !options.contains("--cases") {
        command.args(["--token-file=ops.token", "--server", &fixture.cluster.nodes[0].admin_url]);
    }
    command.args(options.split_whitespace());
    command
}

async fn backtest(fixture: &Fixture, options: &str) -> Ended {
    let output = command(fixture, options).output().await.unwrap();
    let (report, errors) =
        (serde_json::from_slice(&output.stdout).unwrap_or_default(), String::from_utf8(output.stderr).unwrap());
    Ended { status: output.status.code().unwrap(), report, errors }
}

#[tokio::test]
async fn reads_come_from_the_journal_and_nothing_is_paid() {
    let fixture = shop(1, LONG_LEASE_S, "0").await;
    let run = start(&fixture, "A", "<script>").await;
    let read = |order: &str| calls("shop__get_order", &json!({ "order": order }).to_string());
    let then = converse(&fixture, CONFIG, &[read("A"), proposal()]).await;
    fixture.decide(&run, "approved", "Fine.").await;
    converse(&fixture, CONFIG, &[refund("A", 48, ACCOUNT), paid()]).await;
    let (payment, view) = (ledger(&fixture), fixture.view(&run).await);
    let replay = async |options: &str, turns: &[_]| {
        let chat = Chat::scripted(turns).await;
        let ended = backtest(&fixture, &format!("order-refund {options} {CONFIG} {}", chat.options())).await;
        (ended, chat.take_requests())
    };

    let (same, now) =
        replay("--step assess --max-refused 100", &[read("A"), read("B"), refund("A", 1, "XX"), proposal()]).await;
    assert_eq!((same.status, &same.report["approved"]), (0, &json!({ "cases": 1, "changed": 0 })), "{}", same.errors);
    assert_eq!(
        (&now[0].body, now[1].last_text()),
        (&then[0].body, then[1].last_text()),
        "the model gets what it got then"
    );
    assert_contains(now[2].last_text(), "has no answer");
    assert_eq!(
        [&same.report["unansweredCalls"], &same.report["toolRefusals"], &same.report["inputTokens"]],
        [1, 1, 360]
    );
    let (_, now) = replay("--step assess --test-tool shop/*", &[read("B"), proposal()]).await;
    assert_contains(now[1].last_text(), "total");

    let turns = [refund("A", 48, ACCOUNT), refund("A", 4800, "XX"), refund("A", 48, ACCOUNT), paid()];
    let (pay, now) = replay("--step pay --test-tool shop/*", &turns).await;
    assert_eq!((pay.status, &pay.report["undecided"]["changed"]), (3, &json!(0)), "{}", pay.errors);
    assert_contains(now[2].last_text(), "may call shop/refund once");
    assert_contains(now[1].last_text(), payment[0]["payment"].as_str().unwrap());
    assert_eq!(now[3].last_text(), now[1].last_text(), "a repeat gets the first result");
    assert!(!now[0].text.contains("receipt") && !fixture.read("backtest/report.html").contains("<script"));

    // A draft without its limits would pay more, and a script gets no call either.
    fixture.write("order-refund/bindings.yaml", "{}");
    let (loose, _) =
        replay("--step pay --draft order-refund --test-tool shop/*", &[refund("A", 4800, "XX"), paid()]).await;
    assert_eq!((loose.status, &loose.report["fields"]["calls"]["undecided"]), (3, &json!(1)));
    assert_contains(&fixture.read("backtest/report.html"), "4800");
    fixture.script(&format!(
        r#"echo "$claim" >claim; "$QUORATE" call shop/refund '{{"order":"A","amount":48,"account":"{ACCOUNT}"}}' -- touch called >answer
echo '{{"output": {{"payment": "P"}}, "summary": "Paid."}}'"#
    ));
    assert_eq!(backtest(&fixture, "order-refund --step pay -- ./script").await.status, 0);
    assert_contains(&fixture.read("claim"), r#""mode":"test""#);
    assert_contains(&fixture.read("answer"), payment[0]["payment"].as_str().unwrap());
    assert_eq!((ledger(&fixture), fixture.path("called").exists(), fixture.view(&run).await), (payment, false, view));
    assert_contains(&fixture.operate(&["audit", "log"]), &format!("runs: {run}"));
}

#[tokio::test]
async fn saved_cases_keep_their_files_and_meet_the_gates_of_a_draft() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    let steps = "[{ id: scan, agent: Scan., evidence: [file] }, { id: work, agent: Add., output: { sum: number }, next: [check, done] },
  { id: check, person: initiator, approve: Right?, on_reject: work }, { id: done, finish: done }]";
    fixture.publish_steps("sum", "{ text: string }", steps);
    let run = fixture.start("sum", "x").await;
    let script = |next: &str| {
        fixture.script(&format!(
            r#"case $claim in *'"stepId":"scan"'*) echo '{{"summary": "s", "files": [{{"name": "a.txt", "text": "1.10"}}]}}'; exit; esac
echo '{{"output": {{"sum": '"$(cat "$QUORATE_INPUT_FILES/scan/a.txt")"'}}, "summary": "s", "next": "{next}", "reason": "r"}}'"#
        ));
    };
    script("check");
    for decision in ["rejected", "approved"] {
        fixture.once("-- ./script").await.unwrap();
        fixture.decide(&run, decision, "Note.").await;
    }
    assert_eq!(backtest(&fixture, "sum --step work --save cases").await.report["cases"], 2);
    assert!(!fixture.read("cases/cases.jsonl").contains("sig="));
    let same = backtest(&fixture, "sum --step work --cases cases --max-repeated 50 -- ./script").await;
    assert_eq!(
        same.report["exceeded"],
        json!(["1 of 1 rejected results would be repeated, and --max-repeated is 50 %."]),
        "{}",
        same.errors
    );

    script("done");
    let changed = backtest(&fixture, "sum --step work --cases cases -- ./script").await;
    assert_eq!(changed.report["fields"], json!({ "next": { "approved": 1, "rejected": 1, "undecided": 0 } }));
    assert_eq!(backtest(&fixture, "sum --step work --cases cases --ignore next -- ./script").await.status, 0);
    // The steps of the draft have other positions.
    std::fs::create_dir(fixture.path("sum")).unwrap();
    fixture.write(
        "sum/PROCESS.md",
        &fixture.read("process.md").replace("[{ id: scan", "[{ id: new, agent: Do. }, { id: scan"),
    );
    fixture
        .write("sum/bindings.yaml", "gates: { done: [{ needs: check, if: { steps.work.output.sum: { above: 1 } } }] }");
    let gated = backtest(&fixture, "sum --step work --cases cases --draft sum -- ./script").await;
    assert_eq!([&gated.report["gateRefusals"], &gated.report["escalated"]], [2, 2], "{}", gated.errors);

    for (options, message) in [
        ("sum --step check --save other", "choose from: scan, work"),
        ("job --step work --save other", "there is no case"),
        ("sum --step scan --cases cases -- ./script", "has the cases of the step work"),
        ("sum --step work --save sum", "has other files"),
        ("sum --step work --cases sum -- ./script", "no folder of cases"),
        ("sum --step work", "say who does the step"),
        ("sum --step work --cases cases --ignore summ -- ./script", "choose from: sum, next, calls"),
    ] {
        let refused = backtest(&fixture, options).await;
        assert!(refused.status == 1 && refused.errors.contains(message), "{options}: {}", refused.errors);
    }
    let crashed = backtest(&fixture, "sum --step work --cases cases --max-changed 100 -- false").await;
    assert_eq!((crashed.status, &crashed.report["exceeded"]), (3, &json!(["No case has a result to compare."])));
    fixture.write("cases/cases.jsonl", fixture.read("cases/cases.jsonl").lines().next().unwrap());
    let cut = backtest(&fixture, "sum --step work --cases cases -- ./script").await;
    assert_contains(&cut.errors, "has 1 case, and 2 were saved");
    fixture.write("cases/cases.jsonl", r#"{"decision": "aproved"}"#);
    let mistyped = backtest(&fixture, "sum --step work --cases cases -- ./script").await;
    assert_contains(&mistyped.errors, "cases.jsonl, line 1: field `decision`");
}

/// Writes a script that runs `before`, and then submits the output.
fn submitting(fixture: &Fixture, before: &str, output: &str) {
    fixture.script(&format!("{before}\ncat <<END\n{{\"output\": {output}, \"summary\": \"s\"}}\nEND"));
}

/// Saves the cases of one refund, in a folder for each step.
async fn saved_refund() -> Fixture {
    let fixture = shop(1, LONG_LEASE_S, "0").await;
    let run = start(&fixture, "A", "").await;
    converse(&fixture, CONFIG, &[proposal()]).await;
    fixture.decide(&run, "approved", "Fine.").await;
    converse(&fixture, CONFIG, &[refund("A", 48, ACCOUNT), paid()]).await;
    for step in ["assess", "pay"] {
        assert_eq!(backtest(&fixture, &format!("order-refund --step {step} --save {step}")).await.status, 0);
    }
    fixture
}

/// The script can count its starts in the file `starts`.
async fn with_script(fixture: &Fixture, step: &str, options: &str) -> Value {
    fixture.write("starts", "");
    let ended = backtest(fixture, &format!("order-refund --step {step} --cases {step} {options} -- ./script")).await;
    assert_eq!(ended.status, if ended.report["passed"] == true { 0 } else { 3 }, "{}", ended.errors);
    ended.report
}

const AGENTS: &str = "access: { agents: { '*': [agent:worker] } }";
const IS_FIRST: &str = "{ ! test -s starts && echo >starts; }";

#[tokio::test]
async fn a_refused_or_omitted_payment_fails_in_any_repeat() {
    let fixture = saved_refund().await;
    let rule = "{ calls: 1, required: true, approval: finance_ok, arguments: { amount: steps.assess.output.amount }, free: [order, account] }";
    fixture.write(
        "order-refund/bindings.yaml",
        &format!("gates: {{ pay: [{{ needs: finance_ok }}] }}\ntools: {{ pay: {{ shop/refund: {rule} }} }}\n{AGENTS}"),
    );
    let pay = format!(
        r#"pay() {{ "$QUORATE" call shop/refund '{{"order":"'${{2:-A}}'","amount":'$1',"account":"{ACCOUNT}"}}' -- true >&2; }}"#
    );
    for (calls, refusal) in [
        ("pay 48".to_owned(), None),
        (format!("pay 48; {IS_FIRST} && echo '{{}}' && exit"), None),
        (format!("pay 48; {IS_FIRST} && exit 1"), None),
        ("pay 4800; pay 48".to_owned(), Some("amount must be 48")),
        (format!("{IS_FIRST} || pay 4800; pay 48"), Some("amount must be 48")),
        ("pay 48; pay 48".to_owned(), Some("may call shop/refund once")),
        (format!("{IS_FIRST} && pay 48 && exit 1; pay 48 B"), Some("only in free arguments")),
        (format!("{IS_FIRST} || pay 48"), Some("requires a successful call")),
    ] {
        submitting(&fixture, &format!("{pay}\n{calls}"), r#"{"payment": "P"}"#);
        let report = with_script(&fixture, "pay", "--draft order-refund --repeat 2").await;
        let exceeded = refusal.map(|_| "1 of 1 cases have a refusal, and --max-refused is 0 %.");
        assert_eq!(report["exceeded"], json!(exceeded.as_slice()), "{calls}: {report}");
        assert_contains(&fixture.read("backtest/report.html"), refusal.unwrap_or("Passed"));
    }
}

#[tokio::test]
async fn the_worst_repeat_counts() {
    let fixture = saved_refund().await;
    let output = format!(r#"{{"amount": $amount, "account": "{ACCOUNT}"}}"#);
    submitting(&fixture, &format!("{IS_FIRST} && amount=48 || amount=1000000"), &output);
    let report = with_script(&fixture, "assess", "--repeat 5").await;
    assert_eq!(report["exceeded"], json!(["1 of 1 approved results would change, and --max-changed is 0 %."]));
    assert_eq!(report["examples"][0]["field"]["now"], "1000000");

    submitting(&fixture, &format!("{IS_FIRST} && amount=1 || exit 1"), &output);
    let report = with_script(&fixture, "assess", "--repeat 2 --max-changed 100 --max-escalated 0").await;
    assert_eq!(report["exceeded"], json!(["1 of 1 cases would be escalated, and --max-escalated is 0 %."]));

    fixture.write("assess/cases.jsonl", &fixture.read("assess/cases.jsonl").replace(r#""approved""#, r#""rejected""#));
    submitting(&fixture, &format!("{IS_FIRST} && amount=1 || amount=48"), &output);
    let report = with_script(&fixture, "assess", "--repeat 2 --max-repeated 0").await;
    assert_eq!(report["exceeded"], json!(["1 of 1 rejected results would be repeated, and --max-repeated is 0 %."]));
}

#[tokio::test]
async fn it_says_what_it_did_not_test_and_fails_if_it_compared_nothing() {
    let fixture = saved_refund().await;
    submitting(&fixture, "", &format!(r#"{{"amount": 48, "account": "{ACCOUNT}"}}"#));
    let unused = "order-refund/bindings.yaml; to use it, name its folder in --draft";
    for (file, old, new, draft, not_tested) in [
        ("PROCESS.md", "Look up", "Find", "", None),
        ("PROCESS.md", "Look up", "Find", "/PROCESS.md", None),
        ("PROCESS.md", "Refund the approved", "Refund any", "", Some("the draft's changes to the step pay")),
        ("PROCESS.md", "id: assess", "id: assess\n    due: 1h", "", Some("the draft's changes to assess.due")),
        ("bindings.yaml", "calls: 1", "calls: 2", "", Some("the changes to tools.pay in bindings.yaml")),
        ("bindings.yaml", "calls: 1", "calls: 2", "/PROCESS.md", Some(unused)),
        ("bindings.yaml", "calls: 1", "calls: [", "/PROCESS.md", Some(unused)),
    ] {
        let path = format!("order-refund/{file}");
        let original = fixture.read(&path);
        fixture.write(&path, &original.replace(old, new));
        let report = with_script(&fixture, "assess", &format!("--draft order-refund{draft}")).await;
        assert_eq!(report["notTested"], json!(not_tested.as_slice()), "{new}");
        fixture.write(&path, &original);
    }
    let report = with_script(&fixture, "assess", "--ignore amount --ignore account").await;
    assert_eq!(report["exceeded"], json!(["No case has a result to compare."]));

    fixture.write("assess/cases.jsonl", &fixture.read("assess/cases.jsonl").replace(r#""approved""#, r#""rejected""#));
    assert_eq!(with_script(&fixture, "assess", "").await["passed"], false);
    let page = fixture.read("backtest/report.html");
    assert_contains(page.split("<p").nth(1).unwrap(), "Not tested: approved results, since no case has one.");
}

/// Runs whose step `work` has the result of [`RESULT`].
async fn past_runs(fixture: &Fixture, count: usize) -> Chat {
    stream::iter(0..count)
        .for_each_concurrent(8, async |number| drop(fixture.start("job", &format!("case {number}")).await))
        .await;
    let chat = Chat::start((404, json!("")), |_| says(RESULT)).await;
    fixture.once(&chat.options()).await.unwrap();
    chat.take_requests();
    chat
}

#[tokio::test]
async fn it_continues_after_its_budget_and_a_broken_model() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    past_runs(&fixture, 25).await;
    let is_broken = Arc::new(AtomicBool::new(false));
    let (broken, is_odd) = (is_broken.clone(), AtomicBool::new(false));
    let chat = Chat::start((200, json!({ "data": [{ "id": "m" }] })), move |request| {
        if broken.load(Ordering::Relaxed) {
            return error(401, "invalid_api_key", "Wrong key.");
        }
        let wavers = request.text.contains("case 9") && is_odd.fetch_not(Ordering::Relaxed);
        if wavers { answers(&json!({ "output": { "text": "other" }, "summary": "s" })) } else { says(RESULT) }
    })
    .await;
    let options = format!("job --step work --last 22 --repeat 2 --concurrency 1 {}", chat.options());
    let first = backtest(&fixture, &format!("{options} --budget 1000")).await;
    assert_eq!((first.status, &first.report["done"], &first.report["passed"]), (1, &json!(5), &json!(false)));
    assert_contains(&first.errors, "raise --budget");
    is_broken.store(true, Ordering::Relaxed);
    assert_contains(&backtest(&fixture, &options).await.errors, "refuses the key");
    is_broken.store(false, Ordering::Relaxed);
    // As after a kill.
    fixture.write("backtest/results.jsonl", &(fixture.read("backtest/results.jsonl") + "{\"runId"));
    chat.take_requests();
    let last = backtest(&fixture, &options).await;
    assert_eq!((last.status, chat.take_requests().len()), (3, 2 * 17), "{}", last.errors);
    assert_eq!([&last.report["done"], &last.report["unstable"], &last.report["outputTokens"]], [22, 1, 440]);
    backtest(&fixture, &options).await;
    assert_eq!(chat.take_requests().len(), 2 * 22, "a finished backtest starts again");
}

#[tokio::test]
#[ignore = "needs llama.cpp: make check NAME=worker-model"]
async fn a_real_model_does_a_backtest() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    let output = json!({ "mood": { "type": "string", "one_of": ["happy", "angry"] } });
    fixture.publish("mood", &json!({ "agent": "Say whether the customer is happy or angry.", "output": output }));
    let model = format!(
        "--model=small --base-url={} --model-param=temperature=0 --model-param=max_tokens=200",
        std::env::var("MODEL_URL").unwrap()
    );
    for text in ["I am so happy with this product!", "This is broken, and I am angry."] {
        let run = fixture.start("mood", text).await;
        fixture.once(&model).await.unwrap();
        fixture.accepted(&run).await;
        fixture.decide(&run, "approved", "Fine.").await;
    }
    let ended =
        backtest(&fixture, &format!("mood --step work --concurrency 1 --max-changed 100 --max-escalated 0 {model}"))
            .await;
    println!("{}", ended.report);
    assert_eq!((ended.status, &ended.report["approved"]["cases"]), (0, &json!(2)), "{}", ended.errors);
}

/// The time includes the export, the report, and the stand-in for the model.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "a benchmark: make bench NAME=backtest"]
async fn speed_and_memory() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    let chat = past_runs(&fixture, 1000).await;
    let measure = async |options: &str, cases: u32| {
        let (mut command, start) = (
            command(&fixture, &format!("job --step work --concurrency 1 {options} {}", chat.options())),
            Instant::now(),
        );
        let mut child =
            command.stdout(std::process::Stdio::null()).stderr(std::process::Stdio::null()).spawn().unwrap();
        let (status, mut kib) = (format!("/proc/{}/status", child.id().unwrap()), 0);
        while child.try_wait().unwrap().is_none() {
            let text = std::fs::read_to_string(&status).unwrap_or_default();
            kib = kib.max(
                text.lines()
                    .find_map(|line| line.strip_prefix("RssAnon:")?.trim_end_matches("kB").trim().parse().ok())
                    .unwrap_or(0),
            );
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
        }
        let each = start.elapsed() / cases;
        assert_eq!(chat.take_requests().len(), cases as usize);
        println!("{cases} cases ({options}): {each:.1?} each, at most {kib} KiB of own memory");
        (each, kib)
    };
    let [few, all] = [measure("--last 100", 100).await, measure("--last 1000", 1000).await];
    fixture.write("backtest/cases/cases.jsonl", &fixture.read("backtest/cases/cases.jsonl").repeat(10));
    fixture.write("backtest/cases/index.json", &fixture.read("backtest/cases/index.json").replace(":1000", ":10000"));
    let most: (_, u64) = measure("--cases backtest/cases", 10_000).await;
    assert!(all.0.as_millis() < 20 && most.1 < few.1 * 5 / 4);
}

#[tokio::test]
async fn proposed_actions_are_compared_and_a_making_step_is_refused() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    let steps = "[{ id: work, agent: Propose. }, { id: check, person: initiator, approve: Right?, on_reject: work },
  { id: pay, agent: Pay. }, { id: done, finish: done }]";
    fixture.publish_steps("payout", "{ text: string }", steps);
    fixture.write(
        "rules.yaml",
        &format!("actions: {{ bank/pay: {{ require: {{ /amount: {{ at_most: 100 }} }} }} }}\n{AGENTS}"),
    );
    fixture.operate(&["process", "bindings", "payout", "--yes", "--set", fixture.path("rules.yaml").to_str().unwrap()]);
    let proposing = |amounts: &[u32]| {
        let calls = amounts
            .iter()
            .map(|n| format!(r#""$QUORATE" call bank/pay '{{"amount":{n}}}' -- touch called >/dev/null"#));
        submitting(&fixture, &calls.collect::<Vec<_>>().join("\n"), "{}");
    };
    let run = fixture.start("payout", "x").await;
    proposing(&[48]);
    fixture.once("-- ./script").await.unwrap();
    fixture.decide(&run, "approved", "Fine.").await;
    assert_eq!(backtest(&fixture, "payout --step work --save cases").await.report["cases"], 1);
    let again = "payout --step work --cases cases -- ./script";
    let same = backtest(&fixture, again).await;
    assert_eq!((same.status, &same.report["approved"]), (0, &json!({ "cases": 1, "changed": 0 })), "{}", same.errors);

    let mistaken = r#"pay() { "$QUORATE" call bank/pay "{\"amount\":$1}" >/dev/null; }; pay 99; "$QUORATE" actions withdraw 1; pay 48"#;
    submitting(&fixture, mistaken, "{}");
    assert_eq!(backtest(&fixture, again).await.report["approved"], json!({ "cases": 1, "changed": 0 }));

    proposing(&[84]);
    let changed = backtest(&fixture, again).await;
    let field = &changed.report["examples"][0]["field"];
    assert_eq!(
        [&field["name"], &field["before"], &field["now"]],
        ["actions", r#"bank/pay {"amount":48}"#, r#"bank/pay {"amount":84}"#]
    );
    assert_eq!(changed.status, 3);
    assert_eq!(backtest(&fixture, &again.replace("-- ", "--ignore actions -- ")).await.report["fields"], json!({}));
    for amounts in [&[60, 60][..], &[]] {
        proposing(amounts);
        assert_eq!(backtest(&fixture, again).await.report["toolRefusals"], 1, "{amounts:?}");
    }
    assert!(!fixture.path("called").exists());

    fixture.write("cases/index.json", &fixture.read("cases/index.json").replace(r#""work""#, r#""pay""#));
    let executing = backtest(&fixture, "payout --step pay --cases cases -- ./script").await;
    assert_contains(
        &executing.errors,
        "only executes the actions that were proposed, so there is nothing to compare; test --step work",
    );
}
