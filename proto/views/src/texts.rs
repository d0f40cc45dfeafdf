//! The texts that `quorate worker` recognizes by their wording. **These texts never change**, since journals store them, and a worker
//! can be of another release than its server. `quorate_proto::released_texts` has those that the worker does not read.

/// The start of the refusal of a tool call. The reason follows.
pub const DO_NOT_CALL: &str = "Do not make this call. ";
/// The end of the advice to an agent whose call is refused.
pub const OR_ESCALATE: &str = ", or escalate.";

const CLAIM: &str = "[claim ";
const SINCE: &str = " since ";

/// A progress note that starts with `[claim N]` or `[claim N since TIME]`. The protocol does not count expired leases, so a worker
/// leaves their number for the next one.
pub struct MarkedNote<'a> {
    /// `None` if the marker has no number.
    pub count: Option<u32>,
    /// When a person has last returned the step.
    pub since: Option<&'a str>,
    /// The note after the marker.
    pub text: &'a str,
}

impl<'a> MarkedNote<'a> {
    pub fn write(count: u32, since: Option<&str>, text: &str) -> String {
        let since = since.map_or_default(|at| format!("{SINCE}{at}"));
        format!("{CLAIM}{count}{since}] {text}").trim_end().to_owned()
    }

    pub fn read(note: &'a str) -> Option<Self> {
        let (marker, text) = note.strip_prefix(CLAIM)?.split_once(']')?;
        let (count, since) = marker.split_once(SINCE).map_or((marker, None), |(count, at)| (count, Some(at)));
        Some(Self { count: count.parse().ok(), since, text: text.trim_start() })
    }
}
