//! The message about a tool call of unknown outcome.

use quorate_proto::{GroupId, RunId};
use quorate_raft::groups::Groups as _;
use quorate_statemachine::shard::{Definitions, read};

use super::{PUBLIC_URL, fin};
use crate::api::Names;
use crate::api::tests::server::{TestServer, caller, simple, text, value, wait};
use crate::jobs::notices::restricted::letter_for;

#[test]
fn the_call_of_a_cancelled_run_gets_a_message_until_its_outcome_is_known() {
    let server = TestServer::new();
    server.publish(&simple("p"));
    let call = |who: &str, tool: &str, fields: &str| {
        let arguments = format!(r#"{{{fields},"requestId":"{tool}"}}"#);
        value(&wait(server.api.call(&caller(who), tool, arguments)).unwrap())
    };
    let view = call("a1", "start_run", r#""process":"p","inputs":{}"#);
    let run: RunId = text(&view, "data.run.id").parse().unwrap();
    let step = text(&view, "data.steps.0.id");
    let token = text(&call("a1", "claim", &format!(r#""runId":"{run}","stepId":"{step}""#)), "data.token");
    call("a1", "quorate_begin_call", &format!(r#""token":"{token}","tool":"a/b","arguments":{{}}"#));
    call("olga", "cancel", &format!(r#""runId":"{run}","reason":"r""#));

    let names = wait(Names::read(&*server.groups, "demo"));
    let letter = || {
        let state = wait(server.groups.state(GroupId::Shard(run.0.shard))).unwrap();
        let notices = read::notices(&state, 0, 100).unwrap().into_iter().map(|(_, notice)| notice).collect();
        letter_for(("olga@example.com", None), &fin(), &state, &Definitions::new(), notices, (PUBLIC_URL, None, &names))
            .unwrap()
    };
    let sent = letter().unwrap();
    assert_eq!(sent.subject, "Did this tool call happen? P");
    assert!(sent.text.contains(&format!("/runs/{run}/calls")), "{}", sent.text);
    call("a1", "quorate_end_call", &format!(r#""token":"{token}","call":1,"outcome":"done""#));
    assert!(letter().is_none());
}
