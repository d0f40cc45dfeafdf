//! Stand-ins for Microsoft 365, Teams and a channel with a rate limit.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures_util::future::join_all;
use quorate_adapters::notices::OAuthClient;
use quorate_env::delivery::{DeliveryError, channel_name};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

use super::*;
use crate::api::tests::logs::log_of;

/// What a mail server has seen.
#[derive(Default)]
struct Seen {
    greetings: Vec<String>,
    /// Decoded.
    logins: Vec<String>,
    open: usize,
    open_max: usize,
}

/// Accepts the logins that contain `good`.
async fn converse(stream: TcpStream, seen: Arc<Mutex<Seen>>) -> std::io::Result<()> {
    let mut stream = BufReader::new(stream);
    stream.write_all(b"220 test\r\n").await?;
    let (mut line, mut is_data) = (String::new(), false);
    while stream.read_line(&mut line).await? > 0 {
        let answer = reply(line.trim_end(), is_data, &mut seen.lock().unwrap());
        is_data = answer.is_empty() || answer.starts_with("354");
        stream.write_all(answer.as_bytes()).await?;
        line.clear();
    }
    Ok(())
}

fn reply(line: &str, is_data: bool, seen: &mut Seen) -> &'static str {
    let words: Vec<_> = line.split(' ').collect();
    match words[0] {
        "." => {
            seen.open -= 1;
            "250 kept\r\n"
        }
        _ if is_data => "",
        "EHLO" => {
            seen.greetings.push(words[1].to_owned());
            seen.open += 1;
            seen.open_max = seen.open_max.max(seen.open);
            "250-test\r\n250 AUTH PLAIN XOAUTH2\r\n"
        }
        "AUTH" => {
            let login = format!("{} {}", words[1], String::from_utf8(STANDARD.decode(words[2]).unwrap()).unwrap());
            let is_good = login.contains("good");
            seen.logins.push(login);
            if is_good { "235 welcome\r\n" } else { "535 5.7.3 wrong credentials\r\n" }
        }
        "DATA" => "354 go on\r\n",
        _ => "250 fine\r\n",
    }
}

async fn mail_server(password: Option<&str>) -> (Mail, Arc<Mutex<Seen>>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = Url::parse(&format!("smtp://{}", listener.local_addr().unwrap())).unwrap();
    let seen = Arc::new(Mutex::new(Seen::default()));
    let shared = Arc::clone(&seen);
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(converse(stream, Arc::clone(&shared)));
        }
    });
    let from = ("quorate@example.com".parse().unwrap(), Vec::new());
    let login = password.map(|password| ("q".to_owned(), password.to_owned()));
    (Mail::new(&url, true, login, from, "q.example.com".to_owned()).unwrap(), seen)
}

async fn serve(router: Router) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, router).await });
    url
}

async fn one_letter() -> Letter {
    let mut world = World::new().await;
    world.start("Acme").await;
    world.letter().await.unwrap()
}

/// Sends ten e-mails at once, as several shards can.
async fn send_many(mail: Mail) -> Vec<Result<(), DeliveryError>> {
    let (delivery, letter) = (context(&[], Some(mail)).delivery.get(), one_letter().await);
    join_all((0..10).map(|_| delivery.send("fin@example.com", "1", &letter, PUBLIC_URL))).await
}

#[tokio::test]
async fn mail_has_our_name_and_at_most_three_connections() {
    let (mail, seen) = mail_server(Some("good")).await;
    for sent in send_many(mail).await {
        sent.unwrap();
    }
    let seen = seen.lock().unwrap();
    assert_eq!(seen.greetings, ["q.example.com"; 10]);
    assert!(seen.open_max <= 3, "{}", seen.open_max);
}

#[tokio::test]
async fn a_wrong_password_is_sent_once_and_blames_no_recipient() {
    let (mail, seen) = mail_server(Some("wrong")).await;
    for sent in send_many(mail).await {
        let error = sent.unwrap_err();
        assert!(error.is_server_unavailable() && error.to_string().contains("5.7.3 wrong credentials"), "{error}");
    }
    assert_eq!(seen.lock().unwrap().logins, ["PLAIN \0q\0wrong"]);
}

#[tokio::test]
async fn xoauth2_reuses_its_token_and_reports_the_providers_reason() {
    let forms = Arc::new(Mutex::new(Vec::new()));
    let issue = async |State(forms): State<Arc<Mutex<Vec<String>>>>, form: String| {
        let is_expired = form.contains("oldsecret");
        forms.lock().unwrap().push(form);
        if is_expired {
            (StatusCode::UNAUTHORIZED, r#"{"error": "invalid_client", "error_description": "oldsecret has expired"}"#)
        } else {
            (StatusCode::OK, r#"{"token_type": "Bearer", "expires_in": 3599, "access_token": "good"}"#)
        }
    };
    let url = serve(Router::new().route("/", post(issue)).with_state(Arc::clone(&forms))).await;
    let client = |secret: &str| OAuthClient::new(&url, "app", secret, "mail").unwrap();
    let (mail, seen) = mail_server(None).await;
    for sent in send_many(mail.clone().with_oauth("q@example.com".to_owned(), client("a&b"))).await {
        sent.unwrap();
    }
    assert_eq!(seen.lock().unwrap().logins, ["XOAUTH2 user=q@example.com\x01auth=Bearer good\x01\x01"; 10]);
    assert_eq!(*forms.lock().unwrap(), ["grant_type=client_credentials&scope=mail&client_id=app&client_secret=a%26b"]);

    for sent in send_many(mail.with_oauth("q@example.com".to_owned(), client("oldsecret"))).await {
        let error = sent.unwrap_err().to_string();
        assert!(error.ends_with("invalid_client: *** has expired"), "{error}");
    }
    assert_eq!(forms.lock().unwrap().len(), 2);
}

#[tokio::test]
async fn teams_gets_a_small_card_without_markdown() {
    let (url, requests) = channel(0).await;
    let address = format!("teams+{url}?api-version=1&sig=x");
    let mut letter = one_letter().await;
    for _ in 0..11 {
        letter.items.extend(one_letter().await.items);
    }
    for item in &mut letter.items {
        item.ask = format!("[Pay](https://evil.example) {}", "🙂".repeat(2000));
    }
    let delivery = context(&[("g_finance", &address)], None).delivery.get();
    delivery.send(&channel_name(&address), "1", &letter, PUBLIC_URL).await.unwrap();
    let message = requests.lock().unwrap().remove(0).1;
    assert!(message.to_string().len() < 28_000);
    assert_eq!(message["attachments"][0]["contentType"], "application/vnd.microsoft.card.adaptive");
    let body = &message["attachments"][0]["content"]["body"];
    assert_eq!(body[0]["inlines"][0]["type"], "TextRun");
    let start = format!("{}. [Pay](", letter.items[0].title);
    assert!(body[0]["inlines"][0]["text"].as_str().unwrap().starts_with(&start));
    assert_eq!(body[0]["inlines"][1]["selectAction"]["url"], letter.items[0].url.as_str());
    assert_eq!(body[10]["inlines"][0]["text"], "2 more in the ");
}

#[tokio::test]
async fn a_channel_gets_the_pause_that_it_asks_for() {
    let busy = post(async || (StatusCode::TOO_MANY_REQUESTS, [("retry-after", "30")], "rate_limited"));
    let address = format!("slack+{}", serve(Router::new().route("/", busy)).await);
    let (mut world, definitions) = (World::new().await, Definitions::new());
    let context = context(&[("g_finance", &address)], None);
    world.start("Acme").await;
    let (mut notices, start) = (Notices::new(&world.groups, 0, &context, &definitions), Instant::now());
    notices.poll_and_wait().await;
    assert!(notices.retries.values().next().unwrap().0 >= start + Duration::from_secs(30));

    let (delivery, letter) = (context.delivery.get(), one_letter().await);
    let error = delivery.send(&channel_name(&address), "1", &letter, PUBLIC_URL).await.unwrap_err();
    assert!(error.to_string().ends_with("429 Too Many Requests: rate_limited"), "{error}");
}

#[tokio::test]
async fn a_permanent_error_of_a_channel_is_reported_once() {
    for (format, status, is_permanent) in [
        ("slack+", 410, true),
        ("slack+", 404, true),
        ("teams+", 401, true),
        ("", 410, true),
        ("", 404, false),
        ("slack+", 500, false),
    ] {
        let refuse = post(move || std::future::ready((StatusCode::from_u16(status).unwrap(), "channel_is_archived")));
        let address = format!("{format}{}", serve(Router::new().route("/", refuse)).await);
        let (mut world, definitions) = (World::new().await, Definitions::new());
        let context = context(&[("g_finance", &address)], None);
        world.start("Acme").await;
        let mut notices = Notices::new(&world.groups, 0, &context, &definitions);
        for _ in 0..3 {
            notices.poll_and_wait().await;
            // The pause before the next attempt is over.
            notices.retries.clear();
        }
        let counts = (context.metrics.failed.get(), context.metrics.abandoned.get());
        assert_eq!(counts, if is_permanent { (1, 1) } else { (3, 0) }, "{format} {status}");
    }
}

#[tokio::test]
async fn the_log_has_no_error_of_a_channel_that_may_quote_the_message() {
    for (format, status, answer, is_logged) in [
        ("", 500, "Cannot store Canary", false),
        ("teams+", 400, "Invalid text: Canary", false),
        ("slack+", 400, "invalid_blocks", true),
        ("teams+", 401, "The signature has expired", true),
    ] {
        let refuse = post(move || std::future::ready((StatusCode::from_u16(status).unwrap(), answer)));
        let address = format!("{format}{}", serve(Router::new().route("/", refuse)).await);
        let context = context(&[("g_finance", &address)], None);
        let mut world = World::new().await;
        world.start("Canary").await;
        let log = log_of(Notices::new(&world.groups, 0, &context, &Definitions::new()).poll_and_wait()).await;
        assert!(log.contains(&format!("status {status}")) && log.contains(answer) == is_logged, "{log}");
    }
}
