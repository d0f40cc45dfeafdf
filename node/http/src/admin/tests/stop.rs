//! Requests complete when the client disconnects.

use super::server::SlowShard;

/// Otherwise the catalog would have the new roles, but the shards the old ones.
#[tokio::test]
async fn new_roles_reach_the_shards_when_the_client_goes_away() {
    let server = SlowShard::server().await;
    let call = server.ok("PUT", "/processes/p/versions/1/roles", r#"{"roles":{"lead":"g_2"}}"#);
    server.groups.assert_written_after_disconnect(call).await;
}
