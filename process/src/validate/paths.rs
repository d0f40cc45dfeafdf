//! Parses and resolves paths into run data (ROLE-PATH).

use std::collections::BTreeMap;

use super::expect::report_expected;
use super::keys::KindKey;
use super::raw_step::RawStep;
use crate::issues::Issues;
use crate::json::Value;
use crate::model::{DataPath, FieldType, Fields, StepIndex};

/// A path with correct syntax. The step and the field may not exist.
#[derive(Clone, Copy)]
pub(super) enum RawPath<'a> {
    Input(&'a str),
    Output { step: &'a str, field: &'a str },
}

/// Parses `inputs.<field>` or `steps.<id>.output.<field>`. The field name may contain dots.
pub(super) fn parse_path<'a>(
    value: &'a Value,
    field_type: &str,
    path: &str,
    issues: &mut Issues,
) -> Option<RawPath<'a>> {
    let Some(text) = value.as_str() else { return report_expected("a path into run data", value, path, issues) };
    let input = text.strip_prefix("inputs.").filter(|field| !field.is_empty()).map(RawPath::Input);
    let output = || {
        let (step, rest) = text.strip_prefix("steps.")?.split_once('.')?;
        let field = rest.strip_prefix("output.").filter(|field| !field.is_empty())?;
        Some(RawPath::Output { step, field })
    };
    let raw_path = input.or_else(output);
    if raw_path.is_none() {
        let repair =
            if field_type == "person" && text.contains('@') { "; for a fixed person, write a role" } else { "" };
        issues.add(path, path_rule(field_type) + repair);
    }
    raw_path
}

fn path_rule(field_type: &str) -> String {
    format!("must name a declared {field_type} field, as inputs.<field> or steps.<id>.output.<field>")
}

/// Finds the declared fields that paths refer to.
pub(super) struct PathResolver<'a> {
    pub inputs: &'a Fields,
    pub raw_steps: &'a [RawStep<'a>],
    pub step_indexes: &'a BTreeMap<&'a str, StepIndex>,
}

impl PathResolver<'_> {
    /// Resolves a path to a declared field, which must have exactly the type `field_type`.
    pub(super) fn resolve(
        &self,
        raw_path: RawPath<'_>,
        field_type: FieldType,
        path: &str,
        issues: &mut Issues,
    ) -> Option<DataPath> {
        let (fields, name, data_path) = match raw_path {
            RawPath::Input(field) => (Some(self.inputs), field, DataPath::Input(field.to_owned())),
            RawPath::Output { step, field } => {
                let index = self.step_indexes.get(step).copied();
                let step = index.map(|index| &self.raw_steps[index]);
                let fields = step.filter(|step| step.kind.is_some_and(KindKey::is_work)).map(|step| &step.output);
                (fields, field, DataPath::Output { step: index.unwrap_or(0), field: field.to_owned() })
            }
        };
        let declared = fields.and_then(|fields| fields.declared.iter().find(|declared| declared.name == name));
        if declared.is_some_and(|declared| declared.schema.kind == field_type) {
            return Some(data_path);
        }
        // If the declaration of the field is invalid, it already has an issue. Do not add one for the path.
        let in_source = fields.and_then(|fields| fields.source.as_ref()).is_some_and(|w| w.get(name).is_some());
        if declared.is_some() || !in_source {
            issues.add(path, path_rule(field_type.as_str()));
        }
        None
    }
}
