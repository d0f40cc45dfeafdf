//! The body of a notification, as receivers get them.

use agentprocess::json::{Object, Value};
use quorate_proto::shard::Notification;

pub(super) fn body(id: &str, notification: &Notification) -> String {
    let strings = |strings: &[String]| strings.iter().map(|text| Value::from(text.as_str())).collect::<Vec<Value>>();
    let mut body = Object::new();
    body.set("id", id)
        .set("kind", notification.kind.as_str())
        .set("at", notification.at.to_string())
        .set("organization", notification.org.as_str())
        .set("run", notification.run.to_string())
        .set("process", notification.process.as_str())
        .set("step", notification.step.as_str())
        .set("groups", strings(&notification.groups))
        .set("people", strings(&notification.people))
        .set("details", notification.details.clone());
    Value::Object(body).to_string()
}
