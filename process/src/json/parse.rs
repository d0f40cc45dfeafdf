//! The JSON parser.

use super::plain::plain_length;
use super::{Number, Object, Value};

/// Maximum nesting depth of a value. It limits the stack that parsing, writing and dropping a value need.
pub const DEPTH_MAX: usize = 128;

/// The reason why the parser refused a text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ParseError {
    /// The position of the error, in bytes from the start.
    pub offset: usize,
    /// Describes the error, without the position.
    pub message: String,
}

impl std::fmt::Display for ParseError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} at byte {}", self.message, self.offset)
    }
}
impl std::error::Error for ParseError {}

/// Parses a JSON text. Refuses duplicate keys and lone surrogates (JSON-DUP).
///
/// Lists and objects may nest `depth_max` levels deep, but at most [`DEPTH_MAX`] (JSON-LIMITS). `[1]` has one level.
pub fn parse(text: &[u8], depth_max: usize) -> Result<Value, ParseError> {
    let text = std::str::from_utf8(text)
        .map_err(|e| ParseError { offset: e.valid_up_to(), message: "not UTF-8".to_owned() })?;
    let depth_max = depth_max.min(DEPTH_MAX);
    let mut parser = Parser { text, position: 0, depth_max, depth_left: depth_max };
    let value = parser.parse_value()?;
    parser.skip_whitespace();
    if parser.position < text.len() { Err(parser.error("unexpected text after the value")) } else { Ok(value) }
}

struct Parser<'a> {
    text: &'a str,
    position: usize,
    depth_max: usize,
    depth_left: usize,
}

impl Parser<'_> {
    fn parse_value(&mut self) -> Result<Value, ParseError> {
        self.skip_whitespace();
        match self.peek() {
            Some(b'{') => self.parse_nested(Self::parse_object),
            Some(b'[') => self.parse_nested(Self::parse_array),
            Some(b'"') => self.parse_string().map(Value::String),
            Some(b'-' | b'0'..=b'9') => self.parse_number(),
            Some(b't') => self.parse_literal("true", Value::Bool(true)),
            Some(b'f') => self.parse_literal("false", Value::Bool(false)),
            Some(b'n') => self.parse_literal("null", Value::Null),
            Some(_) => Err(self.error("expected a value")),
            None => Err(self.error("unexpected end of text")),
        }
    }

    fn parse_nested(&mut self, read: fn(&mut Self) -> Result<Value, ParseError>) -> Result<Value, ParseError> {
        let Some(left) = self.depth_left.checked_sub(1) else {
            return Err(self.error(&format!("nested deeper than {} levels", self.depth_max)));
        };
        self.depth_left = left;
        self.position += 1;
        let value = read(self)?;
        self.depth_left += 1;
        Ok(value)
    }

    fn parse_array(&mut self) -> Result<Value, ParseError> {
        let mut items = Vec::new();
        if self.skip_if(b']') {
            return Ok(Value::Array(items));
        }
        loop {
            items.push(self.parse_value()?);
            if self.skip_if(b']') {
                return Ok(Value::Array(items));
            }
            self.expect(b',', "expected `,` or `]`")?;
        }
    }

    fn parse_object(&mut self) -> Result<Value, ParseError> {
        let start = self.position;
        let mut members = Vec::new();
        if !self.skip_if(b'}') {
            loop {
                self.skip_whitespace();
                if self.peek() != Some(b'"') {
                    return Err(self.error("expected a key in double quotes"));
                }
                let key = self.parse_string()?;
                self.expect(b':', "expected `:`")?;
                members.push((key.into(), self.parse_value()?));
                if self.skip_if(b'}') {
                    break;
                }
                self.expect(b',', "expected `,` or `}`")?;
            }
        }
        Object::from_members(members)
            .map(Value::Object)
            .map_err(|key| ParseError { offset: start, message: format!("duplicate key `{key}`") })
    }

    fn parse_number(&mut self) -> Result<Value, ParseError> {
        let rest = &self.text[self.position..];
        let end = rest.find(|c: char| !matches!(c, '0'..='9' | '+' | '-' | '.' | 'e' | 'E')).unwrap_or(rest.len());
        let number = Number::parse(&rest[..end]).ok_or_else(|| self.error("invalid number, or number out of range"))?;
        self.position += end;
        Ok(Value::Number(number))
    }

    fn parse_literal(&mut self, literal: &str, value: Value) -> Result<Value, ParseError> {
        if !self.text[self.position..].starts_with(literal) {
            return Err(self.error("expected a value"));
        }
        self.position += literal.len();
        Ok(value)
    }

    fn parse_string(&mut self) -> Result<String, ParseError> {
        self.position += 1;
        let mut out = String::new();
        loop {
            let rest = &self.text[self.position..];
            let unescaped = plain_length(rest.as_bytes());
            out.push_str(&rest[..unescaped]);
            self.position += unescaped;
            match self.peek() {
                Some(b'"') => {
                    self.position += 1;
                    return Ok(out);
                }
                Some(b'\\') => out.push(self.parse_escape()?),
                Some(_) => return Err(self.error("control character in a string")),
                None => return Err(self.error("unexpected end of a string")),
            }
        }
    }

    fn parse_escape(&mut self) -> Result<char, ParseError> {
        self.position += 1;
        let letter = self.peek().ok_or_else(|| self.error("unexpected end of a string"))?;
        let character = match letter {
            b'"' | b'\\' | b'/' => char::from(letter),
            b'b' => '\u{8}',
            b'f' => '\u{c}',
            b'n' => '\n',
            b'r' => '\r',
            b't' => '\t',
            b'u' => {
                self.position += 1;
                return self.parse_unicode_escape();
            }
            _ => return Err(self.error("unknown escape")),
        };
        self.position += 1;
        Ok(character)
    }

    /// Parses the four digits after `\u`, and the second escape of a surrogate pair.
    fn parse_unicode_escape(&mut self) -> Result<char, ParseError> {
        let first = self.parse_hex4()?;
        if !(0xd800..0xe000).contains(&first) {
            return char::from_u32(first).ok_or_else(|| self.error("lone surrogate"));
        }
        if first >= 0xdc00 || !self.text[self.position..].starts_with("\\u") {
            return Err(self.error("lone surrogate"));
        }
        self.position += 2;
        let second = self.parse_hex4()?;
        if !(0xdc00..0xe000).contains(&second) {
            return Err(self.error("lone surrogate"));
        }
        let code = 0x1_0000 + ((first - 0xd800) << 10) + (second - 0xdc00);
        char::from_u32(code).ok_or_else(|| self.error("lone surrogate"))
    }

    fn parse_hex4(&mut self) -> Result<u32, ParseError> {
        let digits =
            self.text.get(self.position..self.position + 4).filter(|d| d.bytes().all(|b| b.is_ascii_hexdigit()));
        let code = digits.and_then(|d| u32::from_str_radix(d, 16).ok());
        let code = code.ok_or_else(|| self.error("expected four hexadecimal digits"))?;
        self.position += 4;
        Ok(code)
    }

    fn skip_whitespace(&mut self) {
        while matches!(self.peek(), Some(b' ' | b'\t' | b'\n' | b'\r')) {
            self.position += 1;
        }
    }

    /// Skips white space and then `byte`. Returns whether `byte` was there.
    fn skip_if(&mut self, byte: u8) -> bool {
        self.skip_whitespace();
        let found = self.peek() == Some(byte);
        self.position += usize::from(found);
        found
    }

    fn expect(&mut self, byte: u8, message: &str) -> Result<(), ParseError> {
        if self.skip_if(byte) { Ok(()) } else { Err(self.error(message)) }
    }

    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.position).copied()
    }

    fn error(&self, message: &str) -> ParseError {
        ParseError { offset: self.position, message: message.to_owned() }
    }
}
