//! What scripts do with their output and their folders. Work that has succeeded runs once.

use axum::http::{HeaderMap, StatusCode};
use serde_json::{Value, json};

use crate::connection::proxy;
use crate::fixture::{DONE, Fixture, LONG_LEASE_S, assert_contains, download, eventually, serve};

/// Runs each case, as bash, in its own run. Returns the runs, and asserts that each had one try.
async fn run_once(fixture: &Fixture, cases: &[&str]) -> Vec<String> {
    let (mut branches, mut runs) = (Vec::new(), Vec::new());
    for (number, lines) in cases.iter().enumerate() {
        branches.push(format!("*case-{number}-*) echo {number} >>effects; {lines}\n;;"));
        runs.push(fixture.start("job", &format!("case-{number}-")).await);
    }
    fixture.script(&format!("case $claim in\n{}\nesac", branches.join("\n")));
    fixture.once("--concurrency=16 -- bash script").await.unwrap();
    let mut effects: Vec<usize> = fixture.read("effects").lines().map(|line| line.parse().unwrap()).collect();
    effects.sort_unstable();
    assert!(effects.iter().copied().eq(0..cases.len()), "{effects:?}");
    assert_eq!(fixture.processes(), 0);
    runs
}

fn with_files(files: &str) -> String {
    format!(r#"echo '{{"output": {{"text": "ok"}}, "summary": "Paid 17.", "files": {files}}}'"#)
}

#[tokio::test]
async fn filters_result_files_and_empty_files_lose_no_result() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    let cases = [
        &format!("exec > >(sleep 0.3; cat); {DONE}"),
        &format!("exec > >(sleep 1.2; sort | cat) 2> >(tee log >&2); sleep 600 & {DONE}"),
        &format!(r#"exec > >(sleep 0.3; cat >"$QUORATE_RESULT"); {DONE}"#),
        &format!(r#"echo added 3 packages; printf '\377'; {DONE} >"$QUORATE_RESULT""#),
        &format!(r#"touch "$QUORATE_RESULT"; {DONE}"#),
        &format!(
            r#"cd "$QUORATE_FILES"; touch log; echo 1 >a; {}"#,
            with_files(r#"["log", "a", {"name": "b", "text": ""}]"#)
        ),
        &format!(r#"cd "$QUORATE_FILES"; mkdir -p cache/module; touch cache/module/a; chmod -R a-w cache; {DONE}"#),
        &format!(r#"rm -r "$QUORATE_FILES"; {DONE}"#),
        &format!(r"printf ' 10%%\r 50%%\r\033[32m100%%\033[0m\r\n' >&2; {DONE}"),
    ];
    let runs = run_once(&fixture, &cases.map(String::as_str)).await;
    for (number, run) in runs.iter().enumerate() {
        let evidence = fixture.accepted(run).await["evidence"].as_array().map_or(0, Vec::len);
        assert_eq!(evidence, usize::from(number == 5));
    }
    let log = fixture.read("worker.log");
    assert!(log.contains("| added 3 packages\n") && log.contains("| 100%\n") && !log.contains("50%"), "{log}");
    let work_dir = fixture.path("work").read_dir().unwrap().next().unwrap().unwrap().path();
    assert_eq!(work_dir.read_dir().unwrap().count(), 0);
}

#[tokio::test]
async fn a_result_that_cannot_be_delivered_is_escalated_at_once_and_shown() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    let long = r#"printf '{"summary": "Paid 17.", "output": {"text": "%015000000d"}}' 0"#;
    let cases = [
        (format!("echo debug; {}", with_files("[]")), "write its result to $QUORATE_RESULT"),
        (format!(r#"truncate -s 12M "$QUORATE_FILES/f"; {}"#, with_files(r#"["f"]"#)), "has 12582912 bytes"),
        (format!("echo 1 >elsewhere; {}", with_files(r#"["elsewhere"]"#)), "write it to $QUORATE_FILES"),
        (r#"echo '{"summary": "Paid 17.", "output": {"text": NaN}}'"#.to_owned(), "not one JSON object"),
        (long.to_owned(), "the data of a run may have"),
    ];
    let runs = run_once(&fixture, &cases.each_ref().map(|(lines, _)| lines.as_str())).await;
    for (run, (_, cause)) in runs.iter().zip(cases) {
        let note = fixture.escalated(run).await;
        let (reason, result) = note.split_once("The result was:").unwrap();
        assert_contains(reason, cause);
        assert_contains(result, "Paid 17.");
    }
}

#[tokio::test]
async fn a_result_outlasts_its_lease() {
    let mut fixture = Fixture::new(1, 2).await;
    // The worker believes in a long lease, so it neither renews it nor hears of its end.
    let deaf = proxy(&fixture, |call, result| {
        if call["name"] == "describe" {
            result["data"]["leaseSeconds"] = LONG_LEASE_S.into();
        }
        call["name"] != "get_run"
    });
    fixture.connection[0] = format!("--server={}", deaf.await);
    fixture.script(&format!("echo paid >>effects; until [ -e go ]; do sleep 0.05; done; {DONE}"));
    let run = fixture.start("job", "pay").await;
    let _worker = fixture.worker("-- ./script");
    fixture.wait_for("effects", "paid").await;
    eventually("the end of the lease", async || fixture.view(&run).await["steps"][0]["state"] == "ready").await;
    fixture.write("go", "");
    fixture.accepted(&run).await;
    assert_eq!(fixture.read("effects"), "paid\n");
}

#[tokio::test]
async fn numbers_stay_exact_in_both_directions() {
    submit_exact_numbers(&Fixture::new(1, LONG_LEASE_S).await).await;
}

#[tokio::test]
async fn numbers_stay_exact_with_a_server_that_has_sessions_and_event_streams() {
    let mut fixture = Fixture::new(1, LONG_LEASE_S).await;
    let (url, http) = (fixture.cluster.mcp_urls().remove(0), quorate_load::client::http(4).unwrap());
    let forward = move |mut headers: HeaderMap, body: String| async move {
        let request: Value = serde_json::from_str(&body.replace("999", "9")).unwrap();
        let has_session = headers.remove("mcp-session-id").is_some();
        if request["id"].is_null() {
            return Err(StatusCode::ACCEPTED);
        }
        if request["method"] != "initialize" && !(request["method"] == "tools/call" && has_session) {
            return Err(StatusCode::BAD_REQUEST);
        }
        headers.remove("host");
        let answer = http.post(url).headers(headers).body(body).send().await.unwrap().text().await.unwrap();
        Ok(([("content-type", "text/event-stream"), ("mcp-session-id", "one")], format!("data: {answer}\n\n")))
    };
    let streaming = serve(axum::Router::new().route("/mcp", axum::routing::post(forward))).await;
    fixture.connection[0] = format!("--server={streaming}");
    submit_exact_numbers(&fixture).await;
}

async fn submit_exact_numbers(fixture: &Fixture) {
    let steps =
        "[{ id: work, agent: Work., output: { all: list } }, { id: next, agent: Work. }, { id: done, finish: done }]";
    fixture.publish_steps("sums", "{ amount: number }", steps);
    fixture.operate(&["runs", "start", "sums", "amount=1e999"]);
    let all = r#"[99999999999999.99,1.10,-0,1E+999,123456789012345678901234567890,7,0.5,true,"1.10 \"2.50"]"#;
    fixture.script(&format!(
        r#"printf '%s\n' "$claim" >>claims
        case $claim in
          *'"stepId":"work"'*) printf %s '{{"output": {{"all": {all}}}, "summary": "Done."}}' ;;
          *) echo '{{"summary": "Done."}}' ;;
        esac"#
    ));
    let log = fixture.once("-- ./script").await.unwrap();
    assert_eq!(log.matches(": accepted").count(), 2, "{log}");
    assert_contains(&fixture.read("claims"), r#""amount":1e999"#);
    assert_contains(&fixture.read("claims"), all);
}

#[tokio::test]
async fn no_log_has_a_token_even_if_an_answer_repeats_it() {
    let mut fixture = Fixture::new(1, LONG_LEASE_S).await;
    let (url, http) = (fixture.cluster.mcp_urls().remove(0), quorate_load::client::http(4).unwrap());
    let (token_file, cut_file) = (fixture.path("claim-token"), fixture.path("cut"));
    // Cuts off the first answer to a claim, and quotes the first renewal in an error page.
    let forward = move |mut headers: HeaderMap, body: String| async move {
        let (call, json) =
            (serde_json::from_str::<Value>(&body).unwrap()["params"].take(), [("content-type", "application/json")]);
        if call["name"] == "renew" && !token_file.exists() {
            std::fs::write(token_file, call["arguments"]["token"].as_str().unwrap()).unwrap();
            return (
                StatusCode::BAD_REQUEST,
                json,
                format!("{} {:?}", call["arguments"]["token"], headers["authorization"]),
            );
        }
        if call["notifications"].is_object() {
            return (StatusCode::BAD_GATEWAY, json, String::new());
        }
        headers.remove("host");
        let mut answer = http.post(url).headers(headers).body(body).send().await.unwrap().text().await.unwrap();
        if call["name"] == "claim" && std::fs::File::create_new(cut_file).is_ok() {
            answer.pop();
        }
        (StatusCode::OK, json, answer)
    };
    fixture.connection[0] =
        format!("--server={}", serve(axum::Router::new().route("/mcp", axum::routing::post(forward))).await);
    fixture.script(DONE);
    let run = fixture.start("job", "pay").await;
    let log = fixture.once("-- ./script").await.unwrap();
    fixture.accepted(&run).await;
    assert!(log.contains("not a JSON-RPC message") && log.contains(r#""[token]" "Bearer [token]""#), "{log}");
    assert!(!log.contains(&fixture.read("claim-token")[..30]) && !log.contains(&fixture.read("token")[..30]), "{log}");
}

#[tokio::test]
async fn a_second_try_cites_the_first_upload() {
    let mut fixture = Fixture::new(1, LONG_LEASE_S).await;
    let (file, mut calls) = (fixture.path("calls"), Vec::new());
    let counting = proxy(&fixture, move |call, result| {
        calls.push(json!({ "name": call["name"], "id": result["data"]["id"], "files": call["arguments"]["files"] }));
        std::fs::write(&file, json!(calls).to_string()).is_ok()
    });
    fixture.connection[0] = format!("--server={}", counting.await);
    fixture.script(&format!(
        r#"echo same >"$QUORATE_FILES/a"; echo $$ >"$QUORATE_FILES/b"
        case $claim in *'"try":1'*) echo '{{"summary": "No output.", "files": ["a", "b"]}}' ;; *) {} ;; esac"#,
        with_files(r#"["a", "b"]"#)
    ));
    let run = fixture.start("job", "pay").await;
    fixture.once("-- ./script").await.unwrap();
    let calls: Vec<Value> = serde_json::from_str(&fixture.read("calls")).unwrap();
    let uploads: Vec<_> = calls.iter().filter(|call| call["name"] == "upload").map(|call| &call["id"]).collect();
    let evidence = fixture.accepted(&run).await["evidence"].take();
    assert_eq!((uploads.len(), &evidence[0]["ref"], &evidence[1]["ref"]), (3, uploads[0], uploads[2]));
    assert_eq!(download(evidence[0]["url"].as_str().unwrap()).await, "same\n");
    // The changed file's first upload belongs to the run, too.
    assert!(calls.iter().any(|call| call["name"] == "quorate_report" && call["files"] == json!([uploads[1]])));
}

#[tokio::test]
async fn earlier_files_are_in_a_folder_by_name_for_each_try() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    let steps = "[{ id: extract, agent: Work. }, { id: book, agent: Work. }, { id: done, finish: done }]";
    fixture.publish_steps("lines", "{ text: string }", steps);
    let names = ["lines.csv", "lines.csv", "../../up", "..", "-rf", "Prüfung + 1&2; 5%.txt"];
    let files: Vec<_> =
        names.iter().enumerate().map(|(n, name)| json!({ "name": name, "text": n.to_string() })).collect();
    fixture.write("first.json", &json!({ "summary": "Done.", "files": files }).to_string());
    fixture.script(
        r#"case $claim in *'"stepId":"extract"'*) exec cat first.json ;; esac
        printf %s "$claim" >claim; (cd "$QUORATE_INPUT_FILES"; grep -r . . | LC_ALL=C sort) >found
        rm "$QUORATE_INPUT_FILES/extract/lines.csv"
        case $claim in *'"try":1'*) exit 1 ;; esac; echo '{"summary": "Booked."}'"#,
    );
    fixture.start("lines", "invoice").await;
    assert_eq!(fixture.once("-- ./script").await.unwrap().matches(": accepted").count(), 2);
    let expected = ["2-lines.csv:1", "Prüfung + 1&2; 5%.txt:5", "_-rf:4", "file:3", "lines.csv:0", "up:2"];
    assert_eq!(fixture.read("found"), expected.map(|line| format!("./extract/{line}\n")).concat());
    let file = serde_json::from_str::<Value>(&fixture.read("claim")).unwrap()["files"][0].take();
    assert_eq!(
        (&file["step"], &file["name"], &file["contentType"]),
        (&json!("extract"), &json!("lines.csv"), &json!("text/csv"))
    );
}

#[tokio::test]
async fn the_folder_of_a_returned_step_has_a_plain_path() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    fixture.script(r#"echo "${QUORATE_FILES#"$PWD"}" >folder; echo '{"escalate": "Which Acme?"}'"#);
    let run = fixture.start("job", "ask").await;
    fixture.once("-- ./script").await.unwrap();
    fixture.decide(&run, "returned", "The first.").await;
    fixture.once("-- ./script").await.unwrap();
    let folder = fixture.read("folder");
    assert!(folder.trim().chars().all(|c| c.is_ascii_alphanumeric() || "/-_.".contains(c)), "{folder}");
}

#[tokio::test]
async fn a_result_is_escalated_if_the_worker_stops_during_its_delivery() {
    let mut fixture = Fixture::new(1, LONG_LEASE_S).await;
    let uploads = fixture.path("uploads");
    let without_uploads = proxy(&fixture, move |call, _| {
        if call["name"] == "upload" {
            std::fs::write(&uploads, "tried").unwrap();
        }
        call["name"] != "upload"
    });
    fixture.connection[0] = format!("--server={}", without_uploads.await);
    fixture.script(&format!(r#"echo 1 >"$QUORATE_FILES/f"; {}"#, with_files(r#"["f"]"#)));
    let run = fixture.start("job", "pay").await;
    let mut worker = fixture.worker("--drain=100ms -- ./script");
    fixture.wait_for("uploads", "tried").await;
    worker.terminate().await.unwrap();
    assert_eq!(fixture.count("worker.log", "given back"), 0);
    assert_contains(&fixture.escalated(&run).await, "Paid 17.");
}
