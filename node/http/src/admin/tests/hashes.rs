use serde_json::json;

use super::{BASE, TestServer};

async fn hash(server: &TestServer, file: &str) -> String {
    server.import(file).await["hash"].as_str().unwrap().to_owned()
}

/// D/B-05: the hash covers the parsed front matter and the exact bytes of the body.
#[tokio::test]
async fn only_changes_of_data_or_body_change_the_hash() {
    let server = TestServer::new();
    let base = hash(&server, BASE).await;
    assert_eq!(base, "420a1365c78f3d1eef7d5d8abd76fd69de3d24d06762ee93ec21323bfae445c9");
    let (_, body) = BASE.split_once("\n---\n").unwrap();
    let reformatted = "---\n# A comment.\nsteps:\n  - id: 'a'\n    next: z\n    agent: \"do it\"\n  - finish: ok\n    id: z\ndescription: d\nname: p";
    assert_eq!(hash(&server, &format!("{reformatted}\n---\n{body}")).await, base);
    let (front, _) = BASE.split_once("\n---\n").unwrap();
    assert_eq!(hash(&server, &format!("{}\r\n---\r\n{body}", front.replace('\n', "\r\n"))).await, base);
    assert_ne!(hash(&server, &format!("{BASE}\n")).await, base);
    assert_ne!(hash(&server, &BASE.replace("Body.", "body.")).await, base);
}

/// D/B-06: equivalent files with different data have different hashes.
#[tokio::test]
async fn equivalent_data_changes_the_hash() {
    let server = TestServer::new();
    let with = |inputs: &str| BASE.replace("steps:", &format!("inputs: {inputs}\nsteps:"));
    let mut hashes = vec![
        hash(&server, &with("{ amount: number }")).await,
        hash(&server, &with("{ amount: { type: number } }")).await,
        hash(&server, &with("{ amount: { type: number, optional: false } }")).await,
        hash(&server, BASE).await,
        hash(&server, &BASE.replace(", next: z", "")).await,
        hash(&server, &BASE.replace("next: z", "next: z, check: Is it done?")).await,
        hash(&server, &BASE.replace("next: z", "next: z, check: [{ ask: Is it done? }]")).await,
    ];
    let count = hashes.len();
    hashes.sort();
    hashes.dedup();
    assert_eq!(hashes.len(), count);
    assert_eq!(server.list_processes("demo").await, json!([]));
}
