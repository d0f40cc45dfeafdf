//! The small text formats of a workflow.

use crate::json::Value;

pub(super) fn is_id_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '_' | '-')
}

pub(super) fn is_id(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_') && text.len() <= 64 && text.chars().all(is_id_char)
}

/// Reads an integer. Unlike [`Value::as_u64`], it refuses `5.0`.
pub(super) fn integer(value: &Value) -> Option<u64> {
    value.as_number()?.as_str().parse().ok()
}

/// A duration is text, a number of seconds, or `{ms: N}`.
pub(super) fn millis(value: &Value) -> Option<u64> {
    let of_mapping = || integer(value.as_object()?.get("ms")?);
    let of_number = || Some(integer(value)?.saturating_mul(1000));
    value.as_str().and_then(text_millis).or_else(of_number).or_else(of_mapping)
}

pub(super) fn text_millis(text: &str) -> Option<u64> {
    let text = text.trim();
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let unit = match unit {
        "ms" => 1,
        "" | "s" => 1000,
        "m" => 60_000,
        "h" => 3_600_000,
        "d" => 86_400_000,
        "w" => 604_800_000,
        _ => return None,
    };
    Some(number.parse::<u64>().ok()?.saturating_mul(unit))
}

/// The period of a rate such as `10/1s`.
fn period(rate: &str) -> Option<&str> {
    let (calls, period) = rate.split_once('/')?;
    calls.trim().parse::<u32>().is_ok_and(|calls| calls > 0).then(|| period.trim())
}

pub(super) fn is_rate(text: &str) -> bool {
    is_rate_in_seconds(text) || period(text).and_then(text_millis).is_some_and(|millis| millis > 0)
}

pub(super) fn is_rate_in_seconds(text: &str) -> bool {
    period(text).is_some_and(|period| {
        let seconds = period.strip_suffix("sec").or_else(|| period.strip_suffix('s')).unwrap_or(period);
        seconds.replacen('.', "", 1).parse::<u64>().is_ok_and(|digits| digits > 0)
    })
}

pub(super) fn is_cron(text: &str) -> bool {
    let ranges = [(0, 59), (0, 23), (1, 31), (1, 12), (0, 6)];
    let fields: Vec<&str> = text.split_whitespace().collect();
    fields.len() == ranges.len()
        && fields.iter().zip(ranges).all(|(field, range)| field.split(',').all(|part| is_cron_part(part, range)))
}

fn is_cron_part(part: &str, (min, max): (u32, u32)) -> bool {
    let (range, step) = part.split_once('/').unwrap_or((part, "1"));
    let (from, to) = range.split_once('-').unwrap_or((range, range));
    let is_in_range = matches!((from.parse(), to.parse()), (Ok(from), Ok(to)) if [min, from, to, max].is_sorted());
    step.parse::<u32>().is_ok_and(|step| step > 0) && (range == "*" || is_in_range)
}

/// The expression of a text that begins with `CEL:`.
pub(super) fn marked_expression(text: &str) -> Option<&str> {
    text.trim_start().strip_prefix("CEL:")
}

/// Whether agentd computes the text during a run.
pub(super) fn is_computed(text: &str) -> bool {
    text.contains("{{") || marked_expression(text).is_some()
}
