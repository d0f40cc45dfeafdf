//! The requests in `probes.txt`, and the tools, routes and pages that they must cover.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde_json::json;
use uuid::Uuid;

use super::site::Site;

const NODE: &str = env!("CARGO_MANIFEST_DIR");
/// The revision of MCP with `subscriptions/listen`.
const REVISION: &str = "2026-07-28";

/// The value of each placeholder.
pub(super) type Values = BTreeMap<&'static str, String>;

pub(super) struct Probe {
    pub(super) rule: String,
    method: String,
    target: String,
    body: String,
}

impl std::fmt::Display for Probe {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {} {}", self.method, self.target, self.body)
    }
}

pub(super) fn all() -> Vec<Probe> {
    let text = std::fs::read_to_string(format!("{NODE}/src/server/access_tests/probes.txt")).unwrap();
    let lines = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let probes = lines.map(|line| {
        let mut words = line.split_whitespace().map(str::to_owned);
        let [rule, method, target] = [(); 3].map(|()| words.next().unwrap());
        assert!(["shows", "hides", "same", "varies"].contains(&rule.as_str()), "{line}");
        Probe { rule, method, target, body: words.collect::<Vec<_>>().join(" ") }
    });
    probes.collect()
}

impl Probe {
    pub(super) fn route(&self) -> String {
        route(&self.method, self.target.split('?').next().unwrap())
    }

    /// The status, the target of a redirect, and the body.
    pub(super) async fn send(&self, site: &Site, who: &str, values: &Values) -> String {
        let [target, body] = [&self.target, &self.body].map(|text| {
            let text = text.replace("{new}", &Uuid::new_v4().to_string());
            values.iter().fold(text, |text, (name, value)| text.replace(name, value))
        });
        let mcp = |method: &str, params: String| {
            let message = format!(r#"{{"jsonrpc":"2.0","id":1,"method":"{method}","params":{params}}}"#);
            site.request(who, "POST", "/mcp", &message)
        };
        let request = match self.method.as_str() {
            "tool" => mcp("tools/call", format!(r#"{{"name":"{target}","arguments":{body}}}"#)),
            "resource" => mcp("resources/read", json!({ "uri": target }).to_string()),
            "listen" => {
                let meta = json!({ "io.modelcontextprotocol/protocolVersion": REVISION, "io.modelcontextprotocol/clientCapabilities": {} });
                let params = json!({ "_meta": meta, "notifications": { "resourceSubscriptions": [target] } });
                let request = mcp("subscriptions/listen", params.to_string());
                request.header("mcp-protocol-version", REVISION).header("mcp-method", "subscriptions/listen")
            }
            method => site.request(who, method, &target, &body),
        };
        let mut response = request.send().await.unwrap();
        let head = format!("{} {:?}", response.status().as_u16(), response.headers().get("location"));
        if self.method == "listen" {
            let first = response.chunk().await.unwrap().unwrap_or_default();
            return format!("{head} {}", String::from_utf8_lossy(&first).lines().next().unwrap_or_default());
        }
        format!("{head} {}", response.text().await.unwrap())
    }
}

/// Without the names of parameters.
fn route(method: &str, path: &str) -> String {
    let parts: Vec<_> = path.split('/').map(|part| if part.starts_with('{') { "{}" } else { part }).collect();
    format!("{method} {}", parts.join("/"))
}

/// All that the server offers. Pages have no document, so their routes come from the source.
pub(super) async fn served(site: &Site) -> BTreeSet<String> {
    let mut routes = BTreeSet::new();
    for who in ["ops", "checker"] {
        let tools = site.mcp(who, "tools/list", json!({})).await;
        routes.extend(
            tools["tools"].as_array().unwrap().iter().map(|tool| route("tool", tool["name"].as_str().unwrap())),
        );
    }
    routes.extend(quorate_service::api::extension_tools().iter().map(|tool| route("tool", tool.name)));
    let templates = site.mcp("ops", "resources/templates/list", json!({})).await;
    for template in templates["resourceTemplates"].as_array().unwrap() {
        routes.insert(route("resource", template["uriTemplate"].as_str().unwrap()));
    }
    for document in ["/admin/v1/openapi.json", "/api/v1/openapi.json"] {
        for (path, item) in site.json("ops", "GET", document, "").await["paths"].as_object().unwrap() {
            let methods = item.as_object().unwrap().iter().filter(|(_, it)| it.get("responses").is_some());
            routes.extend(methods.map(|(method, _)| route(&method.to_uppercase(), path)));
        }
    }
    routes.extend(quorate_http::http::endpoint::PATHS.map(|path| route("GET", path)));
    for folder in ["web/src", "http/src"] {
        add_routes(&Path::new(NODE).join(folder), &mut routes);
    }
    routes
}

fn add_routes(path: &Path, routes: &mut BTreeSet<String>) {
    if path.file_stem().is_some_and(|name| name == "tests") {
        return;
    }
    if path.is_dir() {
        return path.read_dir().unwrap().for_each(|entry| add_routes(&entry.unwrap().path(), routes));
    }
    if path.extension().is_none_or(|extension| extension != "rs") {
        return;
    }
    let source = std::fs::read_to_string(path).unwrap();
    for call in source.split("mod tests {").next().unwrap().split(".route(").skip(1) {
        // An `AdminRouter` puts its routes into the document.
        if source.contains("AdminRouter") && !call.trim_start().starts_with('"') {
            continue;
        }
        let (mut address, handlers) = call.split("\n}").next().unwrap().trim().split_once(',').unwrap();
        if !address.starts_with('"') {
            let constant = source.split_once(&format!("const {address}: &str = "));
            address = constant.unwrap_or_else(|| panic!("{}: cannot read the route {address}", path.display())).1;
        }
        let methods = ["get", "post", "put", "patch", "delete"].into_iter();
        let methods = methods.filter(|method| {
            handlers.contains(&format!("{method}(")) || (*method == "get" && handlers.contains("any("))
        });
        routes.extend(methods.map(|method| route(&method.to_uppercase(), address.split('"').nth(1).unwrap())));
    }
}
