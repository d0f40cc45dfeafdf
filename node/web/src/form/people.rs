//! Warns of addresses that the server has never seen: work for a mistyped one is in nobody's inbox.

use agentprocess::json::{Object, Value};
use agentprocess::{FieldType, truncate_for_issue};
use quorate_model::input::FieldSpec;

use super::{FormData, read, warned_name};
use crate::Web;
use crate::error::PageError;
use crate::visitor::Visitor;

/// An issue for each `person` field with an address under which nobody has signed in. Notes the warning in `posted`: a new
/// colleague has not signed in either, so the address counts when the form is sent again.
pub(crate) async fn warn_of_strangers(
    web: &Web,
    visitor: &Visitor,
    (prefix, declared): (&str, &Object),
    posted: &mut FormData,
) -> Result<Vec<String>, PageError> {
    let values = read(declared, posted, &visitor.clock);
    let named = declared.iter().filter_map(|(name, source)| {
        let field = FieldSpec::parse(source);
        let is_typed = field.kind == FieldType::Person && field.choices.is_empty();
        let address = values.get(name).filter(|value| is_typed && field.kind.matches(value)).and_then(Value::as_str)?;
        (posted.one(&warned_name(name)) != Some(address)).then_some((name, address))
    });
    let mut named: Vec<(&str, &str)> = named.collect();
    if named.is_empty() {
        return Ok(Vec::new());
    }
    let addresses = named.iter().map(|(_, address)| (*address).to_owned()).collect();
    let mut strangers = web.operations.strangers(&visitor.human()?, addresses).await?;
    strangers.retain(|address| !web.dev_people.iter().any(|person| person.name == *address));
    named.retain(|(_, address)| strangers.contains(*address));
    let warn = |(name, address): (&str, &str)| {
        posted.set(warned_name(name), address.to_owned());
        let (name, address) = (truncate_for_issue(name), truncate_for_issue(address));
        format!("{prefix}.{name}: nobody has signed in as {address}; correct it, or send the form again to use it")
    };
    Ok(named.into_iter().map(warn).collect())
}
