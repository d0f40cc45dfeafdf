use std::collections::BTreeSet;

use serde_json::json;

use super::{BASE, TestServer, with_role};

/// D/B-10: one item for each process, with its latest version and the inputs as written.
#[tokio::test]
async fn the_list_shows_the_latest_versions() {
    let server = TestServer::new();
    server.import_and_publish(BASE, json!({})).await;
    server.import_and_publish(&with_role("Two."), json!({ "lead": "g" })).await;
    let inputs = "inputs: { a: string, b: { type: string, one_of: [x, y], description: A word } }";
    let other = BASE
        .replace("name: p", "name: q")
        .replace("steps:", &format!("{inputs}\nrequires: {{ systems: [erp] }}\nsteps:"));
    server.import_and_publish(&other, json!({})).await;
    let expected = json!([
        { "name": "p", "version": 2, "description": "d", "inputs": {} },
        {
            "name": "q", "version": 1, "description": "d",
            "inputs": { "a": "string", "b": { "type": "string", "one_of": ["x", "y"], "description": "A word" } },
            "requires": { "systems": ["erp"] },
        },
    ]);
    assert_eq!(server.list_processes("demo").await, expected);
}

/// D/B-11: the pages have each process once. Invalid cursors are refused.
#[tokio::test]
async fn the_list_is_paged() {
    let server = TestServer::new();
    assert_eq!(
        server.call_tool("demo", "list_processes", json!({})).await["data"],
        json!({ "items": [], "nextCursor": null })
    );
    // More than a page, which has 100 items (PROC-PAGE).
    for n in 0..145 {
        server.import_and_publish(&BASE.replace("name: p", &format!("name: p{n}")), json!({})).await;
    }
    let (mut names, mut pages, mut arguments) = (Vec::new(), 0, json!({}));
    loop {
        let page = server.call_tool("demo", "list_processes", arguments).await["data"].clone();
        names.extend(page["items"].as_array().unwrap().iter().map(|item| item["name"].as_str().unwrap().to_owned()));
        pages += 1;
        if page["nextCursor"].is_null() {
            break;
        }
        arguments = json!({ "cursor": page["nextCursor"] });
    }
    assert_eq!((pages, names.len(), names.iter().collect::<BTreeSet<_>>().len()), (2, 145, 145));
    assert!(names.is_sorted());
    for bad in [json!({ "cursor": "garbage" }), json!({ "limit": 5 }), json!({ "process": "p1" })] {
        assert_eq!(server.call_tool("demo", "list_processes", bad).await["error"]["code"], "invalid");
    }
    // The same for the administration API.
    let page = server.ok("GET", "/processes?limit=100", "").await;
    let after = format!("/processes?limit=100&after={}", page["next"].as_str().unwrap());
    assert_eq!(server.ok("GET", &after, "").await["items"].as_array().unwrap().len(), 45);
}
