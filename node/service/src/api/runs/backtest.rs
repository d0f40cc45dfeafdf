//! Exports the cases of a backtest.

use std::collections::BTreeMap;

use agentprocess::json::{Object, Value};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use quorate_model::admin::{CasePage, CaseQuery, RunQuery};
use quorate_proto::ask::{self, for_reader};
use quorate_proto::views::{BacktestCase, CaseFile};
use quorate_proto::{Caller, Refusal, RunId};
use quorate_views::claim::{ClaimAnswer, Extensions};
use quorate_views::{Lenient, View as _};
use serde_json::value::RawValue;

use crate::api::Api;
use crate::api::calls::route::group_of;
use crate::api::envelope::retry;

const RUNS_PER_PAGE: usize = 20;
const AT_ONCE: usize = 4;

impl Api {
    /// The audit log has the runs of a page before anybody gets it.
    pub async fn export_cases(&self, reader: &Caller, process: &str, query: &CaseQuery) -> Result<CasePage, Refusal> {
        let search =
            RunQuery { process: Some(process.to_owned()), cursor: query.cursor.clone(), ..RunQuery::default() };
        let found = self.search_runs(reader, &search, RUNS_PER_PAGE).await?;
        let runs: Vec<RunId> = found.items.iter().filter_map(|run| run.id.parse().ok()).collect();
        let of_runs = stream::iter(runs).map(|run| self.cases_of_run(reader, run, &query.step));
        let of_runs: Vec<_> = of_runs.buffered(AT_ONCE).try_collect().await?;
        let runs: Vec<_> =
            of_runs.iter().filter_map(|cases| cases.first()?.get(BacktestCase::RUN_ID)?.as_str()).collect();
        if !runs.is_empty() {
            self.note(
                reader,
                process,
                "cases_exported",
                vec![format!("step: {}", query.step), format!("runs: {}", runs.join(", "))],
            )
            .await?;
        }
        let items = of_runs.iter().flatten().map(|case| RawValue::from_string(case.to_string()));
        Ok(CasePage {
            items: items.collect::<Result<_, _>>().map_err(|_| retry("unexpected answer of the shard"))?,
            next: found.next,
        })
    }

    async fn cases_of_run(&self, reader: &Caller, run: RunId, step: &str) -> Result<Vec<Object>, Refusal> {
        let query = for_reader(reader, ask::StepCases { org: reader.org.clone(), run, step: step.to_owned() });
        let mut cases = self.query(group_of(run), query).await?;
        for case in &mut cases {
            let Some(Value::Object(claim)) = case.get_mut(BacktestCase::CLAIM) else { continue };
            claim.remove(ClaimAnswer::EXPIRES_AT);
            if let Some(Value::Object(extensions)) = claim.get_mut(ClaimAnswer::EXTENSIONS) {
                extensions.remove(Extensions::RECEIPT);
                extensions.remove(Extensions::WORKFLOW);
            }
            let cited = cited_files(claim);
            let files = self.describe_files(&reader.org, cited).await?;
            case.set(BacktestCase::FILES, files.into_json());
        }
        Ok(cases)
    }

    async fn describe_files(&self, org: &str, cited: Vec<(Option<String>, String)>) -> Result<Vec<CaseFile>, Refusal> {
        if cited.is_empty() {
            return Ok(Vec::new());
        }
        let infos: BTreeMap<_, _> = self.file_infos(org, &cited.iter().map(|(_, id)| id.clone()).collect()).await?;
        let key = self.signing_key().await?;
        let signer = self.own_signer(org, &key);
        let describe = |(step, id): (Option<String>, String)| {
            let info = infos.get(&id);
            CaseFile {
                step,
                name: info.map(|info| info.name.clone()),
                content_type: info.map(|info| info.content_type.clone()),
                url: info.map(|_| signer.url(&id)),
                id,
            }
        };
        Ok(cited.into_iter().map(describe).collect())
    }
}

/// The step and the id of each file that a worker downloads for a claim. Inputs have no step.
fn cited_files(claim: &Object) -> Vec<(Option<String>, String)> {
    let ClaimAnswer { data, extensions, .. } = ClaimAnswer::read_lenient(claim);
    let inputs = extensions.get().unwrap_or_default().input_files;
    let mut files: Vec<_> = inputs.iter().map(|(_, file)| (None, file.id.clone())).collect();
    files.sort();
    files.dedup();
    for (step, record) in data.get().unwrap_or_default().records() {
        let cited = record.evidence().iter().filter(|item| item.is_file());
        files.extend(cited.map(|item| (Some(step.to_owned()), item.reference.clone())));
    }
    files
}
