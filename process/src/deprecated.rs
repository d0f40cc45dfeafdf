//! Former names of public items. Released code uses them, so they stay.

use std::borrow::Cow;

use crate::json::{Object, Value};
use crate::{
    CHECK_PROFILE, Document, EvidenceKind, FieldType, Fields, Issue, IssueList, Next, PARALLEL_PROFILE, Process,
    ServerCapabilities, Step, Target, is_valid_person, truncate_for_issue,
};

/// The former name of [`CHECK_PROFILE`].
#[deprecated(note = "use `CHECK_PROFILE`")]
pub const CHECK: &str = CHECK_PROFILE;

/// The former name of [`PARALLEL_PROFILE`].
#[deprecated(note = "use `PARALLEL_PROFILE`")]
pub const PARALLEL: &str = PARALLEL_PROFILE;

/// The former name of [`ServerCapabilities`].
#[deprecated(note = "use `ServerCapabilities`")]
pub type Offer<'a> = ServerCapabilities<'a>;

/// The former name of [`is_valid_person`].
#[deprecated(note = "use `is_valid_person`")]
pub fn person_valid(text: &str) -> bool {
    is_valid_person(text)
}

/// The former name of [`truncate_for_issue`].
#[deprecated(note = "use `truncate_for_issue`")]
pub fn shown(text: &str) -> Cow<'_, str> {
    truncate_for_issue(text)
}

impl Document {
    /// The former name of [`Self::read_in_folder`].
    #[deprecated(note = "use `read_in_folder`")]
    pub fn read_in(folder: Option<&str>, file: &[u8]) -> Result<Self, Vec<Issue>> {
        Self::read_in_folder(folder, file)
    }

    /// The former name of [`Self::unsupported_features`].
    #[deprecated(note = "use `unsupported_features`")]
    pub fn not_offered(&self, server: &ServerCapabilities<'_>) -> Vec<Issue> {
        self.unsupported_features(server)
    }
}

impl Process {
    /// The former name of [`Self::required_profiles`].
    #[deprecated(note = "use `required_profiles`")]
    pub fn profiles(&self) -> Vec<&'static str> {
        self.required_profiles()
    }

    /// The former name of [`Self::required_tools`].
    #[deprecated(note = "use `required_tools`")]
    pub fn tools_needed(&self) -> Vec<&'static str> {
        self.required_tools()
    }

    /// The former name of [`Self::find_route`].
    #[deprecated(note = "use `find_route`")]
    pub fn chosen(&self, next: &Next, name: &str) -> Option<Target> {
        self.find_route(next, name)
    }
}

impl Step {
    /// The former name of [`Self::kind_name`].
    #[deprecated(note = "use `kind_name`")]
    pub fn kind_word(&self) -> &'static str {
        self.kind_name()
    }
}

impl EvidenceKind {
    /// The former name of [`Self::as_str`].
    #[deprecated(note = "use `as_str`")]
    pub fn word(self) -> &'static str {
        self.as_str()
    }

    /// The former name of [`Self::from_name`].
    #[deprecated(note = "use `from_name`")]
    pub fn named(name: &str) -> Option<Self> {
        Self::from_name(name)
    }
}

impl FieldType {
    /// The former name of [`Self::as_str`].
    #[deprecated(note = "use `as_str`")]
    pub fn word(self) -> &'static str {
        self.as_str()
    }

    /// The former name of [`Self::from_name`].
    #[deprecated(note = "use `from_name`")]
    pub fn named(name: &str) -> Option<Self> {
        Self::from_name(name)
    }

    /// The former name of [`Self::matches`].
    #[deprecated(note = "use `matches`")]
    pub fn holds(self, value: &Value) -> bool {
        self.matches(value)
    }
}

impl Fields {
    /// The former name of [`Self::validate`].
    #[deprecated(note = "use `validate`")]
    pub fn judge(&self, prefix: &str, given: &Object, issues: &mut IssueList) {
        self.validate(prefix, given, issues);
    }
}

impl IssueList {
    /// The former name of [`Self::is_full`].
    #[deprecated(note = "use `is_full`")]
    pub fn full(&self) -> bool {
        self.is_full()
    }
}
