//! What approvers read, and what they may change: `show`, `headline` and `correctable`.

use std::collections::BTreeMap;

use agentprocess::json::Value;
use quorate_proto::actions::{ActionRule, Show};
use quorate_proto::condition::Relation;
use quorate_proto::showing::{NameSource, Part, ValueKind, parts};

use super::amount::check_currency;
use super::checks::{Scope, check_pointer};
use crate::bindings::reader::{Node, Reader};
use crate::bindings::titles::TITLE_CHARS_MAX;
use crate::bindings::tools::{ENTRIES_MAX, is_tool};
use crate::bindings::versions::all_steps;
use crate::sentence::list;
use crate::view::shown::AnyFormat;

const HEADLINE_CHARS_MAX: usize = 200;
const HEADLINE_ARGUMENTS_MAX: usize = 5;
const HEADLINE: &str = "\"Refund {/amount} to {/account}\"";
const NAME_SOURCE: &str = "SERVER/TOOL for the answers of a tool, inputs, or steps.ID";

impl Reader<'_> {
    pub(super) fn show(&mut self, node: &Node<'_>, scope: &Scope<'_>) -> BTreeMap<String, Show> {
        let mut all = BTreeMap::new();
        for (pointer, entry) in self.entries(node, ENTRIES_MAX) {
            self.pointer_to_argument(&entry, pointer);
            self.has_only(&entry, &["title", "currency", "minor_units", "kind", "name"]);
            let is_amount = scope.amount.is_some_and(|amount| amount.at == pointer);
            if is_amount && (entry.has("currency") || entry.has("minor_units")) {
                self.issue(
                    &entry,
                    "amount already has the currency and the unit; keep only a title, such as { title: Refund }",
                );
                continue;
            }
            let place = entry.get("currency");
            let currency = self.text(&place);
            self.accept(&place, currency.as_ref().map_or(Ok(()), |currency| check_currency(currency, pointer)));
            let minor_units = self.flag(&entry.get("minor_units")).unwrap_or_default();
            if minor_units {
                self.required(&entry, "currency", "a currency, which says how many minor units make one unit");
            }
            let title = self.label(&entry.get("title"), TITLE_CHARS_MAX);
            let kind = self.value_kind(&entry.get("kind"));
            let name = self.name_source(&entry.get("name"), scope);
            if (is_amount || currency.is_some()) && (kind.is_some() || name.is_some()) {
                self.issue(&entry, "an amount is always shown as money; remove kind and name");
            }
            all.insert(pointer.to_owned(), Show { title, currency, minor_units, kind, name });
        }
        self.warn_of_half_diffs(node, &all);
        all
    }

    fn value_kind(&mut self, node: &Node<'_>) -> Option<ValueKind> {
        let word = self.text(node)?;
        let kind = ValueKind::parse(&word);
        if kind.is_none() {
            let known: Vec<_> = ValueKind::ALL.iter().map(ValueKind::as_str).collect();
            self.unknown(node, "there is no kind", &word, &known);
        }
        kind
    }

    fn name_source(&mut self, node: &Node<'_>, scope: &Scope<'_>) -> Option<NameSource> {
        self.typed(
            node,
            "a mapping, such as { from: directory/list_users, id: id, text: name }; a label goes in title",
            Value::as_object,
        )?;
        self.has_only(node, &["from", "id", "text"]);
        let id = self.field_name(node, "id", "the field that has the argument's value, such as id");
        let text = self.field_name(node, "text", "the field that has the name, such as name");
        let place = self.required(node, "from", NAME_SOURCE);
        let from = self.text(&place)?;
        if let Some(source) = from.strip_prefix("steps.") {
            let steps = all_steps(self.context.process);
            if !steps.contains(&source) {
                self.unknown(&place, "the process has no step", source, &steps);
            } else if let Some(step) = scope.proposers.iter().find(|step| !scope.graph.is_before(source, step)) {
                // The agent that proposes a call must not choose the name beside its id.
                self.issue(
                    &place,
                    format!("{source} does not come before {step}; use a tool, inputs, or an earlier step"),
                );
            }
        } else if from != "inputs" && !is_tool(&from) {
            self.issue(&place, format!("must be {NAME_SOURCE}"));
        }
        Some(NameSource { from, id: id?, text: text? })
    }

    fn field_name(&mut self, parent: &Node<'_>, key: &str, what: &str) -> Option<String> {
        let node = self.required(parent, key, what);
        let name = self.name(&node)?;
        if name.starts_with('/') {
            self.issue(&node, "must be the name of a field, and no pointer; remove the /");
        }
        Some(name)
    }

    fn warn_of_half_diffs(&mut self, node: &Node<'_>, all: &BTreeMap<String, Show>) {
        for (kind, other) in [(ValueKind::OldText, ValueKind::NewText), (ValueKind::NewText, ValueKind::OldText)] {
            for pointer in of_kind(all, kind) {
                if of_kind(all, other).filter(|sibling| parent(sibling) == parent(pointer)).count() != 1 {
                    let message = format!("a diff needs one argument with kind: {} in the same object", other.as_str());
                    self.warn(&node.get(pointer), message);
                }
            }
        }
    }

    pub(super) fn headline(&mut self, node: &Node<'_>) -> Option<String> {
        self.typed(node, &format!("a text in quotes, such as {HEADLINE}"), Value::as_str)?;
        let template = self.label(node, HEADLINE_CHARS_MAX)?;
        self.accept(node, check_headline(&template))?;
        Some(template)
    }

    /// Finds the parts of a rule that would reveal a secret, and corrections that can never pass.
    pub(super) fn check_showing(&mut self, node: &Node<'_>, rule: &ActionRule) {
        let is_secret =
            |pointer: &&str| of_kind(&rule.show, ValueKind::Secret).any(|secret| is_within(pointer, secret));
        if let Some(pointer) = rule.headline.iter().flat_map(|template| arguments_in(template)).find(is_secret) {
            self.issue(
                &node.get("headline"),
                format!("{pointer} is a secret, and a headline goes into lists and mail; remove it"),
            );
        }
        if let Some(pointer) = rule.correctable.iter().map(String::as_str).find(is_secret) {
            self.issue(
                &node.get("correctable"),
                format!("{pointer} is a secret, which approvers do not see; remove it"),
            );
        }
        let named = rule.show.iter().filter(|(_, show)| show.name.is_some()).map(|(pointer, _)| pointer.as_str());
        for pointer in named.filter(is_secret) {
            self.issue(&node.get("show").get(pointer), "a name would reveal this secret; remove one of the two");
        }
        let money = rule.amount.iter().flat_map(|amount| [amount.at.as_str(), amount.currency.as_str()]);
        for pointer in money.filter(is_secret) {
            self.issue(
                &node.get("show").get(pointer),
                "approvers must see the amount and its currency; keep them out of secrets",
            );
        }
        let fixed = rule.require.0.iter().filter(|check| check.relation == Relation::Equals);
        for check in fixed.filter(|check| rule.correctable.contains(&check.pointer)) {
            let message = format!("require allows only one value of {}, so each correction is refused", check.pointer);
            self.warn(&node.get("correctable"), message);
        }
    }
}

fn of_kind(all: &BTreeMap<String, Show>, kind: ValueKind) -> impl Iterator<Item = &str> {
    all.iter().filter(move |(_, show)| show.kind == Some(kind)).map(|(pointer, _)| pointer.as_str())
}

fn parent(pointer: &str) -> Option<&str> {
    pointer.rsplit_once('/').map(|(parent, _)| parent)
}

/// Whether a pointer can name the value at `outer`, or a part of it.
fn is_within(pointer: &str, outer: &str) -> bool {
    let mut names = pointer.split('/');
    outer.split('/').all(|outer| names.next().is_some_and(|name| name == outer || name == "*" || outer == "*"))
}

fn arguments_in(template: &str) -> impl Iterator<Item = &str> {
    parts(template).into_iter().flatten().filter_map(|part| match part {
        Part::Pointer(pointer) => Some(pointer),
        Part::Text(_) => None,
    })
}

fn check_headline(template: &str) -> Result<(), String> {
    let parts = parts(template)
        .ok_or_else(|| format!("each pair of braces must hold a pointer to an argument, as in {HEADLINE}"))?;
    // Otherwise the agent would write the whole sentence.
    if !parts.iter().any(|part| matches!(part, Part::Text(text) if text.contains(char::is_alphabetic))) {
        return Err(format!("needs words that say what the call does, as in {HEADLINE}"));
    }
    if arguments_in(template).count() > HEADLINE_ARGUMENTS_MAX {
        return Err(format!("can name at most {HEADLINE_ARGUMENTS_MAX} arguments; the page shows the others anyway"));
    }
    for pointer in arguments_in(template) {
        if pointer.contains('*') {
            return Err(format!("{pointer} stands for several values; name one argument"));
        }
        if pointer.trim_end() != pointer {
            return Err(format!("remove the space after {}", pointer.trim_end()));
        }
        check_pointer(pointer).map_err(|message| format!("{pointer} {message}"))?;
    }
    Ok(())
}

/// What the sentences about a rule call an argument.
pub(super) fn argument_name<'a>(rule: &'a ActionRule, pointer: &'a str) -> &'a str {
    rule.show.get(pointer).and_then(|show| show.title.as_deref()).unwrap_or_else(|| pointer.trim_start_matches('/'))
}

pub(super) fn sentences(rule: &ActionRule, format: AnyFormat<'_>) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some(parts) = rule.headline.as_deref().and_then(parts) {
        let texts = parts.into_iter().map(|part| match part {
            Part::Text(text) => text.to_owned(),
            Part::Pointer(pointer) => format!("[{}]", argument_name(rule, pointer)),
        });
        lines.push(format!("Approvers read “{}”.", texts.collect::<String>()));
    }
    let correctable: Vec<_> = rule.correctable.iter().map(|pointer| argument_name(rule, pointer).to_owned()).collect();
    if !correctable.is_empty() {
        lines.push(format!("An approver can correct {} to any value that this rule allows.", list(&correctable)));
    }
    for (pointer, show) in &rule.show {
        let argument = argument_name(rule, pointer);
        lines.extend(show.kind.map(|kind| kind_sentence(argument, kind)));
        if let Some(NameSource { from, .. }) = &show.name {
            let source = match from.strip_prefix("steps.") {
                Some(step) => format!("the result of {}", format.titles().step(step)),
                None if from == "inputs" => "the run's inputs".to_owned(),
                None => format!("the answer of {from}"),
            };
            lines.push(format!("Approvers see {argument} with its name from {source}."));
        }
    }
    lines
}

fn kind_sentence(argument: &str, kind: ValueKind) -> String {
    let view = match kind {
        ValueKind::Secret => return format!("Approvers do not see {argument}, which is a secret."),
        ValueKind::Text => "plain text",
        ValueKind::Code => "code",
        ValueKind::Patch => "a patch",
        ValueKind::OldText => "the old text of a diff",
        ValueKind::NewText => "the new text of a diff",
        ValueKind::Html => "a mail, with its links",
        ValueKind::List => "a list",
        ValueKind::Time => "a time",
        ValueKind::TimeMs => "a time, read from milliseconds",
    };
    format!("Approvers see {argument} as {view}.")
}
