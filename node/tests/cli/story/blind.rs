//! Each door to the verdict of a blind sample hides it, or ends the sample.

use super::super::pages::Browser;
use super::super::*;
use super::player::{FIN, MIRA, OPS, Player};

/// Only a verdict has these.
const CANARIES: [&str; 4] = ["Not confirmed", "\"verdict\"", "Probability of yes", "by scripted"];

fn shows_verdict(text: &str) -> bool {
    CANARIES.iter().any(|canary| text.contains(canary))
}

/// Starts a run whose check fails, and returns the id of its work item.
async fn review(player: &mut Player) -> String {
    player.start().await;
    player.submit(&mut player.claim("agent-1", "review").await, "finding", "[fail]").await;
    let view: Value = serde_json::from_str(&player.command(&["runs", "show", &player.run, "--json"])).unwrap();
    view["workItems"][0]["id"].as_str().unwrap().to_owned()
}

fn sample(player: &Player) -> Value {
    serde_json::from_str::<Value>(&player.command(&["process", "figures", "claim", "--json"])).unwrap()["checks"][0]["blind"].take()
}

async fn get(player: &Player, url: &str) -> String {
    player
        .client
        .get(url)
        .bearer_auth(token(&player.dev, OPS))
        .send()
        .await
        .unwrap()
        .error_for_status()
        .unwrap()
        .text()
        .await
        .unwrap()
}

#[tokio::test]
async fn each_door_hides_the_verdict_or_ends_the_sample() {
    let mut player = Player::new().await;
    let file = player.folder.file("bindings.yaml", "blind: { review: 100 }");
    player.command(&["process", "bindings", "claim", "--yes", "--set", file.to_str().unwrap()]);
    review(&mut player).await;
    let item = review(&mut player).await;
    let (run, mut doors) = (player.run.clone(), Vec::new());
    let browser = Browser::sign_in(&player.dev, FIN).await;
    for path in ["/", "/runs", "/runs.csv?process=claim", "/approvals?process=claim&step=manager_ok"] {
        doors.push((path.to_owned(), browser.page(path).await));
    }
    for (who, rest) in [(FIN, &*format!("/items/{item}")), (MIRA, ""), (OPS, "?print=1"), (FIN, "/comments")] {
        doors.push((rest.to_owned(), player.page(who, rest).await));
    }
    for command in
        [&["runs", "show", &run][..], &["work", "show", &item], &["work", "list", "--as", FIN], &["runs", "list"]]
    {
        for format in [&[][..], &["--json"]] {
            doors.push((command.join(" "), player.command(&[command, format].concat())));
        }
    }
    let admin = format!("{}/admin/v1", player.dev["admin"][0].as_str().unwrap());
    for path in ["/processes/claim/cases?step=review", "/audit", "/runs?process=claim"] {
        doors.push((path.to_owned(), get(&player, &format!("{admin}{path}")).await));
    }
    for (door, text) in &doors {
        assert!(!shows_verdict(text), "{door}: {text}");
    }
    assert!(player.page(FIN, &format!("/items/{item}")).await.contains("Blind sample"));
    assert_eq!(sample(&player)["ended"], 0);
    player.command(&["work", "decide", &item, "approved", "--as", FIN, "--yes"]);
    assert!(shows_verdict(&player.page(FIN, "").await));

    let mcp = player.dev["mcp"][0].as_str().unwrap().to_owned();
    for door in 1..=5 {
        review(&mut player).await;
        let run = &player.run;
        for _again in 0..2 {
            let text = match door {
                1 => player.view().await.to_string(),
                2 => get(&player, &mcp.replace("/mcp", &format!("/api/v1/runs/{run}"))).await,
                3 => player.command(&["audit", "export", run]),
                4 => player.page(OPS, "/record").await,
                _ => {
                    let read = json!({ "jsonrpc": "2.0", "id": 1, "method": "resources/read", "params": { "uri": format!("run://{run}") } });
                    player.post(FIN, &mcp, read).await["result"]["contents"][0]["text"].as_str().unwrap().to_owned()
                }
            };
            assert!(shows_verdict(&text), "{door}: {text}");
            assert_eq!(sample(&player)["ended"], door);
        }
    }
}
