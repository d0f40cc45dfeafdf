//! The profile `workflow-1`.

use super::server::{TestServer, at, text};

pub(super) const WORKFLOW: &str =
    r#"{"name":"first","steps":{"go":{"kind":"manual"},"end":{"kind":"finish","depends_on":["go"]}}}"#;

#[test]
fn a_claim_has_the_workflow_of_its_step_and_version() {
    let server = TestServer::new();
    let workflows = [WORKFLOW.to_owned(), WORKFLOW.replace("first", "second")];
    for workflow in &workflows {
        let steps = format!(
            "[{{ id: a, agent: Do., workflow: {workflow} }}, {{ id: b, agent: Do. }}, {{ id: z, finish: ok }}]"
        );
        server.publish(&format!("---\nname: p\ndescription: d\nsteps: {steps}\n---\n"));
    }
    for (version, workflow) in (1..).zip(workflows) {
        let start = format!(r#"{{"process":"p","version":{version},"inputs":{{}},"requestId":"start-{version}"}}"#);
        let run = text(&server.ok("mira", "start_run", &start), "run.id");
        let claim = |step| {
            server.ok("a1", "claim", &format!(r#"{{"runId":"{run}","stepId":"{step}","requestId":"{run}-{step}"}}"#))
        };
        let first = claim("a");
        assert_eq!(at(&first, "extensions.workflow").unwrap().to_string(), workflow);
        let token = text(&first, "token");
        server.ok(
            "a1",
            "submit",
            &format!(r#"{{"token":"{token}","output":{{}},"summary":"Done.","requestId":"{run}"}}"#),
        );
        assert_eq!(claim("a"), first);
        assert!(at(&claim("b"), "extensions").is_none());
    }
}
