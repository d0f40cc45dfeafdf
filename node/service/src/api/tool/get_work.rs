//! `get_work`: the caller's work in all shards, oldest first (WORK-ORDER, PAGE-CURSOR).

use agentprocess::json::Value;
use quorate_proto::{Caller, CallerKind, ClientInfo, WorkKey};
use quorate_views::work_item::{AssignedItem, ReadyItem};

use crate::api::Api;
use crate::api::calls::call::ApiCall;
use crate::api::envelope::ToolResult;
use crate::api::lists::list::Position;
use crate::api::work::work_list::WorkList;

impl Api {
    pub(crate) async fn get_work(&self, call: &ApiCall) -> ToolResult {
        // Replicas of an agent have the same list, whatever their address.
        let caller = Caller { client: ClientInfo::default(), ..call.caller.clone() };
        let list = WorkList { caller, process: call.arguments.string("process") };
        self.recent_agents.note(&call.caller, list.process.as_deref());
        let (rows, next) = match self.cursor::<Position<WorkKey>>(call).await? {
            None if call.caller.kind == CallerKind::Agent => {
                let page = self.first_agent_page(&list, call.arguments.page_size()).await?;
                if let Some((_, first)) = page.0.first() {
                    self.offers.note_first(&first.item);
                }
                page
            }
            from => self.work_page(&list, &from.unwrap_or_default(), call.arguments.page_size()).await?,
        };
        let key = self.signing_key().await?;
        let signer = self.signer(call, &key, self.clock.now());
        let items = rows.into_iter().map(|(_, mut row)| {
            if let Value::Object(item) = &mut row.item {
                item.remove(ReadyItem::DEFERRED);
                if let Some(work_item) = item.get_mut(AssignedItem::WORK_ITEM) {
                    signer.add_to_work_item(work_item);
                }
            }
            row.item
        });
        self.page(call, items.collect(), next).await
    }
}
