use serde_json::{Value, json};

use crate::mutant::{Mutant, mutant, publishes};

pub const MUTANTS: &[Mutant] = &[
    publishes("publishes files without frontmatter", "processes/fences", "^frontmatter: "),
    mutant("trims the body", "processes/body", |x| {
        x.change("body", |body| {
            if let Value::String(body) = body {
                *body = body.trim().to_owned();
            }
        });
    }),
    publishes("takes yes for true", "processes/yaml", "expected true or false"),
    publishes("publishes duplicate keys", "processes/duplicate-keys", "duplicate key"),
    publishes("publishes unknown fields", "processes/unknown-fields", "unknown key"),
    mutant("publishes any name", "processes/name", |x| {
        if x.tool == "start_run" && x.refused("not_found", "") {
            x.succeed(json!({}));
        }
    }),
    publishes("publishes a folder with another name", "processes/folder", "folder is named"),
    publishes("publishes processes without steps", "processes/required-fields", "^steps: "),
    mutant("hides the systems that a process needs", "processes/requires", |x| x.remove("items.*", "requires")),
    publishes("publishes any step id", "processes/step-ids", "id: use up to 64"),
    publishes("publishes steps of two kinds", "processes/one-kind", "exactly one of"),
    publishes("publishes keys on the wrong steps", "processes/step-keys", "not allowed on"),
    publishes("publishes any duration", "processes/durations", "an integer followed by"),
    publishes("publishes any event name", "processes/event-names", "wait_for: use up to 64"),
    publishes("publishes unknown kinds of evidence", "processes/evidence", "expected file or link"),
    publishes("publishes routes to nowhere", "processes/targets", "no step named"),
    publishes("publishes steps that nothing leads to", "processes/reachable", "not reachable"),
    publishes("publishes a last step that leads nowhere", "processes/last-step", "last step"),
    publishes("publishes cycles", "processes/cycles", "returns to a step"),
    publishes("publishes lists of one route", "processes/routes", "two or more routes"),
    publishes("publishes tasks for nobody", "processes/person", "person: missing"),
    publishes("publishes paths to undeclared fields", "processes/paths", "must name a declared"),
    publishes("publishes unknown types", "processes/field-types", "unknown type"),
    publishes("publishes choices of another type", "processes/field-choices", "one_of"),
    mutant("publishes branches without the profile for them", "processes/not-offered", |x| {
        x.change("profiles", |profiles| profiles.as_array_mut().unwrap().retain(|profile| profile != "parallel-1"));
    }),
    mutant("lists processes without inputs", "processes/list", |x| {
        if x.tool == "list_processes" {
            x.set("items.*.inputs", json!({}));
        }
    }),
    mutant("lists a process twice", "processes/pages", |x| {
        if x.tool == "list_processes" {
            x.change("items", |items| {
                let items = items.as_array_mut().unwrap();
                items.extend(items.first().cloned());
            });
        }
    }),
    mutant("moves runs to the latest version", "processes/pinned-version", |x| {
        let Some(process) = x.data().map(|data| data["run"]["process"].clone()).filter(Value::is_string) else {
            return;
        };
        let listed = x.call(&x.caller, "list_processes", &json!({}));
        let latest =
            listed["data"]["items"].as_array().and_then(|items| items.iter().find(|item| item["name"] == process));
        if let Some(latest) = latest {
            x.set("run.version", latest["version"].clone());
        }
    }),
];
