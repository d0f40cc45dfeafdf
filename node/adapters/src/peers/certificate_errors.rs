//! Explains why the certificate of a node is refused, and how to repair it. The errors of rustls name neither.

use rustls::{CertificateError, Error};

const EXTENSIONS: &str = "sign it again with the extensions subjectAltName=DNS:HOST (or IP:ADDRESS) and \
                          extendedKeyUsage=serverAuth,clientAuth; openssl x509 -req reads them from -extfile FILE";

pub(super) fn explain(error: &Error) -> String {
    let Error::InvalidCertificate(cause) = error else {
        if matches!(error, Error::InconsistentKeys(_)) {
            return "it does not belong to the private key; use the certificate and the key of one pair".to_owned();
        }
        return error.to_string();
    };
    // rustls hides some errors of its parser in a type without a public name.
    let is = |name: &str| format!("{cause:?}").contains(name);
    if is("UnsupportedCertVersion") {
        format!(
            "it is an X.509 version 1 certificate, which openssl x509 -req creates without extensions; {EXTENSIONS}"
        )
    } else if is("CaUsedAsEndEntity") {
        format!("it is the certificate of a CA, which openssl req -x509 creates; without CA:TRUE, {EXTENSIONS}")
    } else if is("InvalidPurpose") {
        format!("nodes connect to each other, but it is not valid for clients; {EXTENSIONS}")
    } else if matches!(cause, CertificateError::UnknownIssuer | CertificateError::BadSignature) {
        format!("{error}; sign it with the CA in cluster.tls.authority, and append any intermediate certificates to it")
    } else {
        error.to_string()
    }
}
