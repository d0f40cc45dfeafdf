//! The record of a run: it is complete, and no change of it stays hidden.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::TryStreamExt as _;
use quorate_audit::record::{AuditKey, Chain, Content, Fault, verify};
use quorate_proto::{Code, Refusal};

use super::server::{TestServer, text, wait};
use super::supplier::run_supplier_process;

const CHANGES: usize = 10_000;

/// The record of the only run, and the keys of the cluster.
fn record(server: &TestServer, org: &str) -> Result<(Vec<u8>, BTreeSet<String>), Refusal> {
    let run = text(&server.ok("a1", "list_runs", "{}"), "items.0.id").parse().unwrap();
    wait(async {
        let lines: Vec<_> = server.api.run_record(org, run).await?.try_collect().await?;
        Ok((lines.concat(), server.api.audit_keys().await?.into_iter().collect()))
    })
}

#[test]
fn a_record_proves_what_happened_in_a_run() {
    let server = TestServer::new();
    run_supplier_process(&server);
    let (file, keys) = record(&server, "demo").unwrap();
    let report = verify(&file[..], Some(&keys)).unwrap();
    let Content::Run { process, version, changes, files, .. } = report.content else { panic!("{report:?}") };
    assert_eq!((process.as_str(), version, files), ("supplier-onboarding", 1, 1));
    let lines = std::str::from_utf8(&file).unwrap();
    assert_eq!(
        usize::try_from(changes).unwrap(),
        lines.lines().filter(|line| line.contains(r#""type":"change""#)).count()
    );
    for part in [
        r#""vendorName":"Acme""#,
        r#""by":"fin""#,
        r#""decision":"rejected","note":"Which lists?""#,
        r#""requestId":"d3","snapshot":""#,
        // The submitted file.
        r#""base64":"aGVsbG8=""#,
    ] {
        assert!(lines.contains(part), "{part} is not in\n{lines}");
    }
    assert_eq!(record(&server, "other").unwrap_err().code, Code::NotFound);

    // Somebody changes a decision and makes all hashes and the signature anew, but has not the key of the cluster.
    let mut chain = Chain::default();
    let forged = lines.replace("Which lists?", "All is well.");
    let mut forged: Vec<_> =
        forged.lines().map(|line| agentprocess::json::parse(line.as_bytes(), 100).unwrap()).collect();
    forged.pop();
    let mut copy = Vec::new();
    for line in forged {
        let mut fields = line.as_object().unwrap().clone();
        fields.remove("prev");
        let kind = fields.remove("type").unwrap();
        copy.extend(chain.line(kind.as_str().unwrap(), fields));
    }
    copy.extend(chain.sign(&AuditKey::new(&[7; 32]), agentprocess::json::Object::new()));
    verify(&copy[..], None).unwrap();
    let Fault { why, .. } = verify(&copy[..], Some(&keys)).unwrap_err();
    assert!(why.starts_with("it is signed by another key"), "{why}");
}

#[test]
fn every_change_of_a_record_is_found() {
    let server = TestServer::new();
    run_supplier_process(&server);
    let (file, _) = record(&server, "demo").unwrap();
    let lines: Vec<_> = file.split_inclusive(|byte| *byte == b'\n').collect();
    // The xorshift generator, so that the changes are the same in each run.
    let mut state = 0x9e37_79b9_7f4a_7c15_u64;
    let mut random = |below: usize| {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        usize::try_from(state % below as u64).unwrap()
    };
    for number in 0..CHANGES {
        let (at, line, byte) = (random(file.len()), random(lines.len()), u8::try_from(random(256)).unwrap());
        let (mut changed, mut other_lines) = (file.clone(), lines.clone());
        let kind = if number < CHANGES / 2 { 0 } else { random(6) };
        match kind {
            0 => changed[at] = byte,
            1 => drop(changed.remove(at)),
            2 => changed.insert(at, byte),
            3 => changed.truncate(at),
            4 => drop(other_lines.remove(line)),
            _ => other_lines.swap(line, random(lines.len())),
        }
        if kind >= 4 {
            changed = other_lines.concat();
        }
        if changed != file {
            assert!(verify(&changed[..], None).is_err(), "change {number} of kind {kind} at byte {at}, line {line}");
        }
    }
    let edited = String::from_utf8(file).unwrap().replacen(r#""type":"change""#, r#""type":"other""#, 1);
    assert!(verify(edited.as_bytes(), None).unwrap_err().why.contains("was changed"), "the edit, not its content");
}

/// A record needs little memory: its lines are made while they are read.
#[test]
fn a_record_is_not_made_ahead_of_its_reader() {
    let server = TestServer::new();
    run_supplier_process(&server);
    let run = text(&server.ok("a1", "list_runs", "{}"), "items.0.id").parse().unwrap();
    wait(async {
        let mut lines = server.api.run_record("demo", run).await.unwrap();
        assert!(lines.try_next().await.unwrap().is_some());
        tokio::task::yield_now().await;
        // The writer holds the API until it is done. It ends when its reader goes.
        assert!(Arc::strong_count(&server.api) > 1);
        drop(lines);
        while Arc::strong_count(&server.api) > 1 {
            tokio::task::yield_now().await;
        }
    });
}
