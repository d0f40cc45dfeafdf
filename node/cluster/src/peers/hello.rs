//! The first message in each direction of a stream. Both nodes check that they are connected to the right one.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};

use agentprocess::time::Timestamp;
use quorate_env::clock::Clock;
use quorate_env::network::TlsSession;
use quorate_proto::peers::{self, Hello};
use quorate_proto::released_texts::{OTHER_CLUSTER, OTHER_KEY, OTHER_NODE};
use quorate_proto::{FeatureLevels, Release};

use super::node_key::{NodeKey, PublicKey, is_signed_by};
use super::{Connector, lock};

/// Maximum length of a peer's address: a DNS name and a port.
pub(super) const ADDRESS_BYTES_MAX: usize = 260;

/// A peer's version and commit are cut to this length.
const BUILD_CHARS_MAX: usize = 64;

/// The program that runs on a node. Only the status shows it: feature levels decide which nodes work together.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Build {
    pub version: String,
    pub commit: String,
}

/// This node and what it needs to connect to others.
pub struct LocalNode {
    /// Id of the cluster. Nodes of other clusters are refused.
    pub cluster: String,
    /// Identifies this node, whatever its address is.
    pub number: u64,
    /// Host and port where peers reach this node. Sent to them in each hello.
    pub address: String,
    pub clock: Arc<Clock>,
    pub connector: Arc<Connector>,
    pub release: Release,
    pub build: Build,
    /// The feature level of the cluster, as far as this node knows.
    pub feature_level: AtomicU32,
    /// Proves the number of this node.
    pub key: NodeKey,
    /// The public keys in the catalog, by node.
    pub known_keys: Mutex<BTreeMap<u64, PublicKey>>,
    /// The settings that must be equal on all nodes.
    pub settings: Vec<peers::Setting>,
}

impl LocalNode {
    pub(super) fn hello(&self, receiver: u64, session: &TlsSession) -> Hello {
        let mut hello = Hello {
            cluster: self.cluster.clone(),
            node: self.number,
            receiver,
            address: self.address.clone(),
            levels: Some(encode_levels(self.release.levels)),
            release_since_ms: self.release.since.0,
            feature_level: self.feature_level.load(Ordering::Relaxed),
            signature: Vec::new(),
            settings: self.settings.clone(),
            version: self.build.version.clone(),
            commit: self.build.commit.clone(),
        };
        hello.signature = self.key.sign(&hello, session);
        hello
    }

    /// Returns the peer's hello if it is acceptable, and otherwise the reason. `expected`: the peer's number, if known.
    pub(super) fn check_hello(
        &self,
        hello: Option<Hello>,
        expected: Option<u64>,
        session: &TlsSession,
    ) -> Result<Hello, String> {
        let hello = self.check_relayed_hello(hello, expected)?;
        // A new node connects before its key is in the catalog.
        if let Some(key) = lock(&self.known_keys).get(&hello.node)
            && !is_signed_by(*key, &hello, session)
        {
            return Err(format!("{OTHER_KEY} that it is node {}: it has another key than that node", hello.node));
        }
        Ok(hello)
    }

    /// Checks a relayed hello except for its signature, which is valid for one connection only. The node next to the sender checks that.
    pub(super) fn check_relayed_hello(&self, hello: Option<Hello>, expected: Option<u64>) -> Result<Hello, String> {
        let Some(hello) = hello else { return Err("it sent no hello".to_owned()) };
        if hello.cluster != self.cluster {
            // The peer may have sent a text of any length.
            let theirs: String = hello.cluster.chars().take(64).collect();
            return Err(format!("{OTHER_CLUSTER} {theirs:?}, but this node belongs to {:?}", self.cluster));
        }
        if let Some(expected) = expected.filter(|expected| *expected != hello.node) {
            return Err(format!("{OTHER_NODE} {}, not node {expected}", hello.node));
        }
        if hello.receiver != self.number {
            return Err(format!("it expected node {}, but this is node {}", hello.receiver, self.number));
        }
        if hello.node == self.number {
            return Err(format!("it has the same number as this node, {}", self.number));
        }
        if hello.address.len() > ADDRESS_BYTES_MAX {
            return Err(format!("its address has more than {ADDRESS_BYTES_MAX} bytes"));
        }
        // One of the two may have been away when the level was raised.
        let level = self.feature_level.load(Ordering::Relaxed).max(hello.feature_level);
        check_levels(
            level,
            (self.release.levels, &format!("node {}", self.number)),
            (release(&hello).levels, &format!("node {}", hello.node)),
        )?;
        Ok(hello)
    }

    /// Refuses a new node that does not support the feature level of the cluster.
    pub(super) fn check_new_node(&self, levels: Option<peers::FeatureLevels>) -> Result<(), String> {
        let own = (self.release.levels, &*format!("node {}", self.number));
        check_levels(self.feature_level.load(Ordering::Relaxed), own, (decode_levels(levels), "the new node"))
    }
}

/// Checks that two nodes, each with the levels of its release and its name, can work together in a cluster that uses `level`.
fn check_levels(level: u32, one: (FeatureLevels, &str), other: (FeatureLevels, &str)) -> Result<(), String> {
    let [(older, older_node), (newer, newer_node)] =
        if one.0.oldest <= other.0.oldest { [one, other] } else { [other, one] };
    let floor = newer.oldest;
    // Nodes with the same floor raise the cluster to it together.
    let is_raised = level >= floor || older.oldest == floor;
    if older.newest < floor || !is_raised {
        return Err(format!(
            "the release on {newer_node} needs feature level {floor}, but the cluster uses level {level}, and the release on {older_node} \
             supports {older}. Either upgrade node by node through each release in between, and wait each time until the cluster uses \
             its level. Or stop all nodes, and start all with the newer release"
        ));
    }
    older.check_data(level, older_node)?;
    newer.check_data(level, newer_node)
}

/// The release of the node that sent this hello.
pub(super) fn release(hello: &Hello) -> Release {
    Release { levels: decode_levels(hello.levels), since: Timestamp(hello.release_since_ms) }
}

/// The build of the node that sent this hello, if it names one.
pub(super) fn build(hello: &Hello) -> Option<Build> {
    let printable = |text: &str| text.chars().filter(char::is_ascii_graphic).take(BUILD_CHARS_MAX).collect();
    (!hello.version.is_empty()).then(|| Build { version: printable(&hello.version), commit: printable(&hello.commit) })
}

pub(super) fn encode_levels(FeatureLevels { oldest, newest }: FeatureLevels) -> peers::FeatureLevels {
    peers::FeatureLevels { oldest, newest }
}

fn decode_levels(levels: Option<peers::FeatureLevels>) -> FeatureLevels {
    let peers::FeatureLevels { oldest, newest } = levels.unwrap_or_default();
    FeatureLevels { oldest, newest }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn local_node(number: u64) -> LocalNode {
        LocalNode {
            cluster: "c1".to_owned(),
            number,
            address: format!("10.0.0.{number}:7000"),
            clock: Arc::new(Clock::system()),
            connector: crate::peers::tests::plain_connector(),
            release: release(1, 1),
            build: Build { version: format!("0.{number}.0"), commit: format!("c{number}") },
            feature_level: AtomicU32::new(1),
            key: NodeKey::random(),
            known_keys: Mutex::default(),
            settings: Vec::new(),
        }
    }

    fn no_tls() -> TlsSession {
        TlsSession::default()
    }

    fn release(oldest: u32, newest: u32) -> Release {
        Release { levels: FeatureLevels { oldest, newest }, since: Timestamp(7) }
    }

    #[test]
    fn only_the_expected_peer_is_accepted() {
        let (one, two) = (local_node(1), local_node(2));
        let hello = two.hello(1, &no_tls());
        assert_eq!(one.check_hello(Some(hello.clone()), Some(2), &no_tls()), Ok(hello.clone()));
        assert_eq!(one.check_hello(Some(hello.clone()), None, &no_tls()), Ok(hello.clone()));
        let error = |hello: Hello, expected| one.check_hello(Some(hello), expected, &no_tls()).unwrap_err();
        assert_eq!(error(hello.clone(), Some(3)), "it is node 2, not node 3");
        assert_eq!(error(two.hello(3, &no_tls()), None), "it expected node 3, but this is node 1");
        assert_eq!(error(one.hello(1, &no_tls()), None), "it has the same number as this node, 1");
        let other = Hello { cluster: "c2".repeat(99), ..hello.clone() };
        assert!(error(other, None).starts_with("it belongs to cluster \"c2c2"));
        let long = Hello { address: "a".repeat(261), ..hello };
        assert_eq!(error(long, None), "its address has more than 260 bytes");
        assert_eq!(one.check_hello(None, None, &no_tls()), Err("it sent no hello".to_owned()));
    }

    #[test]
    fn a_peer_is_accepted_with_another_build_or_without_one() {
        let (one, hello) = (local_node(1), local_node(2).hello(1, &no_tls()));
        let reported = |hello| build(&one.check_hello(Some(hello), None, &no_tls()).unwrap());
        assert_eq!(reported(hello.clone()), Some(local_node(2).build));
        assert_eq!(reported(Hello { version: String::new(), commit: String::new(), ..hello.clone() }), None);
        let long = reported(Hello { commit: "a\n".repeat(1000), ..hello });
        assert_eq!(long.unwrap().commit, "a".repeat(64));
    }

    /// Node 1 and node 2: the oldest and newest level that they serve, and the level of the cluster that they know.
    #[test]
    fn both_nodes_must_support_the_feature_level_of_the_cluster() {
        const BOTH_WAYS: &str = "Either upgrade node by node through each release in between, and wait each time until the cluster \
                                 uses its level. Or stop all nodes, and start all with the newer release";
        for (what, one, two, expected) in [
            ("a rolling upgrade", (7, 8, 7), (1, 7, 7), None),
            ("a new node of the previous release", (7, 8, 7), (1, 7, 1), None),
            ("both upgraded from old data", (7, 8, 5), (7, 8, 4), None),
            ("one of them raised", (7, 8, 7), (7, 8, 4), None),
            ("too late to go back", (7, 8, 8), (1, 7, 7), Some("install a newer release on node 2")),
            ("the same in the other order", (1, 7, 7), (7, 8, 8), Some("install a newer release on node 1")),
            ("a skipped release", (7, 8, 6), (1, 6, 6), Some(BOTH_WAYS)),
            ("a node that was left behind", (7, 8, 7), (1, 6, 6), Some(BOTH_WAYS)),
            ("the previous release before its raise", (7, 8, 6), (1, 7, 6), Some(BOTH_WAYS)),
            ("the next release before our raise", (7, 8, 7), (8, 9, 7), Some(BOTH_WAYS)),
        ] {
            let node = |number, (oldest, newest, level)| LocalNode {
                release: release(oldest, newest),
                feature_level: AtomicU32::new(level),
                ..local_node(number)
            };
            let (one, two) = (node(1, one), node(2, two));
            for result in [
                one.check_hello(Some(two.hello(1, &no_tls())), None, &no_tls()),
                two.check_hello(Some(one.hello(2, &no_tls())), None, &no_tls()),
            ] {
                let error = result.err();
                assert_eq!(error.is_some(), expected.is_some(), "{what}: {error:?}");
                assert!(
                    error.as_deref().unwrap_or_default().ends_with(expected.unwrap_or_default()),
                    "{what}: {error:?}"
                );
            }
        }
        let joins = |oldest, newest| local_node(1).check_new_node(Some(peers::FeatureLevels { oldest, newest }));
        assert_eq!(joins(1, 2), Ok(()));
        assert!(joins(2, 2).is_err_and(|error| error.starts_with("the release on the new node needs feature level 2")));
    }
}
