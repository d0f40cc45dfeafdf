//! Does a step with a chat model and the user's MCP tools.
//!
//! Providers report the same cause with different statuses: 400 can mean a wrong key, an unknown model, no credit, or something
//! odd in one step. So a refusal without a clear cause is followed by a probe, a tiny request with the same options and tools.
//! If that is refused too, the worker is broken. If not, the cause is in the step. A probe also finds a model that needs the Responses API.

mod context;
mod conversation;
mod endpoint;
mod files;
mod functions;
mod links;
mod rejection;
mod reply;
mod request;
mod responses;
mod schema;

use std::sync::{Arc, OnceLock};

use anyhow::{Context, anyhow, ensure};
use prometheus_client::metrics::counter::Counter;
use quorate_views::chat::{Dialect, Feature, LearnedDialect};
use serde_json::{Map, Value, json};

pub use self::conversation::Conversation;
use self::endpoint::{Api, CHECK_TIMEOUT, Endpoint, REQUEST_TIMEOUT};
use self::functions::Functions;
pub use self::functions::ONLY_PROPOSES;
pub use self::functions::message;
use self::rejection::{Kind, Rejection};
use self::request::Request;
use crate::answer::Failure;
use crate::args::ModelArgs;
use crate::task::Progress;
use crate::tools::{Rules, Tool, Toolbox};

/// Fields of a request that `--model-param` cannot set.
const OWN_FIELDS: [&str; 5] = ["model", "messages", "stream", "tools", "tool_choice"];
/// Maximum number of tools in a request. Some providers take no more.
const TOOLS_MAX: usize = 128;

pub struct Model {
    name: String,
    endpoint: Endpoint,
    dialect: LearnedDialect,
    /// Set once a probe has shown that chat completions do not work.
    other_api: OnceLock<Api>,
    /// The fields that all requests have.
    parameters: Map<String, Value>,
    toolbox: Arc<Toolbox>,
    max_turns: u32,
    max_tokens: u64,
    max_calls: u64,
    max_file_bytes: u64,
    used_tokens: Counter,
}

impl Model {
    pub async fn new(
        args: &ModelArgs,
        http: &reqwest::Client,
        toolbox: Arc<Toolbox>,
        used_tokens: Counter,
    ) -> anyhow::Result<Option<Self>> {
        let (Some(name), Some(url)) = (&args.name, &args.base_url) else { return Ok(None) };
        let mut parameters = Map::from_iter([("model".to_owned(), json!(name))]);
        for (field, value) in &args.model_param {
            ensure!(!OWN_FIELDS.contains(&field.as_str()), "--model-param {field}: the worker sets this field");
            parameters.insert(field.clone(), serde_json::from_str(value).unwrap_or_else(|_| json!(value)));
        }
        // Without the query, which can hold a key.
        let in_url = || format!("cannot use --base-url {}{}", url.origin().ascii_serialization(), url.path());
        let model = Self {
            name: name.clone(),
            endpoint: Endpoint::new(url, http).with_context(in_url)?,
            dialect: LearnedDialect::default(),
            other_api: OnceLock::new(),
            parameters,
            toolbox,
            max_turns: args.max_turns,
            max_tokens: args.max_tokens,
            max_calls: args.max_calls,
            max_file_bytes: args.max_file_bytes,
            used_tokens,
        };
        let tools = model.definitions(&model.toolbox.offered);
        let has_doubt = model.endpoint.doubts(name).await.map_err(|error| anyhow!("{error}")).with_context(in_url)?;
        if has_doubt || tools.len() > TOOLS_MAX {
            model.check_model(&tools).await.map_err(|reason| anyhow!(reason)).with_context(in_url)?;
        }
        Ok(Some(model))
    }

    /// Tells a broken worker whether it is still broken. A refused request costs nothing.
    pub async fn check(&self) -> Result<(), String> {
        let tools = self.toolbox.list(&self.toolbox.live).await?;
        self.check_model(&self.definitions(&tools)).await
    }

    fn definitions(&self, tools: &[Tool]) -> Vec<Value> {
        let live = &self.toolbox.live;
        Functions::new(tools, live, &Rules::default().with_granted(live.clone())).definitions
    }

    /// An outage is no error: steps wait for its end.
    async fn check_model(&self, tools: &[Value]) -> Result<(), String> {
        match self.probe(tools).await.map_err(|rejection| self.failure(&rejection, tools.len())) {
            Err(Failure::Broken(reason)) => Err(reason),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    fn api(&self) -> Api {
        self.other_api.get().copied().unwrap_or(Api::ChatCompletions)
    }

    /// A rejection is an outage, or shows that the worker is broken.
    async fn probe(&self, tools: &[Value]) -> Result<(), Rejection> {
        let mut dialect = self.dialect.get();
        let mut api = self.api();
        let mut is_advised = false;
        loop {
            let (body, used) = Request::probe(tools, &self.parameters, api, dialect);
            let rejection = match self.endpoint.complete(api, body, CHECK_TIMEOUT).await {
                Ok(response) => {
                    if api != Api::ChatCompletions {
                        self.other_api.get_or_init(|| api);
                    }
                    self.used_tokens.inc_by(response["usage"]["total_tokens"].as_u64().unwrap_or(0));
                    return Ok(());
                }
                Err(rejection) => rejection,
            };
            is_advised |= rejection.advises_responses();
            match rejection.refused(&used) {
                Some(feature) => dialect = dialect.without(feature),
                // Only as the last resort, since a proxy can pass on that advice and lack the route.
                None if is_advised && api == Api::ChatCompletions && rejection.kind == Kind::Refused => {
                    api = Api::Responses;
                }
                None if matches!(rejection.kind, Kind::TooLong | Kind::Filtered | Kind::Refused) => {
                    return Err(Rejection { kind: Kind::BadOptions, ..rejection });
                }
                None => return Err(rejection),
            }
        }
    }

    /// Sends the request again without each feature that the server refuses.
    async fn complete(
        &self,
        request: Request<'_>,
        known: &mut Dialect,
        progress: &Progress,
    ) -> Result<Value, Rejection> {
        let (mut dialect, mut has_probed) = (*known, false);
        loop {
            let api = self.api();
            let (body, used) = request.write(&self.parameters, api, dialect);
            let rejection = match self.endpoint.complete(api, body, REQUEST_TIMEOUT).await {
                Ok(response) => {
                    self.dialect.keep(dialect);
                    *known = dialect;
                    return Ok(response);
                }
                Err(rejection) => rejection,
            };
            let mut feature = rejection.refused(&used);
            if feature.is_none() && matches!(rejection.kind, Kind::Refused | Kind::TooLong) {
                if !std::mem::replace(&mut has_probed, true) {
                    self.probe(request.tools).await?;
                }
                if self.api() != api {
                    progress.log(&format!("asking the model with the Responses API, after: {rejection}"));
                    continue;
                }
                // The probe has the same parameters, so the cause is the schema, a file or the text.
                let parameters = [Feature::Temperature, Feature::MaxTokens, Feature::ToolsWithReasoning];
                feature = used.into_iter().find(|used| rejection.kind == Kind::Refused && !parameters.contains(used));
            }
            let Some(feature) = feature else { return Err(rejection) };
            progress.log(&format!("asking the model in another form, without {feature:?}, after: {rejection}"));
            dialect = dialect.without(feature);
        }
    }

    /// The first line of a note has only the cause, since operators see notes grouped by it.
    fn failure(&self, rejection: &Rejection, tools: usize) -> Failure {
        let broken = |cause: &str| Failure::Broken(format!("the model {} {cause} ({rejection})", self.name));
        match rejection.kind {
            Kind::Outage => {
                Failure::Temporary { note: format!("The model is not available:\n{rejection}"), pause: rejection.pause }
            }
            Kind::BadKey => broken("refuses the key; check OPENAI_API_KEY"),
            Kind::NoCredit => broken("needs more credit; check the account of OPENAI_API_KEY"),
            Kind::BadOptions if tools > TOOLS_MAX => broken(&format!(
                "refuses every request, perhaps for its {tools} tools; choose at most {TOOLS_MAX} with --tool"
            )),
            Kind::BadOptions => {
                broken("refuses every request; check --model, --base-url, --model-param, OPENAI_API_KEY and the tools")
            }
            Kind::Filtered => {
                Failure::Escalate(format!("The content filter of the model has refused the step:\n{rejection}"))
            }
            Kind::TooLong | Kind::Refused => {
                Failure::OverLimit(format!("The model's server refuses the request for this step:\n{rejection}"))
            }
        }
    }
}
