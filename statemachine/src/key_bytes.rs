//! Reads and writes the parts of keys. Encoded parts sort in the same order as their values.

use std::ops::Range;

use agentprocess::time::Timestamp;
use quorate_proto::{FileId, RunId, ShardedId};
use smallvec::SmallVec;

/// A longer key moves to the heap. Few do.
const INLINE_BYTES: usize = 96;
/// A node puts the group and the generation of its state before each stored key.
const PREFIX_BYTES: usize = 6;

/// A field of a key.
pub trait Part {
    fn write(&self, key: Writer) -> Writer;
}

/// A field of a decoded key.
pub trait ReadPart: Sized {
    fn read(reader: &mut Reader) -> Option<Self>;
}

/// The bytes of a key, or of its first parts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Writer(SmallVec<[u8; INLINE_BYTES]>);

impl Writer {
    pub fn new(tag: u8) -> Self {
        Self(SmallVec::new()).byte(tag)
    }

    pub fn part(self, part: &impl Part) -> Self {
        part.write(self)
    }

    pub fn byte(mut self, byte: u8) -> Self {
        self.0.push(byte);
        self
    }

    pub fn flag(self, is_set: bool) -> Self {
        self.byte(is_set.into())
    }

    /// Writes 0 as `0 255`, and `0 1` at the end of the text, so that no text's encoding is a prefix of another's.
    pub fn text(mut self, text: &str) -> Self {
        for (position, part) in text.as_bytes().split(|byte| *byte == 0).enumerate() {
            if position > 0 {
                self.0.extend_from_slice(&[0, 255]);
            }
            self.0.extend_from_slice(part);
        }
        self.fixed(&[0, 1])
    }

    /// Every key with this tag must have the same number of bytes here.
    pub fn fixed(mut self, bytes: &[u8]) -> Self {
        self.0.extend_from_slice(bytes);
        self
    }

    pub fn u16(self, n: u16) -> Self {
        self.fixed(&n.to_be_bytes())
    }

    pub fn u32(self, n: u32) -> Self {
        self.fixed(&n.to_be_bytes())
    }

    pub fn u64(self, n: u64) -> Self {
        self.fixed(&n.to_be_bytes())
    }

    /// Sorts the earliest time first.
    pub fn instant(self, at: Timestamp) -> Self {
        self.u64(at.0.cast_unsigned() ^ (1 << 63))
    }

    /// Sorts the latest time first.
    pub fn instant_reversed(self, at: Timestamp) -> Self {
        self.u64(!(at.0.cast_unsigned() ^ (1 << 63)))
    }

    pub fn run(self, run: RunId) -> Self {
        self.unique(run.0)
    }

    pub fn file(self, file: FileId) -> Self {
        self.unique(file.0)
    }

    fn unique(self, unique: ShardedId) -> Self {
        self.u16(unique.shard).fixed(&unique.random)
    }

    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    pub fn done(self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(PREFIX_BYTES + self.0.len());
        bytes.extend_from_slice(&self.0);
        bytes
    }
}

/// Each method returns `None` when the remaining bytes are no such part.
pub struct Reader<'a>(pub &'a [u8]);

impl Reader<'_> {
    pub fn fixed<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (head, rest) = self.0.split_first_chunk::<N>()?;
        self.0 = rest;
        Some(*head)
    }

    pub fn byte(&mut self) -> Option<u8> {
        self.fixed::<1>().map(|[b]| b)
    }

    pub fn text(&mut self) -> Option<String> {
        let mut text = Vec::new();
        loop {
            match self.byte()? {
                0 => match self.byte()? {
                    1 => return String::from_utf8(text).ok(),
                    255 => text.push(0),
                    _ => return None,
                },
                byte => text.push(byte),
            }
        }
    }

    pub fn u16(&mut self) -> Option<u16> {
        self.fixed().map(u16::from_be_bytes)
    }

    pub fn u32(&mut self) -> Option<u32> {
        self.fixed().map(u32::from_be_bytes)
    }

    pub fn u64(&mut self) -> Option<u64> {
        self.fixed().map(u64::from_be_bytes)
    }

    pub fn instant(&mut self) -> Option<Timestamp> {
        self.u64().map(|n| Timestamp((n ^ (1 << 63)).cast_signed()))
    }

    pub fn instant_reversed(&mut self) -> Option<Timestamp> {
        self.u64().map(|n| Timestamp((!n ^ (1 << 63)).cast_signed()))
    }

    pub fn run(&mut self) -> Option<RunId> {
        self.unique().map(RunId)
    }

    pub fn file(&mut self) -> Option<FileId> {
        self.unique().map(FileId)
    }

    fn unique(&mut self) -> Option<ShardedId> {
        Some(ShardedId { shard: self.u16()?, random: self.fixed()? })
    }

    /// Returns `value` if no bytes are left.
    pub fn end<T>(self, value: T) -> Option<T> {
        self.0.is_empty().then_some(value)
    }
}

/// All keys that start with `prefix`. If `after` is given, only those that are greater than all keys that start with
/// `after`.
pub fn range(prefix: Writer, after: Option<Writer>) -> Range<Vec<u8>> {
    let end = after_prefix(prefix.clone());
    after.map_or_else(|| prefix.done(), after_prefix)..end
}

/// The smallest key that is greater than all keys with this prefix.
pub fn after_prefix(prefix: Writer) -> Vec<u8> {
    let mut end = prefix.done();
    while let Some(last) = end.pop() {
        if last < 255 {
            end.push(last + 1);
            break;
        }
    }
    end
}
