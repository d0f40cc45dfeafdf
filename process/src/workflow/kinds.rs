//! The kinds of steps, and the names of their fields.

use super::place::Place;

/// Fields that every kind allows.
const COMMON: &str = "kind depends_on when timeout retry on_error on_replay output_schema description skills budget cache \
                      idempotent otel";

pub(super) struct Kind {
    pub name: &'static str,
    /// Whether it starts the workflow.
    pub is_start: bool,
    required: &'static str,
    optional: &'static str,
}

const fn start(name: &'static str, required: &'static str, optional: &'static str) -> Kind {
    Kind { name, is_start: true, required, optional }
}

const fn step(name: &'static str, required: &'static str, optional: &'static str) -> Kind {
    Kind { name, is_start: false, required, optional }
}

pub(super) static KINDS: [Kind; 74] = [
    start("a2a", "", "command roles inputs schema into"),
    start("correlate", "stream on", "by window on_incomplete filter max_pending inputs"),
    start("event", "on", "filter inputs"),
    start("loop", "", "interval delay until max_iterations backoff inputs"),
    start("manual", "", "inputs"),
    start("once", "", "policy inputs"),
    start("schedule", "", "cron every at inputs"),
    start("signal", "name", "filter inputs"),
    start("stream", "stream", "subject filter from rate batch inputs"),
    start("subscribe", "server uri", "debounce_ms filter window inputs"),
    start("webhook", "path", "methods auth parallelism on_overflow rate idempotency respond filter inputs signal into"),
    step(
        "a2a.delegate",
        "peer",
        "objective command args output_contract timeout idempotency breaker rate auth_to auth_timeout payment",
    ),
    step("a2a.send", "to", "parts command args context timeout idempotency breaker rate payment"),
    step("a2a.wait", "from", "conversation timeout"),
    step(
        "agent",
        "instruction",
        "output_contract output_schema tools servers limits context skills system model effort",
    ),
    step("artifact.create", "name", "mime content from_step sensitive"),
    step("artifact.delete", "id", ""),
    step("artifact.get", "id", ""),
    step("assert", "condition", "message"),
    step("assign", "value", "writes mode"),
    step("batch", "over body", "by size parallel rate collect on_error"),
    step("checkpoint", "", "name"),
    step("chunk", "value size", "by overlap"),
    step("classify", "input classes", "prompt skills model confidence on_unsure"),
    step("decide", "state questions", "model confidence on_unsure"),
    step("dedupe", "over", "by"),
    step("emit", "", "note audit value stream subject data correlation forward"),
    step("extract", "input output_schema", "prompt skills model"),
    step("fail", "", "message code"),
    step("filter", "over expr", "as"),
    step("finish", "", "status output reason"),
    step("foreach", "over body", "batch collect on_error as"),
    step(
        "http",
        "url",
        "method endpoint headers query body json timeout expect allow_private sign idempotency breaker rate \
         auth payment",
    ),
    step("human", "question", "schema to timeout reply_uri"),
    step("iterate", "body", "while until max_iterations collect"),
    step("join", "handles", "timeout min partials"),
    step("judge", "input rubric", "levels prompt skills model confidence on_unsure"),
    step("knowledge.get", "", "id uri"),
    step("knowledge.search", "query", "top_k filters"),
    step("map", "over expr", "as"),
    step("mcp.resource", "server op", "registry version uri name arguments reference argument"),
    step("mcp.tool", "server tool", "registry version args idempotency breaker rate detach input payment"),
    step("memory.delete", "key", ""),
    step("memory.get", "key", ""),
    step("memory.list", "", "prefix limit"),
    step("memory.pop", "key", ""),
    step("memory.push", "key value", ""),
    step("memory.set", "key value", "ttl"),
    step("memory.shift", "key", ""),
    step("message", "to", "text parts wait timeout on_timeout"),
    step("noop", "", ""),
    step("parallel", "branches", "on_error min_success"),
    step("parse", "text", "format"),
    step("race", "branches", "timeout"),
    step("reduce", "over expr", "initial as acc"),
    step("route", "input choices", "prompt skills model confidence on_unsure"),
    step("search.fetch", "url", "max_bytes"),
    step("search.query", "query", "limit freshness"),
    step("sleep", "duration", ""),
    step("sort", "over", "by order"),
    step(
        "subagent",
        "",
        "instruction template params mode tools servers limits priority context output_contract output_schema \
         skills durable",
    ),
    step("subgraph", "body", ""),
    step("summarize", "input", "length prompt skills model"),
    step("switch", "on cases", "default on_no_match"),
    step("template", "", "text value"),
    step("think", "prompt", "output_schema reads check retries skills system model effort"),
    step("tool", "name", "args detach input"),
    step("transform", "value", "writes mode"),
    step("validate", "value schema", ""),
    step(
        "wait",
        "on",
        "server registry version uri condition signal run subagent conversation from webhook stream subject \
         subscribe match task timeout on_timeout",
    ),
    step("workflow", "name", "inputs mode start version cascade"),
    step("workflow.cancel", "run", "reason"),
    step("workflow.signal", "name", "payload run"),
    step("workflow.wait", "run", "timeout"),
];

impl Kind {
    pub fn of(step: &Place) -> Option<&'static Self> {
        let name = step.text("kind")?;
        KINDS.iter().find(|kind| kind.name == name)
    }

    pub fn required(&self) -> impl Iterator<Item = &'static str> {
        self.required.split_whitespace()
    }

    fn own_fields(&self) -> impl Iterator<Item = &'static str> {
        self.required().chain(self.optional.split_whitespace())
    }

    pub fn owns(&self, field: &str) -> bool {
        self.own_fields().any(|own| own == field)
    }

    pub fn all_fields(&self) -> Vec<&'static str> {
        self.own_fields().chain(COMMON.split_whitespace().filter(|field| !self.owns(field))).collect()
    }

    /// The nested graphs of a step of this kind.
    pub fn bodies<'a>(&self, step: &Place<'a>) -> Vec<Place<'a>> {
        match self.name {
            "foreach" | "batch" | "iterate" | "subgraph" => step.get("body").into_iter().collect(),
            "parallel" | "race" => step.members_of("branches").into_iter().map(|(_, body)| body).collect(),
            _ => Vec::new(),
        }
    }
}

/// All steps of a graph at any depth, with their ids.
pub(super) fn all_steps<'a>(graph: &Place<'a>) -> Vec<(&'a str, Place<'a>)> {
    let mut steps = Vec::new();
    for (id, step) in graph.members_of("steps") {
        let bodies = Kind::of(&step).map_or_default(|kind| kind.bodies(&step));
        steps.push((id, step));
        steps.extend(bodies.iter().flat_map(all_steps));
    }
    steps
}
