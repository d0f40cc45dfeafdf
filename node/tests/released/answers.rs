//! This tree gives the answers that the release gave.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::hex;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use crate::client::{Client, name};
use crate::eventually;
use crate::sample::{list, text};

/// What was lost or changed. New fields are no difference, nor are the address and the expiry of a file's URL.
pub fn differences(path: &str, old: &Value, new: &Value) -> Vec<String> {
    match (old, new) {
        // Up to 0.5.0, whoever could lift no limit could not have the call checked again either.
        _ if new["checksAgain"] == true && old["checksAgain"].is_null() && old["refused"]["returned"].is_string() => {
            let mut released = new.clone();
            released["answers"].as_array_mut().unwrap().retain(|answer| answer != "returned");
            (released["refused"]["returned"], released["checksAgain"]) =
                (old["refused"]["returned"].clone(), false.into());
            differences(path, old, &released)
        }
        // Up to 0.6.0, bindings had the only approval of an action as `approval` and `approval_if`.
        (Value::Object(rule), _) if rule.contains_key("made_in") && rule.contains_key("approval") => {
            let mut rule = rule.clone();
            let approval = rule.remove("approval").unwrap();
            let tier = rule.remove("approval_if").map_or(json!({}), |checks| json!({ "or_if": checks }));
            rule.insert("approvals".to_owned(), json!({ text(&approval): tier }));
            differences(path, &rule.into(), new)
        }
        (Value::Object(old), Value::Object(new)) => {
            let compare = |(key, old)| match new.get(key) {
                Some(new) => differences(&format!("{path}/{key}"), old, new),
                None => vec![format!("{path}/{key} is missing")],
            };
            old.iter().flat_map(compare).collect()
        }
        (Value::Array(old), Value::Array(new)) if old.len() == new.len() => {
            (0..old.len()).flat_map(|n| differences(&format!("{path}/{n}"), &old[n], &new[n])).collect()
        }
        // Warnings about a draft are computed, not stored. Those of 2b474ee did not start with their line.
        (Value::String(old), Value::String(new)) if path.contains("/warnings/") && new.ends_with(old) => Vec::new(),
        // So are the reasons for an approval. Those of 5427eaf had plain numbers in place of money.
        (Value::String(old), Value::String(new)) if path.contains("/reasons/") && without_euros(new) == *old => {
            Vec::new()
        }
        _ if old == new || file_url(old).zip(file_url(new)).is_some_and(|(old, new)| old.0 == new.0) => Vec::new(),
        _ => vec![format!("{path} was {old}, and is {new}")],
    }
}

/// Turns `€150.00` into `150`.
fn without_euros(text: &str) -> String {
    text.replace('€', "").replace(".00", "")
}

/// The id of the file, and the query.
fn file_url(value: &Value) -> Option<(&str, &str)> {
    value.as_str()?.split_once("/files/")?.1.split_once('?')
}

fn file_urls(value: &Value) -> BTreeSet<(&str, &str)> {
    match value {
        Value::Object(fields) => fields.values().flat_map(file_urls).collect(),
        Value::Array(items) => items.iter().flat_map(file_urls).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => file_url(value).into_iter().collect(),
    }
}

/// Repeats recorded reads or writes.
pub async fn are_the_same(client: &Client, calls: &Value) {
    let mut found = Vec::new();
    for call in list(calls) {
        // A repeated pause or resume answers with the present state of the schedule. The reads show that it has no effect.
        if call["method"] == "POST" && call["answer"].get("history").is_some() {
            client.send(call).await;
            continue;
        }
        let mut answer = whole_answer(client, call).await;
        // 0.3.0 had calls of unknown outcome, and did not list them as stuck.
        if let Some(Value::Array(causes)) = answer.get_mut("causes") {
            let is_call = |cause: &Value| cause["cause"] == "unsettled_call";
            let had_calls = list(&call["answer"]["causes"]).iter().any(is_call);
            causes.retain(|cause| had_calls || !is_call(cause));
        }
        // The bindings of this draft lack lines that 0.7.0 needs. `policy` checks that their text is whole.
        if call["path"] == "/drafts/drafted-policy" {
            (answer["roles"], answer["bindings"]) =
                (call["answer"]["roles"].clone(), call["answer"]["bindings"].clone());
        }
        // Of two steps with as many runs, this names the one with the older work. So it depends on the time of the call.
        if answer["mostWaiting"].is_string() && has_tie(&call["answer"]["steps"]) {
            answer["mostWaiting"] = call["answer"]["mostWaiting"].clone();
        }
        // A restore, its release and the waiver of a store add entries to the record.
        if call["path"] == "/record"
            && let Some(Value::Array(items)) = answer.get_mut("items")
        {
            items.retain(|item| {
                !matches!(text(&item["what"]), "cluster_restored" | "cluster_released" | "store_waived")
            });
        }
        // It also adds a signing key. The keys of the release come first.
        if call["path"] == "/audit/keys"
            && let Some(Value::Array(keys)) = answer.get_mut("keys")
        {
            keys.truncate(list(&call["answer"]["keys"]).len());
        }
        found.extend(differences(&name(call), &call["answer"], &answer));
    }
    assert!(found.is_empty(), "answers for {} differ:\n{}", client.org, found.join("\n"));
}

/// Whether several steps of a process's figures have the highest number of runs.
fn has_tie(steps: &Value) -> bool {
    let runs: Vec<_> = list(steps).iter().filter_map(|step| step["now"].as_u64()).collect();
    runs.iter().filter(|count| Some(*count) == runs.iter().max()).count() > 1
}

/// Each recorded list fits on one page. A cursor means that a slow shard was left out.
async fn whole_answer(client: &Client, call: &Value) -> Value {
    eventually(async || {
        let answer = client.send(call).await;
        let has_more = answer["causes"].as_array().into_iter().flatten().any(|cause| cause["hasMore"] == true);
        let is_whole = answer["data"]["nextCursor"].is_null() && answer["next"].is_null() && !has_more;
        let lacks_a_shard = answer["complete"] == false && call["answer"]["complete"] == true;
        (is_whole && !lacks_a_shard).then_some(answer).ok_or(format!("the answer to {} is not whole", name(call)))
    })
    .await
}

/// A used request id belongs to its call. That of a refused call is free.
pub async fn request_ids_are_kept(client: &Client) {
    let start = |id: &Value| json!({ "process": "simple", "inputs": { "item": "another call" }, "requestId": id });
    for id in list(&client.recorded["writes"]).iter().filter_map(|call| call["arguments"].get("requestId")) {
        let answer = client.tool("mira", "start_run", start(id)).await;
        assert_eq!(answer["error"]["code"], "conflict", "{id}: {answer}");
    }
    are_the_same(client, &client.recorded["writes"]).await;
    // None of these calls took effect.
    are_the_same(client, &client.recorded["reads"]).await;
    for id in list(&client.recorded["refused"]) {
        client.ok("mira", "start_run", start(id)).await;
    }
}

pub async fn file_urls_open(client: &Client) {
    let urls = file_urls(&client.recorded["reads"]);
    assert!(!urls.is_empty());
    for (file, query) in urls {
        assert_content(client, file, query).await;
    }
}

pub async fn assert_file_opens(client: &Client, url: &Value) {
    let (file, query) = file_url(url).unwrap();
    assert_content(client, file, query).await;
}

async fn assert_content(client: &Client, file: &str, query: &str) {
    let response = client.http.get(format!("{}/files/{file}?{query}", client.public_url)).send().await.unwrap();
    let content = response.error_for_status().unwrap().bytes().await.unwrap();
    assert_eq!(hex(&Sha256::digest(content)), client.recorded["files"][file], "{file}");
}

/// Also the runs of a release that had no search.
pub async fn search_finds_runs(client: &Client) {
    let mut expected: BTreeMap<String, Vec<&Value>> = BTreeMap::new();
    for view in client.reads("get_run").map(|call| &call["answer"]["data"]) {
        let run = &view["run"];
        let mut queries = BTreeSet::from([format!("q={}", text(&view["data"]["inputs"]["item"]))]);
        queries.extend(run["outcome"].as_str().map(|outcome| format!("outcome={outcome}")));
        let actors = view["data"]["steps"].as_object().unwrap().values().map(|record| &record["by"]);
        let people = actors.chain([&run["startedBy"]]).filter_map(Value::as_str).filter(|id| id.contains('@'));
        queries.extend(people.map(|person| format!("person={person}")));
        for query in queries {
            expected.entry(query).or_default().push(&run["id"]);
        }
    }
    for (query, runs) in expected {
        let found = whole_answer(client, &json!({ "method": "GET", "path": format!("/runs?limit=100&{query}") })).await;
        for run in runs {
            assert!(list(&found["items"]).iter().any(|item| item["id"] == *run), "{query} does not find {run}");
        }
    }
}

pub async fn inboxes_have_open_items(client: &Client) {
    for person in ["mira", "fin", "ops"] {
        let cookie = &client.sign_in(person).await;
        let work = client.reads("get_work").find(|call| call["caller"] == person).unwrap();
        let items = list(&work["answer"]["data"]["items"]);
        assert!(!items.is_empty());
        eventually(async || {
            let response = client.http.get(&client.public_url).header("cookie", cookie).send().await.unwrap();
            let page = response.text().await.unwrap();
            let missing = items.iter().map(|item| text(&item["workItem"]["id"])).find(|id| !page.contains(id));
            missing.map_or(Ok(()), |id| Err(format!("{id} is not in the inbox of {person}: {page}")))
        })
        .await;
    }
}

/// What operators did is still in the record, before newer items.
pub async fn record_has(client: &Client, old: &Value) {
    let record = client.get("/record?limit=100").await;
    let items = list(&record["items"]);
    // The recording has only the first page.
    let newer = items.iter().take_while(|item| !differences("", &old[0], item).is_empty()).count();
    let found = differences("record", old, &json!(items[newer..].iter().take(list(old).len()).collect::<Vec<_>>()));
    assert!(found.is_empty(), "{found:#?}");
}

pub async fn runs_are_deleted(client: &Client, runs: &Value) {
    for run in list(runs) {
        let answer = client.tool("ops", "get_run", json!({ "runId": run })).await;
        assert_eq!(answer["error"]["code"], "not_found", "{answer}");
    }
}

#[test]
fn only_new_fields_and_new_urls_of_the_same_file_are_allowed() {
    let old = json!({ "a": [{ "b": null }], "url": "http://a/files/f_1?exp=1" });
    let count = |a: Value, file: &str| {
        differences("", &old, &json!({ "a": a, "url": format!("http://b/files/{file}?exp=2") })).len()
    };
    assert_eq!(count(json!([{ "b": null, "new": 1 }]), "f_1"), 0);
    assert_eq!(count(json!([{ "b": null }]), "f_2"), 1);
    for changed in [json!([{}]), json!([{ "b": 1 }]), json!([]), json!([{ "b": null }, {}])] {
        assert_eq!(count(changed, "f_1"), 1);
    }
}
