//! Business keys and events on the command line.

use super::*;

const PAY: &str = "---\nname: pay\ndescription: d\ninputs: { invoice: string }\nsteps:\n  \
    - { id: payment, wait_for: payment_received }\n  - { id: end, finish: paid }\n---\n";

#[test]
fn a_run_is_found_by_its_key_and_gets_events() {
    let folder = Folder::new();
    let data = folder.0.join("data");
    let _server = Server::dev(&data, &["--shards", "3"]);
    let expect = |arguments: &[&str], expected: i32, part: &str| {
        let (status, out, err) =
            run(&[arguments, &["--data", data.to_str().unwrap(), "--as", "ops@example.com"]].concat());
        assert!(status == expected && format!("{out}{err}").contains(part), "{arguments:?}: {out}{err}");
        out
    };
    folder.file("pay/PROCESS.md", PAY);
    folder.file("pay/bindings.yaml", "key: invoice\n");
    expect(&["process", "apply", folder.0.join("pay").to_str().unwrap()], 0, "pay");
    let key = "2027/4711 ü?%41";
    let start = ["runs", "start", "pay", &format!("invoice={key}")];
    let started = expect(&start, 0, "has started");
    let id = started.split(' ').nth(1).unwrap();
    expect(&start, 1, &format!("Run {id} has the same invoice"));
    expect(&["runs", "show", "pay", "--key", key, "--test"], 1, "No open run");

    let question = "Did the sender mean payment_received?";
    expect(&["runs", "event", id, "payment-received"], 0, question);
    expect(&["runs", "show", "pay", "--key", key], 0, question);
    expect(&["runs", "stuck"], 0, question);
    expect(&["runs", "event", id, "payment_received", "amount=1"], 2, "must be a JSON object");
    expect(&["runs", "event", "pay", "--key", key, "payment_received", r#"{"amount": 1.50}"#], 0, "has taken");
    expect(&["runs", "show", id, "--json"], 0, r#""output":{"amount":1.50}"#);
    expect(&["runs", "stuck"], 0, "no run is stuck");
    expect(&start, 0, "has started");
}
