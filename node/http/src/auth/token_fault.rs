//! Why a token or an agent key is not valid.

use std::fmt;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TokenFault {
    Malformed,
    TooLong,
    Expired,
    NotValidYet,
    NotActive,
    WrongAudience,
    UnknownIssuer,
    UnknownKey,
    BadSignature,
    AlgorithmNotAllowed,
    RefusedByTheIssuer,
    ForAnotherPerson,
    ForAnotherClient,
    FromAnotherSignIn,
    UnknownOrRevokedKey,
    ExpiredKey,
}

impl TokenFault {
    /// The words in messages, which are also the label in metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Malformed => "malformed",
            Self::TooLong => "too long",
            Self::Expired => "expired",
            Self::NotValidYet => "not valid yet",
            Self::NotActive => "not active",
            Self::WrongAudience => "wrong audience",
            Self::UnknownIssuer => "unknown issuer",
            Self::UnknownKey => "unknown key",
            Self::BadSignature => "bad signature",
            Self::AlgorithmNotAllowed => "algorithm not allowed",
            Self::RefusedByTheIssuer => "refused by the issuer",
            Self::ForAnotherPerson => "for another person",
            Self::ForAnotherClient => "for another client",
            Self::FromAnotherSignIn => "from another sign-in",
            Self::UnknownOrRevokedKey => "unknown or revoked key",
            Self::ExpiredKey => "expired key",
        }
    }
}

impl fmt::Display for TokenFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
