//! What a script gets from `quorate call`.

use std::os::unix::fs::PermissionsExt;

use crate::bank::{outcomes, paying_script, payments, publish_with_rule, recorded_calls, settle};
use crate::chat::assert_not_escalated;
use crate::fixture::{DONE, Fixture, LONG_LEASE_S, assert_contains};

const SCRIPT: &str = "-- ./script";

/// Returns the run.
async fn work(fixture: &Fixture, process: &str, order: &str, lines: &str) -> String {
    paying_script(fixture, &format!("{lines}\n{DONE}"));
    let run = fixture.start(process, order).await;
    fixture.once(SCRIPT).await.unwrap();
    run
}

#[tokio::test]
async fn a_later_try_gets_each_recorded_output_and_status() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    let lines = r#"{ pay; pay; (more=', "n": 3'; with sh -c 'echo >>declined; echo No; exit 3'); echo $?; } >>outputs
first && exec echo '{"summary": "No output."}'"#;
    let run = work(&fixture, "job", "A", lines).await;
    fixture.accepted(&run).await;
    assert_eq!(outcomes(&fixture, &run), "done done failed");
    let calls = recorded_calls(&fixture, &run);
    assert_ne!(calls[0].key, calls[1].key);
    assert_eq!(fixture.read("outputs"), format!("{}{}No\n3\n", calls[0].result, calls[1].result).repeat(2));
    assert_eq!((payments(&fixture, "A").len(), fixture.count("declined", "\n")), (2, 1));
}

#[tokio::test]
async fn a_person_gets_the_reason_of_a_failed_call_unless_a_retry_is_safe() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    let lines = "if first; then with sh -c 'echo IBAN closed >&2; exit 3'; else with true; fi || exit";
    let note = fixture.escalated(&work(&fixture, "job", "A", lines).await).await;
    assert_contains(&note, "IBAN closed");
    assert_contains(&note, "settle-call");
    publish_with_rule(&fixture, "safe", "{ repeatable: true }");
    fixture.accepted(&work(&fixture, "safe", "B", lines).await).await;
}

#[tokio::test]
async fn only_a_person_asks_for_a_second_effect() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    publish_with_rule(&fixture, "bound", "{ calls: 2 }\nsecond_person: false");
    let run = work(&fixture, "bound", "A", r#"pay; exec echo '{"escalate": "Look."}'"#).await;
    fixture.decide(&run, "returned", "Again.").await;
    fixture.once(SCRIPT).await.unwrap();
    assert_eq!(payments(&fixture, "A").len(), 1);
    settle(&fixture, &run, "work", 1, "again").await;
    fixture.once(SCRIPT).await.unwrap();
    assert_eq!(payments(&fixture, "A").len(), 2);
}

#[tokio::test]
async fn the_output_of_a_call_is_no_part_of_the_result() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    for (lines, text) in [
        (r"with echo '{}'; x=$(with echo P); with printf '\377'", "ok"),
        (&format!("with echo P; {DONE}; with echo Q; exit"), "ok"),
        (&format!("with {DONE}; exit"), "ok"),
        (r#"exec echo "{\"output\": {\"text\": \"$(with printf '{')\"}, \"summary\": \"Done.\"}""#, "{"),
    ] {
        let run = work(&fixture, "job", "A", lines).await;
        assert_eq!(fixture.accepted(&run).await["output"]["text"], text, "{lines}");
    }
}

#[tokio::test]
async fn a_cut_output_is_never_handed_over() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    publish_with_rule(&fixture, "secret", "{ hash_only: true }");
    for (process, order, program, bytes) in [
        ("job", "large", "head -c 600000 /dev/zero", "600000\n"),
        ("job", "binary", r"printf '\377'", "1\n"),
        ("secret", "secret", "echo P", "2\n"),
    ] {
        let run = work(&fixture, process, order, &format!("with {program} | wc -c >>$order.bytes; exit 1")).await;
        assert_contains(&fixture.escalated(&run).await, "the journal does not have the whole output");
        assert_eq!(fixture.read(&format!("{order}.bytes")), bytes);
        assert_eq!(outcomes(&fixture, &run), "done");
    }
    let run = work(&fixture, "secret", "A", "pay >/dev/null || exit; first && exit 1").await;
    fixture.accepted(&run).await;
    assert_eq!(payments(&fixture, "A").len(), 1);
}

#[tokio::test]
async fn the_status_and_the_rule_of_success_decide_the_outcome() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    publish_with_rule(&fixture, "bound", "{ success: { /paid: { equals: true } } }");
    fixture.write("broken", "#!/no/such/shell\n");
    std::fs::set_permissions(fixture.path("broken"), PermissionsExt::from_mode(0o755)).unwrap();
    for (program, outcome, status) in [
        (r#"printf '{"note": "%100000s", "paid": true}' x"#, "done", "0\n"),
        (r#"echo '{"paid": false}'"#, "failed", "1\n"),
        ("sh -c 'exit 69'", "failed", "69\n"),
        ("echo Maintenance", "unknown", ""),
        ("timeout 0.01 sleep 60", "unknown", ""),
        ("sh -c 'exit 137'", "unknown", ""),
        ("sh -c 'exit 111'", "not_made", ""),
        ("./absent", "not_made", ""),
        ("./broken", "not_made", ""),
    ] {
        let run = work(&fixture, "bound", "A", &format!(": >status; with {program}; echo $? >status")).await;
        assert_eq!([outcomes(&fixture, &run), fixture.read("status")], [outcome, status], "{program}");
        if outcome == "not_made" {
            assert_not_escalated(&fixture, &run).await;
        }
    }
}

#[tokio::test]
async fn a_program_gets_each_digit_and_the_key_in_its_argument() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    publish_with_rule(&fixture, "bound", "{ key_argument: /once }");
    let run =
        work(&fixture, "bound", "A", r#"more=', "once": 1, "amount": 1.234567890123456789'; with cat >input"#).await;
    let key = &recorded_calls(&fixture, &run)[0].key;
    assert_eq!(fixture.read("input").trim(), format!(r#"{{"order":"A","amount":1.234567890123456789,"once":{key}}}"#));
}

#[tokio::test]
async fn a_test_run_calls_only_tools_that_are_named_for_tests() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    paying_script(&fixture, &format!("pay; echo $? >status; {DONE}"));
    for (option, status, paid) in [("", "77\n", 0), ("--test-tool=crm/*", "77\n", 0), ("--test-tool=shop/*", "0\n", 1)]
    {
        let run = fixture.start_in("test", "job", "A").await;
        fixture.once(&format!("--mode=test {option} {SCRIPT}")).await.unwrap();
        fixture.accepted(&run).await;
        assert_eq!((fixture.read("status").as_str(), payments(&fixture, "A").len()), (status, paid), "{option}");
    }
    fixture.write("sample.json", r#"{"data":{"inputs":{"text":"A"}},"step":{"output":{"text":"string"}}}"#);
    assert_contains(&fixture.once(&format!("--sample=sample.json {SCRIPT}")).await.unwrap(), "--test-tool shop/refund");
    assert_eq!(payments(&fixture, "A").len(), 1);
}
