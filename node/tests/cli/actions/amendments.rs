//! What an approver reads in a terminal, and how she leaves out and corrects.

use super::*;

const IN_CENTS: &str = "roles: { finance: g_finance }
actions:
  bank/pay:
    headline: Pay {/amount} to {/to}
    amount: { at: /amount, currency: EUR, minor_units: true }
    success: { text: { not_equals: declined } }
    require: { /amount: { at_most: { EUR: 500 } } }
    correctable: [/amount]
";

#[tokio::test(flavor = "multi_thread")]
async fn an_approver_corrects_one_action_and_leaves_out_another() {
    let payout = Payout::start().await;
    let (dev, run) = (&payout.dev, &payout.run);
    payout.bind(IN_CENTS);
    let claim = payout.claim("assess").await;
    let result_of_second = json!({ "$result": { "action": 2, "pointer": "/id" } });
    for (amount, to) in [(480_000, json!("DE99")), (4800, json!("DE02")), (200, json!("DE03")), (300, result_of_second)]
    {
        payout.propose(&claim, json!({ "amount": amount, "to": to })).await;
    }
    let item = payout.submit(&claim).await;
    let attempt = "The agent first tried to pay €4 800.00. The limit is €500.00.";
    let shown = dev.says("fin", &format!("work show {item}"), attempt);
    for part in ["The limit is", "DE02", "Pay: 3 actions, €53.00", "--set /amount=VALUE (Amount in EUR)", "--leave-out"]
    {
        assert_eq!(shown.matches(part).count(), 1, "{part}\n{shown}");
    }
    for (options, answer) in [
        ("approved --set /amount=40", "only with corrected"),
        ("rejected --note No --leave-out 2", "only with approved"),
        ("approved --leave-out 9", "has no action 9"),
        ("corrected --action 1", "needs --set"),
        ("corrected --set /amount=40", "choose one with --action"),
        ("corrected --action 1 --set /to=DE99", "Choose /amount."),
        ("corrected --action 1 --set /amount=4.000", "more than one meaning"),
        ("corrected --action 1 --set /amount=600", "is at most €500.00"),
        ("corrected --action 1 --set amount=40,00", "To decide the new work item"),
        ("approved", "is not open any more"),
    ] {
        dev.says("fin", &format!("work decide {item} {options} --yes"), answer);
    }
    let view = payout.json("ops", &format!("runs show {run}"));
    let item = view["workItems"][0]["id"].as_str().unwrap();
    let sent = dev.says("fin", &format!("work decide {item} approved --leave-out 2 --yes"), "Sent. Left out: 2 and 3.");
    assert!(sent.contains("€40.00, sent as 4000 Corrected by") && sent.contains("from €48.00"), "{sent}");
    dev.says("fin", &format!("runs actions {run}"), "Action 3: bank/pay (left out)");
    let actions = payout.json("fin", &format!("runs actions {run}"))["actions"].take();
    let arguments: Vec<_> = actions.as_array().unwrap().iter().map(|action| &action["arguments"]).collect();
    assert_eq!(arguments, [&json!({ "amount": 4000, "to": "DE02" })]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pending_call_has_each_value_once_and_the_reason_as_a_claim() {
    let mut payout = Payout::start().await;
    let declared = "tool: string, digest: string, arguments: object, agent_reason: string";
    let steps =
        PAYOUT.replace("id: assess", "id: propose").replace("id: pay", "id: make").replace("inputs.amount", "it");
    payout.dev.folder.file("payout/PROCESS.md", &steps.replace("amount: number", declared));
    let bindings = "roles: { finance: g_finance }\nactions: { bank/pay: { approval: ok } }";
    let file = payout.dev.folder.file("payout/bindings.yaml", &opened(bindings));
    payout.dev.says("ops", &format!("process apply --yes {}", file.parent().unwrap().display()), "published version 2");
    let arguments = json!({ "sql": "DELETE FROM sessions\nWHERE user_id = 7" });
    let inputs =
        json!({ "tool": "bank/pay", "digest": "the-digest", "arguments": arguments, "agent_reason": "It is safe." });
    let started = payout.call("start_run", json!({ "process": "payout", "inputs": inputs })).await;
    started["data"]["run"]["id"].as_str().unwrap().clone_into(&mut payout.run);
    let claim = payout.claim("propose").await;
    payout.propose(&claim, arguments).await;
    let command = format!("work show {}", payout.submit(&claim).await);
    let shown = payout.dev.says("fin", &command, "| DELETE FROM sessions | WHERE user_id = 7");
    for (part, count) in [("DELETE", 1), ("claim (not checked): It is safe.", 1), ("the-digest", 0), ("Paying 48", 0)] {
        assert_eq!(shown.matches(part).count(), count, "{part}\n{shown}");
    }
}
