//! Property tests of the JSON module.

use agentprocess::json::{DEPTH_MAX, Number, Object, Value, canonical, measure, parse};
use proptest::prelude::*;

/// Generates numbers in all notations.
fn number_text() -> impl Strategy<Value = String> {
    prop_oneof![
        "-?(0|[1-9][0-9]{0,25})(\\.[0-9]{1,25})?([eE][+-]?[0-9]{1,3})?",
        any::<u64>().prop_map(|n| n.to_string()),
        any::<f64>().prop_filter("finite", |d| d.is_finite()).prop_map(|d| format!("{d:e}")),
    ]
}

/// Generates doubles. Some are exactly halfway between their two shortest decimal texts.
fn double() -> impl Strategy<Value = f64> {
    prop_oneof![
        any::<f64>(),
        (1u32 << 17..1 << 18, any::<u32>()).prop_map(|(a, b)| f64::from(a) * 4_294_967_296.0 + f64::from(b) + 0.25)
    ]
}

fn value() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::Bool),
        number_text().prop_map(|text| Value::Number(Number::parse(&text).unwrap())),
        any::<String>().prop_map(Value::String),
    ];
    leaf.prop_recursive(4, 40, 6, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..6).prop_map(Value::Array),
            prop::collection::btree_map(any::<String>(), inner, 0..6).prop_map(|members| {
                let mut object = Object::new();
                for (key, value) in members {
                    object.set(key, value);
                }
                Value::Object(object)
            }),
        ]
    })
}

/// Returns an equal value with reversed keys and another notation of each number.
fn rewrite_notation(value: &Value) -> Value {
    match value {
        Value::Number(number) => {
            let (mantissa, exponent) = number.as_str().split_once(['e', 'E']).unwrap_or((number.as_str(), "0"));
            let zeros = if mantissa.contains('.') { "0" } else { ".00" };
            Value::Number(Number::parse(&format!("{mantissa}{zeros}E{exponent}")).unwrap())
        }
        Value::Array(items) => Value::Array(items.iter().map(rewrite_notation).collect()),
        Value::Object(object) => {
            let mut reversed = Object::new();
            for (key, value) in object.iter().collect::<Vec<_>>().into_iter().rev() {
                reversed.set(key, rewrite_notation(value));
            }
            Value::Object(reversed)
        }
        Value::Null | Value::Bool(_) | Value::String(_) => value.clone(),
    }
}

/// Formats a value with white space at every allowed position and with all characters escaped.
fn to_verbose_text(value: &Value) -> String {
    let escaped = |text: &str| text.encode_utf16().map(|unit| format!("\\u{unit:04X}")).collect::<Vec<_>>().concat();
    match value {
        Value::String(text) => format!(" \"{}\"\t", escaped(text)),
        Value::Array(items) => format!("[ {}\n]", items.iter().map(to_verbose_text).collect::<Vec<_>>().join(" ,\r\n")),
        Value::Object(object) => {
            let members =
                object.iter().map(|(key, value)| format!(" \"{}\" :{}", escaped(key), to_verbose_text(value)));
            format!("{{{} }}", members.collect::<Vec<_>>().join(","))
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => format!("\n{value} "),
    }
}

/// Counts the values and keys.
fn count_values(value: &Value) -> usize {
    1 + match value {
        Value::Array(items) => items.iter().map(count_values).sum(),
        Value::Object(object) => object.iter().map(|(_, value)| 1 + count_values(value)).sum(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => 0,
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]
    #[test]
    fn values_survive_writing_and_parsing(value in value()) {
        let text = value.to_string();
        let read = parse(text.as_bytes(), DEPTH_MAX).unwrap();
        prop_assert_eq!(&read, &value);
        prop_assert_eq!(read.to_string(), text);
    }

    #[test]
    fn size_ignores_white_space_and_escapes(value in value()) {
        let compact = value.to_string();
        prop_assert_eq!(measure(compact.as_bytes()).compact, compact.len());
        let verbose = to_verbose_text(&value);
        prop_assert_eq!(parse(verbose.as_bytes(), DEPTH_MAX), Ok(value.clone()));
        prop_assert_eq!(measure(verbose.as_bytes()), measure(compact.as_bytes()), "{}", verbose);
        prop_assert!(count_values(&value) <= measure(compact.as_bytes()).structure + 1, "{}", compact);
    }

    #[test]
    fn size_accepts_invalid_text(text: Vec<u8>) {
        let size = measure(&text);
        prop_assert!(size.structure <= size.compact && size.compact <= 2 * text.len());
    }

    #[test]
    fn only_equal_values_have_the_same_canonical_form(a in value(), b in value()) {
        prop_assert_eq!(a == b, canonical(&a) == canonical(&b));
        let equal = rewrite_notation(&a);
        prop_assert_eq!(&equal, &a);
        prop_assert_eq!(canonical(&equal), canonical(&a));
        // The canonical form is JSON of an equal value, and is its own canonical form.
        let read = parse(canonical(&a).as_bytes(), DEPTH_MAX).unwrap();
        prop_assert_eq!(&read, &a);
        prop_assert_eq!(canonical(&read), canonical(&a));
    }

    #[test]
    fn numbers_compare_as_decimals(digits in 0u64..1_000_000, scale in 0usize..9, shift in -400i32..400) {
        let spell = |n: u64| {
            let whole = format!("{n:010}");
            let (left, right) = whole.split_at(10 - scale);
            let left = left.trim_start_matches('0');
            let left = if left.is_empty() { "0" } else { left };
            let fraction = if right.is_empty() { String::new() } else { format!(".{right}") };
            Number::parse(&format!("{left}{fraction}e{shift}")).unwrap()
        };
        let plain = Number::parse(&format!("{digits}e{}", shift - i32::try_from(scale).unwrap())).unwrap();
        prop_assert_eq!(spell(digits), plain.clone());
        prop_assert_eq!(spell(digits).canonical(), plain.canonical());
        prop_assert!(spell(digits + 1) > plain);
        prop_assert_ne!(spell(digits + 1).canonical(), plain.canonical());
    }

    #[test]
    fn on_doubles_the_canonical_form_is_rfc_8785(doubles in prop::collection::btree_map(any::<String>(), double(), 0..8)) {
        let serde_value: serde_json::Map<String, serde_json::Value> = doubles
            .into_iter()
            .filter_map(|(key, double)| Some((key, serde_json::Value::Number(serde_json::Number::from_f64(double)?))))
            .collect();
        let value = parse(serde_json::to_string(&serde_value).unwrap().as_bytes(), DEPTH_MAX).unwrap();
        let form = serde_jcs::to_string(&serde_value).unwrap();
        // A double can have several shortest texts. `is_double` accepts only the one that RFC 8785 selects.
        let exact = value.as_object().unwrap().iter().all(|(_, value)| value.as_number().unwrap().is_double());
        prop_assert_eq!(canonical(&value) == form, exact);
        let read = parse(form.as_bytes(), DEPTH_MAX).unwrap();
        for (_, value) in read.as_object().unwrap().iter() {
            prop_assert!(value.as_number().unwrap().is_double(), "{}", value);
        }
        prop_assert_eq!(canonical(&read), form);
    }

    #[test]
    fn parser_does_not_panic(bytes in prop::collection::vec(any::<u8>(), 0..60)) {
        let _ = parse(&bytes, DEPTH_MAX);
    }
}

#[test]
fn serde_jcs_rounds_numbers() {
    // serde_jcs gives these two values the same canonical form, so their hashes would be equal.
    let serde_value: serde_json::Value = serde_json::from_str("[12345678901234567890, 12345678901234567891]").unwrap();
    assert_eq!(serde_jcs::to_string(&serde_value).unwrap(), "[12345678901234567000,12345678901234567000]");
    let value = parse(b"[12345678901234567890, 12345678901234567891]", DEPTH_MAX).unwrap();
    assert_eq!(canonical(&value), "[12345678901234567890,12345678901234567891]");
}
