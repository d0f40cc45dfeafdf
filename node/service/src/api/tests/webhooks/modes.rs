//! Whether a delivery reaches a live run or a test run.

use agentprocess::json;
use quorate_env::webhook_signature::plain;
use quorate_proto::Caller;
use quorate_proto::bindings::{Bindings, Signature};
use quorate_proto::inbound::InboundMode::{Live, Test};
use quorate_proto::inbound::InboundModes;
use quorate_service::api::ToolId;
use quorate_service::api::webhooks::{Accepted, InboundError, InboundRequest};
use quorate_statemachine::shard::data::hex;
use sha2::{Digest as _, Sha512};

use super::super::server::{TestServer, text, wait};
use super::inbound::{INVOICE, PAYMENT, accepted, bindings, runs, send, signed, view};
use super::{SECRET, WAIT, server};

fn stripe_bindings(modes: InboundModes) -> Bindings {
    let mut bindings = bindings(true);
    for webhook in bindings.inbound.values_mut() {
        webhook.signature = Signature::Preset("stripe".to_owned());
        webhook.modes = modes;
    }
    bindings
}

fn from_stripe(name: &str, target: &str, livemode: bool) -> InboundRequest {
    let body = format!(r#"{{"id":"evt_{target}","livemode":{livemode},"a/b":["{target}"],"for":"{target}"}}"#);
    let mut request = signed(name, "", &body, 0);
    let time = request.headers["webhook-timestamp"].clone();
    let signature = hex(&plain(SECRET.as_bytes(), format!("{time}.{body}").as_bytes()));
    request.headers.insert("stripe-signature".to_owned(), format!("t={time},v1={signature}"));
    request
}

fn start(server: &TestServer, key: &str, mode: &str) -> String {
    let call = format!(r#"{{"process":"p","inputs":{{"invoice":"{key}"}},"mode":"{mode}","requestId":"{key}{mode}"}}"#);
    text(&server.ok("a1", "start_run", &call), "run.id")
}

/// The mode of the run that the request moves, or else the answer. `test`: whether the URL has `mode=test`.
fn effect(server: &TestServer, request: InboundRequest, test: bool) -> String {
    match send(server, InboundRequest { test, ..request }) {
        Ok(Accepted::Run(run)) => text(&view(server, run), "run.mode"),
        Ok(Accepted::Ignored(_)) => "ignored".to_owned(),
        Ok(Accepted::Repeated) => "repeated".to_owned(),
        Err(InboundError::Refused(refusal)) => refusal.code.as_str().to_owned(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_test_delivery_moves_a_live_run_only_if_the_bindings_say_so() {
    // The effects are those of a start, an event by key, and events by the ids of a live run and a test run.
    for (fixed, tests_are_live, is_test_url, livemode, effects) in [
        (None, false, false, true, "live live live test"),
        (None, false, false, false, "ignored ignored ignored test"),
        (None, true, false, false, "live live live test"),
        (None, false, true, false, "test test conflict test"),
        (None, true, true, true, "test test conflict test"),
        (Some(Live), false, false, true, "live live live conflict"),
        (Some(Live), false, false, false, "ignored ignored ignored conflict"),
        (Some(Live), true, false, false, "live live live conflict"),
        (Some(Live), false, true, true, "invalid invalid invalid invalid"),
        (Some(Test), false, false, true, "test test conflict test"),
        (Some(Test), true, false, false, "test test conflict test"),
    ] {
        let modes = InboundModes { fixed, tests_are_live };
        let server = server(2, WAIT, stripe_bindings(modes));
        let by_key = start(&server, "key", "live");
        start(&server, "key", "test");
        let [live, test] = ["live", "test"].map(|mode| start(&server, "id", mode));
        let found = [("new", "new"), ("paid", "key"), ("run", &live), ("run", &test)]
            .map(|(name, target)| effect(&server, from_stripe(name, target, livemode), is_test_url));
        assert_eq!(found.join(" "), effects, "{modes:?}, test URL: {is_test_url}, livemode: {livemode}");
        for run in [by_key, live] {
            let state = text(&view(&server, run.parse().unwrap()), "run.state");
            assert_eq!(state == "ended", effects.starts_with("live"), "{modes:?}: {effects}");
        }
    }
}

/// Stripe can send a test event to its live endpoint and to its test endpoint.
#[test]
fn an_ignored_test_leaves_its_id_free() {
    let server = server(2, WAIT, stripe_bindings(InboundModes::default()));
    assert_eq!([false, true].map(|test| effect(&server, from_stripe("new", "1", false), test)), ["ignored", "test"]);
}

#[test]
fn a_delivery_has_one_effect_whatever_its_url_says() {
    for (first, other) in [("test", "live"), ("live", "test")] {
        let server = server(4, WAIT, bindings(true));
        let send_twice =
            |name, body| [first, other].map(|mode| effect(&server, signed(name, "1", body, 0), mode == "test"));
        assert_eq!(send_twice("new", INVOICE), [first, "repeated"]);
        let untouched = start(&server, "A-4711", other).parse().unwrap();
        assert_eq!(send_twice("paid", PAYMENT), [first, "repeated"]);
        assert_eq!(text(&view(&server, untouched), "run.state"), "waiting");
    }
}

#[test]
fn a_delivery_that_release_0_3_0_took_has_no_second_effect() {
    let server = server(4, WAIT, bindings(false));
    let trigger = Caller::trigger("demo", "p", "new");
    for (prefix, mode) in [("test ", "test"), ("", "live")] {
        for shard in 0..4 {
            let id = format!("{mode}{shard}");
            let request = format!("webhook:{}", hex(&Sha512::digest(format!("{prefix}p/new/{id}"))));
            let call = format!(r#"{{"process":"p","inputs":{{"invoice":"A"}},"mode":"{mode}"}}"#);
            let call = json::parse(call.as_bytes(), 9).unwrap().as_object().unwrap().clone();
            wait(server.api.call_as_trigger(&trigger, ToolId::StartRun, call, &request, Some(shard))).unwrap();
            assert_eq!(
                [false, true].map(|test| effect(&server, signed("new", &id, INVOICE, 0), test)),
                ["repeated"; 2]
            );
        }
    }
    accepted(&server, "new", "other", INVOICE);
    assert_eq!(runs(&server), 9);
}
