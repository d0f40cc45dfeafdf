//! Each row changes one or two facts of a call that may begin, and names the verdict.

use agentprocess::json::Object;
use agentprocess::time::{Span, Timestamp};
use quorate_proto::actions::ActionRule;
use quorate_proto::amount::Amount;
use quorate_proto::call_state::CallNews;
use quorate_proto::forecast::Demand;
use quorate_proto::limits::{Clearance, CounterId, Full, IntentRecord, Limit, Obstacle};
use quorate_proto::question::{EarlierEffect, EarlierEffects, LimitUnit};
use quorate_proto::tools::{CallOutcome, EffectRule, ToolCall, ToolRule, ToolRules};
use quorate_proto::{RunId, ShardedId};

use super::{Verdict, admit};
use crate::replay::Level;
use crate::shard::effects::calls::{CallDetails, CallKind, CallRow, Calls, Round, WHOLE_CLAIM};
use crate::shard::effects::candidate::{Candidate, CountedLimit, DirectCall, Origin, ProposedCall, Request, ShownRule};
use crate::shard::effects::comparison::ToolChange;
use crate::shard::effects::demand::{BoundLimit, Demands};
use crate::shard::effects::earlier::Earlier;
use crate::shard::effects::effect::{CountedCall, EffectState};
use crate::shard::effects::expiry::Validity;
use crate::shard::effects::intents::Intents;
use crate::shard::effects::ledger::Turn;
use crate::shard::effects::new_call::NewCall;
use crate::shard::effects::plan::Plan;
use crate::shard::effects::repeats::RepeatDecision;
use crate::shard::effects::seen::LimitAcceptances;
use crate::shard::effects::waivers::{Granted, Place, Waiver, Waivers};
use crate::shard::run::head::StepHead;

const TOOL: &str = "bank/transfer";
const NOW: Timestamp = Timestamp(1000);
const ROUND: u64 = 5;
const PAID: EarlierEffect = EarlierEffect::Called { action: 1 };
const SKIPPED: EarlierEffect = EarlierEffect::Skipped { action: 3 };

/// What is different, how, and the start of the verdict.
type Row = (&'static str, fn(&mut Candidate<'static>), &'static str);

const ACTIONS: &[Row] = &[
    ("nothing", |_| {}, "Begin([])"),
    ("a test run", |it| proposed(it).is_test = true, "OutOfTurn"),
    ("it is done", |it| proposed(it).state = EffectState::Done(counted(CallOutcome::Done)), "Finished"),
    ("it is skipped", |it| proposed(it).state = EffectState::Skipped, "Finished"),
    ("its gate has closed", |it| it.request.lacking_approval = Some("ok".into()), "Ask(ImpossibleAction"),
    ("its queue breaks a rule", |it| proposed(it).turn = Turn::Impossible(String::new()), "Ask(ImpossibleAction"),
    ("another action comes first", |it| proposed(it).turn = Turn::Of(1), "OutOfTurn"),
    ("a call is running", |it| proposed(it).has_running_call = true, "OutOfTurn"),
    ("its call is unknown", |it| proposed(it).state = maybe(CallOutcome::Unknown), "Ask(UnknownCall"),
    ("its call has failed", |it| proposed(it).state = maybe(CallOutcome::Failed), "Ask(FailedAction"),
    ("another call is unknown", |it| it.new.calls.rows.push(row(Some(1))), "Ask(UnknownCall"),
    ("a lost run has acted", |it| proposed(it).lost_run = Some(Vec::new()), "Ask(Restored"),
    ("an effect is unexplained", |it| it.earlier.effects.push(PAID), "Ask(PassedOverAction"),
    ("only a later action has one", |it| it.earlier.of_later_actions.push(PAID), "Begin"),
    ("people have seen it", |it| answer(it, ROUND, &[PAID, SKIPPED], &[PAID]), "Begin"),
    ("they saw it for another list", |it| answer(it, ROUND - 1, &[PAID], &[PAID]), "Ask(PassedOverAction"),
    ("they saw only one of two", |it| answer(it, ROUND, &[PAID], &[PAID, SKIPPED]), "Ask(PassedOverAction"),
    ("they saw as many", |it| answer(it, ROUND, &[PAID; 20], &[PAID; 20]), "Begin"),
    ("they saw fewer", |it| answer(it, ROUND, &[PAID; 20], &[PAID; 21]), "Ask(PassedOverAction"),
    ("its tool has changed", change_tool, "Ask(ChangedTool"),
    ("that, and an unexplained effect", |it| and(it, change_tool).earlier.effects.push(PAID), "Ask(PassedOverAction"),
    ("that, and people have accepted it", |it| grant(and(it, change_tool), schema("new")), "Begin"),
    ("that, and they accepted another", |it| grant(and(it, change_tool), schema("other")), "Ask(ChangedTool"),
    ("its approval is still valid", |it| approve_for(it, 1001), "Begin"),
    ("its approval has expired", |it| approve_for(it, 1000), "Ask(ExpiredApproval"),
    ("a reference has no result", |it| proposed(it).missing_result = Some(String::new()), "Ask(MissingResult"),
    ("a limit has no reservation", add_limit, "Unprepared"),
    ("it has one", |it| prepare(and(it, add_limit), Vec::new()), "Begin"),
    ("it takes in earlier calls", |it| _ = and(it, add_limit).request.recounting.insert("daily".into()), "Wait"),
    ("it is full", |it| prepare(and(it, add_limit), vec![full()]), "Ask(StoppedCall"),
    ("people have waived it", |it| prepare(and(and(it, add_limit), waive_limit), Vec::new()), r#"Begin(["olga"])"#),
    ("it has no intent record", add_intents, "Unprepared"),
    ("the store is down", |it| prepare(and(it, add_intents), vec![Obstacle::Unreachable(String::new())]), "Wait"),
    ("another cluster has that record", |it| prepare(and(it, add_intents), vec![foreign_intent()]), "ForeignIntent"),
    ("it has listed another call", |it| prepare(and(it, list_foreign_call), Vec::new()), "Ask(PassedOverAction"),
];

const DIRECT_CALLS: &[Row] = &[
    ("nothing", |_| {}, "Begin([])"),
    ("its step has actions", |it| direct(it).step_has_actions = true, "Refuse(OnlyActions"),
    ("its step lacks the tool", |it| it.new.call.tool = "bank/other".into(), "Refuse(NoTool"),
    ("that, but it only reads", |it| direct(and(it, |it| it.new.call.tool.clear())).only_reads = true, "Begin"),
    ("its gate has closed", |it| it.request.lacking_approval = Some("ok".into()), "Refuse(NotApproved"),
    ("its values are not approved", |it| direct(it).values = Err(String::new()), "Refuse(NotApproved"),
    ("it has a result", |it| direct(it).repeat = RepeatDecision::Repeat(1), "Repeat(1)"),
    ("it is unknown", |it| direct(it).repeat = RepeatDecision::Unreconciled(1), "Refuse(Repeat"),
    ("it may be a repeat", |it| direct(it).repeat = RepeatDecision::Ambiguous(1), "Refuse(Repeat"),
    ("it is one too many", |it| it.new.calls.rows.push(row(None)), "Refuse(TooMany"),
    (
        "it lacks a bound value",
        |it| _ = direct(it).values.as_mut().expect("values").set("amount", 48),
        "Refuse(WrongArguments",
    ),
    ("an approval has not shown it", hide_from_approval, "Refuse(NotApproved"),
    ("an effect is unexplained", |it| it.earlier.effects.push(PAID), "Ask(PassedOverCall"),
    ("people have seen it", |it| answer(it, ROUND, &[PAID], &[PAID]), "Begin"),
    ("another cluster has its record", |it| prepare(and(it, add_intents), vec![foreign_intent()]), "ForeignIntent"),
];

#[test]
fn each_case_has_its_verdict() {
    for (rows, is_action) in [(ACTIONS, true), (DIRECT_CALLS, false)] {
        for (difference, change, expected) in rows {
            let mut candidate = candidate(is_action);
            change(&mut candidate);
            let verdict = format!("{:?}", admit(&candidate));
            assert!(verdict.starts_with(expected), "{difference}: {verdict}");
        }
    }
}

fn leak<T>(value: T) -> &'static T {
    Box::leak(Box::new(value))
}

/// Action 2, or the only allowed call of the step `pay`.
fn candidate(is_action: bool) -> Candidate<'static> {
    let effect = EffectRule { action: is_action.then(Box::default), ..EffectRule::default() };
    let rule = ToolRule { calls: Some(1), effect, ..ToolRule::default() };
    let steps = [("pay".to_owned(), [(TOOL.to_owned(), rule)].into())].into();
    let origin = if is_action {
        Origin::Action(Box::new(ProposedCall {
            number: 2,
            state: EffectState::Open,
            turn: Turn::Of(2),
            missing_result: None,
            tool_change: None,
            validities: Vec::new(),
            lost_run: None,
            was_passed_over: false,
            is_test: false,
            has_running_call: false,
            has_later_actions: false,
            can_skip: true,
        }))
    } else {
        Origin::Direct(DirectCall {
            in_try: Some(WHOLE_CLAIM),
            step_has_actions: false,
            only_reads: false,
            values: Ok(Object::new()),
            repeat: RepeatDecision::Execute { identity: String::new(), effect: 1 },
            earlier_outcome: String::new(),
            shown: Vec::new(),
        })
    };
    let new = NewCall {
        calls: Calls::empty(RunId(ShardedId { shard: 0, random: [0; 10] }), 0, true),
        row: row(is_action.then_some(2)),
        call: ToolCall { tool: TOOL.to_owned(), arguments: Object::new(), hashed: [].into() },
        rule: None,
        is_approved: true,
        new_copy: None,
    };
    let clearance = leak(Clearance::default());
    Candidate {
        new,
        request: Request { step: 0, claim: 1, clearance, lacking_approval: None, recounting: [].into() },
        origin,
        rules: leak(ToolRules { steps, ..ToolRules::default() }),
        step_id: "pay".to_owned(),
        place: Place { step: 0, attempt: 0, level: Level::NEWEST },
        waivers: Waivers(Vec::new()),
        round: ROUND,
        earlier: Earlier::default(),
        limits: Vec::new(),
        intents: None,
        plan: Plan::default(),
    }
}

/// A call without an outcome.
fn row(action: Option<u32>) -> CallRow {
    CallRow {
        tool: TOOL.to_owned(),
        identity: "key".to_owned(),
        effect: 1,
        by: "agent".to_owned(),
        begun: 1,
        ended: None,
        freed: None,
        round: Round::of(&StepHead::default()),
        is_of_claim: true,
        is_repeatable: false,
        is_secret: false,
        details: CallDetails { at: NOW, kind: CallKind::WithRule, action, ..CallDetails::default() },
    }
}

fn counted(outcome: CallOutcome) -> Box<CountedCall> {
    let mut row = row(Some(2));
    row.learn(CallNews::Ended(outcome), 2);
    Box::new(CountedCall { number: 1, row })
}

fn maybe(outcome: CallOutcome) -> EffectState {
    EffectState::Maybe(counted(outcome))
}

fn and<'a>(it: &'a mut Candidate<'static>, change: fn(&mut Candidate<'static>)) -> &'a mut Candidate<'static> {
    change(it);
    it
}

fn proposed<'a>(it: &'a mut Candidate<'static>) -> &'a mut ProposedCall {
    let Origin::Action(proposed) = &mut it.origin else { panic!("no action") };
    proposed
}

fn direct<'a>(it: &'a mut Candidate<'static>) -> &'a mut DirectCall {
    let Origin::Direct(direct) = &mut it.origin else { panic!("no direct call") };
    direct
}

fn grant(it: &mut Candidate<'static>, waiver: Waiver) {
    it.waivers.0.push(Granted { waiver, by: vec!["olga".to_owned()], at: NOW });
}

fn answer(it: &mut Candidate<'static>, round: u64, seen: &[EarlierEffect], present: &[EarlierEffect]) {
    grant(it, Waiver::Effects { step: 0, shown: EarlierEffects::new(round, seen.to_vec()).expect("an effect") });
    it.earlier.effects = present.to_vec();
}

fn change_tool(it: &mut Candidate<'static>) {
    proposed(it).tool_change = Some(ToolChange { schema: "new".to_owned(), definition: None, moved: None });
}

fn schema(hash: &str) -> Waiver {
    Waiver::Schema { step: 0, attempt: 0, tool: TOOL.to_owned(), schema: hash.to_owned() }
}

fn approve_for(it: &mut Candidate<'static>, ms: u64) {
    proposed(it).validities.push(Validity { approval: "ok".to_owned(), allowed_at: Timestamp(0), valid_for: Span(ms) });
}

fn hide_from_approval(it: &mut Candidate<'static>) {
    direct(it).shown.push(ShownRule { approval: "ok".to_owned(), rule: None, limits_tools: true });
}

fn counter() -> CounterId {
    let [org, process, limit, currency] = ["demo", "refund", "daily", ""].map(str::to_owned);
    CounterId { org, process, limit, currency, values: [0; 16] }
}

fn add_limit(it: &mut Candidate<'static>) {
    let limit = leak(Limit { per: Some(Span(1)), ..Limit::default() });
    let demand = Demand { counter: counter(), amount: Amount::ONE, at_most: Amount::ONE, unit: LimitUnit::Actions {} };
    it.limits.push(CountedLimit {
        bound: BoundLimit { name: "daily", limit, rule: leak(ActionRule::default()) },
        demands: Demands { all: vec![demand], doubt: None },
        accepted: LimitAcceptances::default(),
        is_restricted: false,
    });
}

fn waive_limit(it: &mut Candidate<'static>) {
    grant(it, Waiver::Limit { name: "daily".to_owned(), key: it.new.row.key() });
}

fn full() -> Obstacle {
    Obstacle::FullCounter(counter(), Full { used: Amount::ONE, other: None })
}

fn add_intents(it: &mut Candidate<'static>) {
    it.intents = Some(Intents { own: "own".to_owned(), listings: Vec::new(), unexplained: Vec::new() });
}

fn list_foreign_call(it: &mut Candidate<'static>) {
    let listed = EarlierEffect::OtherCluster { at: None, is_corrected: false };
    and(it, add_intents).intents.as_mut().expect("intents").unexplained.push(listed);
}

fn foreign_intent() -> Obstacle {
    Obstacle::ForeignIntent(IntentRecord { name: "own".to_owned(), number: 0 }, None)
}

/// Does what the node does: it meets the needs of the call, and reports what it has found.
fn prepare(it: &mut Candidate<'static>, obstacles: Vec<Obstacle>) {
    let Verdict::Unprepared(needs) = admit(it) else { panic!("the call has no needs") };
    it.request.clearance = leak(Clearance { records_intents: true, restored_at: None, needs, obstacles });
}
