//! A temporary copy of a frozen sample.

use std::path::{Path, PathBuf};

use quorate::engine::Engine as _;
use quorate::engine::rocks::Rocks;
use quorate::raft::stored_state;
use quorate_proto::GroupId;
use quorate_statemachine::catalog::restore::total_shards;
use quorate_statemachine::shard::verify::verify;
use serde_json::Value;

use crate::support::binary::Folder;
use crate::{controls, payouts, webhooks};

pub fn released() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/released")
}

/// The files keep their modes.
pub fn unpack(release: &str, name: &str) -> Folder {
    let archive = std::fs::File::open(released().join(format!("{release}/data/{name}.tar.gz"))).unwrap();
    let folder = Folder::new();
    tar::Archive::new(flate2::read::GzDecoder::new(archive)).unpack(&folder.0).unwrap();
    folder
}

pub fn paths_in(folder: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<_> = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    paths
}

#[track_caller]
pub fn list(value: &Value) -> &[Value] {
    value.as_array().unwrap()
}

#[track_caller]
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

pub struct Sample {
    pub folder: Folder,
    /// The calls that the release got, and its answers.
    pub recording: Value,
}

impl Sample {
    pub fn unpack(release: &str, name: &str) -> Self {
        let folder = unpack(release, name);
        let recording = serde_json::from_slice(&std::fs::read(folder.0.join("recording.json")).unwrap()).unwrap();
        Self { folder, recording }
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.0.join(name)
    }

    /// The organizations that all tests treat alike.
    pub fn organizations(&self) -> impl Iterator<Item = &str> {
        let recorded = self.recording["organizations"].as_object().unwrap();
        recorded.keys().map(String::as_str).filter(|org| ![controls::ORGANIZATION, payouts::ORGANIZATION].contains(org))
    }

    pub fn data_folders(&self) -> Vec<PathBuf> {
        match self.recording["nodes"].as_u64().unwrap() {
            1 => vec![self.path("data")],
            nodes => (1..=nodes).map(|node| self.path(&format!("data/node-{node}"))).collect(),
        }
    }

    /// Puts the secret of the sample's webhooks, if it has any, where `quorate dev` reads it. Returns the file.
    pub fn write_webhook_secret(&self) -> Option<PathBuf> {
        let secret = self.recording["webhooks"]["secret"].as_str()?;
        Some(self.folder.file(&format!("data/secrets/{}", webhooks::SECRET), secret))
    }

    /// Checks the runs and files of the stopped nodes, as `quorate backup drill` does.
    pub fn verify_rows(&self) {
        let initial = serde_json::from_value(self.recording["shards"].clone()).unwrap();
        for folder in self.data_folders() {
            let engine = Rocks::open(&folder.join("store")).unwrap();
            let state = |group| stored_state(&engine, group).unwrap();
            let shards = total_shards(&state(GroupId::Catalog), initial).unwrap();
            for shard in 0..shards {
                assert!(verify(&state(GroupId::Shard(shard))).unwrap().runs > 0, "shard {shard} is empty");
            }
            engine.close().unwrap();
        }
    }
}
