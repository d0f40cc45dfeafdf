//! Held events, and runs that are stuck because no step awaits one.

use quorate_model::admin::FoundRun;

use super::server::{TestServer, caller, text, wait};

const ORDER: &str = "---\nname: order\ndescription: d\nsteps:\n  - { id: goods, wait_for: delivered }\n  \
    - { id: payment, wait_for: payment_received, timeout: 1h, on_timeout: rest }\n  - { id: rest, wait: 1d }\n  \
    - { id: end, finish: paid }\n---\n";

struct Order {
    server: TestServer,
    run: String,
    sent: u32,
}

impl Order {
    fn with(events: &[&str]) -> Self {
        let server = TestServer::new();
        server.publish(ORDER);
        let run = text(&server.ok("a1", "start_run", r#"{"process":"order","inputs":{},"requestId":"s"}"#), "run.id");
        let mut order = Self { server, run, sent: 0 };
        for name in events {
            order.send(name);
        }
        order
    }

    fn send(&mut self, name: &str) {
        self.sent += 1;
        let Self { server, run, sent } = self;
        server.ok(
            "a1",
            "send_event",
            &format!(r#"{{"runId":"{run}","name":"{name}","data":{{"n":1.50}},"requestId":"{sent}"}}"#),
        );
    }

    fn stuck(&self) -> Vec<String> {
        let causes = wait(self.server.api.stuck_steps(&caller("olga"))).unwrap();
        let steps = causes.into_iter().filter(|found| found.cause == "unawaited_event").flat_map(|found| found.steps);
        steps.map(|step| format!("{}: {}", step.step_id, step.event.unwrap().outlook())).collect()
    }

    fn found(&self) -> FoundRun {
        wait(self.server.api.find_run(&caller("olga"), self.run.parse().unwrap())).unwrap()
    }
}

#[test]
fn an_early_event_is_held_but_not_stuck() {
    let mut order = Order::with(&["payment_received"]);
    let held = order.found().held_events.remove(0);
    assert_eq!((held.awaited, held.likely, held.data.as_deref()), (true, None, Some(r#"{"n":1.50}"#)));
    assert!(order.stuck().is_empty());
    order.send("delivered");
    assert!(order.found().held_events.is_empty());
}

#[test]
fn a_misspelt_event_is_stuck_until_its_step_gets_the_right_one() {
    for others in [&[][..], &["delivered", "unrelated"]] {
        let mut order = Order::with(&[&["payment-received"], others].concat());
        assert_eq!(order.stuck(), ["payment: No step awaits payment-received. Did the sender mean payment_received?"]);
        order.send("payment_received");
        assert!(order.stuck().is_empty());
        assert_eq!(order.found().held_events[0].likely, None, "nobody is asked to send it twice");
    }
}

#[test]
fn an_unrelated_event_is_stuck_until_the_run_moves_on() {
    let mut order = Order::with(&["refund", "refund"]);
    assert_eq!(order.stuck(), ["goods: No step awaits refund."]);
    order.send("delivered");
    assert!(order.stuck().is_empty());
}

#[test]
fn a_timeout_or_the_end_of_the_run_ends_the_listing() {
    let order = Order::with(&["delivered", "payment-received"]);
    order.server.advance(60);
    assert!(order.stuck().is_empty());
    let order = Order::with(&["payment-received", "refund"]);
    assert_eq!(order.stuck().len(), 2);
    order.server.ok("olga", "cancel", &format!(r#"{{"runId":"{}","reason":"r","requestId":"c"}}"#, order.run));
    assert!(order.stuck().is_empty() && order.found().held_events.is_empty());
}

#[test]
fn a_run_shows_twenty_of_its_events() {
    let found = Order::with(&["refund"; 21]).found();
    assert_eq!((found.held_events.len(), found.more_held_events), (20, true));
}
