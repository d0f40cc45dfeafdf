//! Signed file URLs that expire after a short time (FILE-URL). They are added to a view after the state machine has
//! built it, so they do not affect its snapshot or size.

use agentprocess::json::Value;
use agentprocess::time::Timestamp;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use quorate_views::claim::{ClaimAnswer, Extensions};
use quorate_views::input_file::InputFile;
use quorate_views::record::{Evidence, Record};
use quorate_views::run::{Data, RunAnswer, StepEntry};
use quorate_views::work_item::{Escalation, WorkItem};

use crate::api::Api;
use crate::api::calls::call::ApiCall;
use crate::api::signing::keys::{Key, KeyUse};

/// Creates the file URLs of one view.
pub(crate) struct UrlSigner<'a> {
    key: &'a Key,
    public_url: &'a str,
    org: &'a str,
    expires: Timestamp,
}

/// The parsed query of a file URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UrlQuery {
    pub(crate) org: String,
    pub(crate) expires: Timestamp,
    /// Number of the signing key.
    pub(crate) key: u32,
    mac: Vec<u8>,
}

impl Api {
    /// Signs the file URLs of a view as of `at`.
    pub(crate) fn signer<'a>(&self, call: &'a ApiCall, key: &'a Key, at: Timestamp) -> UrlSigner<'a> {
        let expires = at.plus(self.settings.url_ttl);
        UrlSigner { key, public_url: &call.public_url, org: &call.caller.org, expires }
    }

    /// Signs file URLs for a client of this node.
    pub(crate) fn own_signer<'a>(&'a self, org: &'a str, key: &'a Key) -> UrlSigner<'a> {
        let expires = self.clock.now().plus(self.settings.url_ttl);
        UrlSigner { key, public_url: &self.settings.public_url, org, expires }
    }
}

impl UrlSigner<'_> {
    pub(crate) fn url(&self, file: &str) -> String {
        let expires = self.expires.0.to_be_bytes();
        let mac = self.key.sign(KeyUse::URL, &[file.as_bytes(), self.org.as_bytes(), &expires]);
        let sig = URL_SAFE_NO_PAD.encode(mac);
        let (base, org) = (self.public_url, utf8_percent_encode(self.org, NON_ALPHANUMERIC));
        format!("{base}/files/{file}?org={org}&exp={}&key={}&sig={sig}", self.expires.0, self.key.id)
    }

    /// Adds URLs to all files in a run view or the result of `claim`.
    pub(crate) fn add_to_view(&self, view: &mut Value) {
        let Value::Object(view) = view else { return };
        if let Some(Value::Object(data)) = view.get_mut(RunAnswer::DATA)
            && let Some(Value::Object(steps)) = data.get_mut(Data::STEPS)
        {
            for (_, step) in steps.iter_mut() {
                self.add_to_record(step);
            }
        }
        if let Some(Value::Object(extensions)) = view.get_mut(ClaimAnswer::EXTENSIONS)
            && let Some(files) = extensions.get_mut(Extensions::INPUT_FILES)
        {
            self.add_to_input_files(files);
        }
        if let Some(Value::Array(items)) = view.get_mut(RunAnswer::WORK_ITEMS) {
            for item in items {
                self.add_to_work_item(item);
            }
        }
    }

    fn add_to_input_files(&self, files: &mut Value) {
        let Value::Object(files) = files else { return };
        for (_, file) in files.iter_mut() {
            if let Value::Object(file) = file
                && let Some(id) = file.get(InputFile::ID).and_then(Value::as_str)
            {
                let url = self.url(id);
                file.set(InputFile::URL, url);
            }
        }
    }

    /// Adds URLs to the candidate of an escalated work item.
    pub(crate) fn add_to_work_item(&self, item: &mut Value) {
        if let Value::Object(item) = item
            && let Some(Value::Object(escalation)) = item.get_mut(WorkItem::ESCALATION)
            && let Some(candidate) = escalation.get_mut(Escalation::CANDIDATE)
        {
            self.add_to_record(candidate);
        }
    }

    /// Adds URLs to a step's record and its history.
    fn add_to_record(&self, record: &mut Value) {
        let Value::Object(record) = record else { return };
        if let Some(Value::Array(evidence)) = record.get_mut(Record::EVIDENCE) {
            for item in evidence {
                self.add_to_evidence(item);
            }
        }
        if let Some(Value::Array(history)) = record.get_mut(StepEntry::HISTORY) {
            for completion in history {
                self.add_to_record(completion);
            }
        }
    }

    fn add_to_evidence(&self, item: &mut Value) {
        if let Value::Object(item) = item
            && item.get(Evidence::KIND).and_then(Value::as_str) == Some("file")
            && let Some(file) = item.get(Evidence::REFERENCE).and_then(Value::as_str)
        {
            let url = self.url(file);
            item.set(Evidence::URL, url);
        }
    }
}

impl UrlQuery {
    /// Parses `org=…&exp=…&key=…&sig=…`. Returns `None` if a value is missing, repeated or invalid.
    pub(crate) fn parse(query: &str) -> Option<Self> {
        let value = |name: &str| {
            let mut values = query.split('&').filter_map(|p| p.strip_prefix(name)?.strip_prefix('='));
            values.next().filter(|_| values.next().is_none())
        };
        Some(Self {
            org: percent_decode_str(value("org")?).decode_utf8().ok()?.into_owned(),
            expires: Timestamp(value("exp")?.parse().ok()?),
            key: value("key")?.parse().ok()?,
            mac: URL_SAFE_NO_PAD.decode(value("sig")?).ok()?,
        })
    }

    pub(crate) fn is_signed(&self, key: &Key, file: &str) -> bool {
        let expires = self.expires.0.to_be_bytes();
        key.verify(KeyUse::URL, &[file.as_bytes(), self.org.as_bytes(), &expires], &self.mac)
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use agentprocess::json;

    use super::*;

    #[test]
    fn only_file_evidence_gets_urls() {
        let key = Key::new(4, [1; 32]);
        let signer = UrlSigner { key: &key, public_url: "https://q.example", org: "a/b", expires: Timestamp(901_000) };
        let text = r#"{"data":{"inputs":{"evidence":[{"kind":"file","ref":"f_0"}]},"steps":{
            "a":{"evidence":[{"kind":"file","ref":"f_1"},{"kind":"link","ref":"f_2"}],
                 "history":[{"evidence":[{"kind":"file","ref":"f_3"}]}]},
            "b":{"output":{"evidence":[{"kind":"file","ref":"f_4"}]},"history":[]}}},
            "workItems":[{"escalation":null},{"escalation":{"candidate":{"evidence":[{"kind":"file","ref":"f_5"}]}}}]}"#;
        let mut view = json::parse(text.as_bytes(), 100).unwrap();
        signer.add_to_view(&mut view);
        let shown = view.to_string();
        let found: Vec<bool> = (0..6).map(|n| shown.contains(&format!("/files/f_{n}?org=a%2Fb&"))).collect();
        assert_eq!(found, [false, true, false, true, false, true], "{shown}");
    }

    #[test]
    fn a_signature_is_valid_for_one_file_and_query() {
        let key = Key::new(4, [1; 32]);
        let signer = UrlSigner { key: &key, public_url: "https://q.example", org: "demo", expires: Timestamp(901_000) };
        let url = signer.url("f_1");
        let query = url.split_once('?').unwrap().1;
        let read = UrlQuery::parse(query).unwrap();
        assert_eq!((read.org.as_str(), read.expires, read.key), ("demo", Timestamp(901_000), 4));
        assert!(read.is_signed(&key, "f_1") && !read.is_signed(&key, "f_2"));
        assert!(!read.is_signed(&Key::new(4, [2; 32]), "f_1"));
        for (from, to) in [("org=demo", "org=other"), ("exp=901000", "exp=901001"), ("sig=", "sig=A")] {
            let changed = query.replace(from, to);
            assert!(UrlQuery::parse(&changed).is_none_or(|q| !q.is_signed(&key, "f_1")), "{changed}");
        }
        assert_eq!(UrlQuery::parse(&format!("{query}&org=other")), None);
        assert_eq!(UrlQuery::parse(""), None);
    }
}
