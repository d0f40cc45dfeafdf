//! Handles the requests of peers.

use std::future::Future;
use std::sync::{Arc, PoisonError};
use std::time::Instant;

use futures_util::FutureExt;
use quorate_env::task::unconstrained;
use quorate_proto::{GroupId, codec};

use super::group::Group;
use super::groups::RaftGroups;
use super::message::{Request, Response};
use super::type_config::name;
use crate::groups::Groups as _;

impl RaftGroups {
    /// Handles a request to a group. Call this in the order in which the requests of a peer arrive: it passes an append
    /// to openraft before it returns, since the next append needs it. The returned future can run in any task.
    pub fn serve(self: &Arc<Self>, group: GroupId, request: &[u8]) -> impl Future<Output = Vec<u8>> + Send + use<> {
        let groups = Arc::clone(self);
        let request = codec::decode::<Request>(request);
        let is_append = matches!(request, Ok(Request::AppendEntries(_) | Request::TermMarks { .. }));
        let response = async move {
            let response = match (groups.group(group), request) {
                (Ok(group), Ok(request)) => groups.handle(&group, request).await,
                (Err(e), _) => Response::Failed(e.0),
                (_, Err(e)) => Response::Failed(format!("invalid request to {}: {e}", name(group))),
            };
            codec::encode(&response)
        };
        // If the caller's task had used up its coop budget, the first poll would return before it passes the append on.
        let mut response = Box::pin(unconstrained(response));
        let ready = if is_append { response.as_mut().now_or_never() } else { None };
        async move {
            match ready {
                Some(bytes) => bytes,
                None => response.await,
            }
        }
    }

    async fn handle(&self, group: &Group, request: Request) -> Response {
        let raft = group.raft();
        match request {
            Request::AppendEntries(append) => {
                let append = append.into();
                if group.shared.fatal.get().is_none() {
                    self.check_divergence(group, &append).await;
                }
                if let Some(why) = group.shared.fatal.get() {
                    // Openraft would log an error for each heartbeat.
                    return Response::Failed(why.clone());
                }
                let appended = raft.append_entries(append).await;
                group.purge_log_if_due().await;
                appended.map(Into::into).map_or_else(|e| Response::Failed(e.to_string()), Response::AppendEntries)
            }
            Request::InstallSnapshot { .. } if group.shared.fatal.get().is_some() => {
                Response::Failed(format!("{} has stopped on this node", name(group.id)))
            }
            Request::Vote(vote) | Request::PreVote(vote) if !group.covers_deleted_log(&vote) => Response::Failed(
                format!("the replica of {} on this node had more entries before it was deleted", name(group.id)),
            ),
            Request::Vote(vote) => {
                let voted = raft.vote(vote.for_voter(group.vote())).await;
                voted.map(Into::into).map_or_else(|e| Response::Failed(e.to_string()), Response::Vote)
            }
            Request::PreVote(vote) => {
                let vote = vote.for_voter(group.vote());
                let candidates_log = vote.last_log_id;
                let voted = raft.pre_vote(vote).await;
                if voted.as_ref().is_ok_and(|voted| voted.last_log_id > candidates_log) {
                    *group.shared.outdated_candidate_at.lock().unwrap_or_else(PoisonError::into_inner) =
                        Some(Instant::now());
                }
                voted.map(Into::into).map_or_else(|e| Response::Failed(e.to_string()), Response::Vote)
            }
            Request::SnapshotChunk { first, bytes } => {
                let received = self.receive_chunk(group, first.map(Into::into), &bytes).await;
                received.map_or_else(Response::Failed, |()| Response::Done)
            }
            Request::SnapshotProgress(meta) => {
                Response::SnapshotProgress(group.incoming_snapshot.last_checksum(&meta.into()))
            }
            Request::InstallSnapshot { vote, meta } => match group.incoming_snapshot.finish(&meta.into()) {
                Ok(snapshot) => {
                    let installed =
                        raft.install_full_snapshot(vote.into(), snapshot).await.map(|response| response.vote.into());
                    if installed.is_ok() {
                        tracing::info!(group = %name(group.id), "received a snapshot");
                    }
                    installed.map_or_else(|e| Response::Failed(group.stop_reason(&e)), Response::SnapshotInstalled)
                }
                Err(e) => Response::Failed(e.to_string()),
            },
            Request::TransferLeader(transfer) => {
                let transferred =
                    raft.handle_transfer_leader(transfer.into()).await.map(|result| result.map_err(Into::into));
                transferred.map_or_else(|e| Response::Failed(group.stop_reason(&e)), Response::TransferLeader)
            }
            // Its replica cannot even record that it leads no more. A caller without a replica would never learn that.
            Request::Leader(_) | Request::Api(_) if group.leads() && self.has_lost_store() => {
                Response::Failed("its disk hangs, or has failed".to_owned())
            }
            Request::Leader(request) => Response::Leader(self.handle_as_leader(group, request).await),
            Request::AcceptsLeadership => Response::AcceptsLeadership(self.accepts_leadership(group)),
            Request::Status => Response::Status(self.status().await),
            Request::Authority => Response::Authority(codec::Named((*self.authority()).clone())),
            Request::Details => Response::Details(self.own_details()),
            Request::Digest(digest) => {
                self.receive_digest(group, digest).await;
                Response::Done
            }
            Request::Acknowledged { vote, last } => {
                self.check_acknowledged(group, vote.into(), last.into()).await;
                Response::Done
            }
            Request::TermMarks { vote, marks, last_index } => {
                self.compare_term_marks(group, vote.into(), marks, last_index).await;
                Response::Done
            }
            Request::AwaitApplied(log_id) => self.answer_when_applied(group, log_id.into()).await,
            Request::BackUp => {
                self.backup_requested.notify_one();
                Response::Done
            }
            Request::Scrubs => Response::Scrubs(self.scrub.claims_turn()),
            Request::Api(request) => match self.api.get() {
                Some(api) => Response::Api(api(request).await),
                None => Response::Failed("the node is starting".to_owned()),
            },
        }
    }
}
