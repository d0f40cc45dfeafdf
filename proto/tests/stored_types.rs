//! Guards the types that are stored or sent between nodes.
//!
//! postcard writes no names: the positions of fields and variants are the format. So this test describes each struct and each
//! variant in one line, and compares the lines with those of the releases.
#![expect(clippy::unwrap_used, clippy::disallowed_methods, reason = "a test that reads the sources")]

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use quorate_proto::bindings::{InboundAction, InboundWebhook, RunRules, Signature};
use quorate_proto::inbound::{InboundModes, InboundOptions};
use quorate_proto::tools::ToolRule;
use quorate_proto::{Caller, CallerKind, ClientInfo, Grant, codec};
use quote::ToTokens;
use syn::{Attribute, Fields, Item};

/// All types in these places count if they derive `Deserialize`, or have numbers for use in keys.
const SOURCES: [&str; 13] = [
    "process/src/time.rs",
    "proto/src",
    "statemachine/src",
    "node/service/src/api",
    "node/http/src/auth/sign_in.rs",
    "node/service/src/backup",
    "node/service/src/organization/limits.rs",
    "node/cluster/src/cluster/bootstrap",
    "node/cluster/src/peers/node_info.rs",
    "node/raft/src/format1",
    "node/raft/src/groups.rs",
    "node/raft/src/raft",
    "node/web/src/sign_in.rs",
];
/// Their fields have names. All releases ignore unknown fields and accept missing optional ones. The first two are stored as JSON, the next
/// is an answer of an issuer, the fourth is part of a view, and the others are stored in a `Named`.
const JSON_TYPES: [&str; 30] = [
    "NodeProgress(",
    "GroupProgress(",
    "IssuerRedirect(",
    "Offer(",
    "AddedToAction(",
    "Breach ",
    "Context(definitions:",
    "DefinitionDoubt ",
    "EarlierEffect ",
    "GivenAnswer(",
    "Granted(",
    "History(",
    "LateUse(",
    "LimitUnit ",
    "Question ",
    "StopCause ",
    "StoppedCall(",
    "Waiver ",
    "Acceptance(",
    "AmountRule(",
    "Calendar(",
    "Demand(",
    "EarlierUse(",
    "LimitFinding(",
    "Probe(",
    "RecountCommand(",
    "RecountPage(",
    "RecountQuery(",
    "RecountRow(",
    "Wanted ",
];
/// With these attributes, postcard writes the same bytes faster.
const NEUTRAL_ATTRIBUTES: [&str; 2] = [r#"#[serde(with="serde_bytes")]"#, r#"#[serde(with="codec::byte_rows")]"#];
/// Other types now write the bytes of these. A test below compares them. `ActionRule`, `Limit`, `Show` and `CallRow` have only gained fields that
/// serde skips, and `Tier` groups two fields of the first. `Settle` has another name. `Link` and `OwnerFile` are JSON, which has no
/// positions: the new field of the first has a default, and the lost field of the second was optional.
const REPLACED: [&str; 13] = [
    r#"Link 02 Takeover(cluster: String, replaced: Vec<String>)#[serde(rename_all="camelCase")]"#,
    r#"Link 03 Unreadable()#[serde(rename_all="camelCase")]"#,
    "ActionRule(proposed_in: BTreeSet<String>, approval: String, approval_if: Checks, require: Checks, reads_if: Checks, \
    show: BTreeMap<String,Show>, receipt: bool, limits: BTreeMap<String,Limit>)",
    "CounterCommand 01 Settle(Vec<(UseId,Hold,Fate)>)",
    "Limit(sum: Option<String>, from_text: bool, currency: Option<String>, at_most: BTreeMap<String,Amount>, \
    per: Option<Span>, for_each: Vec<String>, unless_approved: bool, waits: bool)",
    "Show(title: Option<String>, currency: Option<String>, minor_units: bool)",
    "OwnerFile(cluster: String, replaced: Vec<String>, challenger: Option<String>)",
    "CallRow(tool: String, identity: String, effect: u32, by: String, begun: u64, ended: Option<(CallOutcome,u64)>, \
    freed: Option<u64>, round: Round, is_of_claim: bool, is_repeatable: bool, is_secret: bool)",
    "InboundWebhook(secret: String, signature: Signature, action: InboundAction, fields: BTreeMap<String,String>, \
    options: InboundOptions)#[serde(from=\"StoredInbound\",into=\"StoredInbound\")]",
    "RunRules(key: Option<String>, files: BTreeSet<String>, outbound: BTreeMap<String,OutboundWebhook>, access: \
    Access, four_eyes: BTreeMap<String,Exclusion>, controls: \
    Controls)#[serde(from=\"StoredRules\",into=\"StoredRules\")]",
    "ToolRule(approved: Approved, free: BTreeSet<String>, calls: Option<u32>, writes: Option<bool>, repeatable: bool, \
    hash_only: bool)",
    "InboundWebhook(secret: String, signature: Signature, action: InboundAction, fields: BTreeMap<String,String>)",
    "RunRules(key: Option<String>, files: BTreeSet<String>, outbound: BTreeMap<String,OutboundWebhook>, \
    access: Access, four_eyes: BTreeMap<String,Exclusion>)",
];
/// Messages that no served release sends, and those whose only field has got a name or a type parameter. The samples of each release have
/// their bytes.
const CHANGED_MESSAGES: [&str; 12] = [
    "PeerRequest 01 Query(",
    "PeerRequest 04 FreeSteps(",
    "PeerResponse 01 Query(",
    "Query 12 Inbox(InboxQuery)",
    "Query 22 Starters(",
    "Query 24 Figures(",
    "Query 25 FigureRuns(",
    "Query 39 Questions(Box<Caller>)",
    "Query 46 Counters(Box<",
    "QueryAnswer 17 Starters(",
    "QueryAnswer 18 Figures(",
    "QueryResponse(answers: Vec<QueryAnswer>",
];
/// Words of the releases' lines, and what the sources now have instead. postcard stores no names.
const RENAMED: [(&str, &str); 17] = [
    ("Action", "WriteAction"),
    ("Announced", "ForeignIntent"),
    ("Announcement", "IntentRecord"),
    ("CallSettled", "CallReconciled"),
    ("ListedOutcome", "KnownOutcome"),
    ("MadeByHand", "ExecutedByHand"),
    ("NotMade", "NotExecuted"),
    ("SettleCall", "ReconcileCall"),
    ("Settled", "Reconciled"),
    ("Settlement", "Reconciliation"),
    ("UnsettledCalls", "UnreconciledCalls"),
    ("announcements", "intent_records"),
    ("announces", "records_intents"),
    ("is_unsettled", "is_unreconciled"),
    ("made_in", "executed_in"),
    ("settled", "reconciled"),
    ("settlement", "reconciliation"),
];
/// The same for words with several meanings, and for the variants of JSON types, which must keep their stored name.
const RENAMED_PARTS: [(&str, &str); 7] = [
    ("Answer 0", "EvaluatorAnswer 0"),
    ("Answer(state:", "IssuerRedirect(state:"),
    ("Call(Box<Call>)", "Call(Box<ApiCall>)"),
    ("Call(caller:", "ApiCall(caller:"),
    ("Option<Vec<Answer>>", "Option<Vec<EvaluatorAnswer>>"),
    (
        "at: Option<Timestamp>, once_for: Option<String>)",
        r#"at: Option<Timestamp>, once_for: Option<String>)#[serde(rename="Announcement")]"#,
    ),
    (
        "Waiver 01 IntentRecord(name: String, number: u32)",
        r#"Waiver 01 IntentRecord(name: String, number: u32)#[serde(rename="Announcement")]"#,
    ),
];
/// Types that are only read: the answers of an issuer, a view, and the start of a journal row.
const ONLY_READ: [&str; 5] = ["Endpoints(", "Tokens(", "OpenRun(", "FirstRow(", "FirstEvent "];
/// Marks the released messages that held a type of openraft. Our own types now write their bytes, which
/// `raft_messages_of_each_feature_level_keep_their_form` compares with the samples of each release.
const OF_OPENRAFT: &str = "<TypeConfig>";
const UNRELEASED: &str = "proto/tests/unreleased_types.txt";

fn in_repository(path: &str) -> PathBuf {
    Path::new("..").join(path)
}

fn entries(folder: &Path) -> impl Iterator<Item = PathBuf> {
    folder.read_dir().unwrap().map(|entry| entry.unwrap().path())
}

fn read(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap_or_else(|e| panic!("{}: {e}", path.display()))
}

fn text(tokens: &impl ToTokens) -> String {
    tokens.to_token_stream().to_string().replace(' ', "")
}

/// The attributes that change the bytes. A type keeps its description in `stored_process`.
fn serde_attributes(attributes: &[Attribute]) -> String {
    attributes.iter().map(text).filter(|text| text.starts_with("#[serde") && !text.contains("stored_process")).collect()
}

fn is_decoded(attributes: &[Attribute]) -> bool {
    attributes.iter().any(|attribute| attribute.path().is_ident("derive") && text(attribute).contains("Deserialize"))
}

fn describe_fields(fields: &Fields, attributes: &[Attribute]) -> String {
    let fields = fields.iter().map(|field| {
        let name = field.ident.as_ref().map_or_default(|name| format!("{name}: "));
        format!("{}{name}{}", serde_attributes(&field.attrs), text(&field.ty))
    });
    format!("({}){}", fields.collect::<Vec<_>>().join(", "), serde_attributes(attributes))
}

fn describe(source: &str) -> BTreeSet<String> {
    let mut lines = BTreeSet::new();
    for item in syn::parse_file(source).unwrap().items {
        // The table of queries is an enum in a macro.
        let item =
            if let Item::Macro(call) = &item { syn::parse2(call.mac.tokens.clone()).unwrap_or(item) } else { item };
        if let Item::Struct(item) = &item
            && is_decoded(&item.attrs)
        {
            lines.insert(format!("{}{}", item.ident, describe_fields(&item.fields, &item.attrs)));
        } else if let Item::Enum(item) = &item
            && (is_decoded(&item.attrs) || item.variants.iter().any(|variant| variant.discriminant.is_some()))
        {
            for (position, variant) in item.variants.iter().enumerate() {
                let fields = describe_fields(&variant.fields, &[item.attrs.as_slice(), &variant.attrs].concat());
                let number = variant.discriminant.as_ref().map(|(_, number)| format!(" = {}", text(number)));
                lines.insert(format!(
                    "{} {position:02} {}{fields}{}",
                    item.ident,
                    variant.ident,
                    number.unwrap_or_default()
                ));
            }
        }
    }
    lines.iter().map(|line| without_neutral_attributes(line)).collect()
}

fn without_neutral_attributes(line: &str) -> String {
    // These types have moved to another module.
    let line = line.replace("crate::counters::", "crate::limits::");
    NEUTRAL_ATTRIBUTES.iter().fold(line, |line, attribute| line.replace(attribute, ""))
}

fn describe_all(path: &Path) -> BTreeSet<String> {
    if path.is_dir() {
        entries(path).flat_map(|path| describe_all(&path)).collect()
    } else if path.extension().is_some_and(|extension| extension == "rs") {
        describe(&read(path))
    } else {
        BTreeSet::new()
    }
}

fn lines(path: &Path) -> BTreeSet<String> {
    read(path).lines().map(|line| with_present_names(&without_neutral_attributes(line))).collect()
}

fn with_present_names(line: &str) -> String {
    let is_separator = |c: char| !c.is_alphanumeric() && c != '_';
    let words = line.split_inclusive(is_separator).map(|part| {
        let word = part.trim_end_matches(is_separator);
        RENAMED.iter().find(|(old, _)| *old == word).map_or_else(|| part.to_owned(), |(_, new)| part.replace(word, new))
    });
    // A part begins a word.
    let mut line = format!(" {}", words.collect::<String>());
    for (old, new) in RENAMED_PARTS {
        line = line.replace(&format!(" {old}"), &format!(" {new}"));
    }
    line.trim_start().to_owned()
}

fn only_in(lines: &BTreeSet<String>, others: &BTreeSet<String>) -> String {
    lines.difference(others).cloned().collect::<Vec<_>>().join("\n")
}

/// Whether `new` is the JSON type `old` with more optional fields at its end.
fn extends(new: &str, old: &str) -> bool {
    let with_defaults = ["#[serde(default)]", r#"#[serde(default,rename_all="camelCase")]"#];
    let shared = with_defaults.into_iter().find(|attribute| old.ends_with(attribute) && new.ends_with(attribute));
    let [new, old] = [new, old].map(|line| line.trim_end_matches(shared.unwrap_or(with_defaults[0])));
    let is_optional = |field: &str| shared.is_some() || field.contains(": Option<") || field.contains("serde(default");
    let added = || new.strip_prefix(old.strip_suffix(')')?)?.strip_prefix(", ")?.strip_suffix(')');
    JSON_TYPES.iter().any(|name| old.starts_with(name))
        && added().is_some_and(|added| added.split(", ").all(is_optional))
}

#[test]
fn only_a_json_type_gets_new_fields_and_only_optional_ones() {
    assert!(extends("GroupProgress(a: u8, b: Option<u8>)", "GroupProgress(a: u8)"));
    assert!(!extends("GroupProgress(a: u8, b: Option<u8>, c: u8)", "GroupProgress(a: u8)"));
    assert!(extends("GroupProgress(a: u8, b: bool)#[serde(default)]", "GroupProgress(a: u8)#[serde(default)]"));
    assert!(!extends("GroupProgress(a: u16, b: Option<u8>)", "GroupProgress(a: u8)"));
    assert!(!extends("Head(a: u8, b: Option<u8>)", "Head(a: u8)"));
}

#[test]
fn stored_types_only_get_new_variants() {
    let is_stored = |line: &String| !ONLY_READ.iter().any(|start| line.starts_with(start));
    let current = SOURCES.iter().flat_map(|path| describe_all(&in_repository(path)));
    let current: BTreeSet<_> = current.filter(is_stored).collect();
    let releases = in_repository("tests/released");
    let lists = entries(&releases).map(|release| release.join("types/types.txt")).filter(|list| list.exists());
    let mut known: BTreeSet<_> = lists.chain([in_repository(UNRELEASED)]).flat_map(|list| lines(&list)).collect();
    known.retain(is_stored);
    known.retain(|old| !old.contains(OF_OPENRAFT) && !CHANGED_MESSAGES.iter().any(|start| old.starts_with(start)));
    known.retain(|old| !REPLACED.contains(&old.as_str()) && !current.iter().any(|new| extends(new, old)));
    let (changed, new) = (only_in(&known, &current), only_in(&current, &known));
    assert!(
        changed.is_empty(),
        "these stored types have changed. Restore them, and add a variant at the end of an enum instead \
         (docs/reference/compatibility.md):\n{changed}"
    );
    assert!(new.is_empty(), "these stored types are new. Add their lines to {UNRELEASED}:\n{new}");
}

#[test]
fn each_change_of_the_bytes_changes_a_line() {
    let keeps = |variants: &str| {
        let lines = |variants| describe(&format!("#[derive(Deserialize)] enum E {{ {variants} }}"));
        lines("A, B { x: u8, y: u8 }").is_subset(&lines(variants))
    };
    assert!(keeps("/** A comment. */ A, B { x: u8, y: u8 }, C"));
    for changed in [
        "B { x: u8, y: u8 }, A",
        "A, C, B { x: u8, y: u8 }",
        "A, B { y: u8, x: u8 }",
        "A, B { x: u8, y: i8 }",
        "A, B { x: u8, y: u8, z: u8 }",
        "A, B { x: u8, #[serde(skip)] y: u8 }",
        "A = 7, B { x: u8, y: u8 }",
    ] {
        assert!(!keeps(changed), "{changed}");
    }
}

#[test]
fn neutral_attributes_change_no_bytes() {
    #[derive(Debug, PartialEq, serde::Serialize, serde::Deserialize)]
    struct Fields(
        #[serde(with = "serde_bytes")] Vec<u8>,
        #[serde(with = "serde_bytes")] Option<Vec<u8>>,
        #[serde(with = "codec::byte_rows")] Vec<(Vec<u8>, Vec<u8>)>,
    );
    for length in [0, 1, 127, 128, 20_000] {
        let bytes: Vec<u8> = (0..=255).cycle().take(length).collect();
        let fields = Fields(bytes.clone(), (length != 1).then(|| bytes.clone()), vec![(vec![200], bytes); length % 3]);
        let plain = codec::encode(&(&fields.0, &fields.1, &fields.2));
        assert_eq!(codec::encode(&fields), plain);
        assert_eq!(codec::decode(&plain), Ok(fields));
    }
}

#[test]
fn the_grants_of_a_caller_are_stored_among_its_groups() {
    let released = |groups: &[&str]| {
        codec::encode(&(
            "demo",
            CallerKind::Human,
            "u1",
            Some("a@b.c"),
            groups,
            true,
            Some(vec!["p"]),
            (Some("::1"), Some("cli")),
        ))
    };
    let mut caller = Caller {
        person: Some("a@b.c".to_owned()),
        groups: ["", "finance"].map(str::to_owned).into(),
        operator: true,
        processes: Some(["p".to_owned()].into()),
        client: ClientInfo { address: Some("::1".to_owned()), id: Some("cli".to_owned()) },
        ..Caller::new("demo", CallerKind::Human, "u1")
    };
    caller.grant(Grant::Auditor);
    caller.grant(Grant::Actions);
    let bytes = released(&["", "\u{1}actions:", "\u{1}auditor:", "finance"]);
    assert_eq!(codec::encode(&caller), bytes);
    assert_eq!(codec::decode(&bytes), Ok(caller));

    let bytes = released(&["\u{1}of a newer release:"]);
    let caller: Caller = codec::decode(&bytes).unwrap();
    assert!(caller.groups.is_empty() && caller.grants().next().is_none());
    assert_eq!(codec::encode(&caller), bytes);
}

#[test]
fn rules_without_controls_keep_their_bytes() {
    for key in [None, Some("invoice".to_owned())] {
        let mut rules = RunRules { key, files: ["pdf".to_owned()].into(), ..RunRules::default() };
        let released = codec::encode(&(&rules.key, &rules.files, &rules.outbound, &rules.access, &rules.four_eyes));
        assert_eq!(codec::encode(&rules), released);
        assert_eq!(codec::decode(&released).as_ref(), Ok(&rules));
        rules.controls.protected = true;
        assert_eq!(codec::decode(&codec::encode(&rules)), Ok(rules));
    }
}

#[test]
fn webhooks_without_options_keep_their_bytes() {
    for signature in [Signature::Standard, Signature::Hmac { header: "X".to_owned(), id: "/id".to_owned() }] {
        let fields = [("a".to_owned(), "/a".to_owned())].into();
        let (secret, options) = ("s".to_owned(), InboundOptions::default());
        let mut webhook = InboundWebhook {
            secret,
            signature,
            action: InboundAction::Start,
            fields,
            options,
            modes: InboundModes::default(),
        };
        let released = codec::encode(&(&webhook.secret, &webhook.signature, &webhook.action, &webhook.fields));
        assert_eq!(codec::encode(&webhook), released);
        assert_eq!(codec::decode(&released).as_ref(), Ok(&webhook));
        webhook.options.each = Some("/events".to_owned());
        assert_eq!(codec::decode(&codec::encode(&webhook)), Ok(webhook));
    }
}

#[test]
fn the_rule_of_a_tool_keeps_the_bytes_of_level_4_until_it_has_a_new_field() {
    for writes in [None, Some(false), Some(true)] {
        let mut rule = ToolRule { calls: Some(2), writes, repeatable: true, ..ToolRule::default() };
        let released = codec::encode(&(&rule.approved, &rule.free, rule.calls, writes, true, false));
        assert_eq!(codec::encode(&rule), released);
        assert_eq!(codec::decode(&released), Ok(rule.clone()));
        rule.effect.required = true;
        assert_eq!(codec::decode(&codec::encode(&rule)), Ok(rule));
    }
}
