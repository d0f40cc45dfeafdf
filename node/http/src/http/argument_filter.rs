//! Drops the arguments of a tool call from a body that is too large, so that the call can still be answered.

/// Maximum size of a message without its arguments. Real ones are far shorter.
const MESSAGE_BYTES_MAX: usize = 64 * 1024;
/// How deep `arguments` are nested: in `params` of the message.
const ARGUMENTS_DEPTH: usize = 2;

/// Takes a body in pieces and keeps everything outside of `arguments`.
#[derive(Default)]
pub struct ArgumentFilter {
    message: Vec<u8>,
    depth: usize,
    string: StringState,
    in_arguments: bool,
    too_long: bool,
}

#[derive(Default, PartialEq)]
enum StringState {
    #[default]
    Outside,
    Inside,
    AfterBackslash,
}

impl ArgumentFilter {
    pub fn push(&mut self, piece: &[u8]) {
        for &byte in piece {
            self.push_byte(byte);
        }
    }

    /// The message with empty arguments, or `None` if something else in it is too large.
    pub fn finish(self) -> Option<Vec<u8>> {
        (!self.too_long).then_some(self.message)
    }

    fn push_byte(&mut self, byte: u8) {
        if self.string != StringState::Outside {
            self.string = match (&self.string, byte) {
                (StringState::Inside, b'"') => StringState::Outside,
                (StringState::Inside, b'\\') => StringState::AfterBackslash,
                (StringState::Outside | StringState::Inside | StringState::AfterBackslash, _) => StringState::Inside,
            };
            return self.keep(byte);
        }
        match byte {
            b'"' => self.string = StringState::Inside,
            b'{' | b'[' => {
                let starts_arguments = self.depth == ARGUMENTS_DEPTH && self.ends_with_arguments_key();
                self.depth += 1;
                // The outer brackets of the arguments are kept.
                self.keep(byte);
                self.in_arguments |= starts_arguments;
                return;
            }
            b'}' | b']' => {
                self.depth = self.depth.saturating_sub(1);
                self.in_arguments &= self.depth > ARGUMENTS_DEPTH;
            }
            _ => {}
        }
        self.keep(byte);
    }

    fn ends_with_arguments_key(&self) -> bool {
        let key = self.message.trim_ascii_end().strip_suffix(b":");
        key.is_some_and(|key| key.trim_ascii_end().ends_with(b"\"arguments\""))
    }

    fn keep(&mut self, byte: u8) {
        if self.in_arguments {
            return;
        }
        self.too_long |= self.message.len() >= MESSAGE_BYTES_MAX;
        if !self.too_long {
            self.message.push(byte);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filtered(body: &str) -> Option<String> {
        let mut filter = ArgumentFilter::default();
        for piece in body.as_bytes().chunks(7) {
            filter.push(piece);
        }
        filter.finish().map(|message| String::from_utf8_lossy(&message).into_owned())
    }

    #[test]
    fn arguments_are_dropped_and_the_rest_is_kept() {
        for arguments in [
            "{}".to_owned(),
            r#"{"a":"}]\"\\","b":[{"arguments":{}},[]]}"#.to_owned(),
            format!("[{}1]", "1,".repeat(100_000)),
            format!(r#"{{"a":"{}"}}"#, "x".repeat(1_000_000)),
        ] {
            let empty = if arguments.starts_with('[') { "[]" } else { "{}" };
            for (before, after) in [
                (
                    r#"{"jsonrpc":"2.0","id":"arguments","params":{"name":"t","_meta":{"k":{}},"arguments" : "#,
                    r#"},"method":"tools/call"}"#,
                ),
                (r#"{"params":{"arguments":"#, r#","name":"t\\"},"method":"tools/call","id":7}"#),
            ] {
                let whole = format!("{before}{arguments}{after}");
                assert_eq!(filtered(&whole), Some(format!("{before}{empty}{after}")));
            }
        }
    }

    #[test]
    fn a_message_that_is_large_elsewhere_is_refused() {
        let large = "x".repeat(MESSAGE_BYTES_MAX);
        for body in [
            format!(r#"{{"id":"{large}"}}"#),
            format!(r#"{{"params":{{"arguments":"{large}"}}}}"#),
            "[".repeat(100_000),
        ] {
            assert_eq!(filtered(&body), None);
        }
    }

    proptest::proptest! {
        #[test]
        fn any_bytes_are_filtered(body: Vec<u8>) {
            let mut filter = ArgumentFilter::default();
            filter.push(&body);
            proptest::prop_assert!(filter.finish().is_some_and(|message| message.len() <= body.len()));
        }
    }
}
