//! Checks that a record keeps the gates, four-eyes rules, limits of tools and actions that it states. It uses only the record,
//! and no rule of the state machine.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::json::{Object, Value, canonical};
use agentprocess::{hex, same_person};
use quorate_proto::condition::split_need_path;
use quorate_proto::condition::split_path;
use quorate_proto::controls::Need;
use quorate_proto::views::{Answered, CallEvent, Event, EventKind, FourEyesRule, HeldRule};
use quorate_statemachine::shard::actions::secrets::{child, overlaps};
use quorate_views::Lenient;
use quorate_views::record::{Record, StepDecision};
use quorate_views::tool_rule::ToolRuleView;
use sha2::{Digest, Sha256};

use super::actions::Actions;
use super::answers::{Answers, changes_calls};
use super::calls::StepCalls;
use super::coverage::{Coverage, Gap, Rule};

/// The run after the events so far.
#[derive(Default)]
pub(super) struct RuleChecker {
    pub(super) run_id: String,
    pub(super) coverage: Coverage,
    requester: String,
    /// The step whose next decision has a four-eyes rule.
    four_eyes_step: Option<String>,
    run: RunData,
    /// Who has ever done each step.
    workers: BTreeSet<(String, String)>,
    /// The tool calls of each step, by step id.
    calls: BTreeMap<String, StepCalls>,
    actions: Actions,
    answers: Answers,
}

#[derive(Default)]
pub(super) struct RunData {
    inputs: Object,
    /// The current record of each step.
    records: BTreeMap<String, Record>,
}

impl RuleChecker {
    /// `by` has made the change that has this event.
    #[expect(clippy::wildcard_enum_match_arm, reason = "no rule is about other events")]
    pub(super) fn add(&mut self, by: &str, fields: &Object) -> Result<(), String> {
        let Event { step, kind, .. } = Event::read_lenient(fields);
        let step = step.as_deref().unwrap_or_default();
        // An event of a newer release can have secrets, too.
        let call = CallEvent::read_lenient(fields);
        self.actions.add(step, &kind, &call)?;
        for pointer in &call.secrets {
            self.coverage.add_gap(Gap::Secret, format!("{pointer} of {}", call.tool));
        }
        match kind {
            EventKind::ActionsAmended(_) => self.coverage.count(Rule::Amendment),
            EventKind::Started(started) => {
                by.clone_into(&mut self.requester);
                self.run_mut().inputs = started.inputs;
            }
            EventKind::Reached { .. } | EventKind::Blocked { .. } | EventKind::WorkItemOpened { .. } => {
                self.run_mut().records.remove(step);
            }
            EventKind::Rewound { steps } => self.run_mut().records.retain(|step, _| !steps.contains(step)),
            EventKind::Completed(completed) => {
                let has_four_eyes = self.four_eyes_step.take_if(|held| held == step).is_some();
                if completed.record.has_decision(StepDecision::Approved) && !has_four_eyes {
                    self.coverage.add_gap(Gap::NoFourEyes, step.to_owned());
                }
                self.workers.insert((step.to_owned(), completed.record.by.clone()));
                self.run_mut().records.insert(step.to_owned(), completed.record);
            }
            EventKind::RuleHeld { rule } => return self.check_held_rule(step, by, &rule.get().unwrap_or_default()),
            EventKind::Escalated(escalated) => {
                let first = escalated.first_person.as_deref().unwrap_or_default();
                if self.run.records.keys().any(|approval| self.run.approver(approval) == Some(first)) {
                    self.answers.add_approver(step, first);
                }
            }
            EventKind::CallBegun(_) if call.foreign_intent_at.is_present() => {
                return self.check_intent_recorded(step, &call);
            }
            EventKind::CallBegun(_) => return self.check_call(step, &call),
            EventKind::CallExecutedByHand(_) => return self.check_executed_by_hand(step, by, &kind, &call),
            EventKind::Answered(answered) => return self.check_answer(step, by, &answered),
            EventKind::CallEnded(_)
            | EventKind::CallFreed(_)
            | EventKind::CallReconciled(_)
            | EventKind::CallRepeated(_) => {
                self.answers.add_reconciliation(step, by, &call);
                if !self.calls.get_mut(step).is_some_and(|calls| calls.update(&kind, &call)) {
                    return Err(format!("the record lacks the start of call {} of {step}", call.number()));
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn run_mut(&mut self) -> &mut RunData {
        self.actions.forget_queues();
        &mut self.run
    }

    fn check_held_rule(&mut self, step: &str, by: &str, rule: &HeldRule) -> Result<(), String> {
        self.check_gate(step, rule.gate.as_deref().unwrap_or_default())?;
        // A decision without a four-eyes rule has an empty one.
        if rule.four_eyes.json().and_then(Value::as_object).is_none_or(Object::is_empty) {
            return Ok(());
        }
        if self.is_excluded(by, &rule.four_eyes.get().unwrap_or_default(), rule.address.as_str()) {
            return Err(format!("the run breaks a four-eyes rule: {by} is excluded from {step}, and decides it"));
        }
        self.coverage.count(Rule::FourEyes);
        self.four_eyes_step = Some(step.to_owned());
        Ok(())
    }

    fn check_call(&mut self, step: &str, call: &CallEvent) -> Result<(), String> {
        let (tool, recorded) = (&call.tool, call.rule());
        let rule = &recorded.bound;
        let calls = self.calls.entry(step.to_owned()).or_default();
        let is_repeatable = rule.repeatable.is_present() || rule.writes == Some(false);
        let is_repeat = call.action.is_some_and(|action| calls.forbid_repeat(action, is_repeatable));
        calls.begin(call, is_repeatable);
        let checked = self.actions.begin(step, call, is_repeat, &self.run, &mut self.coverage);
        checked.map_err(|how| format!("the run breaks a rule of its actions: {step} calls {tool} {how}"))?;
        let place = format!("{step} calls {tool}");
        let people: Vec<_> = recorded.overriders().collect();
        if !people.is_empty() {
            self.coverage.add_gap(Gap::Allowed, format!("{place}, allowed by {}", people.join(" and ")));
        }
        if call.action.is_some() {
            return Ok(());
        }
        if !call.rule.is_present() {
            self.coverage.add_gap(Gap::NoRule, place);
            return Ok(());
        }
        let count = calls.count(tool);
        let broken = |how: String| format!("the run breaks the limits of a tool: {place} {how}");
        let approvals: Vec<_> = rule.approval.texts().collect();
        if let Some(missing) = approvals.iter().find(|approval| self.run.approver(approval).is_none()) {
            return Err(broken(format!("without the approval {missing}")));
        }
        if !approvals.is_empty() {
            self.coverage.count(Rule::Approval);
        }
        let free = self.check_arguments(call, rule).map_err(broken)?;
        if !free.is_empty() {
            self.coverage.add_gap(Gap::FreeArguments, format!("{place} with {}", free.join(", ")));
        }
        if rule.calls.is_present() {
            if count as u64 > rule.calls.get().unwrap_or(0) {
                return Err(broken(format!("{count} times")));
            }
            self.coverage.count(Rule::CallCount);
        }
        Ok(())
    }

    /// Returns the names of the arguments that the rule does not bind. An error continues "STEP calls TOOL".
    fn check_arguments(&mut self, call: &CallEvent, rule: &ToolRuleView) -> Result<Vec<String>, String> {
        let (given, hashed, bound) = (call.arguments(), &call.hashed, rule.arguments.get().unwrap_or_default());
        for (name, path) in bound.iter() {
            if call.secrets.iter().any(|pointer| overlaps(&child("", name), pointer)) {
                continue;
            }
            let other = || format!("with another {name} than the run has");
            let expected = canonical(path.as_str().and_then(|path| self.run.value(path)).ok_or_else(other)?);
            let digest = || hex(&Sha256::digest(format!("{}{expected}", self.run_id)));
            let checked = match (given.get(name), hashed.get(name).and_then(Value::as_str)) {
                (Some(value), None) if canonical(value) == expected => Rule::BoundArgument,
                (None, Some(hash)) if hash == digest() => Rule::HashedArgument,
                _ => return Err(other()),
            };
            self.coverage.count(checked);
        }
        let names = given.iter().chain(hashed.iter()).map(|(name, _)| name);
        let free: BTreeSet<_> = names.filter(|name| bound.get(name).is_none()).collect();
        if !bound.is_empty() || rule.free.is_present() {
            let listed = rule.free.get().unwrap_or_default();
            if let Some(extra) = free.iter().find(|name| listed.iter().all(|allowed| allowed != **name)) {
                return Err(format!("with the argument {extra}, which its rule does not name"));
            }
            self.coverage.count(Rule::ArgumentNames);
        }
        Ok(free.into_iter().map(str::to_owned).collect())
    }

    fn check_gate(&mut self, step: &str, gate: &[Value]) -> Result<(), String> {
        for need in gate.iter().filter_map(Value::as_object) {
            let need = Need::from_json(need).ok_or("this release cannot read a gate; use a newer one")?;
            // The threshold of actions is in the rule of each call, and is checked there.
            if need.condition.0.iter().any(|part| split_need_path(&part.path).is_some()) {
                continue;
            }
            let applies = need.condition.0.iter().all(|part| {
                let source = split_path(&part.path).and_then(|(step, _)| step);
                let is_pending = source.is_some_and(|step| !self.run.is_done(step));
                is_pending || part.holds(self.run.value(&part.path)) != Some(false)
            });
            if applies && need.ids().all(|id| self.run.approver(id).is_none()) {
                return Err(format!("the run breaks a gate: it reaches {step} without the approval {}", need.approval));
            }
            self.coverage.count(Rule::Gate);
        }
        Ok(())
    }

    fn check_answer(&mut self, step: &str, by: &str, answered: &Answered) -> Result<(), String> {
        let broken = |how: &str| format!("the run breaks a rule of who may answer: {by} answers at {step} {how}");
        self.answers.add(step, by, &self.requester, answered).map_err(broken)?;
        let rules = answered.rules.get().unwrap_or_default();
        for (approval, rule) in rules.four_eyes.iter().filter(|_| changes_calls(answered)) {
            if self.is_excluded(by, rule, rules.address.as_str()) {
                return Err(broken(&format!("and is excluded from the approval {approval}")));
            }
        }
        self.coverage.count(Rule::Answer);
        Ok(())
    }

    /// The other cluster has applied the rules, and this record can lack its approvals.
    fn check_intent_recorded(&mut self, step: &str, call: &CallEvent) -> Result<(), String> {
        let place = format!("{step} calls {}", call.tool);
        self.calls.entry(step.to_owned()).or_default().begin(call, false);
        let checked = self.actions.add_foreign_intent(step, call, &self.run);
        checked.map_err(|how| format!("the run breaks a rule of its actions: {place} {how}"))?;
        self.coverage.add_gap(Gap::ForeignIntent, place);
        Ok(())
    }

    /// No rule holds for what a person does outside.
    fn check_executed_by_hand(
        &mut self,
        step: &str,
        by: &str,
        kind: &EventKind,
        call: &CallEvent,
    ) -> Result<(), String> {
        let calls = self.calls.entry(step.to_owned()).or_default();
        calls.begin(call, false);
        calls.update(kind, call);
        self.coverage.add_gap(Gap::ExecutedByHand, format!("{step} calls {}, made by {by}", call.tool));
        self.actions.add_executed_by_hand(call)
    }

    /// `address` is that of the person, if the rule needs it.
    fn is_excluded(&self, by: &str, rule: &FourEyesRule, address: Option<&str>) -> bool {
        let is_named = |path: &String| {
            let named = self
                .run
                .value(path)
                .into_iter()
                .flat_map(|value| value.as_array().unwrap_or(std::slice::from_ref(value)));
            named.filter_map(Value::as_str).any(|named| same_person(named, address.unwrap_or_default()))
        };
        (rule.requester.is_present() && self.requester == by)
            || rule.approvers_of.iter().any(|other| self.run.approver(other) == Some(by))
            || rule.workers_of.iter().any(|other| self.workers.contains(&(other.clone(), by.to_owned())))
            || rule.people_in.iter().any(is_named)
    }
}

impl RunData {
    pub(super) fn is_done(&self, step: &str) -> bool {
        self.records.contains_key(step)
    }

    pub(super) fn approver(&self, step: &str) -> Option<&str> {
        self.records
            .get(step)
            .filter(|record| record.has_decision(StepDecision::Approved))
            .map(|record| record.by.as_str())
    }

    pub(super) fn value(&self, path: &str) -> Option<&Value> {
        match split_path(path)? {
            (None, input) => self.inputs.get(input),
            (Some(step), field) => self.records.get(step)?.output.as_ref()?.get(field),
        }
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    /// Each event is an actor, a space and JSON. Mira requests 500 for Kim.
    fn check(events: &[&str]) -> Result<(), String> {
        coverage(events).map(drop)
    }

    fn coverage(events: &[&str]) -> Result<Coverage, String> {
        checker(events).map(|checker| checker.coverage)
    }

    fn checker(events: &[&str]) -> Result<RuleChecker, String> {
        let mut checker = RuleChecker { run_id: "r_1".to_owned(), ..RuleChecker::default() };
        let start = r#"mira {"what":"started","inputs":{"amount":500,"for":"kim@example.com"}}"#;
        [start].iter().chain(events).try_for_each(|line| {
            let (by, event) = line.split_once(' ').unwrap();
            checker.add(by, agentprocess::json::parse(event.as_bytes(), 9).unwrap().as_object().unwrap())
        })?;
        Ok(checker)
    }

    const APPROVED: &str = r#"fin {"what":"completed","step":"ok","record":{"decision":"approved","by":"fin"}}"#;

    #[test]
    fn a_record_that_breaks_its_gate_is_reported() {
        let gate = r#"x {"what":"rule_held","step":"pay","rule":{"gate":[{"needs":"ok","if":{"inputs.amount":{"above":100}}}]}}"#;
        assert_eq!(check(&[APPROVED, gate]), Ok(()));
        assert_eq!(check(&[&gate.replace("100", "500")]), Ok(()));
        for events in [&[gate][..], &[APPROVED, r#"x {"what":"rewound","steps":["ok"]}"#, gate]] {
            assert!(check(events).unwrap_err().contains("reaches pay without the approval ok"));
        }
    }

    #[test]
    fn a_record_that_breaks_the_limits_of_a_tool_is_reported() {
        let rule = r#""rule":{"approval":"ok","calls":1,"arguments":{"amount":"inputs.amount"}}"#;
        let pay = |number: u32, amount: u32| {
            format!(
                r#"x {{"what":"call_begun","step":"pay","call":{number},"tool":"a/b","arguments":{{"amount":{amount}}},{rule}}}"#
            )
        };
        let freed = r#"olga {"what":"call_freed","step":"pay","call":1}"#;
        assert_eq!(check(&[APPROVED, &pay(1, 500), freed, &pay(2, 500)]), Ok(()));
        assert!(check(&[&pay(1, 500)]).unwrap_err().ends_with("without the approval ok"));
        assert!(check(&[APPROVED, &pay(1, 501)]).unwrap_err().ends_with("another amount than the run has"));
        assert!(check(&[APPROVED, &pay(1, 500), &pay(2, 500)]).unwrap_err().ends_with("2 times"));

        let event = |what: &str, fields: &str| format!(r#"x {{"what":"call_{what}","step":"pay","call":1,{fields}}}"#);
        let ended = |outcome: &str| event("ended", &format!(r#""outcome":"{outcome}""#));
        let reconciled = |answer: &str| event("settled", &format!(r#""answer":"{answer}""#));
        for (between, allows_another) in [
            (vec![ended("not_made")], true),
            (vec![ended("failed")], false),
            (vec![reconciled("not_happened")], true),
            (vec![reconciled("happened")], false),
            (vec![reconciled("not_happened"), ended("done")], false),
            (vec![reconciled("not_happened"), reconciled("happened")], false),
            (vec![freed.to_owned(), ended("done")], true),
            (vec![ended("done"), event("repeated", r#""tool":"a/b""#), reconciled("again")], true),
            (vec![ended("done"), event("settled", r#""answer":"again","needsSecondPerson":true"#)], false),
        ] {
            let events = [vec![APPROVED.to_owned(), pay(1, 500)], between, vec![pay(2, 500)]].concat();
            let checked = check(&events.iter().map(String::as_str).collect::<Vec<_>>());
            assert_eq!(checked.is_ok(), allows_another, "{events:?}");
        }
        assert!(check(&[&reconciled("happened")]).unwrap_err().ends_with("the start of call 1 of pay"));
    }

    #[test]
    fn extra_and_hashed_arguments_are_checked_and_calls_without_a_rule_are_named() {
        let call = |fields: &str| format!(r#"x {{"what":"call_begun","step":"pay","call":1,"tool":"a/b",{fields}}}"#);
        let with_rule = |fields: &str| {
            let rule = r#""rule":{"arguments":{"amount":"inputs.amount"},"free":["note"]}"#;
            coverage(&[&call(&format!("{fields},{rule}"))])
        };
        let hash = |text: &str| format!(r#""hashed":{{"amount":"{}"}}"#, hex(&Sha256::digest(text)));
        let found = with_rule(&format!(r#""arguments":{{"note":"Hi"}},{}"#, hash("r_1500"))).unwrap();
        let rules = [Rule::HashedArgument, Rule::ArgumentNames, Rule::BoundArgument, Rule::Approval];
        assert_eq!(rules.map(|rule| found.checked(rule)), [1, 1, 0, 0]);
        assert!(found.gaps().eq([(Gap::FreeArguments, "pay calls a/b with note", 1)]));
        for (fields, expected) in [
            (hash("r_1501"), "another amount"),
            (format!(r#""arguments":{{"amount":501}},{}"#, hash("r_1500")), "another amount"),
            (r#""arguments":{"amount":500,"iban":"X"}"#.to_owned(), "the argument iban"),
            (r#""arguments":{"amount":500},"hashed":{"iban":"00"}"#.to_owned(), "the argument iban"),
        ] {
            assert!(with_rule(&fields).unwrap_err().contains(expected), "{fields}");
        }
        let found = coverage(&[APPROVED, &call(r#""arguments":{}"#)]).unwrap();
        assert!(found.gaps().eq([(Gap::NoRule, "pay calls a/b", 1), (Gap::NoFourEyes, "ok", 1)]));
        let held = r#"fin {"what":"rule_held","step":"ok","rule":{"fourEyes":{"requester":true}}}"#;
        let found = coverage(&[held, APPROVED]).unwrap();
        assert_eq!((found.checked(Rule::FourEyes), found.gaps().count()), (1, 0));
    }

    #[test]
    fn an_answer_by_the_wrong_person_is_reported() {
        let answer = |by: &str, question: &str, answer: &str, rules: &str, rest: &str| {
            format!(
                r#"{by} {{"what":"answered","step":"pay","question":["{question}"],"answer":"{answer}","rules":{{{rules}}}{rest}}}"#
            )
        };
        let (protected, four_eyes) = (r#""protected":true"#, r#""fourEyes":{"ok":{"requester":true}}"#);
        let first = answer("kim", "limit", "returned", protected, r#","needsSecondPerson":true"#);
        let second = |by| answer(by, "limit", "returned", protected, "");
        let confirmed = answer("lee", "restored_run", "confirmed", protected, "");
        for (events, fault) in [
            (vec![answer("mira", "changed_tool", "returned", protected, "")], Some("has requested this run")),
            (
                vec![answer("m2", "changed_tool", "returned", protected, r#","byRequester":true"#)],
                Some("has requested"),
            ),
            (vec![answer("mira", "restored_run", "confirmed", four_eyes, "")], Some("excluded from the approval ok")),
            (vec![answer("mira", "unknown_call", "happened", four_eyes, "")], None),
            (vec![answer("mira", "changed_tool", "failed", protected, "")], None),
            (vec![answer("kim", "changed_tool", "returned_with_others", "", "")], Some("without seeing")),
            (vec![answer("kim", "impossible_action", "returned_with_others", "", "")], None),
            (vec![answer("kim", "done_call", "again", r#""secondPerson":true"#, "")], Some("alone")),
            (vec![second("kim")], Some("alone")),
            (vec![first.clone(), second("kim")], Some("alone")),
            (vec![first.clone(), second("sam")], None),
            (vec![first.clone(), confirmed.clone(), second("sam")], None),
            (vec![first.clone(), confirmed.clone(), second("kim")], Some("alone")),
            (vec![confirmed, second("sam")], Some("alone")),
            (vec![first.clone(), answer("lee", "limit", "reassigned", protected, ""), second("sam")], None),
            (vec![first.clone(), answer("lee", "limit", "failed", protected, ""), second("sam")], Some("alone")),
            (vec![first.clone(), second("sam"), second("lee")], Some("alone")),
        ] {
            let found = check(&events.iter().map(String::as_str).collect::<Vec<_>>()).err();
            assert_eq!(found.is_some(), fault.is_some(), "{events:?}: {found:?}");
            assert!(found.unwrap_or_default().contains(fault.unwrap_or_default()), "{events:?}");
        }
    }

    /// The step `plan` proposes payments of 1 with these numbers, and completes.
    fn proposals(numbers: &[u64]) -> Vec<String> {
        let propose = |number| {
            format!(
                r#"x {{"what":"action_proposed","step":"plan","action":{number},"madeIn":"pay","tool":"a/b","arguments":{{"n":1}}}}"#
            )
        };
        let completed = r#"x {"what":"completed","step":"plan","record":{"by":"x"}}"#.to_owned();
        let fixed = format!(r#"x {{"what":"actions_fixed","step":"plan","actions":{numbers:?}}}"#);
        numbers.iter().map(propose).chain([completed, fixed]).collect()
    }

    /// The start of a payment that needs no approval up to this sum.
    fn payment(number: u64, threshold: u64) -> String {
        let rule = format!(r#"{{"approval":"ok","approval_if":{{"/n":{{"above":{threshold}}}}}}}"#);
        format!(
            r#"x {{"what":"call_begun","step":"pay","call":{number},"action":{number},"tool":"a/b","arguments":{{"n":1}},"rule":{rule}}}"#
        )
    }

    fn ended(number: u64, outcome: &str) -> String {
        format!(r#"x {{"what":"call_ended","step":"pay","call":{number},"outcome":"{outcome}"}}"#)
    }

    #[test]
    fn each_action_is_read_a_fixed_number_of_times() {
        for count in [10, 100] {
            let numbers: Vec<_> = (1..=count).collect();
            let mut events = proposals(&numbers);
            events.extend(numbers.iter().flat_map(|number| [payment(*number, count), ended(*number, "done")]));
            let checker = checker(&events.iter().map(String::as_str).collect::<Vec<_>>()).unwrap();
            assert_eq!(checker.coverage.checked(Rule::Threshold), count);
            assert_eq!(checker.actions.read_count.get(), 4 * numbers.len() - 1);
        }
    }

    #[test]
    fn a_later_call_is_judged_by_what_has_changed_since_the_previous_one() {
        let paid = [proposals(&[1, 2]), vec![payment(1, 2), ended(1, "done")]].concat();
        let rewound = r#"x {"what":"rewound","steps":["plan"]}"#.to_owned();
        // The first payment is outside the queue after the rework, and counts only if it may have happened.
        let reworked =
            [proposals(&[1]), vec![payment(1, 2), ended(1, "not_made")], proposals(&[2, 3]), vec![payment(2, 2)]];
        let reworked = [reworked.concat(), vec![ended(2, "done")]].concat();
        for (before, then, fault) in [
            (&paid, vec![payment(2, 2)], ""),
            (&paid, vec![payment(2, 1)], "has not shown and approved"),
            (&paid, vec![rewound, payment(2, 2)], "no fixed proposal for that step"),
            (&reworked, vec![payment(3, 2)], ""),
            (&reworked, vec![ended(1, "done"), payment(3, 2)], "has not shown and approved"),
            (&proposals(&[1, 2]), vec![payment(1, 2), payment(2, 2)], "before action 1 is done"),
        ] {
            let found = check(&before.iter().chain(&then).map(String::as_str).collect::<Vec<_>>()).err();
            assert_eq!(found.is_none(), fault.is_empty(), "{then:?}: {found:?}");
            assert!(found.unwrap_or_default().ends_with(fault), "{then:?}");
        }
    }

    #[test]
    fn an_empty_four_eyes_rule_is_no_rule() {
        let held = r#"fin {"what":"rule_held","step":"ok","rule":{"bindings":3,"protected":false,"fourEyes":{}}}"#;
        let found = coverage(&[held, APPROVED]).unwrap();
        assert_eq!(found.checked(Rule::FourEyes), 0);
        assert!(found.gaps().eq([(Gap::NoFourEyes, "ok", 1)]));
    }

    #[test]
    fn a_record_that_breaks_its_four_eyes_rule_is_reported() {
        for (rule, excluded) in [
            (r#""requester":true"#, "mira"),
            (r#""approvers_of":["ok"]"#, "fin"),
            (r#""workers_of":["ok"]"#, "fin"),
            (r#""people_in":["inputs.for"]"#, "Kim"),
        ] {
            for by in [excluded, "sam"] {
                let held = format!(
                    r#"{by} {{"what":"rule_held","step":"b","rule":{{"fourEyes":{{{rule}}},"address":"{by}@example.com"}}}}"#
                );
                assert_eq!(check(&[APPROVED, &held]).is_err(), by == excluded, "{rule} {by}");
            }
        }
    }
}
