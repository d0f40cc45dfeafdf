//! Creates CAs and signs certificates, with ECDSA P-256 keys.

use std::path::Path;

use anyhow::Context as _;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};
use quorate_adapters::peers::{ClusterTls, check_certificate};
use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, KeyUsagePurpose};

/// The name of the nodes' CA. Certificates of later nodes must name the same issuer, so it never changes.
const NODES_CA: &str = "Quorate nodes CA";
const CA_DAYS: i64 = 20 * 365;
const NODE_DAYS: i64 = 10 * 365;
/// The lifetime of a server certificate. Apple's systems refuse more than 825 days.
const SERVER_DAYS: i64 = 2 * 365;

/// A certificate and its key, in PEM format.
pub(super) struct CertificateAndKey {
    pub(super) certificate: String,
    pub(super) key: String,
}

pub(super) struct Authority {
    pub(super) pair: CertificateAndKey,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    pub(super) fn for_nodes() -> anyhow::Result<Self> {
        Self::create(NODES_CA)
    }

    /// Creates the CA for clients with a random name, since browsers mix up CAs with the same name.
    pub(super) fn for_clients() -> anyhow::Result<Self> {
        Self::create(&format!("Quorate web CA {:08x}", uuid::Uuid::new_v4().as_fields().0))
    }

    /// Loads a CA that [`Self::for_nodes`] has created.
    pub(super) fn of_nodes(pair: CertificateAndKey) -> anyhow::Result<Self> {
        let key = KeyPair::from_pem(&pair.key).context("ca.key is not a key in PEM format")?;
        Ok(Self { pair, issuer: Issuer::new(authority_params(NODES_CA)?, key) })
    }

    fn create(name: &str) -> anyhow::Result<Self> {
        let (params, key) = (authority_params(name)?, KeyPair::generate()?);
        let pair = CertificateAndKey { certificate: params.self_signed(&key)?.pem(), key: key.serialize_pem() };
        Ok(Self { pair, issuer: Issuer::new(params, key) })
    }

    /// A node is both a client and a server of other nodes.
    pub(super) fn sign_node(&self, host: &str) -> anyhow::Result<CertificateAndKey> {
        let mut params = params("Quorate node", vec![host.to_owned()], NODE_DAYS)?;
        params.extended_key_usages = vec![ServerAuth, ClientAuth];
        self.sign(params)
    }

    pub(super) fn sign_server(&self, hosts: Vec<String>) -> anyhow::Result<CertificateAndKey> {
        let mut params = params("Quorate", hosts, SERVER_DAYS)?;
        params.extended_key_usages = vec![ServerAuth];
        self.sign(params)
    }

    fn sign(&self, mut params: CertificateParams) -> anyhow::Result<CertificateAndKey> {
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        // Python's strict verification needs it.
        params.use_authority_key_identifier_extension = true;
        let key = KeyPair::generate()?;
        Ok(CertificateAndKey { certificate: params.signed_by(&key, &self.issuer)?.pem(), key: key.serialize_pem() })
    }
}

/// Checks that nodes with the `ca.pem` of this folder accept a certificate.
pub(super) fn verify(folder: &Path, pair: &CertificateAndKey) -> anyhow::Result<()> {
    let file = folder.join(format!("{}.tmp", uuid::Uuid::new_v4()));
    super::write_private(&file, &format!("{}{}", pair.certificate, pair.key))?;
    let files = ClusterTls { certificate: file.clone(), key: file.clone(), authority: folder.join("ca.pem") };
    let is_accepted = check_certificate(&files).is_ok();
    std::fs::remove_file(file)?;
    anyhow::ensure!(
        is_accepted,
        "ca.pem and ca.key are not a CA of quorate config init; sign with your CA's own tools"
    );
    Ok(())
}

fn authority_params(name: &str) -> anyhow::Result<CertificateParams> {
    let mut params = params(name, Vec::new(), CA_DAYS)?;
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    Ok(params)
}

/// Valid from yesterday, because the clock of a node may be behind.
fn params(name: &str, hosts: Vec<String>, days: i64) -> anyhow::Result<CertificateParams> {
    let midnight = |days: i64| -> anyhow::Result<_> {
        let date = TimeZone::UTC.to_datetime(Timestamp::now().checked_add(SignedDuration::from_hours(24 * days))?);
        Ok(rcgen::date_time_ymd(date.year().into(), date.month().try_into()?, date.day().try_into()?))
    };
    let mut params = CertificateParams::new(hosts)?;
    params.distinguished_name.push(DnType::CommonName, name);
    params.not_before = midnight(-1)?;
    params.not_after = midnight(days)?;
    Ok(params)
}
