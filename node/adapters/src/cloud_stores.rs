//! Clients of S3, Azure Blob Storage and Google Cloud Storage.
//!
//! Each reads its endpoint and credentials from the cloud's usual environment variables. The HTTP client below them follows
//! `HTTPS_PROXY` and `NO_PROXY`, and trusts the system's CAs or those in `SSL_CERT_FILE`.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use object_store::aws::{AmazonS3Builder, Checksum};
use object_store::azure::MicrosoftAzureBuilder;
use object_store::client::{HttpClient, HttpConnector, ReqwestConnector};
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::{Certificate, ClientOptions, ObjectStore, RetryConfig};

use crate::dns::SystemDns;
use crate::http_client::install_tls;

/// Time limit of the library's retries. Later errors are reported, and the caller tries again.
const RETRY_TIMEOUT: Duration = Duration::from_secs(20);
const RETRIES_MAX: usize = 5;
/// The variable of the AWS SDKs. With `when_required`, they send no checksums, which some S3-compatible stores refuse.
const CHECKSUM_VARIABLE: &str = "AWS_REQUEST_CHECKSUM_CALCULATION";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cloud {
    S3,
    Azure,
    Google,
}

impl Cloud {
    pub(crate) fn of_scheme(scheme: &str) -> Option<Self> {
        match scheme {
            "s3" => Some(Self::S3),
            "az" => Some(Self::Azure),
            "gs" => Some(Self::Google),
            _ => None,
        }
    }

    /// Opens a bucket. It sends no request yet.
    pub(crate) fn open(self, bucket: String) -> anyhow::Result<Arc<dyn ObjectStore>> {
        install_tls();
        let retry = RetryConfig { max_retries: RETRIES_MAX, retry_timeout: RETRY_TIMEOUT, ..RetryConfig::default() };
        match self {
            Self::S3 => {
                let builder = AmazonS3Builder::from_env().with_bucket_name(bucket).with_retry(retry);
                let builder = with_checksums(builder, std::env::var(CHECKSUM_VARIABLE).ok().as_deref());
                let mut connector = Connector::default();
                if let Some(file) = std::env::var_os("AWS_CA_BUNDLE").filter(|file| !file.is_empty()) {
                    let file = Path::new(&file);
                    let context = || format!("cannot use {} (AWS_CA_BUNDLE)", file.display());
                    connector = Connector::with_roots(file).with_context(context)?;
                }
                Ok(Arc::new(builder.with_http_connector(connector).build()?))
            }
            Self::Azure => {
                let builder = MicrosoftAzureBuilder::from_env().with_container_name(bucket).with_retry(retry);
                let fix = "cannot use Azure Blob Storage; check AZURE_STORAGE_ACCOUNT_NAME and the credentials";
                Ok(Arc::new(builder.with_http_connector(Connector::default()).build().context(fix)?))
            }
            Self::Google => {
                let builder = GoogleCloudStorageBuilder::from_env().with_bucket_name(bucket).with_retry(retry);
                let fix = "cannot use Google Cloud Storage; check GOOGLE_APPLICATION_CREDENTIALS";
                Ok(Arc::new(builder.with_http_connector(Connector::default()).build().context(fix)?))
            }
        }
    }
}

/// A bucket with Object Lock refuses each upload without a checksum.
fn with_checksums(builder: AmazonS3Builder, calculation: Option<&str>) -> AmazonS3Builder {
    if calculation.is_some_and(|calculation| calculation.eq_ignore_ascii_case("when_required")) {
        return builder;
    }
    builder.with_checksum_algorithm(Checksum::SHA256)
}

/// Uses our lookups, and can trust more CAs than the system's. `with_client_options` could do that too, but would drop options such as
/// `AWS_ALLOW_HTTP`.
#[derive(Debug, Default)]
struct Connector(Vec<Certificate>);

impl Connector {
    fn with_roots(file: &Path) -> anyhow::Result<Self> {
        let certificates = Certificate::from_pem_bundle(&std::fs::read(file)?)?;
        ensure!(!certificates.is_empty(), "no certificate found; use a file in PEM format");
        Ok(Self(certificates))
    }
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let options = self.0.iter().cloned().fold(options.clone(), ClientOptions::with_root_certificate);
        ReqwestConnector::default().connect(&options.with_dns_resolver(Arc::new(SystemDns)))
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use std::io::{BufRead as _, BufReader, Read as _, Write as _};

    use object_store::ObjectStoreExt as _;

    use super::*;

    /// Answers one upload of "abc" like a bucket with Object Lock.
    fn locked_bucket() -> String {
        const CHECKSUM: &str = "x-amz-checksum-sha256: ungWv48Bz+pBQUDeXa4iI7ADYaOWF3qctBD/YfIAFa0=";
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        std::thread::spawn(move || {
            let mut stream = BufReader::new(listener.accept().unwrap().0);
            let head: Vec<_> = (&mut stream).lines().map(Result::unwrap).take_while(|line| !line.is_empty()).collect();
            stream.read_exact(&mut [0; 3]).unwrap();
            let status = if head.iter().any(|line| line == CHECKSUM) { "200 OK" } else { "400 Bad Request" };
            write!(stream.get_mut(), "HTTP/1.1 {status}\r\netag: \"1\"\r\ncontent-length: 0\r\n\r\n").unwrap();
        });
        url
    }

    #[tokio::test]
    async fn uploads_to_s3_have_the_checksum_that_object_lock_requires() {
        install_tls();
        for (calculation, is_accepted) in [(None, true), (Some("when_supported"), true), (Some("WHEN_REQUIRED"), false)]
        {
            let builder = AmazonS3Builder::new().with_endpoint(locked_bucket()).with_allow_http(true);
            let builder = builder.with_bucket_name("b").with_access_key_id("id").with_secret_access_key("secret");
            let store = with_checksums(builder, calculation).build().unwrap();
            let stored = store.put(&"a".into(), "abc".into()).await;
            assert_eq!(stored.is_ok(), is_accepted, "{calculation:?}: {stored:?}");
        }
    }
}
