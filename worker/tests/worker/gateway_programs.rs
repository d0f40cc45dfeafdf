//! How the programs of tool servers are configured, started and replaced. `make check NAME=sdk-starts` compares with the official SDKs.

use std::os::unix::fs::PermissionsExt;
use std::process::Stdio;

use quorate_load::faketime::Faketime;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;

use crate::fixture::{LONG_LEASE_S, assert_contains, binary};
use crate::gateway_desk::desk_tools;
use crate::gateway_fixture::{Agent, HOLD, Site};

/// The server `desk` starts through a shell, which runs these lines first.
fn shell_entry(lines: &str) -> Value {
    json!({ "command": "sh", "args": ["-c", format!("{lines}\nexec python3 desk.py")] })
}

async fn site_with(entry: &Value) -> Site {
    let site = Site::before_init(LONG_LEASE_S).await;
    site.add_desk(json!({}), &desk_tools());
    site.fixture.write("mcp.json", &json!({ "mcpServers": { "desk": entry } }).to_string());
    site
}

/// Starts a gateway whose clocks are ahead by the span in the file `clock`. `None` if this machine cannot do that.
async fn start_with_clock(site: &mut Site) -> Option<Agent> {
    let faketime = Faketime::find(&binary()).inspect_err(|why| eprintln!("skipped: {why}")).ok()?;
    site.init().await;
    site.apply("agent-calls");
    site.fixture.write("clock", "+0");
    site.wrapper = faketime.wrapper_with_file(&site.fixture.path("clock"));
    let agent = site.start(HOLD).await;
    faketime.remove_shared_memory(site.gateways[0].pid().unwrap());
    Some(agent)
}

#[tokio::test]
async fn a_server_with_a_lock_works_after_its_session_has_expired() {
    let mut site = site_with(&shell_entry("exec 9>lock; flock --wait 3 9 || exit 1")).await;
    let Some(agent) = start_with_clock(&mut site).await else { return };
    agent.desk("select", "sandbox").await.ok();
    site.fixture.write("clock", "+61m");
    assert_eq!(agent.desk("select", "").await.ok(), "live");
    site.gateways[0].terminate().await.unwrap();
}

#[tokio::test]
async fn each_agent_waits_for_a_server_that_starts_slowly() {
    let mut site = site_with(&shell_entry("while [ -e slow ]; do echo waits >state; sleep 0.05; done")).await;
    let Some(agent) = start_with_clock(&mut site).await else { return };
    agent.desk("echo", "first").await.ok();
    site.fixture.write("slow", "");
    let second = Agent { url: agent.url.clone(), ..site.direct("colleague") };
    let take_35_seconds = async {
        site.fixture.wait_for("state", "waits").await;
        site.fixture.write("clock", "+35");
        // The request wakes the gateway's timers.
        agent.desk("echo", "meanwhile").await.ok();
        std::fs::remove_file(site.fixture.path("slow")).unwrap();
    };
    assert_eq!(tokio::join!(second.desk("echo", "second"), take_35_seconds).0.ok(), "second");
    site.gateways[0].terminate().await.unwrap();
}

#[tokio::test]
async fn a_program_is_found_with_the_folder_and_the_path_of_its_entry() {
    let site = site_with(&json!({})).await;
    std::fs::create_dir_all(site.fixture.path("shop/bin")).unwrap();
    std::fs::create_dir(site.fixture.path("bin")).unwrap();
    let root = site.fixture.path("").display().to_string();
    for (file, name) in [("bin/serve", "wrong"), ("shop/bin/serve", "right")] {
        site.fixture.write(file, &format!("#!/bin/sh\ncd {root}; echo {name} >started; exec python3 desk.py\n"));
        std::fs::set_permissions(site.fixture.path(file), PermissionsExt::from_mode(0o755)).unwrap();
    }
    for entry in [
        json!({ "command": "bin/serve", "cwd": "shop" }),
        json!({ "command": "serve", "env": { "PATH": format!("{root}/shop/bin:${{PATH}}") } }),
    ] {
        site.fixture.write("started", "");
        site.add_server("desk", entry);
        site.command("accept").await.unwrap();
        assert_eq!(site.fixture.read("started"), "right\n");
    }
    site.add_server("desk", json!({ "command": "shop/bin/serve", "cwd": "shop" }));
    assert_contains(&site.command("accept").await.unwrap_err(), "shop/shop/bin/serve: no such file");
}

#[tokio::test]
async fn a_program_gets_its_variables_as_they_are_meant() {
    let mut entry = shell_entry(r#"printf '%s|' "$A" "$B" "$C" "$D" "$E" "$F" "$ID" >got"#);
    entry["envFile"] = "settings".into();
    entry["env"] = json!({ "ID": "NUMBER" });
    let site = site_with(&entry).await;
    site.fixture.write("mcp.json", &site.fixture.read("mcp.json").replace("\"NUMBER\"", "12345678901234567890123.10"));
    let lines = [
        r#"A="live" # or "test""#,
        "B= # fill in",
        "C=pa$HOME#word",
        "export D=two words # a comment",
        "E='first\nsecond'",
        r"F=C:\new",
    ];
    site.fixture.write("settings", &lines.join("\n"));
    site.command("accept").await.unwrap();
    assert_eq!(
        site.fixture.read("got"),
        "live||pa$HOME#word|two words|first\nsecond|C:\\new|12345678901234567890123.10|"
    );

    site.fixture.write("settings", "A=1\nKEY=\"hunter22\n");
    let error = site.command("accept").await.unwrap_err();
    assert!(error.contains("envFile settings: line 2") && !error.contains("hunter22"), "{error}");
}

#[tokio::test]
async fn a_mistake_in_the_file_is_named() {
    let site = site_with(&json!({})).await;
    let file = |keys: &str| {
        format!("{{\"mcpServers\":\n{{\"desk\": {{\"command\": \"python3\", \"args\": [\"desk.py\"]{keys}}}}}}}")
    };
    let in_utf16: Vec<_> = format!("\u{feff}{}", file("")).encode_utf16().flat_map(u16::to_le_bytes).collect();
    std::fs::write(site.fixture.path("mcp.json"), &in_utf16).unwrap();
    site.command("accept").await.unwrap();
    std::fs::write(site.fixture.path("mcp.json"), &in_utf16[2..]).unwrap();
    assert_contains(&site.command("accept").await.unwrap_err(), "UTF-16");
    for (keys, message) in [
        (r#", "disabledTools": ["run"], "disabledTools": []"#, "line 2: duplicate key `disabledTools`"),
        (r#"}, "desk": {"command": "true""#, "duplicate key `desk`"),
        (r#", "timeout": "120""#, "timeout must be a whole number without quotes"),
        (r#", "timeout": 1.5"#, "timeout must be a whole number"),
        (r#", "env": ["A=1"]"#, "env must be an object"),
        ("\n\"cwd\": \".\"", "line 3: expected `,` or `}`"),
    ] {
        site.fixture.write("mcp.json", &file(keys));
        assert_contains(&site.command("accept").await.unwrap_err(), message);
    }
}

#[tokio::test]
async fn a_certificate_of_openssl_works_once_it_follows_the_advice() {
    let site = site_with(&json!({})).await;
    let openssl = |words: &str| {
        let mut command = Command::new("openssl");
        command.args(words.split(' ')).current_dir(site.fixture.path("")).kill_on_drop(true);
        command
    };
    let error_with = async |extensions: &str| {
        let request =
            "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=shop -keyout key.pem -out cert.pem";
        assert!(openssl(&format!("{request} {extensions}")).output().await.unwrap().status.success());
        // It prints the request that it gets, and never answers.
        let mut server = openssl("s_server -accept 127.0.0.1:0 -key key.pem -cert cert.pem");
        let mut server = server.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let mut lines = BufReader::new(server.stdout.take().unwrap()).lines();
        let mut line = String::new();
        while !line.starts_with("ACCEPT ") {
            line = lines.next_line().await.unwrap().unwrap();
        }
        site.add_server("desk", json!({ "url": line.replace("ACCEPT ", "https://") }));
        let request_arrives = async { while !lines.next_line().await.unwrap().unwrap().starts_with("POST ") {} };
        tokio::select! {
            ended = site.command("accept --ca-file=cert.pem") => ended.err(),
            () = request_arrives => None,
        }
    };
    site.add_desk(json!({}), &desk_tools());
    site.command("accept").await.unwrap();
    let advice = "-addext basicConstraints=CA:FALSE -addext subjectAltName=";
    assert_contains(&error_with("-addext subjectAltName=IP:127.0.0.1").await.unwrap(), advice);
    assert_eq!(error_with(&format!("{advice}IP:127.0.0.1")).await, None);
}
