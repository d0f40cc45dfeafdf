//! Clients that send nothing, send slowly, or do not read. None of them may delay others.

use futures_util::StreamExt as _;
use futures_util::future::join_all;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::shutdown::SLOW;
use super::*;

const IN_TIME: Duration = Duration::from_secs(20);
/// The start of an HTTP/2 connection, and empty SETTINGS.
const HTTP2_START: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
const GET: &[u8] = b"GET /nothing HTTP/1.1\r\nhost: localhost\r\n\r\n";

const FILE_PARTS: usize = 8;
const PART_BYTES: usize = 1 << 20;

/// Counts the reads of `/files/large`.
#[derive(Default)]
pub struct LargeFile {
    parts_read: AtomicUsize,
    open: AtomicUsize,
}

struct OpenFile(Arc<LargeFile>);

impl Drop for OpenFile {
    fn drop(&mut self) {
        self.0.open.fetch_sub(1, Ordering::SeqCst);
    }
}

impl LargeFile {
    pub fn open(self: &Arc<Self>) -> FileBody {
        self.open.fetch_add(1, Ordering::SeqCst);
        let file = OpenFile(Arc::clone(self));
        let parts = stream::iter(0..FILE_PARTS).map(move |_| {
            file.0.parts_read.fetch_add(1, Ordering::SeqCst);
            Ok(vec![7; PART_BYTES])
        });
        FileBody { parts: parts.boxed(), length: (FILE_PARTS * PART_BYTES) as u64, ..super::file("x", "x/y", vec![]) }
    }
}

impl Server {
    async fn connect(&self, first: &[u8]) -> TcpStream {
        let mut stream = TcpStream::connect(self.base.strip_prefix("http://").unwrap()).await.unwrap();
        // Fails if the server has closed the connection already.
        drop(stream.write_all(first).await);
        stream
    }

    /// Sends the start of a call whose body has `length` bytes.
    async fn start_call(&self, length: usize, sent: usize) -> TcpStream {
        let token = self.agent();
        let head = format!(
            "POST /mcp HTTP/1.1\r\nhost: localhost\r\nauthorization: Bearer {token}\r\ncontent-length: {length}\r\n\r\n"
        );
        self.connect(&[head.as_bytes(), &vec![b' '; sent]].concat()).await
    }
}

async fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    let wait = async {
        while !condition() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(IN_TIME, wait).await.unwrap_or_else(|_| panic!("not in time: {what}"));
}

#[tokio::test]
async fn silent_connections_do_not_keep_others_out() {
    let server = Server::start_with(ConnectionLimits { connections_max: 100, ..ConnectionLimits::default() }).await;
    let firsts = [b"".as_slice(), HTTP2_START, b"GET / HTTP/1.1\r\nx-slow: "];
    let mut silent = Vec::new();
    for first in firsts.iter().cycle().take(300) {
        silent.push(server.connect(first).await);
    }
    for _ in 0..3 {
        // A client of its own, so that each call needs a new connection.
        let client = reqwest::Client::new().get(format!("{}/nothing", server.base));
        assert_eq!(timeout(IN_TIME, client.send()).await.expect("served").unwrap().status(), 404);
    }
    wait_until("half of the connections are free", || server.metrics.connections.get() <= 50).await;
    assert!(server.metrics().contains("quorate_http_connections_evicted_total 25"), "{}", server.metrics());
}

#[tokio::test]
async fn silent_and_idle_connections_are_closed() {
    let server = Server::start_with(ConnectionLimits {
        idle_timeout: Duration::from_millis(200),
        ..ConnectionLimits::default()
    })
    .await;
    let closed = [b"".as_slice(), HTTP2_START, b"POST /mcp HTTP/1.1\r\nhost: localhost\r\nx-slow: ", GET];
    let closed = closed.map(async |first| {
        let mut stream = server.connect(first).await;
        timeout(IN_TIME, stream.read_to_end(&mut Vec::new())).await.expect("closed").unwrap();
    });
    join_all(closed).await;
}

#[tokio::test]
async fn a_running_call_is_not_idle() {
    let limits = ConnectionLimits { idle_timeout: Duration::from_millis(100), ..ConnectionLimits::default() };
    let server = Arc::new(Server::start_with(limits).await);
    let call = tokio::spawn(server.post("2025-11-25", SLOW).send());
    timeout(IN_TIME, server.tools.started.notified()).await.expect("the call starts");
    tokio::time::sleep(Duration::from_millis(500)).await;
    server.tools.proceed.notify_one();
    assert_eq!(call.await.unwrap().unwrap().status(), 200);
}

#[tokio::test]
async fn a_slow_body_gets_408() {
    let server = Server::start_with(ConnectionLimits {
        stall_timeout: Duration::from_millis(300),
        ..ConnectionLimits::default()
    })
    .await;
    let mut stream = server.start_call(1000, 10).await;
    // Single bytes do not help.
    let (mut reader, mut writer) = stream.split();
    let send = async {
        while writer.write_all(b" ").await.is_ok() {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        std::future::pending::<()>().await;
    };
    let mut answer = [0; 12];
    let answered = async {
        tokio::select! {
            read = reader.read_exact(&mut answer) => read.unwrap(),
            () = send => 0,
        }
    };
    timeout(IN_TIME, answered).await.expect("answered");
    assert_eq!(&answer, b"HTTP/1.1 408");
}

#[tokio::test]
async fn slow_uploads_of_one_caller_do_not_delay_others() {
    let server = Server::start_as(ConnectionLimits::default(), Guard::loopback(), 24 << 20).await;
    let slow = join_all((0..12).map(|_| server.start_call(32 << 20, 200_000))).await;
    // The server has read all that was sent, and each upload has reserved its memory or waits for it.
    tokio::time::sleep(Duration::from_millis(300)).await;
    let text = "x".repeat(200_000);
    let call = SLOW.replace("slow", "echo").replace("{}}}", &format!(r#"{{"text":"{text}"}}}}}}"#));
    for organization in ["demo", "other"] {
        let token = server.token_in(organization, DevIdentity::Agent("a2".to_owned()));
        let request = server.request(Method::POST, "/mcp").header("content-type", "application/json");
        let request = request.bearer_auth(token).body(call.clone());
        assert_eq!(timeout(IN_TIME, request.send()).await.expect("in time").unwrap().status(), 200, "{organization}");
    }
    drop(slow);
}

/// Calls with large arguments wait for each other, but not for those of other organizations. Small calls do not wait.
#[tokio::test]
async fn large_calls_wait_for_memory() {
    let server = Arc::new(Server::start().await);
    let numbers = format!("[{}1]", "1,".repeat(500_000));
    let large = Arc::new(SLOW.replace("{}}}", &format!(r#"{{"n":{numbers}}}}}}}"#)));
    let calls: Vec<_> = (0..3)
        .map(|_| {
            let (server, large) = (Arc::clone(&server), Arc::clone(&large));
            tokio::spawn(async move { server.send("2025-11-25", large.as_str()).await.0 })
        })
        .collect();
    let slow = || server.tools.slow.load(Ordering::SeqCst);
    wait_until("the first call", || slow() == 1).await;
    tokio::time::sleep(Duration::from_millis(300)).await;
    assert_eq!(slow(), 1, "the others wait");
    assert_eq!(server.send("2025-11-25", SLOW.replace("slow", "echo")).await.0, 200);
    wait_until("the other calls", || {
        server.tools.proceed.notify_one();
        server.tools.finished.load(Ordering::SeqCst) == 3
    })
    .await;
    for call in calls {
        assert_eq!(call.await.unwrap(), 200);
    }
}

/// One file URL on many HTTP/2 streams, whose client accepts no data.
#[tokio::test]
async fn closed_windows_do_not_keep_files_in_memory() {
    let server =
        Server::start_with(ConnectionLimits { stall_timeout: Duration::from_secs(3), ..ConnectionLimits::default() })
            .await;
    let url = format!("{}/files/large?s=1", server.base);
    let client =
        reqwest::Client::builder().http2_prior_knowledge().http2_initial_stream_window_size(1000).build().unwrap();
    let responses = join_all((0..100).map(|_| client.get(&url).send())).await;
    assert!(responses.iter().all(|response| response.as_ref().unwrap().status() == 200));
    let file = &server.tools.large_file;
    wait_until("the file is closed", || file.open.load(Ordering::SeqCst) == 0).await;
    assert_eq!(file.parts_read.load(Ordering::SeqCst), 100, "one part for each stream");

    let whole = reqwest::get(&url).await.unwrap();
    assert_eq!(whole.content_length(), Some((FILE_PARTS * PART_BYTES) as u64));
    assert_eq!(whole.bytes().await.unwrap(), vec![7; FILE_PARTS * PART_BYTES]);
    for response in responses {
        assert!(response.unwrap().bytes().await.is_err(), "an incomplete file is an error");
    }
}

#[tokio::test]
async fn unread_responses_take_only_their_share_of_the_memory() {
    let server = Server::start().await;
    let text = "x".repeat(900_000);
    let call = SLOW.replace("slow", "echo").replace("{}}}", &format!(r#"{{"text":"{text}"}}}}}}"#));
    let client =
        reqwest::Client::builder().http2_prior_knowledge().http2_initial_stream_window_size(1000).build().unwrap();
    let send = async |organization: &str| {
        let token = server.token_in(organization, DevIdentity::Agent("a1".to_owned()));
        let request = client.post(format!("{}/mcp", server.base)).header("content-type", "application/json");
        timeout(IN_TIME, request.bearer_auth(token).body(call.clone()).send()).await.expect("in time").unwrap()
    };
    let is_large = |response: &Response| response.content_length().unwrap() > 900_000;
    let mut unread = Vec::new();
    let refused = loop {
        let response = send("demo").await;
        if !is_large(&response) {
            break response;
        }
        unread.push(response);
        assert!(unread.len() < 30, "no limit");
    };
    let (status, refusal) = read(refused).await;
    assert_eq!((status, at(&refusal, "result.structuredContent.error.code")), (StatusCode::OK, &Value::from("retry")));
    assert!(is_large(&send("other").await), "others have their own share");
    assert!(unread.pop().unwrap().bytes().await.unwrap().len() > 900_000);
    assert!(is_large(&send("demo").await), "the memory is free again");
}

#[tokio::test]
async fn refused_requests_say_when_to_try_again() {
    let server = Server::start().await;
    let unavailable = server.request(Method::GET, "/files/f_6?s=1").send().await.unwrap();
    assert_eq!(unavailable.status(), StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(unavailable.headers()["retry-after"], "1");

    // Each request counts as many. Only those that are refused get an answer, since the others lack most of their body.
    let first_answer = async {
        let start_calls = || join_all((0..16).map(|_| server.start_call(1 << 20, 0)));
        // The server limits the caller once it has measured these.
        let _first = start_calls().await;
        tokio::time::sleep(Duration::from_millis(1200)).await;
        let calls = start_calls().await;
        let answers = calls.into_iter().map(async |mut call| {
            let mut head = Vec::new();
            while !head.ends_with(b"\r\n\r\n") {
                head.push(call.read_u8().await.unwrap());
            }
            String::from_utf8(head).unwrap().to_lowercase()
        });
        answers.collect::<futures_util::stream::FuturesUnordered<_>>().next().await.unwrap()
    };
    // The rate is limited only while others call.
    let other = server.token(DevIdentity::Agent("other".to_owned()));
    let others = async {
        loop {
            drop(server.request(Method::GET, "/mcp").bearer_auth(&other).send().await);
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    let answer = tokio::select! {
        answer = timeout(IN_TIME, first_answer) => answer.unwrap(),
        () = others => unreachable!(),
    };
    assert!(answer.starts_with("http/1.1 429") && answer.contains("retry-after: 1\r\n"), "{answer}");
    assert!(server.metrics().contains(r#"quorate_limit_refusals_total{limit="caller_rate"} "#), "{}", server.metrics());
}
