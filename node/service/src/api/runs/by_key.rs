//! Finds the open run with a business key, and sends events to it (RUN-KEY, `docs/contributors/adr/request-ids.md`).

use agentprocess::json::{Object, Value};
use quorate_proto::ask;
use quorate_proto::shard::{Write, WriteAction};
use quorate_proto::{Caller, GroupId, KeyHolder, Refusal, Reply, RunId};
use quorate_statemachine::shard::run_keys::{key_id, key_text, no_open_run};
use quorate_views::View as _;
use quorate_views::run::EventAnswer;
use sha2::{Digest, Sha256};

use crate::api::calls::arguments::Arguments;
use crate::api::calls::call::ApiCall;
use crate::api::envelope::{ToolError, invalid, retry};
use crate::api::{Api, ToolId, tools};

/// The arguments of `send_event`, with a key in place of the run's id.
#[derive(Clone, Debug)]
pub struct EventByKey {
    pub process: String,
    pub key: String,
    /// Test runs have keys of their own.
    pub test: bool,
    pub name: String,
    pub data: Option<Object>,
    pub request: String,
}

/// The shard that decides about a key: that of its open run, or else its home.
pub(crate) struct KeyPlace {
    pub(crate) shard: u16,
    run: Option<RunId>,
}

impl Api {
    /// The open run with a key, if the caller may read it.
    pub async fn run_by_key(&self, caller: &Caller, process: &str, key: &str, test: bool) -> Result<RunId, Refusal> {
        let id = checked_id(process, key, test)?;
        let run = self.locate_key(&caller.org, &id).await?.run.ok_or_else(no_open_run)?;
        if self.may_read(caller, run).await? { Ok(run) } else { Err(no_open_run()) }
    }

    /// Returns `runId` and `consumedBy`. A repeated call gets the same result, whichever run has the key by then.
    pub async fn send_event_by_key(&self, caller: &Caller, event: EventByKey) -> Result<Value, Refusal> {
        let id = checked_id(&event.process, &event.key, event.test)?;
        let fingerprint = Sha256::new().chain_update(&id).chain_update(self.as_call(caller, &event)?.fingerprint());
        let KeyPlace { shard, run } = self.locate_key(&caller.org, &id).await?;
        let write = Write {
            caller: caller.clone(),
            request: event.request,
            fingerprint: fingerprint.finalize().into(),
            context: self.settings.write_context(),
            evaluation: None,
            // Without a run, the write still finds the result of an earlier try, or fences that try.
            action: WriteAction::SendEventByKey { run, name: event.name, data: event.data.filter(|_| run.is_some()) },
        };
        match self.unless_removed(Box::pin(self.coordinate(write, shard))).await? {
            Ok(Reply::EventSentTo { run, consumed_by }) => {
                Ok(EventAnswer { run_id: Some(run.to_string()), consumed_by }.into_json())
            }
            Err(ToolError::Refused(refusal)) => Err(refusal),
            Ok(_) | Err(ToolError::RetryInShard(_)) => Err(retry("unexpected reply of the shard")),
        }
    }

    /// Applies the schema and the limits of `send_event`.
    fn as_call(&self, caller: &Caller, event: &EventByKey) -> Result<ApiCall, Refusal> {
        let tool = tools().iter().find(|tool| tool.id == ToolId::SendEvent);
        let tool = tool.ok_or_else(|| retry("this server has no tool send_event"))?;
        let mut given = Object::new();
        given.set("runId", "by key").set("name", event.name.as_str()).set("requestId", event.request.as_str());
        if let Some(data) = &event.data {
            given.set("data", data.clone());
        }
        let arguments = Arguments::parse(tool, &self.settings, given.to_string().as_bytes())?;
        Ok(ApiCall { caller: caller.clone(), tool: tool.id, arguments, public_url: String::new(), shard: None })
    }

    /// Follows a key from the home that this node knows to its present one. A shard that the key has left never starts a run with it,
    /// so its answer that it has none stays true.
    pub(crate) async fn locate_key(&self, org: &str, id: &str) -> Result<KeyPlace, Refusal> {
        let mut shard = self.home_of(org, id);
        loop {
            let KeyHolder { mut run, earlier_home, later_home } = self.key_holder(shard, org, id).await?;
            if let Some(earlier) = earlier_home {
                run = self.key_holder(earlier, org, id).await?.run;
            }
            match (run, later_home) {
                (Some(open), _) => return Ok(KeyPlace { shard: open.0.shard, run }),
                (None, None) => return Ok(KeyPlace { shard, run }),
                (None, Some(later)) if later > shard => shard = later,
                (None, Some(_)) => return Err(retry("two shards disagree about the home of the key")),
            }
        }
    }

    async fn key_holder(&self, shard: u16, org: &str, id: &str) -> Result<KeyHolder, Refusal> {
        let query = ask::KeyHolder { org: org.to_owned(), id: id.to_owned() };
        self.query(GroupId::Shard(shard), query).await
    }
}

fn checked_id(process: &str, key: &str, test: bool) -> Result<String, Refusal> {
    let key = key_text(&key.into()).map_err(|why| invalid(vec![format!("key: {why}")]))?;
    Ok(key_id(process, &key, test))
}
