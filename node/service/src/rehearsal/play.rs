//! Turns a move into the commands that the server would propose for it.

use agentprocess::time::Timestamp;
use agentprocess::{Check, Document, EvidenceKind, truncate_for_issue};
use quorate_model::rehearsal::{Move, MoveKind, PlayedVerdict, Turn};
use quorate_model::sentence::{quantity, title};
use quorate_model::view::{Change, Record, RunView, WorkItem};
use quorate_proto::controls::Controls;
use quorate_proto::released_texts::CHECK_ISSUE;
use quorate_proto::shard::{
    Decide, Decision, Evidence, FileCheck, ShardCommand, Submission, Token, Write, WriteAction,
};
use quorate_proto::{Caller, Code, Reply};
use quorate_statemachine::shard::timer::timers;
use quorate_statemachine::store::Fatal;

use super::shard::{RUN, Shard, State, agent, person};
use super::{IsLate, MoveError, TIME_LIMIT, actions, invalid, turns, verdicts};

pub(super) struct Player<'a> {
    document: &'a Document,
    rules: &'a Controls,
    is_late: IsLate<'a>,
    /// A refused move can leave rows here. No move follows it.
    shard: Shard,
    /// The state after the last move that was played, like `now`.
    state: Option<State>,
    pub(super) now: Timestamp,
}

impl<'a> Player<'a> {
    pub(super) fn new(document: &'a Document, rules: &'a Controls, now: Timestamp, is_late: IsLate<'a>) -> Self {
        Self { document, rules, is_late, shard: Shard::default(), state: None, now }
    }

    pub(super) fn turns(&self) -> Vec<Turn> {
        let process = &self.document.process;
        let Some(state) = &self.state else { return vec![turns::start(process)] };
        let mut open = turns::open(process, state, self.now);
        for turn in &mut open {
            actions::describe(turn, &self.rules.tools, state);
        }
        open
    }

    pub(super) fn into_run(self) -> Result<Option<(RunView, Vec<Change>)>, Fatal> {
        let Some(State { head, .. }) = self.state else { return Ok(None) };
        Ok(Some((self.shard.view(head.revision, self.now)?, self.shard.changes(head.revision)?)))
    }

    /// Returns what happened, for people.
    pub(super) fn play(&mut self, next: &Move) -> Result<String, MoveError> {
        self.check_time()?;
        check_fields(next)?;
        let mut sentences = vec![self.execute(next)?];
        let state = self.shard.state()?;
        if let Some(ended) = &state.head.ended
            && let Some(outcome) = &ended.outcome
        {
            sentences.push(format!("The run ended as {outcome}."));
            // The server says why it had to fail a step.
            sentences.extend(ended.note.clone().filter(|_| ended.by == "server"));
        }
        (self.state, self.now) = (Some(state), self.shard.now);
        Ok(sentences.join(" "))
    }

    fn check_time(&self) -> Result<(), MoveError> {
        if (self.is_late)() {
            return Err(invalid(format!("moves: not played within {TIME_LIMIT:?}; rehearse a shorter path")));
        }
        Ok(())
    }

    fn execute(&mut self, next: &Move) -> Result<String, MoveError> {
        match &self.state {
            None if next.kind == MoveKind::Start => return self.start(next),
            None => return Err(invalid("do: the first move must be start")),
            Some(state) if state.head.ended.is_some() => return Err(invalid("do: the run has ended")),
            Some(_) if next.kind == MoveKind::Event => return self.send_event(next),
            Some(_) => {}
        }
        let turn = choose(self.turns(), next)?;
        let step = turn.step.as_deref().unwrap_or_default();
        let item = self.state.as_ref().and_then(|state| turns::item_of(state, step)).cloned();
        let given = next.note.clone().filter(|note| !note.trim().is_empty());
        let note = || given.clone().ok_or_else(|| invalid("note: missing; say why"));
        let (verb, decision) = match next.kind {
            MoveKind::Start | MoveKind::Event => return Err(Fatal("a step offers a move of the run".to_owned()).into()),
            MoveKind::Skip => return self.skip(&turn),
            MoveKind::Submit => return self.submit(&turn, item.as_ref(), next),
            MoveKind::Escalate => {
                let action = WriteAction::Escalate { token: self.claim(step)?, note: note()?, may_have_members: true };
                self.shard.write(agent(), action)?;
                return Ok(sentence(&turn, "escalated", given.as_deref()));
            }
            MoveKind::Accept => ("accepted the checked work of", Decision::Completed(candidate(item.as_ref()))),
            MoveKind::Approve => ("approved", Decision::Approved { note: given.clone() }),
            MoveKind::Reject => ("rejected", Decision::Rejected { note: note()? }),
            MoveKind::Return => ("returned", Decision::Returned { note: note()? }),
            MoveKind::Fail => ("ended the run at", Decision::Failed { note: note()? }),
        };
        let item = item.ok_or_else(|| Fatal("a step without a work item offers a decision".to_owned()))?;
        let (caller, action) = decide(&item, decision);
        self.shard.write(caller, action)?;
        Ok(sentence(&turn, verb, given.as_deref()))
    }

    fn start(&mut self, next: &Move) -> Result<String, MoveError> {
        let at = next.at.as_deref().map_or(Some(self.now), |at| Timestamp::parse(at).filter(|at| at.0 >= 0));
        self.shard.now = at.ok_or_else(|| invalid("at: expected a time since 1970, such as 2027-03-18T09:00:00Z"))?;
        self.shard.install(self.document, self.rules)?;
        let (process, inputs) = (self.document.process.name.clone(), next.inputs.clone().unwrap_or_default().0);
        let action = WriteAction::StartRun { run: RUN, process, version: 1, inputs, test: true };
        self.shard.write(person("requester@example.com"), action)?;
        Ok(format!("{} started the run.", turns::REQUESTER))
    }

    fn send_event(&mut self, next: &Move) -> Result<String, MoveError> {
        let name = next.name.clone().ok_or_else(|| invalid("name: missing; name the event"))?;
        let action =
            WriteAction::SendEvent { run: RUN, name: name.clone(), data: next.data.clone().map(|data| data.0) };
        Ok(if let Reply::EventSent { consumed_by: Some(step) } = self.shard.write(agent(), action)? {
            format!("The event {name} arrived at {}.", title(&step))
        } else {
            format!("The event {name} arrived. It is held until a step waits for it.")
        })
    }

    /// Each timer on the way fires at its own time, so that the steps after it begin when they would in a run.
    fn skip(&mut self, turn: &Turn) -> Result<String, MoveError> {
        let until = turn.until.as_deref().and_then(Timestamp::parse).unwrap_or(self.now);
        while self.shard.now < until {
            self.check_time()?;
            let first = timers(&self.shard.head()?).map(|timer| timer.at).min();
            self.shard.now = first.map_or(until, |first| first.clamp(self.shard.now, until));
            self.shard.apply(ShardCommand::Tick { run: Some(RUN) })?;
        }
        let what = match (&turn.event, turn.performer.as_str()) {
            (Some(_), _) => "timed out",
            (None, "server") => "was over",
            (None, _) => "was overdue",
        };
        Ok(format!("Time passed until {} {what}.", title(turn.step.as_deref().unwrap_or_default())))
    }

    /// The agent still has its claim after a failed check.
    fn claim(&mut self, step: &str) -> Result<Token, MoveError> {
        let index = self.document.process.step_index(step);
        let held = self.state.as_ref().zip(index).and_then(|(state, index)| state.head.steps.get(index)?.claim.clone());
        if let Some((claim, step)) = held.zip(index.and_then(|index| u32::try_from(index).ok())) {
            return Ok(Token { run: RUN, step, number: claim.number, holder: claim.holder });
        }
        let reply = self.shard.write(agent(), WriteAction::Claim { run: RUN, step: step.to_owned(), key: 1 })?;
        let Reply::Claimed { claim, .. } = reply else { return Err(Fatal("a claim has no token".to_owned()).into()) };
        Ok(Token { run: RUN, step: claim.step, number: claim.number, holder: claim.holder })
    }

    fn submit(&mut self, turn: &Turn, item: Option<&WorkItem>, next: &Move) -> Result<String, MoveError> {
        if next.check.is_some() && turn.verdicts.is_empty() {
            return Err(invalid("check: no check applies to this work; remove it"));
        }
        if !next.actions.is_empty() && turn.proposes.is_empty() {
            return Err(invalid("actions: the bindings let nobody propose calls in this turn; remove them"));
        }
        let step = turn.step.as_deref().unwrap_or_default();
        let files = next.files.iter().map(|name| evidence(EvidenceKind::File, name));
        let submission = Submission {
            output: Some(next.output.clone().unwrap_or_default().0),
            evidence: Some(files.chain(next.links.iter().map(|link| evidence(EvidenceKind::Link, link))).collect()),
            summary: next.summary.clone(),
            next: next.next.clone(),
            reason: next.reason.clone(),
        };
        let (caller, action) = if let Some(item) = item {
            decide(item, Decision::Completed(submission))
        } else {
            let token = self.claim(step)?;
            if !turn.proposes.is_empty() {
                actions::propose(&mut self.shard, &token, turn, &next.actions)?;
            }
            (agent(), WriteAction::Submit { token, submission })
        };
        let write = self.shard.new_write(caller, action);
        let reply = self.shard.propose(write.clone())?;
        let about_actions = match next.actions.len() {
            0 if self.rules.tools.executes_actions(step) => " A rehearsal executes no action.".to_owned(),
            0 => String::new(),
            count => format!(" It proposed {}.", quantity(count as u64, "action")),
        };
        let text = sentence(turn, "submitted", None) + &about_actions;
        let process = &self.document.process;
        let check = process.step_index(step).and_then(|index| process.steps.get(index)?.work()?.check.as_ref());
        match check.filter(|_| matches!(reply, Reply::NeedsEvaluation { .. })) {
            Some(check) => Ok(format!("{text} {}", self.evaluate(check, write, next.check)?)),
            None => Ok(text),
        }
    }

    /// Proposes the write again with the answers of its check. The author asked for a refusal by the check, so that one is played.
    fn evaluate(
        &mut self,
        check: &Check,
        mut write: Write,
        verdict: Option<PlayedVerdict>,
    ) -> Result<String, MoveError> {
        let verdict = verdict.unwrap_or(PlayedVerdict::Pass);
        let name = verdict.as_str();
        let impossible = || invalid(format!("check: with its thresholds, this check is never {name}"));
        write.evaluation = Some(verdicts::evaluation(check, verdict).ok_or_else(impossible)?);
        let effect = match self.shard.propose(write) {
            Ok(_) if verdict == PlayedVerdict::Pass => "",
            Ok(_) if check.advisory => " It is advisory, so the run goes on.",
            Ok(_) => " A person decides.",
            Err(MoveError::Refused(refusal))
                if refusal.code == Code::Retry || refusal.issues.iter().any(|issue| issue.starts_with(CHECK_ISSUE)) =>
            {
                " The work must be submitted again."
            }
            Err(stop) => return Err(stop),
        };
        Ok(format!("Verdict of the check: {name}.{effect}"))
    }
}

/// Refuses a field that the move would ignore.
fn check_fields(next: &Move) -> Result<(), MoveError> {
    let kind = next.kind;
    let (is_start, is_submit, is_event) = (kind == MoveKind::Start, kind == MoveKind::Submit, kind == MoveKind::Event);
    let fields = [
        ("step", next.step.is_some(), !is_start && !is_event),
        ("at", next.at.is_some(), is_start),
        ("inputs", next.inputs.is_some(), is_start),
        ("output", next.output.is_some(), is_submit),
        ("actions", !next.actions.is_empty(), is_submit),
        ("files", !next.files.is_empty(), is_submit),
        ("links", !next.links.is_empty(), is_submit),
        ("summary", next.summary.is_some(), is_submit),
        ("next", next.next.is_some(), is_submit),
        ("reason", next.reason.is_some(), is_submit),
        ("check", next.check.is_some(), is_submit),
        ("note", next.note.is_some(), kind.takes_note()),
        ("name", next.name.is_some(), is_event),
        ("data", next.data.is_some(), is_event),
    ];
    match fields.into_iter().find(|(_, is_set, is_allowed)| *is_set && !is_allowed) {
        Some((name, ..)) => Err(invalid(format!("{name}: not allowed with {}; remove it", kind.as_str()))),
        None => Ok(()),
    }
}

/// The only turn that offers the move.
fn choose(mut turns: Vec<Turn>, next: &Move) -> Result<Turn, MoveError> {
    let offer = |turn: &Turn| {
        let moves: Vec<_> = turn.moves.iter().map(|kind| kind.as_str()).collect();
        format!("{} ({})", turn.step.as_deref().unwrap_or_default(), moves.join(", "))
    };
    let open = turns.iter().map(offer).collect::<Vec<_>>().join(", ");
    turns.retain(|turn| turn.moves.contains(&next.kind) && (next.step.is_none() || next.step == turn.step));
    let kind = next.kind.as_str();
    match (turns.pop(), &next.step) {
        (Some(turn), _) if turns.is_empty() => Ok(turn),
        (Some(_), _) => Err(invalid(format!("step: missing, and several steps offer {kind}; open: {open}"))),
        (None, Some(step)) => {
            Err(invalid(format!("step: {} does not offer {kind} now; open: {open}", truncate_for_issue(step))))
        }
        (None, None) => Err(invalid(format!("do: no step offers {kind} now; open: {open}"))),
    }
}

fn decide(item: &WorkItem, decision: Decision) -> (Caller, WriteAction) {
    let decide = Decide { run: RUN, work_item: item.id.clone(), snapshot: item.snapshot.clone(), decision };
    (person(item.assignee().unwrap_or_default()), WriteAction::Decide(Box::new(decide)))
}

/// Builds a submission without output, so that the work which the check escalated is taken. It needs the evidence (CHK-CANDIDATE).
fn candidate(item: Option<&WorkItem>) -> Submission {
    let given = item.and_then(WorkItem::candidate).into_iter().flat_map(Record::evidence);
    let cited = given
        .map(|item| evidence(if item.is_file() { EvidenceKind::File } else { EvidenceKind::Link }, &item.reference));
    Submission { output: None, evidence: Some(cited.collect()), summary: None, next: None, reason: None }
}

/// A file of a rehearsal is only a name.
fn evidence(kind: EvidenceKind, reference: &str) -> Evidence {
    let file = if kind == EvidenceKind::File { FileCheck::Verified([0; 32]) } else { FileCheck::NotAFile };
    Evidence { kind, reference: reference.to_owned(), file }
}

fn sentence(turn: &Turn, verb: &str, note: Option<&str>) -> String {
    let note = note.map_or_default(|note| format!(" Note: “{note}”"));
    format!("{} {verb} {}.{note}", turn.who, title(turn.step.as_deref().unwrap_or_default()))
}
