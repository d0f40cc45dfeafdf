//! For outsiders, restricted runs do not exist (ACCESS).
//!
//! Each outsider sends every request of `probes.txt` twice: with made-up ids before there are restricted runs, and with the real ids
//! afterwards. The answers must be equal. So the test also finds a changed count, and an error that tells a hidden run from none.

use agentprocess::time::Span;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures_util::future::join_all;
use quorate_proto::{FileId, RunId, ShardedId, WorkItemId};
use serde_json::{Value, json};

use super::probes::{self, Probe, Values};
use super::site::Site;

const CANARY: &str = "zqcanary";
const OUTSIDERS: [&str; 5] = ["colleague", "other-owner", "other-agent", "any-agent", "foreign-operator"];
/// The placeholders whose values exist only with the restricted runs.
const IDS: [&str; 8] = ["{comment-file}", "{token}", "{item}", "{run}", "{ready}", "{claimed}", "{file}", "{snapshot}"];

fn text(value: &Value) -> String {
    value.as_str().unwrap().to_owned()
}

/// Publishes the restricted process, and an open one whose agent holds a claim. Returns made-up ids.
async fn prepare(site: &mut Site) -> Values {
    let steps = json!([
        { "id": "check", "agent": "Check it.", "output": { "finding": "string" } },
        { "id": "first", "approve": "Grant it.", "person": "hr", "due": "1h" },
        { "id": "second", "approve": "Grant it.", "person": "inputs.boss" },
        { "id": "end", "finish": "granted" },
    ]);
    let front = json!({ "inputs": { "reason": "string", "case": "string", "form": "string", "boss": "person" }, "steps": steps });
    let access = json!({ "starters": ["group:g_hr"], "readers": [], "agents": { "*": ["agent:checker"] } });
    let bindings = json!({ "roles": { "hr": "g_hr" }, "key": "case", "files": ["form"], "access": access });
    site.publish("leave", front, bindings).await;
    let front = json!({ "inputs": { "form": { "type": "string", "optional": true } }, "steps": [steps[0], steps[3]] });
    site.publish("open", front, json!({ "files": ["form"], "access": { "owners": ["group:g_owners"] } })).await;
    let key = json!({ "name": "other", "rights": { "processes": ["open"] } }).to_string();
    let key = site.json("ops", "POST", "/admin/v1/agent-keys", &key).await;
    site.tokens.insert("other-agent", text(&key["token"]));
    let open = site.call("colleague", "start_run", json!({ "process": "open", "inputs": {} })).await;
    let claim = site.call("other-agent", "claim", json!({ "runId": open["run"]["id"], "stepId": "check" })).await;
    let id = |byte| ShardedId { shard: 0, random: [byte; 10] };
    let fixed = [
        ("{process}", "leave"),
        ("{case}", "K1"),
        ("{one}", "1"),
        ("{cancel}", "cancel"),
        ("{remind}", "remind"),
        ("{token}", "made-up"),
    ];
    let mut values = Values::from(fixed.map(|(name, value)| (name, value.to_owned())));
    values.extend(
        [("{run}", 1), ("{ready}", 2), ("{claimed}", 3)].map(|(name, byte)| (name, RunId(id(byte)).to_string())),
    );
    values.insert("{item}", WorkItemId { run: RunId(id(1)), number: 2 }.to_string());
    values.insert("{file}", FileId(id(4)).to_string());
    values.insert("{comment-file}", FileId(id(5)).to_string());
    values.insert("{snapshot}", "5".repeat(64));
    values.insert("{own-token}", text(&claim["token"]));
    values
}

/// Leaves a restricted run in each state. Returns all that outsiders must not see.
async fn start_runs(site: &Site, values: &mut Values) -> Vec<String> {
    let upload = json!({ "fileName": CANARY, "contentType": "text/plain", "contentBase64": STANDARD.encode(CANARY) });
    let file = site.call("ops", "upload", upload).await["id"].take();
    let mut runs = Vec::new();
    for case in 0..6 {
        let inputs = json!({ "reason": format!("{CANARY} input"), "case": format!("K{case}"), "form": file, "boss": "kim@example.com" });
        runs.push(text(
            &site.call("ops", "start_run", json!({ "process": "leave", "inputs": inputs })).await["run"]["id"],
        ));
    }
    let claim = async |run: &str| {
        site.call("checker", "claim", json!({ "runId": run, "stepId": "check" })).await["token"].take()
    };
    let mut view = Value::Null;
    for run in &runs[..2] {
        let (output, evidence) =
            (json!({ "finding": format!("{CANARY} output") }), json!([{ "kind": "file", "ref": file }]));
        let work = json!({ "token": claim(run).await, "output": output, "evidence": evidence, "summary": CANARY });
        view = site.call("checker", "submit", work).await;
    }
    let mut decision = view["workItems"][0]["decide"]["arguments"].take();
    (decision["decision"], decision["note"]) = (json!("approved"), json!(format!("{CANARY} note")));
    let view = site.call("ops", "decide", decision).await;
    site.call("ops", "send_event", json!({ "runId": runs[1], "name": "odd", "data": { "text": CANARY } })).await;
    site.call("checker", "escalate", json!({ "token": claim(&runs[4]).await, "note": CANARY })).await;
    site.call("ops", "cancel", json!({ "runId": runs[5], "reason": CANARY })).await;
    let item = &view["workItems"][0];
    values.extend([("{run}", 1), ("{ready}", 2), ("{claimed}", 3)].map(|(name, index)| (name, runs[index].clone())));
    values.extend([("{item}", text(&item["id"])), ("{snapshot}", text(&item["snapshot"])), ("{file}", text(&file))]);
    values.insert("{token}", text(&claim(&runs[3]).await));
    let upload = json!({ "fileName": CANARY, "contentType": "text/plain", "contentBase64": STANDARD.encode(format!("{CANARY}s")) });
    let attached = text(&site.call("ops", "upload", upload).await["id"]);
    let (address, form) =
        (format!("/runs/{}/comments", runs[1]), format!("text={CANARY}+comment&uploaded={attached}&request=c"));
    let answer = site.request("ops", "POST", &address, &form).send().await.unwrap();
    assert!(answer.status().as_u16() < 400, "{}", answer.text().await.unwrap());
    values.insert("{comment-file}", attached.clone());
    // The id of a work item contains that of its run, without the prefix.
    let ids = runs.into_iter().chain([text(&file), attached]).map(|id| id[2..].to_owned());
    ids.chain([CANARY.to_owned(), STANDARD.encode(CANARY)]).collect()
}

/// Replaces the ids that the request has named itself.
async fn answer(site: &Site, who: &str, probe: &Probe, values: &Values) -> String {
    let named = IDS.into_iter().filter(|name| probe.to_string().contains(name));
    // The redirect to the sign-in page repeats the address.
    let text = probe.send(site, who, values).await.replace("%5F", "_");
    named.fold(text, |text, name| text.replace(&values[name], name))
}

async fn answers(site: &Site, probes: &[Probe], values: &Values) -> Vec<String> {
    let mut all = Vec::new();
    for probe in probes {
        all.extend(join_all(OUTSIDERS.map(|who| answer(site, who, probe, values))).await);
    }
    all
}

/// The words around the first difference. Forms have random request ids, which do not count.
fn difference(before: &str, after: &str) -> Option<String> {
    let is_random =
        |word: &str| [32, 36].contains(&word.len()) && word.chars().all(|c| c.is_ascii_hexdigit() || c == '-');
    let [before, after] =
        [before, after].map(|text| text.split(['"', ' ']).filter(|word| !is_random(word)).collect::<Vec<_>>());
    let start = before.iter().zip(&after).take_while(|(one, other)| one == other).count().saturating_sub(8);
    let part = |words: &[&str]| words[start..words.len().min(start + 24)].join(" ");
    (before != after).then(|| format!("“{}” became “{}”", part(&before), part(&after)))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn outsiders_find_no_trace_of_restricted_runs() {
    let mut site = Site::start().await;
    let mut values = prepare(&mut site).await;
    let probes = probes::all();
    let served = probes::served(&site).await;
    let lacking = served.iter().filter(|route| probes.iter().all(|probe| probe.route() != **route));
    let mut faults: Vec<_> = lacking.map(|route| format!("{route}: has no rule in probes.txt")).collect();
    // The server does not list all its resources.
    let unknown = probes.iter().map(Probe::route).filter(|route| !served.contains(route) && !route.contains("://"));
    faults.extend(unknown.map(|route| format!("{route}: is in probes.txt, but not served")));

    // A sign-out ends the session with which the other probes are sent.
    let (sign_out, probes): (Vec<_>, Vec<_>) =
        probes.into_iter().partition(|probe| probe.route().contains("/sign-out"));
    let before = answers(&site, &probes, &values).await;
    let secrets = start_runs(&site, &mut values).await;
    let secret_in =
        |text: &str| secrets.iter().find(|secret| text.contains(secret.as_str())).map(|it| format!("has {it}"));
    let runs = async || site.json("ops", "GET", "/admin/v1/runs?process=leave", "").await;
    let untouched = runs().await;
    let after = answers(&site, &probes, &values).await;
    faults.extend((runs().await != untouched).then(|| "an outsider has changed a run".to_owned()));
    let asked = probes.iter().flat_map(|probe| OUTSIDERS.map(|who| (probe, who)));
    for ((probe, who), (before, after)) in asked.zip(before.iter().zip(&after)) {
        let changed = difference(before, after).filter(|_| probe.rule != "varies");
        let is_malformed = probe.rule == "hides"
            && (["400", "405", "415", "422"].contains(&&after[..3]) || after.contains(r#""code":"invalid""#));
        let useless = (is_malformed || after.starts_with("429") || after.starts_with('5'))
            .then(|| format!("proves nothing: {after:.300}"));
        faults.extend(secret_in(after).or(changed).or(useless).map(|fault| format!("{probe} as {who}: {fault}")));
    }
    for probe in probes.iter().filter(|probe| probe.rule == "shows") {
        let text = answer(&site, "ops", probe, &values).await;
        faults.extend(secret_in(&text).is_none().then(|| format!("{probe}: an insider finds nothing: {text:.300}")));
    }
    let page = site
        .request("kim", "GET", &format!("/runs/{}", values["{run}"]), "")
        .send()
        .await
        .unwrap()
        .text()
        .await
        .unwrap();
    assert!(
        ["input", "output", "note", "comment"].iter().all(|place| page.contains(&format!("{CANARY} {place}"))),
        "{page}"
    );
    let metrics = site.request("ops", "GET", "/metrics", "").send().await.unwrap().text().await.unwrap();
    assert!(metrics.lines().any(|line| line.contains("process=\"leave\"") && line.ends_with(" 1")), "{metrics}");

    site.clock.advance(Span(2 * 3_600_000));
    site.wait_for_message("kim@example.com", CANARY).await;
    site.wait_for_message("hr-list@example.com", "overdue").await;
    site.wait_for_message("channel", "A step is overdue").await;
    let messages =
        site.messages().into_iter().filter(|(to, _)| !["kim@example.com", "ops@example.com"].contains(&to.as_str()));
    faults.extend(messages.filter_map(|(to, text)| Some(format!("a message to {to} {}", secret_in(&text)?))));
    faults.extend(answers(&site, &sign_out, &values).await.iter().filter_map(|text| secret_in(text)));
    site.server.stop().await;
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}
