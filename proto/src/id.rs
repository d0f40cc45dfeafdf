//! Ids of runs, files and work items. Each contains its shard's number, so that any node can route it.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// Crockford's base 32 in lower case, which has no letters that look like digits.
const ALPHABET: &[u8; 32] = b"0123456789abcdefghjkmnpqrstvwxyz";

/// A shard's number and a random part: the content of run and file ids. 12 bytes, written as 20 characters of base 32.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ShardedId {
    pub shard: u16,
    /// The random part of the id, chosen by the proposer.
    pub random: [u8; 10],
}

/// A run's id: `r_…`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RunId(pub ShardedId);

/// An uploaded file's id: `f_…`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct FileId(pub ShardedId);

/// A work item's id: `w_<run>_<number>`, unique among all runs (ITEM-ID).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct WorkItemId {
    pub run: RunId,
    /// Counts the run's work items from 1.
    pub number: u32,
}

impl fmt::Display for ShardedId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut bytes = [0; 16];
        bytes[4..6].copy_from_slice(&self.shard.to_be_bytes());
        bytes[6..].copy_from_slice(&self.random);
        // 20 characters have 100 bits. The last 4 are zero.
        let bits = u128::from_be_bytes(bytes) << 4;
        for position in (0..20).rev() {
            write!(f, "{}", char::from(ALPHABET[((bits >> (5 * position)) & 31) as usize]))?;
        }
        Ok(())
    }
}

impl FromStr for ShardedId {
    type Err = InvalidId;

    fn from_str(text: &str) -> Result<Self, InvalidId> {
        if text.len() != 20 {
            return Err(InvalidId);
        }
        let mut bits = 0u128;
        for character in text.bytes() {
            let digit = ALPHABET.iter().position(|a| *a == character).ok_or(InvalidId)?;
            bits = (bits << 5) | digit as u128;
        }
        if bits & 15 != 0 {
            return Err(InvalidId);
        }
        let [_, _, _, _, high, low, random @ ..] = (bits >> 4).to_be_bytes();
        Ok(Self { shard: u16::from_be_bytes([high, low]), random })
    }
}

/// The text is not an id of this server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InvalidId;

macro_rules! impl_text_form {
    ($name:ident, $prefix:literal) => {
        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!($prefix, "{}"), self.0)
            }
        }
        impl FromStr for $name {
            type Err = InvalidId;
            fn from_str(text: &str) -> Result<Self, InvalidId> {
                text.strip_prefix($prefix).ok_or(InvalidId)?.parse().map(Self)
            }
        }
    };
}
impl_text_form!(RunId, "r_");
impl_text_form!(FileId, "f_");

impl fmt::Display for WorkItemId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "w_{}_{}", self.run.0, self.number)
    }
}

impl FromStr for WorkItemId {
    type Err = InvalidId;

    fn from_str(text: &str) -> Result<Self, InvalidId> {
        let (run, number) = text.strip_prefix("w_").and_then(|t| t.split_once('_')).ok_or(InvalidId)?;
        let id = Self { run: RunId(run.parse()?), number: number.parse().map_err(|_| InvalidId)? };
        if id.to_string() == text { Ok(id) } else { Err(InvalidId) }
    }
}
