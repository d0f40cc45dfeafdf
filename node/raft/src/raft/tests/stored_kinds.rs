//! Finds the kinds of rows, commands and events that no sample has.
#![expect(clippy::wildcard_enum_match_arm, reason = "`kinds!` names all variants")]

use std::collections::BTreeSet;

use agentprocess::time::Timestamp;
use quorate_proto::catalog::{CatalogCommand, KeyChange, NodeCommand};
use quorate_proto::homes::HomesCommand;
use quorate_proto::shard::{Decision, ShardCommand, WriteAction};
use quorate_proto::{Command, GroupId, RequestCommand, RequestIdStatus, codec};
use quorate_statemachine::catalog::keys::Key as CatalogKey;
use quorate_statemachine::shard::event::{Delivery, Event, JournalRow, Record};
use quorate_statemachine::shard::keys::{Facet, Key};
use quorate_statemachine::shard::timer::TimerKind;
use quorate_statemachine::store::Row;

trait Kind {
    fn kind(&self) -> &'static str;
}

/// A new variant does not compile until it is in the list.
macro_rules! kinds {
    ($($name:ident: $($variant:ident)+;)+) => {
        const KINDS: &[&str] = &[$($(concat!(stringify!($name), "::", stringify!($variant))),+),+];
        $(impl Kind for $name {
            fn kind(&self) -> &'static str {
                match self {
                    $(Self::$variant { .. } => concat!(stringify!($name), "::", stringify!($variant))),+
                }
            }
        })+
    };
}

/// The same with an example of each variant, since the catalog does not decode its keys. The first byte tells the kind.
macro_rules! catalog_keys {
    ($($variant:ident $(($($field:expr),+))?),+) => {
        const CATALOG_KEYS: &[CatalogKey] = &[$(CatalogKey::$variant $(($($field),+))?),+];
        impl Kind for CatalogKey<'_> {
            fn kind(&self) -> &'static str {
                match self {
                    $(Self::$variant { .. } => concat!("CatalogKey::", stringify!($variant))),+
                }
            }
        }
    };
}

kinds! {
    Key: Clock OutboxNext AttemptLast FeatureLevel AuditLast Version Definition Workflow Source LeaseLimit Rules Head Journal Held DeletedRun
        Participant AttachedFile Aliases FourEyes ItemMarks Ready Item Inbox RunList Audit Ended LegalHold Stuck Timer Reminder OperatorReminders Request
        Fence FenceAge Fences Homes FreedRequest File FileChunk IncompleteFile FileExpiry FileUse DeletedFile Outbox Notice LastMessage
        WebhookMessage MessageOfRun WebhookQueue Deliveries DeliveryCounts OutboxDigestsFrom Gates GateReviews ToolRules ToolCalls
        UnreconciledCall CallBytes Choosers CallBackfill Plan Action ActionNumber PastCalls CallEntry ListedCall CallList ErasedRun Counter CounterUse CounterHold CounterExpiry
        Doubts LostRun FollowUp Question Days
        Usage Reindex FigureCursor Uncounted Tally Readers Limited ReaderBackfill Exception ScheduledTime RunKey
        WritePauses ParkedStep Waivers ActionContext LateUse Recount FormerPeriods CallSecrets CallTerm CallTermCount;
    Facet: All Process State ProcessState Input Outcome Person Word Reader RefusedCall;
    TimerKind: Lease Wait Due Pause;
    Event: Started Reached ItemOpened Claimed Renewed LeaseEnded Refused Escalated EvaluationStarted EvaluationEnded
        CheckFailed CheckEscalated Returned Completed Passed Joined Rewound EventHeld Overdue Ended HoldSet
        HoldReleased Reassigned StopRequested StopDeclined GivenBack ClaimEnded Paused PauseEnded Reported Blocked RuleHeld
        ReaderRemoved Tool Commented OneOfSeveral VerdictHidden SampleEnded Restored Confirmed Asked Answered ApprovalsVoided;
    Record: Work Approved Rejected Failed Waited Delivered;
    Delivery: Now Held;
    Command: Catalog Shard ComputeDigest ReplaceRows;
    ShardCommand: InstallVersion Write Tick StoreChunk OutboxSent Request DeleteRuns ReleaseRequests EraseRuns
        DeleteFiles RecordMessages Remind InstallWithWorkflows ForgetFiles ResetClock Homes CountRuns HandOver
        HandOverWithAlias HandOverNamed ReviewApprovals FenceTime
        InstallRules Webhook Tell EndSamples SetDays Counter InstallPauses;
    WriteAction: StartRun Claim Renew Submit Escalate Decide Cancel SendEvent Upload Hold Release ClaimIfReady
        EscalateByOperator Reassign RequestStop DeclineStop GiveBack Report EndClaim ReturnByOperator
        TakeItem ReleaseItem StartBound SendEventByKey RemoveReader RecordCalls FreeCall ReportTokens Comment TakeStep SubmitAndTake
        ReconcileCall Confirm;
    Decision: Completed Approved Rejected Returned Failed ApprovedAmong Skipped ExecutedByHand LeftOut Corrected;
    RequestIdStatus: AtHome Reserved Used;
    RequestCommand: Reserve Fence Release;
    HomesCommand: Set Send Receive ForgetFreed;
    CatalogCommand: AddKey ImportDraft Publish MapRoles Retire Node NodeByOperator Once ChangeKeys RememberPerson
        ReportRetention CheckClock PauseDeletion ResumeDeletion RecordErasure ResetClock NamePerson MoveHomes
        RetireVersion SetDeputy ReserveChange ReportSettings CreateAgentKey RevokeAgentKey RecordKeyUse
        Schedule SetBindings AdoptRules ProposeBindings Note EndSessions SkipUndone ConfirmLimits Suggest MarkAuditor ChangePauses
        ChangeStores ImportWithBindings SuggestWithBindings;
    NodeCommand: AddInitialNodes Join Update Remove SetPlacement AddShards Drain Resume CreateJoinToken
        RaiseFeatureLevel RemoveChecked SetKey RemoveFinally;
    KeyChange: Rotate Withdraw;
}

catalog_keys! {
    Clock, FeatureLevel, SigningKey(0), SigningKeyAdded(0), WithdrawnKey(0), Node(0), Drain(0), NodeKey(0), ReplicationFactor, Placement(0),
    InitialVoters(0), FinalRemoval(0), Shards, HomeMove, Draft("", ""), Head("", ""), Active("", ""), Version("", "", 0), Source("", "", 0),
    Audit("", 0), Executed(0), Person("", ""), RetentionRules(0), Settings(0), Deletion, Name("", ""), Address("", ""),
    RetiredVersion("", "", 0), Absence("", false, ""), NameCount(""), SignIn("", Timestamp(0), ""), PersonCount(""),
    AgentKey("", ""), AgentKeyOrg(""), AbsenceAuthor("", false, ""), Auditors(""), WritePauses(""),
    Schedule("", "", ""), ScheduleHistory("", "", ""), ScheduleRevision, DraftBindings("", ""), SuggestedBindings("", "", ""),
    Bindings("", ""), BindingsChanges, Proposal("", ""), SessionsEnded("", ""), Restore, RestoreSource, Stores, LimitsRestored("", ""), Undone(0), Suggestion("", "", ""), SuggestedSource("", "", "")
}

/// The kinds that were found so far.
#[derive(Default)]
pub(super) struct Kinds(BTreeSet<&'static str>);

impl Kinds {
    pub(super) fn missing(&self) -> Vec<&'static str> {
        let all = KINDS.iter().copied().chain(CATALOG_KEYS.iter().map(Kind::kind));
        all.filter(|kind| !self.0.contains(kind)).collect()
    }

    fn add(&mut self, value: &impl Kind) {
        self.0.insert(value.kind());
    }

    pub(super) fn add_row(&mut self, group: GroupId, (key, value): &Row) {
        if group == GroupId::Catalog {
            return self.add(CATALOG_KEYS.iter().find(|example| example.encode()[0] == key[0]).unwrap());
        }
        let key = Key::decode(key).unwrap();
        self.add(&key);
        match key {
            Key::RunList { facet, .. } => self.add(&facet),
            Key::Timer { kind, .. } => self.add(&kind),
            Key::Journal { .. } => {
                codec::decode::<JournalRow>(value).unwrap().events.iter().for_each(|event| self.add_event(event));
            }
            _ => {}
        }
    }

    fn add_event(&mut self, event: &Event) {
        self.add(event);
        if let Event::Completed { record, .. } = event {
            self.add(record);
            if let Record::Delivered(delivery) = record {
                self.add(delivery);
            }
        }
    }

    pub(super) fn add_command(&mut self, command: &Command) {
        self.add(command);
        match command {
            Command::Catalog(command) => self.add_catalog_command(command),
            Command::Shard(command) => self.add_shard_command(command),
            Command::ComputeDigest | Command::ReplaceRows { .. } => {}
        }
    }

    fn add_shard_command(&mut self, command: &ShardCommand) {
        self.add(command);
        match command {
            ShardCommand::Request { command, .. } => self.add(command),
            ShardCommand::Homes(command) => self.add(command),
            ShardCommand::Write { id_status, write } => {
                self.add(id_status);
                self.add(&write.action);
                if let WriteAction::Decide(decide) = &write.action {
                    self.add(&decide.decision);
                }
            }
            _ => {}
        }
    }

    fn add_catalog_command(&mut self, command: &CatalogCommand) {
        self.add(command);
        match command {
            CatalogCommand::Once { command, .. } => self.add_catalog_command(command),
            CatalogCommand::Node(command) | CatalogCommand::NodeByOperator { command, .. } => self.add(command),
            CatalogCommand::ChangeKeys { change, .. } => self.add(change),
            _ => {}
        }
    }
}
