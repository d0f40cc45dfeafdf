//! Uploads, checks of cited files, and downloads.

use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures_util::{StreamExt as _, TryStreamExt as _};
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _};
use quorate_adapters::object_storage::Uploads;
use quorate_proto::{FileId, GroupId};
use quorate_statemachine::shard::keys::Key;
use quorate_statemachine::store::{Read, Store};

use super::server::{SUPPLIER, TestServer, at, simple, text, wait};
use crate::api::FileError;

/// More than one chunk.
fn bytes() -> Vec<u8> {
    (0..600_000u32).map(|n| u8::try_from(n % 251).unwrap()).collect()
}

fn upload(server: &TestServer, request: &str) -> FileId {
    let content = STANDARD.encode(bytes());
    let call = format!(
        r#"{{"fileName":"../r.bin","contentType":"application/x","contentBase64":"{content}","requestId":"{request}"}}"#
    );
    let file = server.ok("a1", "upload", &call);
    assert_eq!(at(&file, "bytes").unwrap().to_string(), "600000");
    // A repeated call returns the same file, and stores nothing (R/I-01).
    let rows =
        |server: &TestServer| (0..4).map(|n| server.groups.store(GroupId::Shard(n)).rows().count()).sum::<usize>();
    let before = rows(server);
    assert_eq!((server.ok("a1", "upload", &call), rows(server)), (file.clone(), before));
    text(&file, "id").parse().unwrap()
}

/// The home shard of an id reserves it, also if another shard has recorded the call.
#[test]
fn an_upload_with_a_used_request_id_stores_nothing() {
    let server = TestServer::new();
    server.publish(&simple("p1"));
    let run = text(&server.ok("a1", "start_run", r#"{"process":"p1","inputs":{},"requestId":"s"}"#), "run.id");
    for n in 0..8 {
        server.ok("a1", "send_event", &format!(r#"{{"runId":"{run}","name":"e","requestId":"r{n}"}}"#));
        let upload = format!(r#"{{"fileName":"f","contentType":"t","contentBase64":"aGVsbG8=","requestId":"r{n}"}}"#);
        assert_eq!(server.refused("a1", "upload", &upload).1, ["request_id_reused"]);
    }
    let is_chunk = |key: &[u8]| matches!(Key::decode(key), Some(Key::FileChunk { .. }));
    for shard in 0..4 {
        assert!(!server.groups.store(GroupId::Shard(shard)).rows().any(|(key, _)| is_chunk(key)), "shard {shard}");
    }
}

/// Starts a run, claims its step and submits `file` as evidence. Returns the envelope of `submit`.
fn submit(server: &TestServer, file: &str, n: usize) -> agentprocess::json::Value {
    let start =
        format!(r#"{{"process":"supplier-onboarding","inputs":{{"vendorName":"A","amount":1}},"requestId":"s{n}"}}"#);
    let run = text(&server.ok("mira", "start_run", &start), "run.id");
    let claim = format!(r#"{{"runId":"{run}","stepId":"check_vendor","requestId":"c{n}"}}"#);
    let token = text(&server.ok("a1", "claim", &claim), "token");
    let call = format!(
        r#"{{"token":"{token}","output":{{"cleared":true,"summary":"s"}},"evidence":[{{"kind":"file","ref":"{file}"}}],
            "summary":"s","next":"approve","reason":"r","requestId":"w{n}"}}"#
    );
    server.call("a1", "submit", &call)
}

fn url(envelope: &agentprocess::json::Value) -> (String, String) {
    let url = text(envelope, "data.data.steps.check_vendor.evidence.0.url");
    let (id, query) = url.strip_prefix("https://q.example/files/").unwrap().split_once('?').unwrap();
    (id.to_owned(), query.to_owned())
}

/// R/F-02 R/F-03
#[test]
fn a_file_url_works_until_it_expires() {
    let server = TestServer::new();
    server.publish(SUPPLIER);
    let file = upload(&server, "u1");
    let (id, query) = url(&submit(&server, &file.to_string(), 1));
    let body = wait(server.api.file(&id, &query)).unwrap();
    assert_eq!((body.length, body.content_type.as_str()), (600_000, "application/x"));
    assert_eq!(wait(body.parts.try_concat()).unwrap(), bytes());
    server.advance(14);
    assert!(wait(server.api.file(&id, &query)).is_ok());
    let other = upload(&server, "u2").to_string();
    assert_ne!(other, id, "each upload is a file of its own");
    for (id, query) in [
        (other.as_str(), query.clone()),
        (id.as_str(), query.replace("org=demo", "org=other")),
        (id.as_str(), query.replace("exp=", "exp=9")),
        (id.as_str(), query.replace("key=1", "key=2")),
        (id.as_str(), String::new()),
    ] {
        assert_eq!(wait(server.api.file(id, &query)).err(), Some(FileError::NotSigned), "{query}");
    }
    server.advance(1);
    assert_eq!(wait(server.api.file(&id, &query)).err(), Some(FileError::Expired));
}

/// R/F-04 and FILE-VERIFY
#[test]
fn missing_foreign_and_damaged_files_are_refused() {
    let server = TestServer::new();
    server.publish(SUPPLIER);
    let file = upload(&server, "u1");
    let issue = |envelope: &agentprocess::json::Value| text(envelope, "error.issues.0");
    let theirs =
        server.ok("b1", "upload", r#"{"fileName":"r","contentType":"t","contentBase64":"aGVsbG8=","requestId":"u"}"#);
    let theirs = text(&theirs, "id");
    let no_shard = format!("f_zz{}", &theirs[4..]);
    for (n, missing) in [theirs.as_str(), no_shard.as_str(), "f_000", "r_1"].into_iter().enumerate() {
        assert_eq!(issue(&submit(&server, missing, n)), format!("evidence {missing}: not found"));
    }
    let (id, query) = url(&submit(&server, &file.to_string(), 10));
    // Damage the second chunk.
    let group = GroupId::Shard(file.0.shard);
    let mut state = server.groups.store(group);
    let key = Key::FileChunk { file, index: 1 }.encode();
    let mut chunk = state.get(&key).unwrap().unwrap();
    *chunk.last_mut().unwrap() ^= 1;
    state.put(key, chunk);
    server.groups.set_store(group, state);
    assert_eq!(issue(&submit(&server, &file.to_string(), 11)), format!("evidence {file}: hash mismatch"));
    assert_eq!(wait(server.api.file(&id, &query)).err(), Some(FileError::Damaged));
}

/// A part of 1 MiB is in memory for each download, and one file cannot use up all downloads.
#[test]
fn a_file_is_read_in_parts_and_has_few_downloads_at_once() {
    let server = TestServer::new();
    server.publish(SUPPLIER);
    let large: Vec<u8> = (0..2_500_000u32).map(|n| u8::try_from(n % 241).unwrap()).collect();
    let [file, other] = [&large, &bytes()].map(|bytes| {
        let (content, request) = (STANDARD.encode(bytes), bytes.len());
        let call =
            format!(r#"{{"fileName":"r","contentType":"t","contentBase64":"{content}","requestId":"u{request}"}}"#);
        text(&server.ok("a1", "upload", &call), "id")
    });
    let ((id, query), (other_id, other_query)) = (url(&submit(&server, &file, 1)), url(&submit(&server, &other, 2)));
    let open = || server.api.file(&id, &query);
    let mut downloads: Vec<_> = (0..16).map(|_| wait(open()).unwrap()).collect();
    let another = wait(async { tokio::time::timeout(Duration::from_millis(200), open()).await });
    assert!(another.is_err(), "it waits");
    assert!(wait(server.api.file(&other_id, &other_query)).is_ok());
    let parts: Vec<_> = wait(downloads.pop().unwrap().parts.try_collect()).unwrap();
    assert!(parts.len() == 3 && parts.iter().all(|part| part.len() <= 1 << 20) && parts.concat() == large);
    assert!(wait(open()).is_ok(), "a finished download makes room for the next");

    // Damage after the check of the whole file ends the download before its last part.
    let damaged = downloads.pop().unwrap();
    let file: FileId = file.parse().unwrap();
    let (group, key) = (GroupId::Shard(file.0.shard), Key::FileChunk { file, index: 5 }.encode());
    let mut state = server.groups.store(group);
    state.put(key, vec![0; 256 << 10]);
    server.groups.set_store(group, state);
    let parts: Vec<_> = wait(damaged.parts.collect());
    assert_eq!(parts.last().unwrap(), &Err(FileError::Damaged));
}

#[test]
fn uploaded_bytes_can_be_outside_the_shards() {
    let store: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
    let server = TestServer::new().with_upload_store(Arc::new(Uploads(Arc::clone(&store))));
    server.publish(SUPPLIER);
    let large: Vec<u8> = (0..2_500_000u32).map(|n| u8::try_from(n % 241).unwrap()).collect();
    let call = format!(
        r#"{{"fileName":"r","contentType":"t","contentBase64":"{}","requestId":"u"}}"#,
        STANDARD.encode(&large)
    );
    let file = text(&server.ok("a1", "upload", &call), "id");
    assert_eq!(text(&server.ok("a1", "upload", &call), "id"), file);
    let is_chunk = |key: &[u8]| matches!(Key::decode(key), Some(Key::FileChunk { .. }));
    for shard in 0..4 {
        assert!(!server.groups.store(GroupId::Shard(shard)).rows().any(|(key, _)| is_chunk(key)), "shard {shard}");
    }

    let (id, query) = url(&submit(&server, &file, 1));
    let body = wait(server.api.file(&id, &query)).unwrap();
    assert_eq!(body.length, 2_500_000);
    let parts: Vec<_> = wait(body.parts.try_collect()).unwrap();
    assert!(parts.len() == 3 && parts.concat() == large);

    let path = Path::from(file.clone());
    wait(store.put(&path, vec![1; 2_500_000].into())).unwrap();
    assert_eq!(wait(server.api.file(&id, &query)).err(), Some(FileError::Damaged));
    assert_eq!(text(&submit(&server, &file, 2), "error.issues.0"), format!("evidence {file}: hash mismatch"));
    wait(server.api.delete_stored(&[file.parse().unwrap()])).unwrap();
    assert!(wait(store.head(&path)).is_err());
    wait(server.api.delete_stored(&[file.parse().unwrap()])).unwrap();
}
