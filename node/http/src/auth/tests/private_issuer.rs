//! An issuer inside a private network, such as the API server of Kubernetes.

use std::path::PathBuf;
use std::sync::Arc;

use axum::routing::get;
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use rustls::pki_types::PrivateKeyDer;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_rustls::TlsAcceptor;

use super::{claims_with, config, jwk, sign};
use crate::auth::{AuthError, Authenticator};

/// Starts an HTTPS server for keys. It wants the bearer token `node-1`, and later `node-2`. Returns its URL and authority.
async fn start() -> (String, String) {
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::new(vec![]).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let authority = params.self_signed(&key).unwrap().pem();
    let issuer = Issuer::new(params, key);
    let key = KeyPair::generate().unwrap();
    let certificate = CertificateParams::new(vec!["localhost".to_owned()]).unwrap().signed_by(&key, &issuer).unwrap();
    let tls = rustls::ServerConfig::builder_with_provider(quorate_adapters::http_client::tls_provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certificate.der().clone()], PrivateKeyDer::Pkcs8(key.serialize_der().into()))
        .unwrap();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("https://localhost:{}/openid/v1/jwks", listener.local_addr().unwrap().port());
    tokio::spawn(async move {
        let (acceptor, mut keys) = (TlsAcceptor::from(Arc::new(tls)), 0);
        loop {
            let Ok(mut stream) = acceptor.accept(listener.accept().await.unwrap().0).await else { continue };
            let mut request = vec![0; 8192];
            // Fails if the client does not trust the certificate.
            let Ok(length) = stream.read(&mut request).await else { continue };
            let request = String::from_utf8_lossy(&request[..length]).to_lowercase();
            keys += 1;
            let is_allowed = request.contains(&format!("authorization: bearer node-{keys}\r\n"));
            let (status, body) =
                if is_allowed { (200, json!({ "keys": [jwk(keys, "k")] })) } else { (401, Value::Null) };
            let body = body.to_string();
            let head = format!("HTTP/1.1 {status} X\r\ncontent-length: {}\r\nconnection: close\r\n\r\n", body.len());
            stream.write_all(format!("{head}{body}").as_bytes()).await.unwrap();
            stream.shutdown().await.unwrap();
        }
    });
    (url, authority)
}

struct File(PathBuf);

impl File {
    fn new(text: &str) -> Self {
        let path = std::env::temp_dir().join(format!("quorate-auth-{}", uuid::Uuid::new_v4()));
        std::fs::write(&path, text).unwrap();
        Self(path)
    }
}

impl Drop for File {
    fn drop(&mut self) {
        drop(std::fs::remove_file(&self.0));
    }
}

#[tokio::test]
async fn keys_are_fetched_with_a_private_authority_and_a_token() {
    let (url, authority) = start().await;
    let (ca_file, token_file) = (File::new(&authority), File::new("node-1\n"));
    let issuer = "https://kubernetes.default.svc.cluster.local";
    let claims = || claims_with(&json!({ "iss": issuer }));
    let server = |ca_file: Value| {
        let changes = json!({ "issuer": issuer, "jwks": null, "jwks_url": url, "ca_file": ca_file, "jwks_token_file": token_file.0 });
        Authenticator::new(&config(&changes))
    };
    let trusting = server(json!(ca_file.0)).unwrap();
    trusting.authenticate(&sign(&claims(), 1, Some("k"))).await.unwrap();
    // Kubernetes has replaced the token.
    std::fs::write(&token_file.0, "node-2").unwrap();
    tokio::time::sleep(std::time::Duration::from_millis(2500)).await;
    super::keys::advance(std::time::Duration::from_mins(11)).await;
    trusting.authenticate(&sign(&claims(), 2, Some("k"))).await.unwrap();

    let explanation = server(Value::Null).unwrap().explain(&sign(&claims(), 1, Some("k"))).await;
    assert_eq!(explanation.refusal, Some(AuthError::Unavailable.to_string()));
    assert!(explanation.checks[1].detail.contains("certificate"), "{explanation:?}");
    let empty = File::new("no certificate");
    let errors = server(json!(empty.0)).err().unwrap();
    assert!(errors[0].message.contains("no certificate found"), "{errors:?}");
}

/// The issuer of EKS is a public server with its keys at `/keys`. That of other clusters can be a name without any server.
#[tokio::test]
async fn the_keys_of_a_cluster_come_from_its_issuer_if_that_has_any() {
    for (has_discovery, key) in [(true, 7), (false, 1)] {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let issuer = format!("http://{}/id/ABC", listener.local_addr().unwrap());
        let metadata = json!({ "issuer": issuer, "jwks_uri": format!("{issuer}/keys") });
        let keys = async |headers: axum::http::HeaderMap| {
            assert!(!headers.contains_key("authorization"), "the token is for the API server only");
            axum::Json(json!({ "keys": [jwk(7, "k")] }))
        };
        let mut routes = axum::Router::new().route("/id/ABC/keys", get(keys));
        if has_discovery {
            routes = routes.route("/id/ABC/.well-known/openid-configuration", get(async || axum::Json(metadata)));
        }
        tokio::spawn(axum::serve(listener, routes).into_future());
        let (url, authority) = start().await;
        let (ca_file, token_file) = (File::new(&authority), File::new("node-1"));
        let changes = json!({
            "issuer": issuer, "jwks": null, "jwks_url": url, "ca_file": ca_file.0, "jwks_token_file": token_file.0,
        });
        let token = sign(&claims_with(&json!({ "iss": issuer })), key, Some("k"));
        Authenticator::new(&config(&changes)).unwrap().authenticate(&token).await.unwrap();
    }
}
