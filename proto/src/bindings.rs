//! What an organization adds to a process besides its roles (BINDINGS).

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::json::Object;
use agentprocess::{Assignee, Step, StepKind};
use serde::{Deserialize, Serialize};

use crate::Caller;
use crate::controls::{Controls, InvolvedPeople};
use crate::inbound::{InboundModes, InboundOptions, Scheme};
pub use crate::principal::Principal;
use crate::views::FourEyesRule;

/// Separates the inputs of a key with several, and the pointers to them. No name or pointer of a bindings file has it.
pub const KEY_SEPARATOR: char = '\n';
/// An input of a schedule that is a mapping with only this field takes the scheduled time.
pub const SCHEDULED: &str = "$scheduled";

/// The bindings of a process, for all its versions. The default changes nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bindings {
    /// The first field, so that it can be decoded alone.
    pub rules: RunRules,
    /// The schedules by name, like the webhooks.
    pub schedules: BTreeMap<String, Schedule>,
    pub inbound: BTreeMap<String, InboundWebhook>,
}

impl Bindings {
    /// Gives each event that has inbound webhooks and no named senders to these webhooks alone.
    pub fn reserve_events_for_webhooks(&mut self, process: &str) {
        let mut senders = BTreeMap::<String, BTreeSet<Principal>>::new();
        for (webhook, InboundWebhook { action, .. }) in &self.inbound {
            if let InboundAction::EventByKey { name, .. } | InboundAction::EventByRun { name, .. } = action {
                let sender = Principal::Agent(Caller::trigger("", process, webhook).id);
                senders.entry(name.clone()).or_default().insert(sender);
            }
        }
        senders.append(&mut self.rules.controls.senders);
        self.rules.controls.senders = senders;
    }
}

/// The part of the bindings that shards apply.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredRules", into = "StoredRules")]
pub struct RunRules {
    /// The input whose value only one open run may have (RUN-KEY), or several with [`KEY_SEPARATOR`] between them.
    pub key: Option<String>,
    /// The inputs whose values are ids of uploads (FILE-INPUT).
    pub files: BTreeSet<String>,
    pub outbound: BTreeMap<String, OutboundWebhook>,
    pub access: Access,
    /// Who may not decide a work item, by its step id (FOUR-EYES).
    pub four_eyes: BTreeMap<String, Exclusion>,
    pub controls: Controls,
    /// Whether nobody alone may take over an approval, or free a call that is done.
    pub second_person: bool,
    /// The only tools that get the receipt of a step, by its id.
    pub receipt_tools: BTreeMap<String, BTreeSet<String>>,
}

impl RunRules {
    pub fn key_inputs(&self) -> impl Iterator<Item = &str> {
        self.key.iter().flat_map(|key| key.split(KEY_SEPARATOR))
    }

    /// Whether the process can cause tool calls. Such a process is closed until its owner opens it (ACCESS, FOUR-EYES).
    pub fn has_calls(&self) -> bool {
        !self.controls.tools.is_empty()
    }

    /// Whether `four_eyes` has an entry for this step that excludes nobody.
    pub fn excludes_nobody(&self, step: &str) -> bool {
        self.four_eyes.contains_key(step) && self.four_eyes_rule(step).is_empty()
    }

    /// The steps whose entries in `four_eyes` exclude somebody.
    pub fn steps_with_four_eyes(&self) -> impl Iterator<Item = &str> {
        self.four_eyes.keys().map(String::as_str).filter(|step| !self.excludes_nobody(step))
    }

    /// Whether live runs exclude their requester from this step, even if no rule names her.
    pub fn excludes_requester_by_default(&self, step: &Step) -> bool {
        self.has_calls() && is_approval_of_others(step) && !self.excludes_nobody(&step.id)
    }

    /// Adds the exclusions that approval tiers imply to those of `four_eyes`.
    #[must_use]
    pub fn with_tier_exclusions(mut self) -> Self {
        let tools = &self.controls.tools;
        let tiered = tools.actions().filter(|bound| !bound.action.further_tiers.is_empty());
        for tier in tiered.flat_map(|bound| bound.action.tiers()) {
            for other in tools.other_tiers(&tier.approval) {
                self.four_eyes.entry(tier.approval.clone()).or_default().approvers_of.insert(other.to_owned());
            }
        }
        self
    }

    /// The four-eyes rule of a step, as in the bindings and in signed records.
    pub fn four_eyes_rule(&self, step: &str) -> FourEyesRule {
        let Exclusion { requester, approvers_of } = self.four_eyes.get(step).cloned().unwrap_or_default();
        let InvolvedPeople { people_in, workers_of } = self.controls.excluded.get(step).cloned().unwrap_or_default();
        FourEyesRule {
            requester: requester.then_some(true).into(),
            approvers_of: Vec::from_iter(approvers_of),
            workers_of: Vec::from_iter(workers_of),
            people_in: Vec::from_iter(people_in),
        }
    }
}

/// Whether a step is an approval that does not go to the requester herself.
pub fn is_approval_of_others(step: &Step) -> bool {
    matches!(step.kind, StepKind::Approve { .. }) && step.person() != Some(&Assignee::Initiator)
}

/// The stored form of `RunRules`. Without controls, its bytes are those of feature level 3.
#[derive(Serialize, Deserialize)]
struct StoredRules {
    key: StoredKey,
    files: BTreeSet<String>,
    outbound: BTreeMap<String, OutboundWebhook>,
    access: Access,
    four_eyes: BTreeMap<String, Exclusion>,
}

/// The first two variants have the bytes of an `Option`.
#[derive(Serialize, Deserialize)]
enum StoredKey {
    None,
    Some(String),
    WithControls(Option<String>, Box<Controls>),
    WithAdded(Option<String>, Box<Controls>, Vec<AddedRule>),
}

/// A field of [`RunRules`] from feature level 5 on, if it is set. A new field gets a variant.
#[derive(Serialize, Deserialize)]
enum AddedRule {
    SecondPerson,
    ReceiptTools(BTreeMap<String, BTreeSet<String>>),
}

impl From<RunRules> for StoredRules {
    fn from(rules: RunRules) -> Self {
        let RunRules { key, files, outbound, access, four_eyes, controls, second_person, receipt_tools } = rules;
        let mut added = Vec::new();
        added.extend(second_person.then_some(AddedRule::SecondPerson));
        added.extend((!receipt_tools.is_empty()).then_some(AddedRule::ReceiptTools(receipt_tools)));
        let key = if !added.is_empty() {
            StoredKey::WithAdded(key, Box::new(controls), added)
        } else if controls == Controls::default() {
            key.map_or(StoredKey::None, StoredKey::Some)
        } else {
            StoredKey::WithControls(key, Box::new(controls))
        };
        Self { key, files, outbound, access, four_eyes }
    }
}

impl From<StoredRules> for RunRules {
    fn from(StoredRules { key, files, outbound, access, four_eyes }: StoredRules) -> Self {
        let (key, controls, added) = match key {
            StoredKey::None => (None, Controls::default(), Vec::new()),
            StoredKey::Some(key) => (Some(key), Controls::default(), Vec::new()),
            StoredKey::WithControls(key, controls) => (key, *controls, Vec::new()),
            StoredKey::WithAdded(key, controls, added) => (key, *controls, added),
        };
        let mut rules = Self { key, files, outbound, access, four_eyes, controls, ..Self::default() };
        for rule in added {
            match rule {
                AddedRule::SecondPerson => rules.second_person = true,
                AddedRule::ReceiptTools(tools) => rules.receipt_tools = tools,
            }
        }
        rules
    }
}

/// The rules of a process on their way between the catalog and a shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InstallRules {
    pub org: String,
    pub process: String,
    /// The number of the bindings. A lower number never replaces a higher one.
    pub number: u64,
    pub rules: RunRules,
}

/// Starts runs at the times of a cron expression.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Schedule {
    pub cron: String,
    /// The time zone, such as `Europe/Berlin`.
    pub zone: String,
    pub inputs: Object,
    /// Whether a run starts while the previous one is open.
    pub overlap: bool,
}

impl Schedule {
    /// The inputs that take the scheduled time, each with its form.
    pub fn time_inputs(&self) -> impl Iterator<Item = (&str, &str)> {
        self.inputs.iter().filter_map(|(name, value)| {
            Some((name, value.as_object().filter(|fields| fields.len() == 1)?.get(SCHEDULED)?.as_str()?))
        })
    }
}

/// Turns signed requests of another system into runs or events.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredInbound", into = "StoredInbound")]
pub struct InboundWebhook {
    /// The name of a secret in the settings.
    pub secret: String,
    pub signature: Signature,
    pub action: InboundAction,
    /// The inputs or the event's data: a JSON pointer into the body, by field name.
    pub fields: BTreeMap<String, String>,
    pub options: InboundOptions,
    pub modes: InboundModes,
}

impl InboundWebhook {
    fn is_extended(&self) -> bool {
        self.options != InboundOptions::default()
            || matches!(self.signature, Signature::Preset(_) | Signature::Scheme(_))
    }
}

/// The stored form of `InboundWebhook`. Without options, its bytes are those of feature level 3.
#[derive(Serialize, Deserialize)]
struct StoredInbound {
    secret: String,
    signature: StoredSignature,
    action: InboundAction,
    fields: BTreeMap<String, String>,
}

#[derive(Serialize, Deserialize)]
enum StoredSignature {
    Standard,
    Hmac { header: String, id: String },
    WithOptions(Signature, Box<InboundOptions>),
    WithModes(Signature, Box<InboundOptions>, InboundModes),
}

impl From<InboundWebhook> for StoredInbound {
    fn from(webhook: InboundWebhook) -> Self {
        let is_extended = webhook.is_extended();
        let InboundWebhook { secret, signature, action, fields, options, modes } = webhook;
        let signature = match signature {
            _ if modes != InboundModes::default() => StoredSignature::WithModes(signature, Box::new(options), modes),
            Signature::Standard if !is_extended => StoredSignature::Standard,
            Signature::Hmac { header, id } if !is_extended => StoredSignature::Hmac { header, id },
            Signature::Standard | Signature::Hmac { .. } | Signature::Preset(_) | Signature::Scheme(_) => {
                StoredSignature::WithOptions(signature, Box::new(options))
            }
        };
        Self { secret, signature, action, fields }
    }
}

impl From<StoredInbound> for InboundWebhook {
    fn from(StoredInbound { secret, signature, action, fields }: StoredInbound) -> Self {
        let modes = if let StoredSignature::WithModes(.., modes) = signature { modes } else { InboundModes::default() };
        let (signature, options) = match signature {
            StoredSignature::Standard => (Signature::Standard, InboundOptions::default()),
            StoredSignature::Hmac { header, id } => (Signature::Hmac { header, id }, InboundOptions::default()),
            StoredSignature::WithOptions(signature, options) | StoredSignature::WithModes(signature, options, _) => {
                (signature, *options)
            }
        };
        Self { secret, signature, action, fields, options, modes }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Signature {
    /// A signature of the Standard Webhooks specification.
    Standard,
    /// `header` has the HMAC-SHA256 of the body. `id` finds the delivery id: a header's name, or a JSON pointer.
    Hmac { header: String, id: String },
    /// The name of a known sender.
    Preset(String),
    /// A scheme that the bindings spell out.
    Scheme(Box<Scheme>),
}

/// `key` and `run` are JSON pointers into the body.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum InboundAction {
    Start,
    EventByKey { name: String, key: String },
    EventByRun { name: String, run: String },
}

/// Reports changes of runs to another system.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutboundWebhook {
    pub url: String,
    /// The name of a secret in the settings.
    pub secret: String,
    pub on: BTreeSet<Occasion>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Occasion {
    RunEnded,
    StepEscalated,
    WorkOpened,
}

/// Who may do what with a process (ACCESS).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Access {
    /// Who may start runs. `None` means everybody in the organization.
    pub starters: Option<BTreeSet<Principal>>,
    /// People who count as operators for this process.
    pub owners: BTreeSet<Principal>,
    /// Who may read runs. `None` means everybody in the organization. Otherwise the runs are restricted.
    pub readers: Option<BTreeSet<Principal>>,
    /// Who works an agent step, by its id. `*` stands for all other steps.
    pub agents: BTreeMap<String, BTreeSet<Principal>>,
}

impl Access {
    /// The agent steps of a version that have no entry in `agents`.
    pub fn steps_without_agents<'a>(&self, steps: &'a [Step]) -> Vec<&'a str> {
        let ids = steps.iter().filter(|step| matches!(step.kind, StepKind::Agent(_))).map(|step| step.id.as_str());
        ids.filter(|id| !self.agents.contains_key(*id) && !self.agents.contains_key("*")).collect()
    }

    pub fn principals(&self) -> impl Iterator<Item = &Principal> {
        self.starters.iter().chain(&self.readers).chain(self.agents.values()).chain([&self.owners]).flatten()
    }
}

/// Who may not give an approval.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exclusion {
    pub requester: bool,
    /// The ids of the approval steps whose approvers are excluded.
    pub approvers_of: BTreeSet<String>,
}
