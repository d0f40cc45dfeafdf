//! Checks results of tools against the JSON Schemas in `schemas/`, and against those of the protocol if they are available.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use agentprocess::json::Value;
use jsonschema::{Registry, Validator};

use crate::reference_data::{self, repository};

const UPSTREAM_SCHEMAS: &str = "upstream/schemas/core-2";

/// By the name of the tool. Each validator comes with a description of its schema.
type Validators = BTreeMap<String, Vec<(&'static str, Validator)>>;

/// Checks the `data` of a tool's successful envelope.
pub fn check_result(tool: &str, data: &Value) -> Result<(), String> {
    static VALIDATORS: OnceLock<Validators> = OnceLock::new();
    let validators = VALIDATORS.get_or_init(load).get(tool).ok_or_else(|| format!("there is no tool {tool}"))?;
    let data: serde_json::Value = serde_json::from_str(&data.to_string()).map_err(|e| e.to_string())?;
    let mut errors = Vec::new();
    for (schema, validator) in validators {
        errors.extend(validator.iter_errors(&data).map(|e| format!("{schema}: {e} at {}", e.instance_path())));
    }
    if errors.is_empty() { Ok(()) } else { Err(format!("{tool}: {}\n{data}", errors.join("; "))) }
}

/// The folder of our schemas.
pub fn ours() -> PathBuf {
    repository().join("schemas")
}

/// The folder of the protocol's schemas. If it does not exist, the calling test counts as skipped.
pub fn upstream() -> Option<PathBuf> {
    reference_data::find_or_skip(UPSTREAM_SCHEMAS)
}

pub fn read(file: &Path) -> serde_json::Value {
    serde_json::from_slice(&std::fs::read(file).unwrap()).unwrap()
}

/// A validator for one of our schemas, which may refer to `schemas/shared`.
pub fn validator(schema: &serde_json::Value) -> Validator {
    static SHARED: OnceLock<Registry<'static>> = OnceLock::new();
    let registry = SHARED.get_or_init(|| {
        let files = std::fs::read_dir(ours().join("shared")).unwrap().map(|f| read(&f.unwrap().path()));
        let add = |registry: jsonschema::RegistryBuilder<'static>, schema: serde_json::Value| {
            let id = schema["$id"].as_str().unwrap().to_owned();
            registry.add(id, schema).unwrap()
        };
        files.fold(Registry::new(), add).prepare().unwrap()
    });
    jsonschema::options().with_registry(registry).build(schema).unwrap()
}

fn load() -> Validators {
    let mut validators = Validators::new();
    for file in std::fs::read_dir(ours().join("tools")).unwrap().map(|f| f.unwrap().path()) {
        let name = file.file_name().unwrap().to_string_lossy().into_owned();
        if let Some(tool) = name.strip_suffix(".result.json") {
            let mut all = vec![("our schema", validator(&read(&file)))];
            // No skip without the protocol's schemas: the test still checks its scenario, and our schema.
            if let Some(folder) = reference_data::find(UPSTREAM_SCHEMAS) {
                let theirs = read(&folder.join("tools").join(&name));
                all.push(("the protocol's schema", jsonschema::validator_for(&theirs).unwrap()));
            }
            validators.insert(tool.to_owned(), all);
        }
    }
    assert_eq!(validators.len(), 14, "one result schema for each tool");
    validators
}
