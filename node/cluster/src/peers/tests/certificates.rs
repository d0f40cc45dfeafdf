use std::path::PathBuf;
use std::sync::atomic::{AtomicU32, Ordering};

use quorate_adapters::peers::{ClusterTls, check_certificate};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};

use super::*;

const HOST: &str = "127.0.0.1";

struct Authority {
    pem: String,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    fn new(name: &str) -> Self {
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, name);
        let key = KeyPair::generate().unwrap();
        let pem = params.self_signed(&key).unwrap().pem();
        Self { pem, issuer: Issuer::new(params, key) }
    }
}

/// A folder with the certificate files of one node.
struct Folder(PathBuf);

impl Drop for Folder {
    fn drop(&mut self) {
        drop(std::fs::remove_dir_all(&self.0));
    }
}

impl Folder {
    fn new() -> Self {
        static NUMBER: AtomicU32 = AtomicU32::new(0);
        let number = NUMBER.fetch_add(1, Ordering::Relaxed);
        let path = std::env::temp_dir().join(format!("quorate-peers-{}-{number}", std::process::id()));
        std::fs::create_dir_all(&path).unwrap();
        Self(path)
    }

    fn files(&self) -> ClusterTls {
        let [certificate, key, authority] = ["node.pem", "node.key", "ca.pem"].map(|name| self.0.join(name));
        ClusterTls { certificate, key, authority }
    }

    /// Writes a new certificate of `signed_by`, for a node that trusts the authority `trusts`.
    fn write_certificate(&self, host: &str, signed_by: &Authority, trusts: &Authority) {
        let key = KeyPair::generate().unwrap();
        let params = CertificateParams::new(vec![host.to_owned()]).unwrap();
        let certificate = params.signed_by(&key, &signed_by.issuer).unwrap();
        let files = self.files();
        std::fs::write(files.certificate, certificate.pem()).unwrap();
        std::fs::write(files.key, key.serialize_pem()).unwrap();
        std::fs::write(files.authority, &trusts.pem).unwrap();
    }
}

/// Moves node 2 to another port, so that node 1 has to reconnect. Returns how often node 1 had connected before.
async fn reconnect(one: &TestNode, two: &mut TestNode) -> u64 {
    let connects = one.stats(2).connects;
    let (listener, address) = bind().await;
    drop(std::mem::replace(
        &mut two.listener,
        listen_with(&two.peers, Arc::clone(&two.network).listen(listener), echo()),
    ));
    one.put(2, address);
    connects
}

#[tokio::test(flavor = "multi_thread")]
async fn both_nodes_check_certificates() {
    let (ours, other) = (Authority::new("ours"), Authority::new("other"));
    let folders = [(); 4].map(|()| Folder::new());
    folders[0].write_certificate(HOST, &ours, &ours);
    folders[1].write_certificate(HOST, &ours, &ours);
    folders[2].write_certificate(HOST, &other, &ours);
    folders[3].write_certificate(HOST, &ours, &other);
    let [one, two, with_other_certificate, with_other_authority] = [
        start_with_tls(1, &folders[0]).await,
        start_with_tls(2, &folders[1]).await,
        start_with_tls(3, &folders[2]).await,
        start_with_tls(4, &folders[3]).await,
    ];
    for node in [&one, &with_other_certificate, &with_other_authority] {
        node.put(2, two.address);
    }
    one.put(3, with_other_certificate.address);
    one.wait_until_connected(2).await;
    assert_eq!(one.call(2, CATALOG, b"x").await.unwrap(), b"x");
    with_other_certificate.wait_for_error(2, "UnknownCA").await;
    with_other_authority.wait_for_error(2, "UnknownIssuer").await;
    one.wait_for_error(3, "UnknownIssuer").await;

    // A starting node explains to operators why another does not answer.
    for (node, reason) in [
        (&one, "it is still starting"),
        (&with_other_certificate, "it does not accept the certificate of this node: "),
        (&with_other_authority, "this node does not accept its certificate: "),
    ] {
        // The connection can end before the reason arrives.
        let mut error = String::new();
        for _ in 0..100 {
            error = node.peers.local.connector.ask_node(&two.address.to_string()).await.unwrap_err();
            if error.starts_with(reason) {
                break;
            }
        }
        assert!(error.starts_with(reason), "{error}");
    }

    // Nodes with and without TLS cannot connect to each other.
    let without_tls = TestNode::start(5, echo()).await;
    without_tls.put(2, two.address);
    one.put(5, without_tls.address);
    for (node, peer) in [(&without_tls, 2), (&one, 5)] {
        let error = || node.stats(peer).disconnected.filter(|reason| reason != "not connected yet");
        wait_for("a failed attempt to connect", error).await;
    }
    one.wait_until_connected(2).await;
    assert_eq!((without_tls.stats(2).connects, one.stats(5).connects), (0, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn new_connections_use_replaced_certificates() {
    let (ours, other) = (Authority::new("ours"), Authority::new("other"));
    let folders = [(); 2].map(|()| Folder::new());
    folders[0].write_certificate(HOST, &ours, &ours);
    folders[1].write_certificate("elsewhere.example", &ours, &ours);
    let (one, mut two) = (start_with_tls(1, &folders[0]).await, start_with_tls(2, &folders[1]).await);
    one.put(2, two.address);
    one.wait_for_error(2, "not valid for name \"127.0.0.1\"").await;
    // Replace the certificate of the listening node, then of the connecting node.
    folders[1].write_certificate(HOST, &ours, &ours);
    one.wait_until_connected(2).await;
    folders[0].write_certificate(HOST, &other, &ours);
    // A node reads the files once a second.
    tokio::time::sleep(std::time::Duration::from_secs(3)).await;
    assert_eq!(one.call(2, CATALOG, b"x").await.unwrap(), b"x", "existing connections stay open");
    reconnect(&one, &mut two).await;
    one.wait_for_error(2, "UnknownCA").await;
    // Replace the authority.
    folders[1].write_certificate(HOST, &ours, &other);
    one.wait_until_connected(2).await;
    // Invalid and missing files are ignored.
    std::fs::write(folders[0].files().key, "no key").unwrap();
    std::fs::remove_file(folders[1].files().certificate).unwrap();
    let connects = reconnect(&one, &mut two).await;
    wait_for("a new connection", || (one.stats(2).connects > connects).then_some(())).await;
    one.wait_until_connected(2).await;
    assert_eq!(one.call(2, CATALOG, b"x").await.unwrap(), b"x");
}

#[test]
fn errors_name_the_invalid_file() {
    let (folder, ours) = (Folder::new(), Authority::new("ours"));
    let error = || GrpcNetwork::new(Some(folder.files())).err().unwrap().to_string();
    assert!(error().contains("node.pem: "), "{}", error());
    folder.write_certificate(HOST, &ours, &ours);
    std::fs::write(folder.files().authority, "").unwrap();
    assert!(error().ends_with("ca.pem: the file has no certificate"), "{}", error());
    folder.write_certificate(HOST, &ours, &ours);
    std::fs::write(folder.files().key, KeyPair::generate().unwrap().serialize_pem()).unwrap();
    assert!(error().contains("node.pem: "), "the key of another certificate: {}", error());
}

#[test]
fn a_certificate_that_other_nodes_would_refuse_is_found() {
    let (folder, ours, other) = (Folder::new(), Authority::new("ours"), Authority::new("other"));
    folder.write_certificate(HOST, &ours, &ours);
    assert_eq!(check_certificate(&folder.files()), Ok(()));
    folder.write_certificate(HOST, &other, &ours);
    let error = check_certificate(&folder.files()).unwrap_err().to_string();
    assert!(error.contains("node.pem: other nodes would not accept it: "), "{error}");
    let mut params = CertificateParams::new(vec![HOST.to_owned()]).unwrap();
    params.not_after = rcgen::date_time_ymd(2020, 1, 1);
    let key = KeyPair::generate().unwrap();
    std::fs::write(folder.files().certificate, params.signed_by(&key, &ours.issuer).unwrap().pem()).unwrap();
    std::fs::write(folder.files().key, key.serialize_pem()).unwrap();
    let error = check_certificate(&folder.files()).unwrap_err().to_string();
    assert!(error.contains("expired"), "{error}");
}

/// From `openssl x509 -req` of OpenSSL 3.0, without `-extfile`.
const VERSION_1: &str = "-----BEGIN CERTIFICATE-----
MIHYMIGLAhR+jZkwJ0/9pOwzBqjgYWMtyKPo3TAFBgMrZXAwDTELMAkGA1UEAwwC
Y2EwIBcNMjYxMjI2MjM0NzI2WhgPMjEyNjEyMDIyMzQ3MjZaMA8xDTALBgNVBAMM
BG5vZGUwKjAFBgMrZXADIQAtro/MzWpYGWe2SUHx9wwXV9raqjeT6l8zZfEoEQqt
pzAFBgMrZXADQQApACh0MfTsSKDEG2pDg0mjxnAxzb4rD7X7SHgbeCAv78M6Uig9
hQ19zLCOLSk71EtJNDFOowAjcLNPBHAERLMN
-----END CERTIFICATE-----
";

#[test]
fn usual_mistakes_with_openssl_name_their_cause_and_repair() {
    let (folder, ours) = (Folder::new(), Authority::new("ours"));
    let (files, key) = (folder.files(), KeyPair::generate().unwrap());
    let signed = |change: fn(&mut CertificateParams)| {
        let mut params = CertificateParams::new(vec![HOST.to_owned()]).unwrap();
        change(&mut params);
        params.signed_by(&key, &ours.issuer).unwrap().pem()
    };
    let for_servers = signed(|params| params.extended_key_usages = vec![rcgen::ExtendedKeyUsagePurpose::ServerAuth]);
    let of_a_ca = signed(|params| params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained));
    let (own_key, other_key) = (key.serialize_pem(), KeyPair::generate().unwrap().serialize_pem());
    let encrypted_key = own_key.replace("PRIVATE KEY", "ENCRYPTED PRIVATE KEY");
    std::fs::write(&files.authority, &ours.pem).unwrap();
    for (certificate, key, cause, repair) in [
        (VERSION_1.to_owned(), &own_key, "node.pem: it is an X.509 version 1 certificate", "-extfile"),
        (for_servers, &own_key, "not valid for clients", "serverAuth,clientAuth"),
        (of_a_ca, &own_key, "it is the certificate of a CA", "without CA:TRUE"),
        (signed(|_| {}), &other_key, "does not belong to the private key", "one pair"),
        (signed(|_| {}), &encrypted_key, "node.key: ", "without a passphrase"),
    ] {
        std::fs::write(&files.certificate, certificate).unwrap();
        std::fs::write(&files.key, key).unwrap();
        let error = check_certificate(&files).unwrap_err().to_string();
        assert!(error.contains(cause) && error.contains(repair), "{error}");
    }
}

async fn start_with_tls(number: u64, folder: &Folder) -> TestNode {
    let (network, (listener, address)) = (GrpcNetwork::new(Some(folder.files())).unwrap(), bind().await);
    let peers =
        Peers::new(LocalNode { connector: Connector::new(network.clone(), None), ..local_node(number, address) });
    TestNode { listener: listen_with(&peers, Arc::clone(&network).listen(listener), echo()), peers, address, network }
}
