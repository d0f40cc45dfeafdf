//! The people and groups that a text control offers, as the safe HTML of a `<datalist>`. A form works without them, so a list is
//! empty if the server cannot read them.

use std::collections::BTreeMap;

use agentprocess::FieldType;
use agentprocess::json::Object;
use askama::Template;
use quorate_model::input::FieldSpec;
use quorate_service::operations::Colleague;

use crate::Web;
use crate::visitor::Visitor;

#[derive(Template)]
#[template(path = "datalist.html")]
struct Datalist {
    id: &'static str,
    /// Labels by value. Browsers search both.
    options: BTreeMap<String, String>,
}

fn datalist(id: &'static str, options: impl Iterator<Item = (String, Option<String>)>) -> String {
    let options = options.map(|(value, label)| (value, label.unwrap_or_default())).collect();
    Datalist { id, options }.render().unwrap_or_default()
}

async fn colleagues(web: &Web, visitor: &Visitor) -> Vec<Colleague> {
    let mut all = vec![Colleague { id: visitor.caller.id.clone(), address: visitor.caller.person.clone(), name: None }];
    let samples = web.dev_people.iter().map(|person| person.name.clone());
    all.extend(samples.map(|address| Colleague { id: address.clone(), address: Some(address), name: None }));
    if let Ok(human) = visitor.human() {
        all.extend(web.operations.colleagues(&human).await.unwrap_or_default());
    }
    all
}

/// `people`, for controls that take an address or an identity id.
pub(crate) async fn people_list(web: &Web, visitor: &Visitor) -> String {
    datalist("people", colleagues(web, visitor).await.into_iter().map(|it| (it.address.unwrap_or(it.id), it.name)))
}

/// `people`, for declared fields, which take only addresses. Nothing if no field asks for a person.
pub(crate) async fn address_list(web: &Web, visitor: &Visitor, declared: &Object) -> String {
    let asks = |field: FieldSpec| {
        let mut kinds = field.columns.iter().map(|column| column.kind).chain([field.kind, field.item().kind]);
        kinds.any(|kind| kind == FieldType::Person)
    };
    if !declared.iter().map(|(_, source)| FieldSpec::parse(source)).any(asks) {
        return String::new();
    }
    datalist("people", colleagues(web, visitor).await.into_iter().filter_map(|it| Some((it.address?, it.name))))
}

/// Returns the `<datalist>` of groups, with the id `groups`.
pub(crate) async fn group_list(web: &Web, visitor: &Visitor) -> String {
    let Ok(human) = visitor.human() else { return String::new() };
    let groups = web.operations.offered_groups(&human).await.unwrap_or_default();
    datalist("groups", groups.into_iter().map(|group| (group, None)))
}
