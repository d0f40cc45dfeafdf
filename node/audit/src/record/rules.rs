//! Checks that a record keeps the gates, four-eyes rules, limits of tools and actions that it states. It uses only the record,
//! and no rule of the state machine.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::json::{Object, Value, canonical};
use agentprocess::{hex, same_person};
use quorate_proto::condition::split_need_path;
use quorate_proto::condition::split_path;
use quorate_proto::controls::Need;
use quorate_statemachine::shard::actions::secrets::{child, overlaps};
use sha2::{Digest, Sha256};

use super::actions::Actions;
use super::answers::{Answers, changes_calls};
use super::calls::StepCalls;
use super::coverage::{Coverage, Gap, Rule};
use super::verify::{list, string};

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
    /// By step id.
    calls: BTreeMap<String, StepCalls>,
    actions: Actions,
    answers: Answers,
}

#[derive(Default)]
pub(super) struct RunData {
    inputs: Object,
    /// The current record of each step.
    records: BTreeMap<String, Object>,
}

impl RuleChecker {
    /// `by` has made the change that has this event.
    pub(super) fn add(&mut self, by: &str, event: &Object) -> Result<(), String> {
        let step = string(event, "step");
        self.actions.add(event)?;
        for pointer in texts(event, "secrets") {
            self.coverage.add_gap(Gap::Secret, format!("{pointer} of {}", string(event, "tool")));
        }
        match string(event, "what") {
            "actions_amended" => self.coverage.count(Rule::Amendment),
            "started" => {
                by.clone_into(&mut self.requester);
                self.run.inputs = object(event, "inputs");
            }
            "reached" | "blocked" | "work_item_opened" => drop(self.run.records.remove(step)),
            "rewound" => self.run.records.retain(|step, _| !texts(event, "steps").any(|rewound| rewound == step)),
            "completed" => {
                let record = object(event, "record");
                let has_four_eyes = self.four_eyes_step.take_if(|held| held == step).is_some();
                if string(&record, "decision") == "approved" && !has_four_eyes {
                    self.coverage.add_gap(Gap::NoFourEyes, step.to_owned());
                }
                self.workers.insert((step.to_owned(), string(&record, "by").to_owned()));
                self.run.records.insert(step.to_owned(), record);
            }
            "rule_held" => {
                let rule = object(event, "rule");
                self.check_gate(step, &rule)?;
                // A decision without such a rule has an empty one.
                if !object(&rule, "fourEyes").is_empty() {
                    if self.is_excluded(by, &object(&rule, "fourEyes"), string(&rule, "address")) {
                        return Err(format!(
                            "the run breaks a four-eyes rule: {by} is excluded from {step}, and decides it"
                        ));
                    }
                    self.coverage.count(Rule::FourEyes);
                    self.four_eyes_step = Some(step.to_owned());
                }
            }
            "escalated" => {
                let first = string(event, "firstPerson");
                if self.run.records.keys().any(|approval| self.run.approver(approval) == Some(first)) {
                    self.answers.add_approver(step, first);
                }
            }
            "call_begun" if event.get("announcedAt").is_some() => return self.check_announced(step, event),
            "call_begun" => return self.check_call(step, event),
            "call_made_by_hand" => return self.check_made_by_hand(step, by, event),
            "answered" => return self.check_answer(step, by, event),
            "call_ended" | "call_freed" | "call_settled" | "call_repeated" => {
                self.answers.add_settlement(by, event);
                let number = number(event, "call");
                let has_begun = self.calls.get_mut(step).is_some_and(|calls| calls.update(number, event));
                return if has_begun {
                    Ok(())
                } else {
                    Err(format!("the record lacks the start of call {number} of {step}"))
                };
            }
            _ => {}
        }
        Ok(())
    }

    fn check_call(&mut self, step: &str, event: &Object) -> Result<(), String> {
        let (tool, rule) = (string(event, "tool"), object(event, "rule"));
        let calls = self.calls.entry(step.to_owned()).or_default();
        let is_repeatable = rule.get("repeatable").is_some() || rule.get("writes") == Some(&false.into());
        let action = event.get("action").and_then(Value::as_u64);
        let is_repeat = action.is_some_and(|action| calls.forbid_repeat(action, is_repeatable));
        calls.begin(number(event, "call"), event, is_repeatable);
        let checked = self.actions.begin(event, is_repeat, &self.run, &mut self.coverage);
        checked.map_err(|how| format!("the run breaks a rule of its actions: {step} calls {tool} {how}"))?;
        let place = format!("{step} calls {tool}");
        let people: Vec<_> =
            texts(&rule, "alsoAllowedBy").chain(rule.get("allowedBy").and_then(Value::as_str)).collect();
        if !people.is_empty() {
            self.coverage.add_gap(Gap::Allowed, format!("{place}, allowed by {}", people.join(" and ")));
        }
        if action.is_some() {
            return Ok(());
        }
        if event.get("rule").is_none() {
            self.coverage.add_gap(Gap::NoRule, place);
            return Ok(());
        }
        let count = calls.count(tool);
        let broken = |how: String| format!("the run breaks the limits of a tool: {place} {how}");
        let approvals: Vec<_> = texts(&rule, "approval").chain(rule.get("approval").and_then(Value::as_str)).collect();
        if let Some(missing) = approvals.iter().find(|approval| self.run.approver(approval).is_none()) {
            return Err(broken(format!("without the approval {missing}")));
        }
        if !approvals.is_empty() {
            self.coverage.count(Rule::Approval);
        }
        let free = self.check_arguments(event, &rule).map_err(broken)?;
        if !free.is_empty() {
            self.coverage.add_gap(Gap::FreeArguments, format!("{place} with {}", free.join(", ")));
        }
        if rule.get("calls").is_some() {
            if count as u64 > number(&rule, "calls") {
                return Err(broken(format!("{count} times")));
            }
            self.coverage.count(Rule::CallCount);
        }
        Ok(())
    }

    /// Returns the names of the arguments that the rule does not bind. An error continues "STEP calls TOOL".
    fn check_arguments(&mut self, event: &Object, rule: &Object) -> Result<Vec<String>, String> {
        let (given, hashed, bound) = (object(event, "arguments"), object(event, "hashed"), object(rule, "arguments"));
        for (name, path) in bound.iter() {
            if texts(event, "secrets").any(|pointer| overlaps(&child("", name), pointer)) {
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
        if !bound.is_empty() || rule.get("free").is_some() {
            if let Some(extra) = free.iter().find(|name| texts(rule, "free").all(|allowed| allowed != **name)) {
                return Err(format!("with the argument {extra}, which its rule does not name"));
            }
            self.coverage.count(Rule::ArgumentNames);
        }
        Ok(free.into_iter().map(str::to_owned).collect())
    }

    fn check_gate(&mut self, step: &str, rule: &Object) -> Result<(), String> {
        for need in list(rule, "gate") {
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

    fn check_answer(&mut self, step: &str, by: &str, event: &Object) -> Result<(), String> {
        let broken = |how: &str| format!("the run breaks a rule of who may answer: {by} answers at {step} {how}");
        self.answers.add(by, &self.requester, event).map_err(broken)?;
        let rules = object(event, "rules");
        for (approval, rule) in object(&rules, "fourEyes").iter().filter(|_| changes_calls(event)) {
            if rule.as_object().is_some_and(|rule| self.is_excluded(by, rule, string(&rules, "address"))) {
                return Err(broken(&format!("and is excluded from the approval {approval}")));
            }
        }
        self.coverage.count(Rule::Answer);
        Ok(())
    }

    /// The other cluster has applied the rules, and this record can lack its approvals.
    fn check_announced(&mut self, step: &str, event: &Object) -> Result<(), String> {
        let place = format!("{step} calls {}", string(event, "tool"));
        self.calls.entry(step.to_owned()).or_default().begin(number(event, "call"), event, false);
        let checked = self.actions.add_announced(event, &self.run);
        checked.map_err(|how| format!("the run breaks a rule of its actions: {place} {how}"))?;
        self.coverage.add_gap(Gap::Announced, place);
        Ok(())
    }

    /// No rule holds for what a person does outside.
    fn check_made_by_hand(&mut self, step: &str, by: &str, event: &Object) -> Result<(), String> {
        let calls = self.calls.entry(step.to_owned()).or_default();
        calls.begin(number(event, "call"), event, false);
        calls.update(number(event, "call"), event);
        self.coverage.add_gap(Gap::MadeByHand, format!("{step} calls {}, made by {by}", string(event, "tool")));
        self.actions.add_made_by_hand(event)
    }

    /// `address` is that of the person, if the rule needs it.
    fn is_excluded(&self, by: &str, rule: &Object, address: &str) -> bool {
        let is_named = |path: &str| {
            let named = self
                .run
                .value(path)
                .into_iter()
                .flat_map(|value| value.as_array().unwrap_or(std::slice::from_ref(value)));
            named.filter_map(Value::as_str).any(|named| same_person(named, address))
        };
        (rule.get("requester").is_some() && self.requester == by)
            || texts(rule, "approvers_of").any(|other| self.run.approver(other) == Some(by))
            || texts(rule, "workers_of").any(|other| self.workers.contains(&(other.to_owned(), by.to_owned())))
            || texts(rule, "people_in").any(is_named)
    }
}

impl RunData {
    pub(super) fn is_done(&self, step: &str) -> bool {
        self.records.contains_key(step)
    }

    pub(super) fn approver(&self, step: &str) -> Option<&str> {
        self.records
            .get(step)
            .filter(|record| string(record, "decision") == "approved")
            .map(|record| string(record, "by"))
    }

    pub(super) fn value(&self, path: &str) -> Option<&Value> {
        match split_path(path)? {
            (None, input) => self.inputs.get(input),
            (Some(step), field) => self.records.get(step)?.get("output")?.as_object()?.get(field),
        }
    }
}

pub(super) fn number(fields: &Object, name: &str) -> u64 {
    fields.get(name).and_then(Value::as_u64).unwrap_or(0)
}

pub(super) fn numbers<'a>(fields: &'a Object, name: &str) -> impl Iterator<Item = u64> + use<'a> {
    fields.get(name).and_then(Value::as_array).unwrap_or_default().iter().filter_map(Value::as_u64)
}

pub(super) fn object(fields: &Object, name: &str) -> Object {
    fields.get(name).and_then(Value::as_object).cloned().unwrap_or_default()
}

pub(super) fn is_set(fields: &Object, name: &str) -> bool {
    fields.get(name) == Some(&Value::Bool(true))
}

pub(super) fn texts<'a>(fields: &'a Object, name: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    fields.get(name).and_then(Value::as_array).unwrap_or_default().iter().filter_map(Value::as_str)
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
        let mut checker = RuleChecker { run_id: "r_1".to_owned(), ..RuleChecker::default() };
        let start = r#"mira {"what":"started","inputs":{"amount":500,"for":"kim@example.com"}}"#;
        [start].iter().chain(events).try_for_each(|line| {
            let (by, event) = line.split_once(' ').unwrap();
            checker.add(by, agentprocess::json::parse(event.as_bytes(), 9).unwrap().as_object().unwrap())
        })?;
        Ok(checker.coverage)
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
        let settled = |answer: &str| event("settled", &format!(r#""answer":"{answer}""#));
        for (between, allows_another) in [
            (vec![ended("not_made")], true),
            (vec![ended("failed")], false),
            (vec![settled("not_happened")], true),
            (vec![settled("happened")], false),
            (vec![settled("not_happened"), ended("done")], false),
            (vec![settled("not_happened"), settled("happened")], false),
            (vec![freed.to_owned(), ended("done")], true),
            (vec![ended("done"), event("repeated", r#""tool":"a/b""#), settled("again")], true),
            (vec![ended("done"), event("settled", r#""answer":"again","needsSecondPerson":true"#)], false),
        ] {
            let events = [vec![APPROVED.to_owned(), pay(1, 500)], between, vec![pay(2, 500)]].concat();
            let checked = check(&events.iter().map(String::as_str).collect::<Vec<_>>());
            assert_eq!(checked.is_ok(), allows_another, "{events:?}");
        }
        assert!(check(&[&settled("happened")]).unwrap_err().ends_with("the start of call 1 of pay"));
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
