//! Agent keys. Operators create and revoke them, and auditors see the list.

use std::sync::Arc;

use agentprocess::time::Timestamp;
use askama::Template;
use axum::Router;
use axum::extract::{Form, Path, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use quorate_model::admin::{CreateKeyRequest, CreatedKey, KeyRights, ListedKey};
use serde::Deserialize;
use serde_json::json;

use crate::Web;
use crate::error::PageError;
use crate::frame::{Frame, Section, html};
use crate::time::Moment;
use crate::visitor::{Visitor, new_request};

/// The fields of the request, as the form names them.
const LABELS: [(&str, &str); 6] = [
    ("name", "Name"),
    ("ttl", "Valid for"),
    ("rights.processes", "Works only on"),
    ("rights.actsFor", "Assistant of"),
    ("rights.publishes", "Publishes"),
    ("rights", "Rights"),
];

pub(super) fn routes() -> Router<Arc<Web>> {
    Router::new().route("/keys", get(show).post(create)).route("/keys/{key}/revoke", post(revoke))
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct KeyForm {
    request: String,
    name: String,
    ttl: String,
    processes: String,
    starts: String,
    acts_for: String,
    publishes: String,
    cluster_status: bool,
    backup: bool,
}

impl KeyForm {
    fn read(&self) -> CreateKeyRequest {
        let filled = |text: &str| Some(text.trim().to_owned()).filter(|text| !text.is_empty());
        let list = |text: &str| text.split([',', ' ']).filter_map(filled).collect();
        let rights = KeyRights {
            processes: list(&self.processes),
            starts: list(&self.starts),
            acts_for: filled(&self.acts_for),
            publishes: list(&self.publishes),
            cluster_status: self.cluster_status,
            backup: self.backup,
        };
        CreateKeyRequest { name: self.name.trim().to_owned(), ttl: filled(&self.ttl), rights }
    }
}

#[derive(Template)]
#[template(path = "agent_keys.html")]
struct KeysPage {
    frame: Frame,
    rows: Vec<Row>,
    created: Option<CreatedKey>,
    form: KeyForm,
    issues: Vec<String>,
    manages_server: bool,
    request: String,
}

struct Row {
    expires: Moment,
    used: Option<Moment>,
    item: ListedKey,
}

impl KeysPage {
    fn new(web: &Web, visitor: &Visitor, items: Vec<ListedKey>) -> Self {
        let moment = |text: &str| visitor.clock.exact(Timestamp::parse(text).unwrap_or_default());
        let row = |item: ListedKey| Row {
            expires: moment(&item.key.expires_at),
            used: item.last_used_at.as_deref().map(moment),
            item,
        };
        Self {
            frame: visitor.frame("Agent keys", Section::Processes),
            rows: items.into_iter().map(row).collect(),
            created: None,
            form: KeyForm { ttl: "90d".to_owned(), ..KeyForm::default() },
            issues: Vec::new(),
            manages_server: web.operations.server_operator(&visitor.caller).is_ok(),
            request: new_request(),
        }
    }

    async fn read(web: &Web, visitor: &Visitor) -> Result<Self, PageError> {
        Ok(Self::new(web, visitor, web.operations.list_agent_keys(&visitor.auditor()?).await?.items))
    }
}

async fn show(State(web): State<Arc<Web>>, visitor: Visitor) -> Result<Response, PageError> {
    Ok(html(&KeysPage::read(&web, &visitor).await?))
}

/// Answers with the key itself and not with a redirect, since no later request can show it.
async fn create(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Form(form): Form<KeyForm>,
) -> Result<Response, PageError> {
    let operator = visitor.operator()?;
    let input = form.read();
    let change = visitor.form_change(&form.request, json!(["create_agent_key", input]));
    let created =
        web.change(change, async move |operations, id| operations.create_agent_key(&operator, id, input).await).await;
    match created {
        Ok(created) => Ok(html(&KeysPage { created: Some(created), ..KeysPage::new(&web, &visitor, Vec::new()) })),
        Err(PageError::Refused(error)) if !error.issues.is_empty() => {
            let issues = error.issues.iter().map(|issue| with_label(issue)).collect();
            let page = KeysPage { form, issues, ..KeysPage::read(&web, &visitor).await? };
            Ok((StatusCode::UNPROCESSABLE_ENTITY, html(&page)).into_response())
        }
        Err(error) => Err(error),
    }
}

fn with_label(issue: &str) -> String {
    let label = LABELS.iter().find(|(field, _)| issue.starts_with(field));
    label
        .zip(issue.split_once(':'))
        .map_or_else(|| issue.to_owned(), |((_, label), (_, text))| format!("{label}:{text}"))
}

async fn revoke(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Path(key): Path<String>,
    Form(form): Form<KeyForm>,
) -> Result<Redirect, PageError> {
    let operator = visitor.operator()?;
    let change = visitor.form_change(&form.request, json!(["revoke_agent_key", key]));
    web.change(change, async move |operations, id| operations.revoke_agent_key(&operator, id, &key).await).await?;
    Ok(Redirect::to("/keys"))
}
