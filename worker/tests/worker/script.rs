use serde_json::{Value, json};
use tempfile::TempDir;

use crate::fixture::{DONE, Fixture, LONG_LEASE_S, assert_contains, binary, download};

#[tokio::test]
async fn a_script_corrects_its_result_and_gets_a_new_key_only_for_rework() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    fixture.script(
        r#"printf '%s\n' "$claim" >>claims; env >environment; echo "$QUORATE_FILES" >folder
        echo found >"$QUORATE_FILES/report.txt"
        case $claim in
          *'"try":1'*) echo '{"output": {"text": 5}, "summary": "Wrong."}' ;;
          *) echo '{"output": {"text": "\"12345678901234567890123"}, "summary": "Right.", "next": null,
                    "files": ["report.txt", {"name": "a.md", "text": "inline"}], "links": ["DOC-1"]}' ;;
        esac"#,
    );
    let text = "$(touch injected) `touch injected` \"ü\"\n";
    let run = fixture.start_in("test", "job", text).await;
    fixture.once("--mode=test -- sh script").await.unwrap();
    let evidence = fixture.accepted(&run).await["evidence"].take();
    assert_eq!(download(evidence[0]["url"].as_str().unwrap()).await, "found\n");
    assert_eq!(download(evidence[1]["url"].as_str().unwrap()).await, "inline");
    assert_eq!(evidence[2], json!({ "kind": "link", "ref": "DOC-1" }));
    fixture.decide(&run, "rejected", "Again.").await;
    fixture.once("--mode=test -- ./script").await.unwrap();

    let claims: Vec<Value> = fixture.read("claims").lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let keys: Vec<_> = claims.iter().map(|claim| claim["key"].as_str().unwrap()).collect();
    assert_eq!(keys, [1, 1, 2, 2].map(|attempt| format!("{run}-work-{attempt}")));
    assert_eq!(claims[0]["data"]["inputs"]["text"], text);
    assert_eq!(claims[0]["mode"], "test");
    assert_eq!(claims[1]["issues"], json!(["output.text: expected string"]));
    assert_eq!(claims[0].get("token"), None);
    assert!(!fixture.read("environment").contains("canary-token"));
    assert!(fixture.read("environment").contains("canary-variable"));
    assert!(!fixture.path("injected").exists());
    assert!(!fixture.path(fixture.read("folder").trim()).exists());
}

#[tokio::test]
async fn a_broken_script_leads_to_an_escalation_that_says_why() {
    let file = r#"echo '{"output": {"text": "ok"}, "summary": "Done.", "files": ["f"]}'"#;
    let cases = [
        (
            "echo no database >&2; exit 3",
            "after try 2:\nthe program exited with status 3. Its last messages:\nno database",
        ),
        ("kill -KILL $$", "killed by signal 9"),
        ("echo Hello", "not one JSON object (expected value at line 1 column 1): Hello"),
        ("true", "the result is empty"),
        (r"printf '\377'", "not UTF-8"),
        ("yes", "more than 10000 bytes on standard output"),
        ("yes progress >&2", "more than 10000 bytes on standard error"),
        (r#"echo '{"outptu": {}}'"#, "unknown field `outptu`"),
        ("echo {}", "output.text: missing"),
        (r#"echo '{"escalate": "Which Acme?"}'"#, "Which Acme?"),
        (&format!("ln -s $PWD/script $QUORATE_FILES/f; {file}"), "not found in the folder of the step"),
        (&format!("mkfifo $QUORATE_FILES/f; {file}"), "not a regular file"),
        (&format!("truncate -s 1G $QUORATE_FILES/f; {file}"), "has 1073741824 bytes"),
    ];
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    let (mut branches, mut runs) = (Vec::new(), Vec::new());
    for (number, (lines, _)) in cases.iter().enumerate() {
        branches.push(format!("*case-{number}-*) {lines} ;;"));
        runs.push(fixture.start("job", &format!("case-{number}-")).await);
    }
    // The process in the background keeps standard output open.
    fixture.script(&format!("case $claim in\n{}\n*) sleep 600 & {DONE} ;; esac", branches.join("\n")));
    let good = fixture.start("job", "good").await;
    fixture.once("--tries=2 --concurrency=16 --max-output=10000 -- ./script").await.unwrap();
    for (run, (_, note)) in runs.iter().zip(cases) {
        assert_contains(&fixture.escalated(run).await, note);
    }
    fixture.accepted(&good).await;
    assert_eq!(fixture.processes(), 0);
}

#[tokio::test]
async fn a_script_that_hangs_is_killed_even_if_it_ignores_sigterm() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    fixture.script("trap '' TERM; sleep 600");
    let run = fixture.start("job", "hang").await;
    fixture.once("--timeout=500ms -- ./script").await.unwrap();
    assert_contains(&fixture.escalated(&run).await, "did not finish within 500ms (--timeout)");
    assert_eq!(fixture.processes(), 0);
}

#[tokio::test]
async fn filters_find_a_step_behind_a_page_of_others() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    let steps = "[{ id: rare, agent: Work., output: { text: string } }, { id: done, finish: done }]";
    fixture.write(
        "rare.md",
        &format!("---\nname: rare\ndescription: A test.\ninputs: {{ amount: number }}\nsteps: {steps}\n---\n"),
    );
    fixture.operate(&["process", "import", fixture.path("rare.md").to_str().unwrap()]);
    fixture.operate(&["process", "publish", "rare"]);
    for _ in 0..33 {
        fixture.start("job", "other").await;
    }
    fixture.script(&format!("echo \"$claim\" >claim; {DONE}"));
    for filter in ["--step=rare", "--process=rare --process=absent"] {
        fixture.operate(&["runs", "start", "rare", "amount=0.12345678901234567890123"]);
        let log = fixture.once(&format!("{filter} -- ./script")).await.unwrap();
        assert_eq!(log.matches(": claimed").count(), 1, "{log}");
        assert_contains(&log, "rare: accepted");
        assert_contains(&fixture.read("claim"), r#""amount":0.12345678901234567890123"#);
    }
}

#[tokio::test]
async fn the_note_of_a_time_out_has_the_last_state_of_a_progress_bar() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    fixture.script(
        r"case $claim in
          *case-before*) printf '\r10%%\r50%%\r\033[K9'; printf '0%%' ;;
          *case-after*) printf '10%%\r50%%\r90%%\r\033[K' ;;
        esac >&2; sleep 600",
    );
    let runs = [fixture.start("job", "case-before").await, fixture.start("job", "case-after").await];
    fixture.once("--timeout=5s --tries=1 --concurrency=2 -- ./script").await.unwrap();
    for run in runs {
        assert_contains(&fixture.escalated(&run).await, "Last progress: 90%");
    }
}

#[tokio::test]
async fn a_script_calls_the_program_of_its_worker_after_an_upgrade_has_replaced_the_file() {
    let mut fixture = Fixture::new(1, LONG_LEASE_S).await;
    let installed = TempDir::new_in(binary().parent().unwrap()).unwrap();
    fixture.worker_binary = installed.path().join("quorate");
    std::fs::hard_link(binary(), &fixture.worker_binary).unwrap();
    let file = fixture.worker_binary.display();
    fixture.script(&format!(r#"rm '{file}'; touch '{file}'; "$QUORATE" call --help >help; {DONE}"#));
    let run = fixture.start("job", "").await;
    fixture.once("-- ./script").await.unwrap();
    fixture.accepted(&run).await;
    assert_contains(&fixture.read("help"), "Usage: quorate call ");
}

#[tokio::test]
async fn cached_tokens_are_counted_once() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    for input in [r#""input_tokens": 10"#, r#""prompt_tokens": 910"#] {
        let usage =
            format!(r#"{{"model": "m", {input}, "cache_creation_input_tokens": 200, "cache_read_input_tokens": 700}}"#);
        fixture.script(&format!(r#"echo '{{"output": {{"text": "ok"}}, "summary": "Done.", "usage": {usage}}}'"#));
        let run = fixture.start("job", "count").await;
        fixture.once("-- ./script").await.unwrap();
        assert_contains(&fixture.story(&run), "910 input tokens");
    }
}
