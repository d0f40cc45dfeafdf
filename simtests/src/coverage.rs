//! What the simulation should reach. Commands, codes and tools come from their types, so a new one is required at once.

use std::fmt::{self, Debug, Write};

use quorate_proto::catalog::{CatalogCommand, NodeCommand};
use quorate_proto::counters::CounterCommand;
use quorate_proto::homes::HomesCommand;
use quorate_proto::shard::{ShardCommand, WriteAction};
use quorate_proto::{Code, Command, Entry, RequestCommand};
use quorate_service::api::{extension_tools, tools};
use serde::de::DeserializeOwned;

use crate::faults::{KINDS, SPECIAL_KINDS};
use crate::report::count;
use crate::stored::{LogEntry, Payload};

/// The actions of the control loop, each with a part of its log line.
const ACTIONS: [(&str, &str); 13] = [
    ("OpenShards", "opened the added shards"),
    ("TransferLeader", "transferring leadership"),
    ("AddLearner", "change=AddLearner"),
    ("Promote", "change=Promote"),
    ("Demote", "change=Demote"),
    ("Remove", "change=Remove"),
    ("LeaveJoint", "change=LeaveJoint"),
    ("DeleteReplica", "deleted a removed replica"),
    ("PlanReplicas", "moving a replica"),
    ("RemoveDeadNode", "removing a node that has not answered"),
    ("RaiseFeatureLevel", "uses a new feature level"),
    ("AddShards", "adding shards"),
    ("Rejoin", "no other node needs its data"),
];

/// The names of each topic.
pub fn expected() -> Vec<(&'static str, Vec<String>)> {
    vec![
        ("fault", KINDS.iter().chain(SPECIAL_KINDS).map(|kind| format!("{kind:?}")).collect()),
        (
            "event",
            [
                "InterruptedSnapshot",
                "KilledRestore",
                "KilledRecovery",
                "CrashDuringRaise",
                "LostPayment",
                "UnknownOutcome",
                "Subscription",
                "HiddenRun",
                "AgedStart",
                "SlowSnapshot",
                "CrashAfterAnswer",
                "HeldPastElection",
                "CalledDeposedLeader",
                "MissedPublication",
                "AcceptedDelivery",
                "ReportedRun",
                "ScheduledRun",
                "MissedTime",
                "ShortPage",
                "Payment",
                "RepeatedKey",
                "RecordedResult",
                "MeantSecondEffect",
                "UnknownCall",
                "UnknownAfterEnd",
                "Receipt",
                "BlockedStep",
                "ApprovedAction",
                "ActionBelowThreshold",
                "ActionReceipt",
                "ApprovedAmongSeveral",
                "ChangedSchema",
                "LimitedAction",
                "AllowedAboveLimit",
                "SkippedBeforeCall",
                "WaitingAction",
                "ConfirmedPause",
                "AnnouncedElsewhere",
                "ConfirmedAfterCancellation",
                "ReturnedCluster",
                "AnnouncedCallHappened",
                "AnnouncedCallNotMade",
                "ExplainedWait",
                "MovedStore",
                "WaivedStore",
                "UndoneTakeover",
                "FinalTakeover",
                "ExcludedAnswer",
                "CountedCall",
                "TrueFinding",
                "MaskedSecret",
                "VerifiedApproval",
            ]
            .map(String::from)
            .into(),
        ),
        ("tool", tools().iter().chain(extension_tools()).map(|tool| tool.name.to_owned()).collect()),
        ("error code", variants::<Code>()),
        ("shard command", variants::<ShardCommand>()),
        ("write", variants::<WriteAction>()),
        ("request command", variants::<RequestCommand>()),
        ("homes command", variants::<HomesCommand>()),
        ("counter command", variants::<CounterCommand>()),
        ("catalog command", variants::<CatalogCommand>()),
        ("node command", variants::<NodeCommand>()),
        ("control action", ACTIONS.iter().map(|(action, _)| (*action).to_owned()).collect()),
    ]
}

/// Serde lists them in its error about an unknown variant.
fn variants<T: DeserializeOwned + Debug>() -> Vec<String> {
    let error = serde_json::from_str::<T>("\"?\"").expect_err("no such variant").to_string();
    let names: Vec<_> = error.split('`').skip(3).step_by(2).map(str::to_owned).collect();
    assert!(!names.is_empty(), "no variants in: {error}");
    names
}

pub fn count_variant(topic: &str, value: &dyn Debug) {
    /// Takes the name of the variant, and stops the formatting.
    struct Name<'a>(&'a str);
    impl Write for Name<'_> {
        fn write_str(&mut self, name: &str) -> fmt::Result {
            count(self.0, name);
            Err(fmt::Error)
        }
    }
    let _ = write!(Name(topic), "{value:?}");
}

pub fn count_log_line(line: &str) {
    for (action, _) in ACTIONS.iter().filter(|(_, text)| line.contains(text)) {
        count("control action", action);
    }
}

pub fn count_log_row(row: &[u8]) {
    let Payload::Normal(entry) = LogEntry::decode(row).payload else { return };
    match Entry::decode(&entry).expect("a log entry").command {
        Command::Shard(command) => {
            count_variant("shard command", &command);
            if let ShardCommand::Write { write, .. } = &command {
                count_variant("write", &write.action);
            }
            if let ShardCommand::Homes(command) = &command {
                count_variant("homes command", command);
            }
            if let ShardCommand::Counter(command) = &command {
                count_variant("counter command", command);
            }
            if let ShardCommand::Request { command, .. } = &command {
                count_variant("request command", command);
            }
        }
        Command::Catalog(command) => count_catalog_command(&command),
        Command::ComputeDigest | Command::ReplaceRows { .. } => {}
    }
}

fn count_catalog_command(command: &CatalogCommand) {
    count_variant("catalog command", command);
    if let CatalogCommand::Once { command, .. } = command {
        count_catalog_command(command);
    }
    if let CatalogCommand::Node(command) | CatalogCommand::NodeByOperator { command, .. } = command {
        count_variant("node command", command);
    }
}
