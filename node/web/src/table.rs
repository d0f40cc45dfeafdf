//! A list of objects as a table.

use agentprocess::json::Value;
use askama::Template;
use quorate_model::view::shown::{self, Table};

use crate::time::Clock;

#[derive(Template)]
#[template(path = "table.html")]
struct Html<'a> {
    label: &'a str,
    table: Table,
}

/// Renders a list of objects as a table in safe HTML. `None` for other values.
pub(super) fn table(label: &str, value: &Value, clock: &Clock) -> Option<String> {
    let table = shown::table(value, clock)?;
    Html { label, table }.render().ok()
}
