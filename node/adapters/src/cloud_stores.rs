//! Clients of S3, Azure Blob Storage and Google Cloud Storage.
//!
//! Each reads its endpoint and credentials from the cloud's usual environment variables. The HTTP client below them follows
//! `HTTPS_PROXY` and `NO_PROXY`, and trusts the system's CAs or those in `SSL_CERT_FILE`.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use object_store::aws::AmazonS3Builder;
use object_store::azure::MicrosoftAzureBuilder;
use object_store::client::{HttpClient, HttpConnector, ReqwestConnector};
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::{Certificate, ClientOptions, ObjectStore, RetryConfig};

use crate::http_client::install_tls;

/// Later errors are reported, and the caller tries again.
const RETRY_TIMEOUT: Duration = Duration::from_secs(20);
const RETRIES_MAX: usize = 5;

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

    /// Sends no request yet.
    pub(crate) fn open(self, bucket: String) -> anyhow::Result<Arc<dyn ObjectStore>> {
        install_tls();
        let retry = RetryConfig { max_retries: RETRIES_MAX, retry_timeout: RETRY_TIMEOUT, ..RetryConfig::default() };
        match self {
            Self::S3 => {
                let mut builder = AmazonS3Builder::from_env().with_bucket_name(bucket).with_retry(retry);
                if let Some(file) = std::env::var_os("AWS_CA_BUNDLE").filter(|file| !file.is_empty()) {
                    let file = Path::new(&file);
                    let context = || format!("cannot use {} (AWS_CA_BUNDLE)", file.display());
                    builder = builder.with_http_connector(ExtraRoots::read(file).with_context(context)?);
                }
                Ok(Arc::new(builder.build()?))
            }
            Self::Azure => {
                let builder = MicrosoftAzureBuilder::from_env().with_container_name(bucket).with_retry(retry);
                let fix = "cannot use Azure Blob Storage; check AZURE_STORAGE_ACCOUNT_NAME and the credentials";
                Ok(Arc::new(builder.build().context(fix)?))
            }
            Self::Google => {
                let builder = GoogleCloudStorageBuilder::from_env().with_bucket_name(bucket).with_retry(retry);
                let fix = "cannot use Google Cloud Storage; check GOOGLE_APPLICATION_CREDENTIALS";
                Ok(Arc::new(builder.build().context(fix)?))
            }
        }
    }
}

/// Trusts more CAs than the system's. `with_client_options` could add them too, but would drop options such as `AWS_ALLOW_HTTP`.
#[derive(Debug)]
struct ExtraRoots(Vec<Certificate>);

impl ExtraRoots {
    fn read(file: &Path) -> anyhow::Result<Self> {
        let certificates = Certificate::from_pem_bundle(&std::fs::read(file)?)?;
        ensure!(!certificates.is_empty(), "no certificate found; use a file in PEM format");
        Ok(Self(certificates))
    }
}

impl HttpConnector for ExtraRoots {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let options = self.0.iter().cloned().fold(options.clone(), ClientOptions::with_root_certificate);
        ReqwestConnector::default().connect(&options)
    }
}
