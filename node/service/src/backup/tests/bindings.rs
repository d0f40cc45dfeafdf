//! Bindings in a backup whose groups are as of different moments.

use quorate_proto::bindings::{InstallRules, RunRules};
use quorate_proto::catalog::CatalogCommand;
use quorate_statemachine::catalog::bindings;
use quorate_statemachine::shard::rules;

use super::*;

#[tokio::test(start_paused = true)]
async fn all_restored_groups_have_the_newest_rules() {
    let node = TestNode::start(Folder::new()).await;
    node.mount();
    let mut restricted = RunRules::default();
    restricted.access.readers = Some([].into());
    let all = ["in-catalog", "in-shard"].map(|name| InstallRules {
        org: "o".to_owned(),
        process: name.to_owned(),
        number: 2,
        rules: restricted.clone(),
    });
    let [in_catalog, in_shard] = all.clone().map(Box::new);
    node.groups
        .propose(GroupId::Catalog, Command::Catalog(CatalogCommand::AdoptRules(in_catalog)))
        .await
        .unwrap()
        .unwrap();
    node.groups.propose(SHARD, Command::Shard(ShardCommand::InstallRules(in_shard))).await.unwrap().unwrap();
    node.back_up().await;
    let engine: Arc<dyn Engine> = Arc::new(Memory::new());
    restore(&node.storage(), &engine, None, |_| ()).await.unwrap();
    let [catalog, shard] = [GroupId::Catalog, SHARD].map(|group| stored_state(engine.as_ref(), group).unwrap());
    assert_eq!(rules::all(&shard).unwrap(), all);
    assert_eq!(bindings::rules(&catalog, "o", "in-shard").unwrap().as_ref(), Some(&all[1]));
}
