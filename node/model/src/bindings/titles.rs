//! The sections `titles` and `units`.

use std::collections::BTreeMap;

use agentprocess::Process;
use agentprocess::json::Value;
use quorate_proto::controls::Controls;
use quorate_proto::titles::Titles;

use super::order::Weakenings;
use super::reader::{Node, Reader};
use super::versions::all_steps;
use super::write::{filled, labels, object};
use crate::input::FieldSpec;
use crate::view::shown::one_line;

const ENTRIES_MAX: usize = 300;
pub(super) const TITLE_CHARS_MAX: usize = 80;
const UNIT_CHARS_MAX: usize = 16;

/// Returns the names of inputs, outputs and the columns of lists.
fn field_names(process: &Process) -> Vec<String> {
    let outputs = process.steps.iter().filter_map(|step| Some(&step.work()?.output));
    let declared = outputs
        .chain([&process.inputs])
        .filter_map(|fields| fields.source.as_ref())
        .flat_map(agentprocess::json::Object::iter);
    let names = |(name, source): (&str, _)| {
        FieldSpec::parse(source).columns.into_iter().map(|column| column.name).chain([name.to_owned()])
    };
    declared.flat_map(names).collect()
}

impl Reader<'_> {
    pub(super) fn titles(&mut self, root: &Node<'_>) -> Titles {
        let (node, process) = (root.get("titles"), self.context.process);
        self.has_only(&node, &["process", "steps", "roles", "fields"]);
        let fields = field_names(process);
        let fields: Vec<_> = fields.iter().map(String::as_str).collect();
        Titles {
            process: self.label(&node.get("process"), TITLE_CHARS_MAX),
            steps: self.labels(&node.get("steps"), ("step", &all_steps(process)), TITLE_CHARS_MAX),
            roles: self.labels(&node.get("roles"), ("role", &process.roles()), TITLE_CHARS_MAX),
            fields: self.labels(&node.get("fields"), ("field", &fields), TITLE_CHARS_MAX),
            units: self.labels(&root.get("units"), ("field", &fields), UNIT_CHARS_MAX),
        }
    }

    /// An unknown name is only a warning: open runs of an older version may have it, and it must not hold up a new version.
    fn labels(
        &mut self,
        node: &Node<'_>,
        (kind, known): (&str, &[&str]),
        chars_max: usize,
    ) -> BTreeMap<String, String> {
        let mut labels = BTreeMap::new();
        for (name, entry) in self.entries(node, ENTRIES_MAX) {
            if !known.contains(&name) {
                self.warn(&entry, format!("the latest version has no such {kind}; is the name correct?"));
            }
            labels.extend(self.label(&entry, chars_max).map(|label| (name.to_owned(), label)));
        }
        labels
    }

    pub(super) fn label(&mut self, node: &Node<'_>, chars_max: usize) -> Option<String> {
        let label = one_line(&self.text(node)?, usize::MAX);
        let fits = (1..=chars_max).contains(&label.chars().count());
        self.accept(node, if fits { Ok(label) } else { Err(format!("must have 1 to {chars_max} characters")) })
    }
}

pub(super) fn write(Titles { process, steps, roles, fields, units: _ }: &Titles) -> Value {
    let parts = vec![
        ("process", process.as_deref().into()),
        ("steps", labels(steps)),
        ("roles", labels(roles)),
        ("fields", labels(fields)),
    ];
    filled(object(parts))
}

/// Reports changed titles of a protected process: another currency, or two swapped titles, would mislead approvers.
pub(super) fn compare(own: &Titles, limit: &Controls, weaker: &mut Weakenings) {
    weaker.report(limit.protected && *own != limit.titles, "titles: approvers read other titles or units");
}
