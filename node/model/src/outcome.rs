//! The result of one check of `quorate doctor`.

use quorate_proto::ANSWER_WITHIN;
use serde::Serialize;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    Works,
    Failed,
    NotTried,
    NotConfigured,
}

#[derive(Clone, Debug, Serialize)]
pub struct Outcome {
    pub status: Status,
    /// What was checked, the service's own error, or why nothing was tried.
    pub detail: String,
    /// The likely repair of a failure.
    pub repair: Option<String>,
}

/// Repairs for errors that any connection can have, by the words of the system and of the HTTP and TLS libraries.
const CONNECTION_REPAIRS: [(&[&str], &str); 7] = [
    (&["private_addresses"], "If the service is in your own network, set private_addresses to true in its settings."),
    (
        &["tunnel error", "proxy authentication", "unsuccessful tunnel"],
        "Check the forward proxy in HTTPS_PROXY and its credentials, or add this host to NO_PROXY.",
    ),
    (
        &["unknownissuer", "no ca certificates"],
        "Add the service's CA to the system's certificates, or to the file in SSL_CERT_FILE. For an issuer, set ca_file.",
    ),
    (
        &["invalid peer certificate"],
        "Use a host name that the service's certificate lists. Check its expiry date and this machine's clock.",
    ),
    (
        &["dns error", "failed to lookup address"],
        "Check the host name, and this machine's DNS. If only a proxy can resolve it, set HTTPS_PROXY.",
    ),
    (&["connection refused"], "Check the host and the port, and that the service or your forward proxy is running."),
    (&["timed out", "deadline has elapsed", ANSWER_WITHIN, "unreachable"], SILENT_REPAIR),
];

/// The repair for a service that does not answer.
pub const SILENT_REPAIR: &str =
    "Check the address, and that the service is up. A firewall or a network policy may drop the connection.";

impl Outcome {
    pub fn works(detail: impl Into<String>) -> Self {
        Self { status: Status::Works, detail: detail.into(), repair: None }
    }

    pub fn not_tried(reason: impl Into<String>) -> Self {
        Self { status: Status::NotTried, detail: reason.into(), repair: None }
    }

    pub fn not_configured(setting: &str) -> Self {
        Self { status: Status::NotConfigured, detail: format!("{setting} is not set"), repair: None }
    }

    pub fn failed(error: impl Into<String>, repair: impl Into<String>) -> Self {
        Self { status: Status::Failed, detail: error.into(), repair: Some(repair.into()) }
    }

    /// A failed call. `repair` applies unless the error is about the connection.
    pub fn call_failed(error: impl Into<String>, repair: &str) -> Self {
        let error: String = error.into();
        let lowercase = error.to_lowercase();
        let known = CONNECTION_REPAIRS.iter().find(|(words, _)| words.iter().any(|word| lowercase.contains(word)));
        Self::failed(error, known.map_or(repair, |(_, repair)| *repair))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_of_the_connection_get_their_own_repair() {
        for (error, expected) in [
            ("client error (Connect): invalid peer certificate: UnknownIssuer", "SSL_CERT_FILE"),
            ("invalid peer certificate: certificate expired", "expiry date"),
            (
                "dns error: mail.example has no public address; private ones need the setting private_addresses",
                "private_addresses",
            ),
            ("dns error: failed to lookup address information", "DNS"),
            ("tunnel error: proxy authentication required", "NO_PROXY"),
            ("tcp connect error: Connection refused (os error 111)", "the port"),
            ("operation timed out", "firewall"),
            ("status 401 Unauthorized", "the key"),
        ] {
            let repair = Outcome::call_failed(error, "Check the key.").repair.unwrap_or_default();
            assert!(repair.contains(expected), "{error}: {repair}");
        }
    }
}
