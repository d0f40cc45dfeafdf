//! The README's example as it is shipped, and what people and agents try with it.

use super::four_eyes::Dev;
use super::*;

const EXAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/order-refund");

/// A run of the example that waits for its approval.
struct Refund {
    dev: Dev,
    run: String,
    item: String,
}

impl Dev {
    /// Returns the id of the run.
    fn start_run(&self, who: &str, arguments: &str) -> String {
        let started = self.says(who, &format!("runs start {arguments} --json"), "{");
        serde_json::from_str::<Value>(&started).unwrap()["run"]["id"].as_str().unwrap().to_owned()
    }

    fn item_of(&self, run: &str) -> String {
        let view = self.says("ops", &format!("runs show {run} --json"), "workItems");
        serde_json::from_str::<Value>(&view).unwrap()["workItems"][0]["id"].as_str().unwrap().to_owned()
    }

    /// Returns the log of a worker that runs this script.
    fn work(&self, process: &str, script: &str) -> String {
        let data = self.folder.0.join("data");
        let options = ["worker", "--once", "--process", process, "--data", data.to_str().unwrap()];
        let script = format!("{script}\necho '{{\"summary\": \"Done.\"}}'");
        let (status, _, log) = run(&[options.as_slice(), &["--", "/bin/sh", "-ec", &script]].concat());
        assert_eq!(status, 0, "{log}");
        log
    }

    fn apply(&self, name: &str, front: &str, bindings: &str) {
        self.folder.file(&format!("{name}/bindings.yaml"), bindings);
        let file = self
            .folder
            .file(&format!("{name}/PROCESS.md"), &format!("---\nname: {name}\ndescription: d\n{front}\n---\n"));
        self.says("ops", &format!("process apply {}", file.parent().unwrap().display()), "published");
    }
}

impl Refund {
    fn requested_by(who: &str) -> Self {
        let dev = Dev::new("");
        dev.says("ops", &format!("process apply {EXAMPLE}"), "published");
        let run = dev.start_run(who, "order-refund order=A-17 complaint=Broken");
        dev.work(
            "order-refund",
            r#""$QUORATE" call shop/refund '{"order": "A-17", "amount": 48, "account": "DE02 1203"}'"#,
        );
        Self { item: dev.item_of(&run), dev, run }
    }

    fn approve(&self, who: &str, expected: &str) {
        self.dev.says(who, &format!("work decide {} approved --yes", self.item), expected);
    }

    fn waits(&self) -> bool {
        self.dev.item_of(&self.run) == self.item
    }
}

#[test]
fn the_requester_does_not_approve_her_own_refund() {
    let refund = Refund::requested_by("fin");
    refund.approve("fin", "excludes the person who requested the run");
    assert!(refund.waits());
}

#[test]
fn the_requester_cannot_choose_herself_but_decides_a_step_for_the_initiator() {
    let dev = Dev::new("");
    let steps = "inputs: { manager: person }\nsteps:
  - { id: own, approve: Is this what you want?, person: initiator }
  - { id: ok, approve: Pay?, person: inputs.manager }
  - { id: pay, agent: Pay. }
  - { id: paid, finish: paid }";
    dev.apply("expense", steps, "tools: { pay: { bank/pay: {} } }\naccess: { agents: { pay: [agent:agent-1] } }");
    let run = dev.start_run("mira", "expense manager=mira@example.com");
    dev.says("mira", &format!("work decide {} approved --yes", dev.item_of(&run)), "Sent.");
    let item = dev.item_of(&run);
    dev.says("mira", &format!("work decide {item} approved --yes"), "Somebody else has to decide it.");
    assert_eq!(dev.item_of(&run), item);
}

#[test]
fn an_operator_does_not_take_over_the_approval() {
    let refund = Refund::requested_by("mira");
    let reassign = format!("work reassign {} --to ops@example.com --reason Urgent --yes", refund.item);
    refund.dev.says("ops", &reassign, "second person");
    refund.approve("ops", "quorate:");
    assert!(refund.waits());
}

#[test]
fn a_colleague_without_a_part_in_the_run_does_not_read_it() {
    let refund = Refund::requested_by("ops");
    let show = format!("runs show {}", refund.run);
    refund.dev.says("mira", &show, "not_found");
    refund.dev.says("fin", &show, "DE02 1203");
}

#[tokio::test(flavor = "multi_thread")]
async fn another_agent_does_not_get_the_paying_step() {
    let refund = Refund::requested_by("mira");
    refund.approve("fin", "Sent.");
    let (dev, claim) = (&refund.dev.json, json!({ "runId": refund.run, "stepId": "pay", "requestId": "1" }));
    assert_eq!(tool(dev, token(dev, "agent-2"), "claim", claim).await["error"]["code"], "not_found");

    // The named agent gets it, and a refusal of the shop is no payment.
    refund.dev.work("order-refund", r#""$QUORATE" actions make -- /bin/echo '{"status": "declined"}'"#);
    refund.dev.says("ops", "runs calls", "failed");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_cannot_send_the_event_of_a_webhook() {
    let dev = Dev::with_options(&["--secret", "bank"], "");
    let steps = "steps: [{ id: bank, wait_for: paid }, { id: done, finish: paid }]";
    dev.apply("invoice", steps, "inbound: { bank: { secret: bank, event: paid, run: /run } }");
    let event = json!({ "runId": dev.start_run("mira", "invoice"), "name": "paid", "requestId": "1" });
    assert_eq!(tool(&dev.json, token(&dev.json, "agent-1"), "send_event", event).await["error"]["code"], "forbidden");
}
