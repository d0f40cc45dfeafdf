//! Parses and validates the arguments of a call. Invalid arguments get all issues at once.

use agentprocess::json::{self, Object, Value, write_canonical};
use agentprocess::{EvidenceKind, IssueList};
use quorate_proto::{PageSize, Refusal};
use serde::{Deserialize, Serialize};

use super::call::ApiCall;
use super::schema::ROOT;
use crate::api::envelope::invalid;
use crate::api::lists::page::{DEFAULT_PAGE_BYTES, page_of};
use crate::api::settings::Settings;
use crate::api::sha256::Sha256;
use crate::api::tools::{Tool, ToolId};

/// Maximum nesting depth. The arguments object itself has depth 1 (JSON-LIMITS).
pub const DEPTH_MAX: usize = 100;

/// How much larger than the cap on run data the arguments may be, in bytes. The other arguments need at most a
/// twentieth of it. The rest is for submissions slightly over the cap, so that the state machine can refuse them with
/// all issues (CAP-WHERE).
const ARGUMENTS_OVERHEAD_BYTES: u64 = 1 << 20;
/// Maximum number of evidence items, because each cited file is read as a whole (FILE-VERIFY).
const EVIDENCE_ITEMS_MAX: usize = 1000;

/// Stands for the request id in the calls that `get_work` suggests (IDEM-SCOPE).
const REQUEST_ID_PLACEHOLDER: &str = "<new UUID>";

/// Arguments that are valid for the tool's schema.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Arguments(Object);

impl Arguments {
    /// Parses arguments as they were sent. Checks the size first, since parsed values need much more memory than their
    /// text.
    pub(crate) fn parse(tool: &Tool, settings: &Settings, text: &[u8]) -> Result<Self, Refusal> {
        let at_root = |issue: String| invalid(vec![format!("{ROOT}: {issue}")]);
        if let Some(max) = exceeded_limit(tool, settings, json::measure(text)) {
            return Err(at_root(format!("over {max} bytes")));
        }
        let arguments = json::parse(text, DEPTH_MAX).map_err(|e| at_root(e.message))?;
        let Value::Object(arguments) = arguments else { return Err(at_root("expected object".to_owned())) };
        Self::validate(tool, arguments)
    }

    /// Ignores `_meta`, which some clients add to the arguments.
    fn validate(tool: &Tool, mut arguments: Object) -> Result<Self, Refusal> {
        arguments.remove("_meta");
        // Clients in strict mode must send each argument (ARG-EMPTY).
        for name in tool.schema().optional_properties().filter(|_| !tool.writes) {
            if arguments.get(name).and_then(Value::as_str) == Some("") {
                arguments.remove(name);
            }
        }
        let mut issues = IssueList::default();
        tool.schema().validate_arguments(&arguments, &mut issues);
        if arguments.get("requestId").and_then(Value::as_str) == Some(REQUEST_ID_PLACEHOLDER) {
            issues.add(format!(
                "requestId: put an id of your own, such as a new UUID, in place of {REQUEST_ID_PLACEHOLDER}"
            ));
        }
        let evidence = arguments.get("evidence").and_then(Value::as_array);
        if evidence.is_some_and(|items| items.len() > EVIDENCE_ITEMS_MAX) {
            issues.add(format!("evidence: over {EVIDENCE_ITEMS_MAX} items"));
        }
        if issues.is_empty() { Ok(Self(arguments)) } else { Err(invalid(issues.into_vec())) }
    }

    /// Sets a request id that the schema need not allow, so that no client can have used it.
    pub(crate) fn with_request_id(mut self, request: &str) -> Self {
        self.0.set("requestId", request);
        self
    }

    pub(crate) fn fields(&self) -> &Object {
        &self.0
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.0.get(name).is_some()
    }

    pub(crate) fn string(&self, name: &str) -> Option<String> {
        self.str(name).map(str::to_owned)
    }

    pub(crate) fn str(&self, name: &str) -> Option<&str> {
        self.0.get(name).and_then(Value::as_str)
    }

    pub(crate) fn required_string(&self, name: &str) -> Result<String, Refusal> {
        self.string(name).ok_or_else(|| invalid(vec![format!("{name}: missing")]))
    }

    /// Returns a text argument, or `None` if it is missing, empty or only white space (NOTE-BLANK, REASON-BLANK, RENEW-RACE).
    pub(crate) fn non_blank(&self, name: &str) -> Option<String> {
        self.string(name).filter(|text| !text.trim().is_empty())
    }

    /// Refuses a missing or blank text (NOTE-BLANK).
    pub(crate) fn required_non_blank(&self, name: &str) -> Result<String, Refusal> {
        self.non_blank(name).ok_or_else(|| invalid(vec![format!("{name}: {}", agentprocess::issue_words::REQUIRED)]))
    }

    pub(crate) fn object(&self, name: &str) -> Option<Object> {
        self.0.get(name).and_then(Value::as_object).cloned()
    }

    /// Returns the items of a list argument. Empty if the argument is missing.
    pub(crate) fn items(&self, name: &str) -> &[Value] {
        self.0.get(name).and_then(Value::as_array).unwrap_or_default()
    }

    pub(crate) fn number(&self, name: &str) -> Option<u64> {
        self.0.get(name).and_then(Value::as_u64)
    }

    /// Returns the requested page size. The default is 20 items (WORK-ORDER), or fewer if an assistant could not read them.
    pub(crate) fn page_size(&self) -> PageSize {
        match self.number("limit").and_then(|limit| usize::try_from(limit).ok()) {
            Some(items) => page_of(items),
            None => PageSize { items: 20, bytes: DEFAULT_PAGE_BYTES },
        }
    }

    /// The kind and reference of each evidence item.
    pub(crate) fn evidence(&self) -> Option<Vec<(EvidenceKind, String)>> {
        let items = self.0.get("evidence")?.as_array()?;
        let string = |item: &Value, key: &str| {
            item.as_object().and_then(|o| o.get(key)).and_then(Value::as_str).unwrap_or_default().to_owned()
        };
        let kind = |item| if string(item, "kind") == "file" { EvidenceKind::File } else { EvidenceKind::Link };
        Some(items.iter().map(|i| (kind(i), string(i, "ref"))).collect())
    }

    /// The arguments that must stay the same on all pages of a list: all except `cursor` and `limit` (PAGE-CURSOR).
    pub(crate) fn filters(&self) -> Value {
        let mut filters = self.0.clone();
        filters.remove("cursor");
        filters.remove("limit");
        filters.into()
    }
}

impl ApiCall {
    /// SHA-256 over tool, caller and arguments in the NUM-COMPARE form. Two calls are the same if their fingerprints
    /// are equal (IDEM-SAME, IDEM-IDENTITY).
    pub(crate) fn fingerprint(&self) -> [u8; 32] {
        let mut call = Object::new();
        call.set_static("tool", self.tool.name()).set_static("kind", self.caller.kind.as_str());
        call.set_static("caller", self.caller.id.as_str()).set_static("arguments", self.arguments.0.clone());
        let mut hash = Sha256::new();
        // Writing to a hash cannot fail.
        let _ = write_canonical(&mut hash, &call.into());
        hash.finalize()
    }
}

/// Maximum length of the arguments as compact JSON. The content of an upload has its own limit.
pub(crate) fn bytes_max(settings: &Settings) -> u64 {
    settings.run_data_bytes_max.saturating_add(ARGUMENTS_OVERHEAD_BYTES)
}

/// Returns the limit if the arguments exceed it (JSON-LIMITS). The content of an upload is a string and does not count
/// here.
fn exceeded_limit(tool: &Tool, settings: &Settings, size: json::TextSize) -> Option<u64> {
    let (bytes, max) = if tool.id == ToolId::Upload {
        (size.structure, ARGUMENTS_OVERHEAD_BYTES)
    } else {
        (size.compact, bytes_max(settings))
    };
    (bytes as u64 > max).then_some(max)
}
