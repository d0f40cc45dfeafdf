//! Skips the part of a string that needs no escapes. This is most of the text, so it is checked in blocks.

const BLOCK_BYTES: usize = 32;

/// The number of bytes before the first quote, backslash or control character.
pub(super) fn plain_length(text: &[u8]) -> usize {
    let is_special = |byte: &u8| *byte < b' ' || *byte == b'"' || *byte == b'\\';
    // Without an early end, the compiler compares many bytes at once.
    let has_special = |block: &[u8; BLOCK_BYTES]| block.iter().fold(false, |found, byte| found | is_special(byte));
    let blocks = text.as_chunks().0.iter().take_while(|block| !has_special(block)).count();
    let (start, rest) = (blocks * BLOCK_BYTES, text.iter().skip(blocks * BLOCK_BYTES));
    start + rest.take_while(|byte| !is_special(byte)).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_special_byte_is_found_in_and_after_blocks() {
        for length in 0..100 {
            for special in [b'"', b'\\', b'\n', 0] {
                let mut text = vec![b'~'; length];
                assert_eq!(plain_length(&text), length);
                text.extend([special, b'a', b'"']);
                assert_eq!(plain_length(&text), length);
            }
        }
        assert_eq!(plain_length("é…\u{7f}".as_bytes()), 6);
    }
}
