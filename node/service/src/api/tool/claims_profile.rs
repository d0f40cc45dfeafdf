//! The tools of the extension `quorate-claims-1` (CLAIM-GIVE-BACK, `docs/reference/profiles/claims.md`).

use std::collections::BTreeSet;

use agentprocess::json::{Object, Value};
use agentprocess::time::Span;
use quorate_model::view::{self, RunView};
use quorate_proto::ask::{self, for_reader};
use quorate_proto::shard::{Token, WriteAction};
use quorate_proto::{Caller, Refusal, Report, RunId};
use quorate_raft::groups::GroupState;
use quorate_statemachine::shard::{read, refuse};
use quorate_views::View;

use crate::api::Api;
use crate::api::calls::call::ApiCall;
use crate::api::calls::route::group_of;
use crate::api::envelope::{ToolError, ToolResult, invalid, retry, storage_error, unexpected};
use crate::api::signing::token::is_holder;
use crate::organization::Prices;

const TOOLS_MAX: usize = 200;
const FILES_MAX: usize = 1000;

impl Api {
    pub(crate) async fn give_back(&self, call: &ApiCall) -> ToolResult {
        let token = self.verify_token(call).await?;
        let note = call.arguments.non_blank("note");
        let pause = Span(call.arguments.number("pauseSeconds").unwrap_or(0).saturating_mul(1000));
        self.write(call, token.run.0.shard, WriteAction::GiveBack { token, note, pause }).await
    }

    pub(crate) async fn report(&self, call: &ApiCall) -> ToolResult {
        let a = &call.arguments;
        let too_long =
            [("tools", TOOLS_MAX), ("files", FILES_MAX)].into_iter().filter(|(name, max)| a.items(name).len() > *max);
        let issues: Vec<_> = too_long.map(|(name, max)| format!("{name}: over {max} items")).collect();
        if !issues.is_empty() {
            return Err(invalid(issues).into());
        }
        let token = self.verify_token(call).await?;
        let tool = |tool: &Value| {
            let tool = tool.as_object()?;
            Some((tool.get("name")?.as_str()?.to_owned(), tool.get("calls")?.as_u64()?))
        };
        let report = Report {
            model: a.non_blank("model"),
            tools: a.items("tools").iter().filter_map(tool).collect(),
            turns: a.number("turns"),
            input_tokens: a.number("inputTokens"),
            output_tokens: a.number("outputTokens"),
        };
        // An unknown file is no error: it leaves no copy either.
        let named = a.items("files").iter().filter_map(Value::as_str).map(str::to_owned).collect();
        let files =
            self.file_infos(&call.caller.org, &named).await?.into_keys().filter_map(|id| id.parse().ok()).collect();
        let files = self.without_hidden_files(&call.caller, token.run.0.shard, files).await?.into_iter().collect();
        let [input, output] = [report.input_tokens, report.output_tokens].map(Option::unwrap_or_default);
        let shard = token.run.0.shard;
        if input + output == 0 {
            return self.write(call, shard, WriteAction::Report { token, report, files }).await;
        }
        let prices = self.prices(&call.caller.org);
        let cost = prices.zip(report.model.as_ref()).and_then(|(prices, model)| prices.cost(model, input, output));
        self.write(call, shard, WriteAction::ReportTokens { token, report: Box::new(report), files, cost }).await
    }

    pub(crate) fn prices(&self, org: &str) -> Option<Prices> {
        self.organizations.get().get(org)?.prices.clone()
    }

    /// The call's token, and a state in which its claim is valid.
    pub(super) async fn current_claim(&self, call: &ApiCall) -> Result<(Token, GroupState), ToolError> {
        let (token, org) = (self.verify_token(call).await?, &call.caller.org);
        if !is_holder(&call.caller, &token) {
            return Err(refuse::foreign_token().into());
        }
        let state = self.state_after_timers(group_of(token.run), Some(token.run)).await?;
        if !read::is_current_claim(&state, org, &token).map_err(|e| storage_error(&e))? {
            return Err(refuse::stale_token().into());
        }
        Ok((token, state))
    }

    /// The file evidence in the data of a claim's run, with names and new URLs.
    pub(crate) async fn files_of_claim(&self, call: &ApiCall) -> ToolResult {
        let (token, state) = self.current_claim(call).await?;
        let org = &call.caller.org;
        let run = read::get_run(&state, &self.definitions, org, token.run, state.at).map_err(|e| storage_error(&e))?;
        let at = state.at;
        drop(state);
        let run = RunView::read(&run.ok_or_else(refuse::stale_token)?).map_err(unexpected)?;
        let mut cited = Vec::new();
        for step in &run.data.steps {
            let records = step.record.iter().map(|record| (true, record));
            for (is_current, record) in records.chain(step.history.iter().map(|record| (false, record))) {
                let files = record.evidence().iter().filter(|item| item.is_file());
                cited.extend(files.map(|item| (step.id.as_str(), is_current, item)));
            }
        }
        let infos = self.file_infos(org, &cited.iter().map(|(.., item)| item.reference.clone()).collect()).await?;
        let key = self.signing_key().await?;
        let (signer, mut listed, mut files) = (self.signer(call, &key, at), BTreeSet::new(), Vec::new());
        for (step, is_current, item) in cited {
            // Only a partial restore loses a cited file.
            let Some(info) = infos.get(&item.reference).filter(|_| listed.insert((step, &item.reference))) else {
                continue;
            };
            let mut file = Object::new();
            file.set("id", item.reference.as_str()).set("step", step).set("name", info.name.as_str());
            file.set("contentType", info.content_type.as_str()).set("bytes", info.bytes);
            file.set("sha256", item.sha256.clone()).set("url", signer.url(&item.reference)).set("current", is_current);
            files.push(Value::from(file));
        }
        let mut data = Object::new();
        data.set("files", files);
        Ok(data.into())
    }

    /// What agents have reported about the present results and the open escalations of a run.
    pub async fn reports(&self, reader: &Caller, run: RunId) -> Result<view::Reports, Refusal> {
        let query = for_reader(reader, ask::Reports { org: reader.org.clone(), run });
        let reports = self.query(group_of(run), query).await?;
        View::from_json(&reports.into()).map_err(|error| retry(&format!("unexpected answer of the shard: {error}")))
    }
}
