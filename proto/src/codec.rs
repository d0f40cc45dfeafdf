//! The binary format of rows and log entries: one byte for the format's version, then postcard.
//!
//! serde handles a `Vec<u8>` byte by byte. Give a large one `#[serde(with = "serde_bytes")]`, which copies the same bytes at once.

use std::convert::Infallible;

use postcard::DeserializerError;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The format that this build writes.
pub const FORMAT: u8 = 2;
/// The format of release 2b474ee. A node migrates its rows when it starts.
pub const FORMAT_1: u8 = 1;

/// Initial capacity of an encoded value, in bytes. Most rows and messages fit.
const INITIAL_CAPACITY: usize = 256;

/// Bytes that this build cannot decode, and why.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DecodeError(pub String);

impl std::fmt::Display for DecodeError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}
impl std::error::Error for DecodeError {}

/// Encodes a value.
///
/// # Panics
/// Never for the types of this project: postcard fails only for sequences of unknown length.
pub fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(INITIAL_CAPACITY);
    bytes.push(FORMAT);
    #[expect(clippy::expect_used, reason = "serializing an owned value of ours into memory cannot fail")]
    postcard::serialize_with_flavor(value, Buffer(bytes)).expect("our types serialize")
}

/// Leaves room after a large field. Otherwise the next byte would double the buffer, and copy the field again.
struct Buffer(Vec<u8>);

impl postcard::ser_flavors::Flavor for Buffer {
    type Output = Vec<u8>;
    type PushError = Infallible;
    type FinalizeError = Infallible;

    #[inline]
    fn try_push(&mut self, byte: u8) -> Result<(), Infallible> {
        self.0.push(byte);
        Ok(())
    }

    #[inline]
    fn try_extend(&mut self, bytes: &[u8]) -> Result<(), Infallible> {
        if bytes.len() > self.0.spare_capacity_mut().len() {
            self.0.reserve(bytes.len().saturating_add(INITIAL_CAPACITY));
        }
        self.0.extend_from_slice(bytes);
        Ok(())
    }

    fn finalize(self) -> Result<Vec<u8>, Infallible> {
        Ok(self.0)
    }
}

/// The length of what [`encode`] returns for a value, in bytes.
///
/// # Panics
/// Never, as [`encode`].
pub fn encoded_len<T: Serialize>(value: &T) -> usize {
    #[expect(clippy::expect_used, reason = "counting the bytes of an owned value of ours cannot fail")]
    let bytes = postcard::serialized_size(value).expect("our types serialize");
    bytes.saturating_add(1)
}

/// Decodes a value. Fails for another format and for trailing bytes.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    decode_all(FORMAT, bytes)
}

/// Decodes a value of data format 1, like [`decode`].
pub fn decode_format_1<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    decode_all(FORMAT_1, bytes)
}

fn decode_all<T: DeserializeOwned>(format: u8, bytes: &[u8]) -> Result<T, DecodeError> {
    match decode_start(format, bytes)? {
        (value, []) => Ok(value),
        (_, left) => Err(DecodeError(format!("{} trailing bytes", left.len()))),
    }
}

/// Decodes only the first field of a struct, which releases with another definition of the struct can read, too.
pub fn decode_first<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    decode_start(FORMAT, bytes).map(|(value, _)| value)
}

/// Decodes a value, and returns the bytes after it.
fn decode_start<T: DeserializeOwned>(format: u8, bytes: &[u8]) -> Result<(T, &[u8]), DecodeError> {
    match bytes.split_first() {
        Some((first, rest)) if *first == format => postcard::take_from_bytes(rest).map_err(|error| {
            let is_short = matches!(error, DeserializerError::Decode(postcard::DecodeError::Pop(_)));
            DecodeError(if is_short { "the bytes end too early".to_owned() } else { format!("invalid bytes: {error}") })
        }),
        Some((other, _)) => Err(DecodeError(format!("this build cannot read format {other}"))),
        None => Err(DecodeError("no bytes".to_owned())),
    }
}

/// Stores a value as JSON, whose fields have names. Unlike a plain value, it can later gain optional fields.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Named<T>(pub T);

impl<T: Serialize> Serialize for Named<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&serde_json::to_string(&self.0).map_err(serde::ser::Error::custom)?)
    }
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for Named<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        serde_json::from_str(&String::deserialize(deserializer)?).map(Self).map_err(serde::de::Error::custom)
    }
}

/// Serializes a list of keys and values as bytes, like `serde_bytes`.
pub mod byte_rows {
    use serde::{Deserialize, Deserializer, Serializer};
    use serde_bytes::{ByteBuf, Bytes};

    type Row = (Vec<u8>, Vec<u8>);

    pub fn serialize<S: Serializer>(rows: &[Row], serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(rows.iter().map(|(key, value)| (Bytes::new(key), Bytes::new(value))))
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Row>, D::Error> {
        let rows = Vec::<(ByteBuf, ByteBuf)>::deserialize(deserializer)?;
        Ok(rows.into_iter().map(|(key, value)| (key.into_vec(), value.into_vec())).collect())
    }
}
