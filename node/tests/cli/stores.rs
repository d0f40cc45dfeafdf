//! Reaches stand-ins of the clouds' object stores: with a private CA, and through a proxy.
//!
//! Each command has only the variables that are set here. They name a loopback endpoint and static credentials, so that no
//! client asks a metadata service or a real cloud.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::pki_types::PrivateKeyDer;

use super::*;

/// The answer of `backup list` when it has read an empty store.
const EMPTY: &str = "there is no backup in";

/// The heads of requests, in lower case.
type Requests = Arc<Mutex<Vec<String>>>;

async fn read_head(stream: &mut (impl AsyncRead + Unpin)) -> String {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await.unwrap());
    }
    String::from_utf8(head).unwrap().to_lowercase()
}

/// Answers each request over TLS with an empty list.
struct Store {
    folder: Folder,
    address: SocketAddr,
    ca: PathBuf,
    requests: Requests,
}

impl Store {
    async fn start() -> Self {
        let certified = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        let key = PrivateKeyDer::try_from(certified.signing_key.serialize_der()).unwrap();
        let config = ServerConfig::builder_with_provider(quorate::http::client::tls_provider())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth();
        let config = config.with_single_cert(vec![certified.cert.der().clone()], key).unwrap();
        let acceptor = TlsAcceptor::from(Arc::new(config));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (folder, address, requests) = (Folder::new(), listener.local_addr().unwrap(), Requests::default());
        let seen = Arc::clone(&requests);
        tokio::spawn(async move {
            loop {
                let Ok(mut stream) = acceptor.accept(listener.accept().await.unwrap().0).await else { continue };
                let request = read_head(&mut stream).await;
                let body = if request.contains("restype=container") {
                    "<EnumerationResults><Blobs></Blobs></EnumerationResults>"
                } else {
                    "<ListBucketResult></ListBucketResult>"
                };
                seen.lock().unwrap().push(request);
                let answer =
                    format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{body}", body.len());
                stream.write_all(answer.as_bytes()).await.unwrap();
                drop(stream.shutdown().await);
            }
        });
        let ca = folder.file("ca.pem", &certified.cert.pem());
        Self { folder, address, ca, requests }
    }

    /// A proxy that tunnels to this store only. Returns its URL.
    async fn proxy(&self, requests: Requests) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (url, store) = (format!("http://{}", listener.local_addr().unwrap()), self.address);
        tokio::spawn(async move {
            loop {
                let mut client = listener.accept().await.unwrap().0;
                let request = read_head(&mut client).await;
                requests.lock().unwrap().push(request);
                client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
                let mut store = TcpStream::connect(store).await.unwrap();
                drop(tokio::io::copy_bidirectional(&mut client, &mut store).await);
            }
        });
        url
    }

    /// Runs `quorate backup list`, and returns its error.
    fn list(&self, scheme: &str, variables: &[(&str, &str)]) -> String {
        let settings = json!({ "data_dir": self.folder.0.join("data"), "backup": "none", "public_url": "https://quorate.example.com" });
        let file = self.folder.file("quorate.yaml", &settings.to_string());
        let (url, endpoint) = (format!("{scheme}://bucket/prefix"), format!("https://{}", self.address));
        let mut command = quorate(&["backup", "list", "--from", &url, "--config", file.to_str().unwrap()]);
        command.env_clear().envs(variables.iter().copied());
        command.envs(["AWS_ENDPOINT", "AZURE_STORAGE_ENDPOINT", "GOOGLE_BASE_URL"].map(|name| (name, &endpoint)));
        command.envs([
            ("AWS_ACCESS_KEY_ID", "key-id"),
            ("AWS_SECRET_ACCESS_KEY", "secret"),
            ("AZURE_STORAGE_ACCOUNT_NAME", "account"),
            ("AZURE_STORAGE_ACCOUNT_KEY", "c2VjcmV0"),
            ("GOOGLE_BEARER_TOKEN", "the-token"),
        ]);
        binary::status_and_text(&command.output().unwrap()).2
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_cloud_is_reached_with_a_private_ca_and_follows_the_proxy_variables() {
    let (store, tunnels) = (Store::start().await, Requests::default());
    let proxy = store.proxy(Arc::clone(&tunnels)).await;
    let variables =
        [("SSL_CERT_FILE", store.ca.to_str().unwrap()), ("HTTPS_PROXY", proxy.as_str()), ("NO_PROXY", "127.0.0.1")];
    let clouds =
        [("s3", "aws4-hmac-sha256 credential=key-id/"), ("az", "sharedkey account:"), ("gs", "bearer the-token")];
    for (scheme, credentials) in clouds {
        for (variables, is_proxied) in [(&variables[..2], true), (&variables[..], false)] {
            let error = store.list(scheme, variables);
            assert!(error.contains(EMPTY), "{scheme}: {error}");
            let request = store.requests.lock().unwrap().pop().unwrap();
            assert!(request.starts_with("get /bucket") && request.contains("prefix=prefix"), "{request}");
            assert!(request.contains(&format!("authorization: {credentials}")), "{request}");
            let tunnels = std::mem::take(&mut *tunnels.lock().unwrap());
            let connect = format!("connect {} ", store.address);
            assert_eq!(tunnels.iter().any(|tunnel| tunnel.starts_with(&connect)), is_proxied, "{scheme}: {tunnels:?}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn s3_trusts_the_certificates_in_aws_ca_bundle() {
    let store = Store::start().await;
    let with_bundle = |file: PathBuf| store.list("s3", &[("AWS_CA_BUNDLE", file.to_str().unwrap())]);
    let other = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap().cert.pem();
    let error = with_bundle(store.folder.file("other.pem", &other));
    assert!(error.contains("cannot read s3://") && store.requests.lock().unwrap().is_empty(), "{error}");
    let error = with_bundle(store.ca.clone());
    assert!(error.contains(EMPTY), "{error}");
    let error = with_bundle(store.folder.file("text.pem", "text"));
    assert!(error.contains("text.pem (AWS_CA_BUNDLE)") && error.contains("no certificate found"), "{error}");
    let error = with_bundle(store.folder.0.join("missing.pem"));
    assert!(error.contains("missing.pem (AWS_CA_BUNDLE)"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_invalid_proxy_stops_a_node_and_its_commands_before_any_call() {
    let store = Store::start().await;
    for name in ["HTTPS_PROXY", "http_proxy", "ALL_PROXY"] {
        for value in ["http://user:secret@proxy example:3128", "ftp://user:secret@127.0.0.1"] {
            let mut serve = quorate(&["serve", "--config", "missing.yaml"]);
            let of_node = binary::status_and_text(&serve.env(name, value).output().unwrap()).2;
            let of_command = store.list("s3", &[("SSL_CERT_FILE", store.ca.to_str().unwrap()), (name, value)]);
            for error in [of_node, of_command] {
                assert!(error.contains("must be URLs such as") && !error.contains("secret"), "{name}={value}: {error}");
            }
        }
    }
    assert!(store.requests.lock().unwrap().is_empty());
}
