//! Plays moves in the state machine of a shard. It is the oracle for the order of bindings, and uses none of its code.

use std::collections::BTreeSet;
use std::rc::Rc;

use agentprocess::Document;
use agentprocess::json::{self, Object};
use agentprocess::time::{Span, Timestamp};
use quorate_proto::assignment::Reassign;
use quorate_proto::bindings::{InstallRules, RunRules};
use quorate_proto::shard::{
    Decide, Decision, InstallVersion, ShardCommand, Submission, Token, Write, WriteAction, WriteContext,
};
use quorate_proto::tools::{CallEntry, CallOutcome, CallResult, ToolCall, Try};
use quorate_proto::usage::Capacity;
use quorate_proto::{
    Assigned, Attempt, Caller, CallerKind, Command, Entry, FeatureLevels, Grant, Reply, RequestIdStatus, RunId,
    ShardedId,
};
use quorate_statemachine::Machine;
use quorate_statemachine::shard::read;
use quorate_statemachine::store::MemoryStore;

use crate::view::{self, RunView, WorkItem};

pub const PAYMENT: &str = "---
name: payment
description: d
inputs:
  amount: number
  payee: person
  country: string
  tags: { type: list, items: string }
  order: { type: string, optional: true }
steps:
  - { id: sort, agent: Sort it., output: { risk: { type: string, optional: true } }, next: [first, pay] }
  - { id: first, approve: Fine?, person: lead }
  - { id: second, approve: Sure?, person: lead }
  - { id: pay, agent: Pay it. }
  - { id: bank, wait_for: paid }
  - { id: done, finish: paid }
---
";
const INPUTS: &str = r#"{"amount":500,"payee":"kim@example.com","country":"DE","tags":["urgent"]}"#;
const RUN: RunId = RunId(ShardedId { shard: 0, random: [0; 10] });
const NOW: Timestamp = Timestamp(0);
const ORG: &str = "demo";

#[derive(Clone, Copy, Debug)]
pub enum Move {
    Start,
    Read,
    Cancel,
    Send(&'static str),
    Claim(&'static str),
    Submit(Option<&'static str>),
    Approve,
    ApproveSeveral,
    /// Sets the argument of the first action at this pointer to 7.
    Correct(&'static str),
    TakeOver,
    /// With the tool and its arguments.
    Call(&'static str, &'static str),
    /// Counts only if the call becomes an action.
    Propose(&'static str),
    /// Begins the action with this number.
    Execute(u32),
    /// Ends the first call.
    End(CallOutcome),
    Free,
}

#[derive(Clone, Default)]
pub struct Game {
    machine: Rc<Machine>,
    store: MemoryStore,
    token: Option<Token>,
    writes: u8,
}

impl Game {
    pub fn new(rules: &RunRules) -> Self {
        Self::of(PAYMENT, rules)
    }

    /// For a variant of [`PAYMENT`].
    pub fn of(source: &str, rules: &RunRules) -> Self {
        let Document { process, hash, .. } = Document::read(source.as_bytes()).unwrap();
        let mut game = Self::default();
        let rules =
            InstallRules { org: ORG.to_owned(), process: process.name.clone(), number: 1, rules: rules.clone() };
        game.apply(ShardCommand::InstallRules(Box::new(rules))).unwrap();
        let version = InstallVersion {
            org: ORG.to_owned(),
            version: 1,
            hash,
            roles: [("lead".to_owned(), "g_lead".to_owned())].into(),
            mapping: 0,
            escalations: "g_ops".to_owned(),
            operators: "g_ops".to_owned(),
            process,
            body: String::new(),
        };
        game.apply(ShardCommand::InstallVersion(Box::new(version))).unwrap();
        game
    }

    /// Whether the shard accepts all of these moves, each by its caller.
    pub fn accepts(&mut self, moves: &[(&str, Move)]) -> bool {
        moves.iter().all(|(who, next)| self.play(caller(who), *next).is_some())
    }

    fn play(&mut self, caller: Caller, next: Move) -> Option<()> {
        let reason = "Why not.".to_owned();
        let record = |entry| Some(WriteAction::RecordCalls { token: self.token.clone()?, entry: Box::new(entry) });
        let action = match next {
            Move::Read => return self.view(&caller).map(drop),
            Move::Start => WriteAction::StartRun {
                run: RUN,
                process: "payment".to_owned(),
                version: 1,
                inputs: object(INPUTS),
                test: false,
            },
            Move::Cancel => WriteAction::Cancel { run: RUN, reason },
            Move::Send(name) => WriteAction::SendEvent { run: RUN, name: name.to_owned(), data: None },
            Move::Claim(step) => WriteAction::Claim { run: RUN, step: step.to_owned(), key: 1 },
            Move::Submit(next) => {
                let submission = Submission {
                    output: Some(Object::new()),
                    evidence: None,
                    summary: Some("Done.".to_owned()),
                    next: next.map(str::to_owned),
                    reason: next.map(|_| reason),
                };
                WriteAction::Submit { token: self.token.clone()?, submission }
            }
            Move::Approve => self.decide(Decision::Approved { note: None })?,
            Move::ApproveSeveral => self.decide(Decision::ApprovedAmong { count: 2 })?,
            Move::Correct(pointer) => self.decide(Decision::Corrected {
                action: 1,
                pointer: pointer.to_owned(),
                value: "7".to_owned(),
                note: reason,
            })?,
            Move::TakeOver => {
                let item = self.item()?.id.parse().ok()?;
                WriteAction::Reassign(Box::new(Reassign {
                    item,
                    to: Assigned::Person(caller.person.clone()?),
                    reason,
                    announced: 1,
                }))
            }
            Move::Call(tool, arguments) => record(CallEntry::Begin(ToolCall {
                tool: tool.to_owned(),
                arguments: object(arguments),
                hashed: [].into(),
            }))?,
            Move::Propose(arguments) => record(CallEntry::BeginInTry(
                ToolCall { tool: "bank/pay".to_owned(), arguments: object(arguments), hashed: [].into() },
                Try { number: 1, is_program: true },
            ))?,
            Move::Execute(action) => record(CallEntry::BeginAction { action, schema: None })?,
            Move::End(outcome) => record(CallEntry::End {
                number: 1,
                result: CallResult { outcome, text: String::new(), is_cut: false },
            })?,
            Move::Free => WriteAction::FreeCall { run: RUN, step: "pay".to_owned(), number: 1, reason },
        };
        self.writes += 1;
        let context = WriteContext {
            lease: Span(60_000),
            run_data_bytes_max: 1 << 20,
            check_time: Span(0),
            capacity: Capacity::Free,
        };
        let write = Write {
            caller,
            request: self.writes.to_string(),
            fingerprint: [self.writes; 32],
            context,
            evaluation: None,
            action,
        };
        let id_status = RequestIdStatus::AtHome(Attempt { home: 0, number: u64::MAX });
        let reply = self.apply(ShardCommand::Write { id_status, write: Box::new(write) })?;
        #[expect(clippy::wildcard_enum_match_arm, reason = "other moves have one kind of reply")]
        let is_meant = match next {
            Move::Call(..) | Move::Execute(_) => matches!(reply, Reply::CallBegun { .. }),
            Move::Propose(_) => matches!(reply, Reply::Proposed { .. }),
            _ => true,
        };
        if let Reply::Claimed { claim, .. } = reply {
            self.token = Some(Token { run: RUN, step: claim.step, number: claim.number, holder: claim.holder });
        }
        is_meant.then_some(())
    }

    fn apply(&mut self, command: ShardCommand) -> Option<Reply> {
        let entry = Entry { level: FeatureLevels::SERVED.newest, at: NOW, origin: 1, command: Command::Shard(command) };
        self.machine.apply(&mut self.store, &entry).unwrap().ok()
    }

    fn view(&self, reader: &Caller) -> Option<json::Value> {
        read::get_run_for(&self.store, &self.machine.definitions, reader, RUN, NOW).unwrap()
    }

    fn item(&self) -> Option<WorkItem> {
        view::read::<RunView>(&self.view(&caller("ops"))?).unwrap().work_items.pop()
    }

    fn decide(&self, decision: Decision) -> Option<WriteAction> {
        let WorkItem { id, snapshot, .. } = self.item()?;
        Some(WriteAction::Decide(Box::new(Decide { run: RUN, work_item: id, snapshot, decision })))
    }
}

pub fn object(text: &str) -> Object {
    json::parse(text.as_bytes(), 9).unwrap().as_object().unwrap().clone()
}

/// All people can approve. The group `g_mixed` has a person and an agent.
fn caller(name: &str) -> Caller {
    let is_agent = name.starts_with("bot");
    let groups = [(!is_agent).then_some("g_lead"), ["kim", "bot2"].contains(&name).then_some("g_mixed")];
    let mut caller = Caller {
        person: (!is_agent).then(|| format!("{name}@example.com")),
        groups: groups.into_iter().flatten().map(str::to_owned).collect(),
        operator: name == "ops",
        ..Caller::new(ORG, if is_agent { CallerKind::Agent } else { CallerKind::Human }, name)
    };
    if is_agent {
        caller.grant(Grant::Journal);
        caller.grant(Grant::Actions);
    }
    caller
}

/// Takes one run from its start to its payment. At each stage, tries other moves on copies. Returns those that were accepted.
pub fn accepted_moves(rules: &RunRules) -> BTreeSet<String> {
    use Move::{Approve, ApproveSeveral, Call, Cancel, Claim, End, Free, Read, Send, Start, Submit, TakeOver};
    let by = |callers: &[&'static str], moves: &[Move]| -> Vec<Vec<_>> {
        callers.iter().flat_map(|who| moves.iter().map(|next| vec![(*who, *next)])).collect()
    };
    let all = ["mira", "kim", "ops", "bot1", "bot2"];
    let pay = ("bot1", Call("bank/pay", r#"{"amount":500}"#));
    let calls = [
        pay.1,
        Call("bank/pay", r#"{"amount":9}"#),
        Call("bank/pay", r#"{"amount":500,"note":"n"}"#),
        Call("bank/list", "{}"),
    ];
    let skip = ("bot1", Submit(Some("pay")));
    let skips = vec![vec![skip], vec![skip, ("bot1", Claim("pay")), pay]];
    let repeats = vec![
        vec![("bot1", Submit(None))],
        vec![pay, ("bot1", End(CallOutcome::Done)), pay],
        vec![pay, ("bot1", End(CallOutcome::Unknown)), pay],
        vec![pay, ("bot1", End(CallOutcome::Done)), ("ops", Free), pay],
    ];
    let stages = [
        (by(&["kim", "bot2"], &[Start]), ("mira", Start)),
        (by(&all, &[Read, Cancel, Send("paid"), Send("other"), Claim("sort")]), ("bot1", Claim("sort"))),
        ([by(&["bot1"], &calls), skips].concat(), ("bot1", Submit(Some("first")))),
        (by(&all[..2], &[Approve, ApproveSeveral, TakeOver, Cancel]), ("fin", Approve)),
        (by(&["fin", "ops"], &[Approve, TakeOver]), ("cfo", Approve)),
        (by(&["bot2"], &[Claim("pay")]), ("bot1", Claim("pay"))),
        ([by(&["bot1"], &calls), repeats].concat(), ("ops", Cancel)),
    ];
    let mut game = Game::new(rules);
    let mut accepted = BTreeSet::new();
    for (stage, (tries, next)) in stages.into_iter().enumerate() {
        let tries = tries.iter().filter(|moves| game.clone().accepts(moves));
        accepted.extend(tries.map(|moves| format!("stage {stage}: {moves:?}")));
        assert!(game.accepts(&[next]), "{next:?} under {rules:?}");
    }
    accepted
}

/// The same for actions: which calls a run makes, after which approvals. A call that a step makes itself counts like an action.
pub fn possible_payments(rules: &RunRules) -> BTreeSet<String> {
    use Move::{Approve, Call, Claim, End, Execute, Propose, Start, Submit};
    const SMALL: &str = r#"{"amount":60,"to":"DE"}"#;
    let lists: [&[&str]; 6] = [
        &[],
        &[SMALL],
        &[SMALL, SMALL],
        &[r#"{"amount":500,"to":"DE"}"#],
        &[r#"{"amount":9,"to":"FR"}"#],
        &[r#"{"list":true}"#],
    ];
    let mut started = Game::new(rules);
    assert!(started.accepts(&[("mira", Start), ("bot1", Claim("sort"))]));
    let mut possible = BTreeSet::new();
    for list in lists {
        let direct: Vec<_> = list.iter().take(1).map(|arguments| ("bot1", Call("bank/pay", arguments))).collect();
        let needs_nobody = !list.is_empty() && started.clone().accepts(&direct);
        possible.extend(needs_nobody.then(|| format!("at once: {direct:?}")));
        let mut proposed = started.clone();
        let are_actions = proposed.accepts(&list.iter().map(|it| ("bot1", Propose(it))).collect::<Vec<_>>());
        let approvals = [("bot1", Submit(Some("first"))), ("fin", Approve), ("cfo", Approve)];
        for route in [&approvals[..], &[("bot1", Submit(Some("pay")))]] {
            // A call that counts as reading gains nothing by becoming an action.
            possible.extend(needs_nobody.then(|| format!("{list:?} after {route:?}")));
            let mut game = if are_actions { proposed.clone() } else { started.clone() };
            if !game.accepts(route) || !game.accepts(&[("bot1", Claim("pay"))]) {
                continue;
            }
            let calls = (1..).zip(list).flat_map(|(number, arguments)| {
                let begin = if are_actions { Execute(number) } else { Call("bank/pay", arguments) };
                [Some(begin), (number == 1).then_some(End(CallOutcome::Done))].into_iter().flatten()
            });
            let moves: Vec<_> = calls.chain(list.is_empty().then_some(Submit(None))).map(|it| ("bot1", it)).collect();
            possible.extend(game.accepts(&moves).then(|| format!("{list:?} after {route:?}")));
        }
    }
    possible
}

/// The arguments that an approver can correct. Without a proposal, there are none.
pub fn possible_corrections(rules: &RunRules) -> BTreeSet<&'static str> {
    use Move::{Claim, Correct, Propose, Start, Submit};
    let mut game = Game::new(rules);
    let call = Propose(r#"{"amount":500,"to":"DE","lines":[{"sum":1},{"sum":2}]}"#);
    game.accepts(&[("mira", Start), ("bot1", Claim("sort")), ("bot1", call), ("bot1", Submit(Some("first")))]);
    let pointers = ["/amount", "/to", "/lines/0/sum", "/lines/1/sum"].into_iter();
    pointers.filter(|pointer| game.clone().accepts(&[("fin", Correct(pointer))])).collect()
}
