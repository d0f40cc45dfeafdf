//! Shards that were added later, files of other programs, and groups that other nodes lead.

use std::collections::BTreeSet;

use quorate_proto::catalog::{CatalogCommand, Node, NodeCommand};
use quorate_statemachine::shard::read::file_chunk;

use super::*;

const ADDED: GroupId = GroupId::Shard(1);
const HOUR: Span = Span(3_600_000);

impl TestNode {
    /// The catalog has this node and node 2.
    async fn add_shard(&self, voter: u64) {
        let node = |number: u8| Node { address: format!("n{number}:7000"), instance: [number; 16], zone: None };
        let (nodes, shards) = ([(1, node(1)), (2, node(2))].into(), [(0, [1].into())].into());
        let placement = vec![BTreeSet::from([voter])];
        for command in [
            NodeCommand::AddInitialNodes { nodes, replication_factor: 1, shards },
            NodeCommand::AddShards { from: 1, placement },
        ] {
            let command = Command::Catalog(CatalogCommand::Node(command));
            self.groups.propose(GroupId::Catalog, command).await.unwrap().unwrap();
        }
        self.groups.open_added_shards().await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn an_added_shard_leaves_no_hole_in_the_times_that_can_be_restored() {
    let node = TestNode::start(Folder::new()).await;
    node.mount();
    node.write(0..1).await;
    node.back_up().await;
    let since = async || node.storage().progress().await.unwrap().iter().map(|group| group.since).max();
    let (earliest, mut times) = (since().await, vec![node.clock.now()]);
    node.clock.advance(HOUR);
    node.add_shard(1).await;
    let file = FileId(ShardedId { shard: 1, random: [7; 10] });
    for index in 0..2 {
        times.push(node.clock.now());
        node.clock.advance(HOUR);
        let command = Command::Shard(ShardCommand::StoreChunk { file, index, bytes: vec![1] });
        node.groups.propose(ADDED, command).await.unwrap().unwrap();
    }
    times.push(node.clock.now());
    for _ in 0..2 {
        node.back_up().await;
    }

    assert_eq!(since().await, earliest);
    for (until, chunks) in times.into_iter().zip([0, 0, 1, 2]) {
        let engine: Arc<dyn Engine> = Arc::new(Memory::new());
        let report = restore(&node.storage(), &engine, Some(until), |_| ()).await.unwrap();
        assert_eq!((report.through(), report.gaps), (until, vec![]));
        let state = stored_state(engine.as_ref(), ADDED).unwrap();
        assert_eq!(
            (0..2).filter(|index| file_chunk(&state, file, *index).unwrap().is_some()).count(),
            chunks,
            "{until}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_refused_origin_pauses_and_no_other_base_takes_its_place() {
    let node = TestNode::start(Folder::new()).await;
    node.mount();
    node.write(0..1).await;
    node.back_up().await;
    let since = async || node.storage().progress().await.unwrap().iter().map(|group| group.since).max();
    let earliest = since().await;
    let manifest = node.folder.path().join(format!("mount/backup/c1/shard-1/base-{:020}-node-1.json", 0));
    std::fs::create_dir_all(manifest.join("blocked")).unwrap();
    node.clock.advance(HOUR);
    node.add_shard(1).await;
    let file = FileId(ShardedId { shard: 1, random: [7; 10] });
    let command = Command::Shard(ShardCommand::StoreChunk { file, index: 0, bytes: vec![1] });
    node.groups.propose(ADDED, command).await.unwrap().unwrap();

    let errors = node.monitor.errors.get();
    for _ in 0..100 {
        node.groups.request_backup([]).await;
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let attempts = node.monitor.errors.get() - errors;
    assert!((2..=5).contains(&attempts), "{attempts} attempts in ten seconds");
    node.clock.advance(DAY);
    node.groups.request_backup([]).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert!(node.monitor.problem().unwrap().contains("shard-1"), "{:?}", node.monitor.problem());

    std::fs::remove_dir_all(manifest).unwrap();
    tokio::time::sleep(Duration::from_mins(1)).await;
    node.back_up().await;
    assert_eq!((since().await, node.monitor.problem()), (earliest, None));
}

#[tokio::test(start_paused = true)]
async fn a_group_that_its_leader_does_not_back_up_is_a_problem_of_the_other_nodes() {
    let node = TestNode::start(Folder::new()).await;
    node.mount();
    node.back_up().await;
    node.add_shard(2).await;
    assert_eq!(node.monitor.problem(), None);
    node.clock.advance(DAY);
    node.groups.request_backup([]).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    let problem = node.monitor.problem().unwrap();
    assert!(problem.starts_with("it finds no backup of shard-1 ") && problem.contains("another key"), "{problem}");
}

/// The console of S3 creates the empty object `FOLDER/`. A list shows it as the file `FOLDER` in that folder, and a read finds none.
#[tokio::test(start_paused = true)]
async fn objects_for_folders_are_ignored() {
    use object_store::ObjectStoreExt as _;

    let node = TestNode::start(Folder::new()).await;
    node.mount();
    for round in 0..3 {
        node.write(round..round + 1).await;
        node.back_up().await;
    }
    let store = FolderObjects(
        quorate_adapters::object_storage::open(&format!("file://{}/mount/backup", node.folder.path().display()))
            .unwrap(),
    );
    store.put(&format!("{CLUSTER}/notes.txt").into(), "of an operator".into()).await.unwrap();
    let storage = Storage::new(Arc::new(store), Arc::new(BackupCipher::new(None)), CLUSTER.to_owned());
    let index = storage.progress().await.unwrap().iter().find(|group| group.group == "shard-0").unwrap().index;
    let mut intact = super::super::storage::IntactFiles::default();
    assert_eq!(storage.find_break(SHARD, index, &mut intact).await.unwrap(), None);
    let engine: Arc<dyn Engine> = Arc::new(Memory::new());
    let report = restore(&storage, &engine, None, |_| ()).await.unwrap();
    assert!(report.gaps.is_empty() && report.problems.is_empty(), "{report:?}");
    assert_eq!(digest(&stored_state(engine.as_ref(), SHARD).unwrap()).unwrap(), node.digest().await);
}

use folder_objects::FolderObjects;

mod folder_objects {
    use std::sync::Arc;

    use futures_util::stream::BoxStream;
    use object_store::path::Path;
    use object_store::{
        CopyOptions, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore, PutMultipartOptions,
        PutOptions, PutPayload, PutResult, Result,
    };

    /// Lists an object for each folder.
    #[derive(Debug)]
    pub(super) struct FolderObjects(pub(super) Arc<dyn ObjectStore>);

    impl std::fmt::Display for FolderObjects {
        fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str("FolderObjects")
        }
    }

    #[quorate_raft::groups::async_trait]
    impl ObjectStore for FolderObjects {
        async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
            let mut listed = self.0.list_with_delimiter(prefix).await?;
            let folder = listed.objects.first().cloned().zip(prefix);
            listed.objects.extend(folder.map(|(file, prefix)| ObjectMeta {
                location: prefix.clone(),
                size: 0,
                ..file
            }));
            Ok(listed)
        }

        async fn put_opts(&self, path: &Path, payload: PutPayload, options: PutOptions) -> Result<PutResult> {
            self.0.put_opts(path, payload, options).await
        }

        async fn put_multipart_opts(
            &self,
            path: &Path,
            options: PutMultipartOptions,
        ) -> Result<Box<dyn MultipartUpload>> {
            self.0.put_multipart_opts(path, options).await
        }

        async fn get_opts(&self, path: &Path, options: GetOptions) -> Result<GetResult> {
            // A folder of a file system cannot be read either, but with another error.
            let missing = |error| object_store::Error::NotFound { path: path.to_string(), source: Box::new(error) };
            self.0.get_opts(path, options).await.map_err(missing)
        }

        fn delete_stream(&self, paths: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
            self.0.delete_stream(paths)
        }

        fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
            self.0.list(prefix)
        }

        async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
            self.0.copy_opts(from, to, options).await
        }
    }
}
