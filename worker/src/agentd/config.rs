//! The configuration that agentd gets: that of the operator, the worker's tool servers, and the workflow.

use std::path::Path;

use anyhow::{Context, bail, ensure};
use serde_json::{Map, Value, json};

/// The name that the author's workflow gets.
pub const WORK: &str = "work";
/// The worker writes these sections, or relies on their defaults.
const OWN_SECTIONS: [&str; 4] = ["workflows", "store", "lifecycle", "a2a"];
/// The settings that give a workflow no outside service but a model. It is an allow list, since a new agentd can have new ways out.
const HARMLESS: [&str; 24] = [
    "agent",
    "context",
    "intelligence",
    "limits",
    "memory",
    "observability",
    "security.allow_trifecta",
    "security.cgroup",
    "security.egress",
    "security.policies",
    "security.tls_ca",
    "security.workflows",
    "skills.dir",
    "skills.max_bytes",
    "skills.max_loaded",
    "skills.reference_prefix",
    "spawn",
    "store",
    "streams",
    "subagents.allow_freeform",
    "subagents.defaults",
    "tools.disabled",
    "tools.narrow",
    "vars",
];

fn parse(text: &str) -> anyhow::Result<Map<String, Value>> {
    let read = |text: &str| -> Result<Map<String, Value>, String> {
        let options = serde_saphyr::options! { strict_booleans: true, lowercase_radix_prefixes_only: true };
        let config: Map<String, Value> =
            serde_saphyr::from_str_with_options(text, options).map_err(|error| error.to_string())?;
        if has_odd_key(&config) { Err("a key has a no-break space".to_owned()) } else { Ok(config) }
    };
    read(text).map_err(|error| {
        let errors = |plain: String| read(&plain).err().into_iter().collect();
        let cause = agentprocess::yaml_file::odd_spaces(text, std::slice::from_ref(&error), errors);
        anyhow::Error::msg(cause.map_or(error, |cause| cause.to_string()))
    })
}

/// YAML takes a no-break space, and a colon before it, as a part of the key.
fn has_odd_key(map: &Map<String, Value>) -> bool {
    let is_odd = |c: char| c.is_whitespace() && !c.is_ascii();
    map.iter().any(|(key, value)| key.contains(is_odd) || value.as_object().is_some_and(has_odd_key))
}

pub fn read(file: Option<&Path>) -> anyhow::Result<Value> {
    let mut config = Map::new();
    if let Some(file) = file {
        let text = crate::read_text(file).with_context(|| file.display().to_string())?;
        config = parse(&text)?;
    }
    if let Some(section) = OWN_SECTIONS.iter().find(|section| config.contains_key(**section)) {
        bail!("remove the section {section}: the worker controls it");
    }
    for (section, field, value) in [("agent", "name", "step"), ("security", "egress", "closed")] {
        let fields = config.entry(section).or_insert(json!({})).as_object_mut();
        fields.with_context(|| format!("{section} must be a map"))?.entry(field).or_insert(value.into());
    }
    ensure!(config["security"]["egress"] == "closed", "security.egress must be closed; declare each endpoint instead");
    // A workflow that is created at run time would evade the profile.
    config["security"]["workflows"] = json!({ "immutable": true });
    config.insert("store".to_owned(), json!({ "kind": "file", "file": { "path": "state" } }));
    Ok(config.into())
}

/// Leaves out everything with which a workflow could have an effect that the journal does not see.
pub fn without_services(config: &Value) -> Value {
    let mut kept = json!({});
    for path in HARMLESS {
        let setting = path.split('.').fold(config, |value, key| &value[key]);
        if !setting.is_null() {
            *path.split('.').fold(&mut kept, |value, key| &mut value[key]) = setting.clone();
        }
    }
    kept
}

/// `servers` are entries for `mcp.servers`. A server of the configuration stays in place of one with its name.
pub fn add_servers(config: &mut Value, servers: &[Value]) -> anyhow::Result<()> {
    for server in servers {
        ensure!(config["mcp"].is_null() || config["mcp"].is_object(), "mcp must be a map");
        let list = &mut config["mcp"]["servers"];
        if list.is_null() {
            *list = json!([]);
        }
        let (list, name) = (list.as_array_mut().context("mcp.servers must be a list")?, &server["name"]);
        if list.iter().all(|own| own["name"] != *name) {
            list.push(server.clone());
        }
    }
    Ok(())
}

/// Adds the author's workflow, and one that calls it once with the inputs.
pub fn add_workflow(config: &mut Value, workflow: &Value, inputs: &str) {
    let parsed = "{{steps.parse_inputs.output}}";
    let schema = workflow.pointer("/inputs/schema").cloned().unwrap_or(json!({}));
    let outer = json!({ "name": "outer", "steps": {
        "start": { "kind": "once", "inputs": { "json": inputs } },
        "parse_inputs": { "kind": "parse", "depends_on": ["start"], "format": "json", "text": "{{inputs.json}}" },
        // Without it, inputs that break the schema make the call hang.
        "check_inputs": { "kind": "validate", "depends_on": ["parse_inputs"], "value": parsed, "schema": schema },
        "call": { "kind": "workflow", "depends_on": ["check_inputs"], "name": WORK, "mode": "sync", "inputs": parsed },
        "end": { "kind": "finish", "depends_on": ["call"], "output": "{{steps.call.output}}" },
    } });
    config["workflows"] = json!([workflow, outer]);
    config["workflows"][0]["name"] = WORK.into();
}

/// The inputs that [`add_workflow`] has added.
pub fn inputs(config: &Value) -> Option<&str> {
    config["workflows"][1]["steps"]["start"]["inputs"]["json"].as_str()
}

/// agentd expands `${…}` and `{{…}}` in its configuration. In valid JSON, both occur only inside of strings, where an
/// escape has the same meaning.
pub fn escape_templates(json: &str) -> String {
    json.replace('$', r"\u0024").replace("{{", r"\u007b\u007b")
}

/// agentd takes this permission only on each step, where the profile forbids authors to set it.
pub fn allow_private(graph: &mut Value) {
    fn members<'a>(value: &'a mut Value, key: &str) -> impl Iterator<Item = &'a mut Value> {
        value.get_mut(key).and_then(Value::as_object_mut).into_iter().flat_map(Map::values_mut)
    }
    for step in members(graph, "steps") {
        if step["kind"] == "http" {
            step["allow_private"] = true.into();
        } else {
            step.get_mut("body").into_iter().for_each(allow_private);
            members(step, "branches").for_each(allow_private);
        }
    }
}
