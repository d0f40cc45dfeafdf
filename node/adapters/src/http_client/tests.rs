#![expect(clippy::unwrap_used, reason = "tests")]

use std::io;
use std::net::IpAddr;
use std::time::SystemTime;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use reqwest::Url;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;

use super::rejection::{parse_retry_after, reason};
use super::*;

#[test]
fn private_addresses_are_recognised() {
    let private = |host: &str| names_private_address(&Url::parse(&format!("http://{host}/x")).unwrap());
    for host in [
        "127.0.0.1",
        "127.1",
        "2130706433",
        "0.0.0.0",
        "10.1.2.3",
        "172.16.0.1",
        "192.168.1.1",
        "169.254.169.254",
        "100.64.0.1",
        "[::1]",
        "[::]",
        "[fd00::1]",
        "[fe80::1]",
        "[::ffff:10.0.0.1]",
        "[::10.0.0.1]",
        "[64:ff9b::10.0.0.1]",
        "[2002:7f00:1::]",
        "255.255.255.255",
    ] {
        assert!(private(host), "{host}");
    }
    for host in ["[64:ff9b::8.8.8.8]", "8.8.8.8", "172.32.0.1", "100.128.0.1", "[2606:4700::1111]", "example.com"] {
        assert!(!private(host), "{host}");
    }
}

#[tokio::test]
async fn the_guard_holds_with_and_without_a_proxy() {
    let (target, proxy) =
        (TcpListener::bind("127.0.0.1:0").await.unwrap(), TcpListener::bind("127.0.0.1:0").await.unwrap());
    let (port, proxy_url) = (target.local_addr().unwrap().port(), format!("http://{}", proxy.local_addr().unwrap()));
    for through in [None, Some(proxy_url.as_str())] {
        let client = ServiceClient::with_proxy(through, guard::system_lookup, Duration::from_secs(5), false).unwrap();
        for host in ["localhost", "127.0.0.1"] {
            let request = client.post_json(&format!("http://{host}:{port}/secret"), String::new());
            let error = client.send(request).await.unwrap_err();
            assert!(error.contains("private_addresses") && !error.contains("secret"), "{error}");
        }
    }
    assert!(target.accept().now_or_never().is_none() && proxy.accept().now_or_never().is_none());
}

/// Asks no name server. Nothing connects to these addresses, since the client connects only to its proxy.
fn scripted_lookup(host: &str) -> BoxFuture<'_, io::Result<Vec<IpAddr>>> {
    Box::pin(async move {
        let public = IpAddr::from([203, 0, 113, 1]);
        match host {
            "public.test" => Ok(vec![public]),
            "mixed.test" => Ok(vec![public, IpAddr::from([127, 0, 0, 1])]),
            "unknown.test" => Err(io::Error::other("Name or service not known")),
            "slow.test" => std::future::pending().await,
            _ => Err(io::Error::other("Temporary failure in name resolution")),
        }
    })
}

/// Answers each request itself, and forwards none.
async fn mock_proxy(listener: TcpListener) {
    loop {
        let mut lines = BufReader::new(listener.accept().await.unwrap().0).lines();
        while lines.next_line().await.unwrap().is_some_and(|line| !line.is_empty()) {}
        lines.get_mut().write_all(b"HTTP/1.1 204 No Content\r\nconnection: close\r\n\r\n").await.unwrap();
    }
}

#[tokio::test]
async fn behind_a_proxy_a_name_that_cannot_be_judged_is_refused_unless_it_is_listed() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let proxy = format!("http://{}", listener.local_addr().unwrap());
    let send = async |host: &str, is_listed: bool| {
        let client =
            ServiceClient::with_proxy(Some(&proxy), scripted_lookup, Duration::from_mins(1), is_listed).unwrap();
        client.send(client.post_json(&format!("http://{host}/"), String::new())).await
    };
    tokio::time::pause();
    for host in ["slow.test", "failing.test", "mixed.test"] {
        let error = send(host, false).await.unwrap_err();
        assert!(error.contains(host) && error.ends_with(PRIVATE_ADDRESS_FIX), "{error}");
    }
    assert!(listener.accept().now_or_never().is_none());
    tokio::time::resume();
    tokio::spawn(mock_proxy(listener));
    for (host, is_listed) in
        [("slow.test", true), ("failing.test", true), ("public.test", false), ("unknown.test", false)]
    {
        assert_eq!(send(host, is_listed).await.unwrap().status(), 204, "{host}");
    }
}

#[test]
fn the_variables_choose_the_proxy() {
    let choose = |variables: &[(&str, &str)], url: &str| {
        let get = |name: &str| variables.iter().find(|pair| pair.0 == name).map(|pair| pair.1.to_owned());
        Proxies::new(get).for_url(&Url::parse(url).unwrap()).map(str::to_owned)
    };
    let secure = "http://user:pass@secure.test:3128";
    let variables = [
        ("HTTPS_PROXY", ""),
        ("https_proxy", secure),
        ("ALL_PROXY", "all.test:80"),
        ("NO_PROXY", ".corp.test, 10.0.0.0/8"),
    ];
    for (url, expected) in [
        ("https://hooks.example.com/a?b={c}", Some(secure)),
        ("http://hooks.example.com/", Some("all.test:80")),
        ("https://model.corp.test/", None),
        ("https://10.1.2.3/", None),
        ("http://localhost:8080/", None),
        ("http://127.0.0.2/", None),
        ("https://[::1]:8081/", None),
    ] {
        assert_eq!(choose(&variables, url).as_deref(), expected, "{url}");
    }
    assert_eq!(choose(&[("HTTP_PROXY", "http://plain.test")], "https://example.com/"), None);
}

#[test]
fn a_reason_has_the_message_and_no_secrets_or_data() {
    let url = Url::parse("https://h.test/hooks/0123456789abcdef?sig=abc%2Fdefghijklm").unwrap();
    for (body, expected) in [
        ("channel_is_archived\nmore", "channel_is_archived"),
        ("Cannot POST /hooks/0123456789abcdef?sig=abc%2Fdefghijklm", "Cannot POST /hooks/***?sig=***"),
        (r#"{"error": {"message": "Bad key sk-secret\r\nor abc/defghijklm"}}"#, "Bad key *** or ***"),
        (r#"{"error": {"message": "Only 1.", "param": "temperature"}}"#, "temperature: Only 1."),
        (r#"[{"error": {"message": "No logprobs."}}]"#, "No logprobs."),
        (r#"{"error": "invalid_client", "error_description": "Expired."}"#, "Expired."),
        (r#"{"detail": [{"loc": ["body", "data"], "msg": "Too long", "input": "salary"}]}"#, "data: Too long"),
        (r#"{"data": "salary"}"#, ""),
        ("<html>salary</html>", ""),
    ] {
        assert_eq!(reason(body, &url, Some("sk-secret")), expected);
    }
    assert_eq!(reason(&"ä".repeat(9000), &url, None).chars().count(), 400);
}

#[test]
fn retry_after_has_seconds_or_a_date() {
    for (text, seconds) in [
        ("30", Some(30)),
        ("Thu, 01 Jan 1970 00:02:00 GMT", Some(120)),
        ("18446744073709551615", Some(3600)),
        ("-1", None),
        ("soon", None),
    ] {
        assert_eq!(parse_retry_after(text, SystemTime::UNIX_EPOCH), seconds.map(Duration::from_secs), "{text}");
    }
}
