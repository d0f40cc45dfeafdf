#![expect(clippy::unwrap_used, reason = "tests")]

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::State;
use axum::http::{Request, StatusCode, header};
use axum::routing::get;
use quorate_env::live::Live;
use quorate_http::auth::Authenticator;
use quorate_http::auth::dev::{DevIdentity, DevIssuer, DevToken};
use tower::ServiceExt as _;

use crate::frame::{Frame, Section};
use crate::test_support::api::{TestServer, text, wait};
use crate::visitor::Visitor;
use crate::{DevPerson, Web, browser, pages};

const SAMPLE: &str = include_str!("../../../../examples/order-check/PROCESS.md");

/// A process whose first step is an approval by finance.
fn approval(name: &str, due: &str) -> String {
    format!(
        "---\nname: {name}\ndescription: d\ninputs: {{ invoiceNumber: string }}\nsteps:\n  \
         - {{ id: sign, approve: ok, person: finance-approver, {due}next: pay_it }}\n  \
         - {{ id: pay_it, agent: Pay., next: z }}\n  - {{ id: z, finish: paid }}\n---\n"
    )
}

/// `stranger` has the same group in another organization.
fn web(server: &TestServer) -> Web {
    let folder = std::env::temp_dir().join(format!("quorate-inbox-{}", uuid::Uuid::new_v4()));
    std::fs::create_dir_all(&folder).unwrap();
    let issuer = DevIssuer::open(&folder).unwrap();
    std::fs::remove_dir_all(&folder).unwrap();
    let person = |name: &str, email: &str, organization: &str, groups: &[&str]| {
        let groups = groups.iter().map(|group| (*group).to_owned()).collect();
        let (who, organization) = (DevIdentity::Human(email.to_owned()), organization.to_owned());
        let token = DevToken { who, organization, groups, operator: false, ttl: Duration::from_mins(10) };
        DevPerson { name: name.to_owned(), role: "", token: issuer.token(&token).unwrap() }
    };
    Web {
        dev_people: vec![
            person("fin", "fin@example.com", "demo", &["g_finance"]),
            person("mira", "mira@example.com", "demo", &[]),
            person("stranger", "fin@example.com", "other", &["g_finance"]),
        ],
        ..browser::web(
            Arc::new(crate::test_support::admin::operations(&server.api)),
            Live::fixed(Authenticator::new(&issuer.config()).unwrap()),
        )
    }
}

fn node(server: &TestServer) -> Router {
    pages(web(server))
}

struct Page {
    status: StatusCode,
    /// Of the redirect.
    location: String,
    cookie: String,
    text: String,
}

/// Opens a page, or sends a form if there is one.
fn send(node: &Router, cookies: &str, path: &str, form: Option<&str>) -> Page {
    let request = Request::builder().method(if form.is_some() { "POST" } else { "GET" }).uri(path);
    let request = request.header(header::COOKIE, cookies);
    let request = request.header(header::CONTENT_TYPE, "application/x-www-form-urlencoded");
    let request = request.body(Body::from(form.unwrap_or_default().to_owned())).unwrap();
    wait(async {
        let response = node.clone().oneshot(request).await.unwrap();
        let header = |name| response.headers().get(name).map_or("", |value| value.to_str().unwrap()).to_owned();
        let (status, location) = (response.status(), header(header::LOCATION));
        let cookie = header(header::SET_COOKIE).split(';').next().unwrap().to_owned();
        let text = to_bytes(response.into_body(), 1 << 20).await.unwrap();
        Page { status, location, cookie, text: String::from_utf8(text.to_vec()).unwrap() }
    })
}

fn sign_in(node: &Router, person: &str) -> String {
    let page = send(node, "", "/sign-in", Some(&format!("person={person}&to=%2F")));
    assert_eq!((page.status, page.location.as_str()), (StatusCode::SEE_OTHER, "/"));
    page.cookie
}

/// Starts a run for each invoice, and returns the runs' ids.
fn start(server: &TestServer, invoices: &[(&str, &str)]) -> Vec<String> {
    let start = |(process, invoice): &(&str, &str)| {
        server.advance(1);
        let inputs = format!(r#"{{"invoiceNumber":"{invoice}"}}"#);
        let request = uuid::Uuid::new_v4();
        let call = format!(r#"{{"process":"{process}","inputs":{inputs},"requestId":"{request}"}}"#);
        text(&server.ok("mira", "start_run", &call), "run.id")
    };
    invoices.iter().map(start).collect()
}

fn server() -> TestServer {
    let server = TestServer::new();
    for (name, due) in [("one-hour", "due: 1h, "), ("three-days", "due: 3d, "), ("no-hurry", "")] {
        server.publish(&approval(name, due));
    }
    server
}

/// The headings of the sections, and the names of the rows, in the order of the page.
fn outline(page: &Page) -> Vec<&str> {
    fn heading_or_name(line: &str) -> Option<&str> {
        let (_, rest) = line.split_once("<h2>").or_else(|| line.split_once("class=\"name\""))?;
        rest.split('<').next()?.rsplit('>').next()
    }
    let main = page.text.split("<main").nth(1).unwrap().split("</main>").next().unwrap();
    main.lines().filter_map(heading_or_name).collect()
}

#[test]
fn items_are_grouped_by_urgency_for_their_organization_alone() {
    let server = server();
    let node = node(&server);
    start(&server, &[("no-hurry", "A"), ("three-days", "B"), ("one-hour", "C")]);
    server.advance(120);
    let runs = start(&server, &[("one-hour", "D"), ("one-hour", "<b>E")]);
    let page = send(&node, &sign_in(&node, "fin"), "/", None);
    let rows =
        ["Overdue", "Invoice C", "Today", "Invoice D", "Invoice &#60;b&#62;E", "This week", "Invoice B", "Later"];
    assert_eq!(outline(&page), [&rows[..], &["Invoice A"]].concat());
    for text in [
        "<title>Inbox (5) · Quorate</title>",
        "5 items wait for you. 1 is overdue, 2 are due today.",
        "Sign · One hour",
        "1 hour over",
        "Finance approver",
        "Inbox <span class=\"count\">5<",
        &format!("/runs/{}/items/", runs[0]),
    ] {
        assert!(page.text.contains(text), "no {text} in {}", page.text);
    }
    for person in ["mira", "stranger"] {
        let page = send(&node, &sign_in(&node, person), "/", None);
        assert!(page.text.contains("Nothing waits for you.") && !page.text.contains("Invoice"), "{}", page.text);
        let news = send(&node, &sign_in(&node, person), "/inbox/news?seen=0", None);
        assert_eq!(news.text, r#"{"new":0}"#);
    }
    assert!(send(&node, "", "/", None).location.starts_with("/sign-in"));
}

#[test]
fn filters_stay_in_the_address_and_saved_ones_on_any_node() {
    let server = server();
    let first = node(&server);
    start(&server, &[("no-hurry", "A-1"), ("one-hour", "B-1"), ("one-hour", "B-2")]);
    let session = sign_in(&first, "fin");
    let page = send(&first, &session, "/?show=approvals&q=b-", None);
    assert_eq!(outline(&page), ["Today", "Invoice B-1", "Invoice B-2"]);
    assert_eq!(outline(&send(&first, &session, "/?show=mine", None)), ["No item fits this filter"]);
    assert_eq!(outline(&send(&first, &session, "/?show=nonsense", None)).len(), 5);

    let saved = send(&first, &session, "/inbox/filters", Some("show=approvals&q=b-"));
    assert_eq!(saved.location, "/?show=approvals&q=b-");
    let both = format!("{session}; {}", saved.cookie);
    let page = send(&first, &both, "/", None);
    assert!(page.text.contains(r#"<a href="/?show=approvals&#38;q=b-" data-key="6""#), "{}", page.text);
    // The same form again removes it.
    let forgotten = send(&first, &both, "/inbox/filters", Some("show=approvals&q=b-"));
    assert!(forgotten.cookie.ends_with('='), "{}", forgotten.cookie);
}

#[test]
fn the_inbox_filters_and_sorts_before_it_cuts() {
    let server = server();
    server.publish(&approval("late-task", "").replace("approve: ok", "task: Do."));
    start(&server, &[("three-days", "B"); 200]);
    start(&server, &[("late-task", "A-7")]);
    let node = node(&server);
    let session = sign_in(&node, "fin");
    let all = send(&node, &session, "/", None).text;
    assert!(!all.contains("A-7") && all.contains("Not shown: 1 more."), "{all}");
    assert!(all.contains("Tasks <span class=\"count\">1<") && all.contains(">Late task</option>"), "{all}");
    for query in
        ["show=tasks", "process=late-task", "q=Late+task", "q=Invoice+A-7", "q=mira+A-7", "show=tasks&sort=oldest"]
    {
        assert_eq!(outline(&send(&node, &session, &format!("/?{query}"), None))[1..], ["Invoice A-7"], "{query}");
    }
    for order in ["newest", "name"] {
        assert_eq!(outline(&send(&node, &session, &format!("/?sort={order}"), None))[1], "Invoice A-7", "{order}");
    }
    assert_eq!(outline(&send(&node, &session, "/?show=tasks&process=three-days", None)), ["No item fits this filter"]);
}

#[test]
fn rows_have_the_first_numbers_of_their_cases_and_sort_by_them() {
    let server = server();
    let inputs = "title: string, orderId: number, centre: { type: number, one_of: [73000] }, amount: number";
    server.publish(&approval("claim", "").replace("invoiceNumber: string", inputs));
    start(&server, &[("one-hour", "X")]);
    for (name, amount) in [("a", "39.2"), ("b", "-5"), ("c", "1e3"), ("d", "335.41")] {
        let inputs = format!(r#"{{"title":"{name}","orderId":7,"centre":73000,"amount":{amount}}}"#);
        server.ok("mira", "start_run", &format!(r#"{{"process":"claim","inputs":{inputs},"requestId":"{name}"}}"#));
    }
    let node = node(&server);
    let session = sign_in(&node, "fin");
    let page = send(&node, &session, "/?sort=largest", None);
    assert_eq!(outline(&page), ["Largest first", "c", "d", "a", "b", "Invoice X"]);
    let numbers: Vec<_> = page.text.lines().filter_map(|line| line.split_once("</b>")?.0.rsplit('>').next()).collect();
    assert_eq!(numbers, ["1000", "335.41", "39.20", "-5"]);
    assert!(!page.text.contains("#i-approve"), "a tick looks like a decision");

    let saved = send(&node, &session, "/inbox/filters", Some("process=claim&sort=largest"));
    // Earlier releases saved only two values.
    let page = send(&node, &format!("{session}; {}.tasks~x", saved.cookie), "/", None).text;
    assert!(page.contains(">Claim, Largest first</a>") && page.contains(">Tasks, x</a>"), "{page}");
}

#[test]
fn each_page_has_the_most_urgent_items_and_leads_to_the_next() {
    let server = server();
    let session = sign_in(&node(&server), "fin");
    let runs = start(&server, &[("no-hurry", "A"), ("one-hour", "B"), ("three-days", "C")]);
    let page = async |State(web): State<Arc<Web>>, visitor: Visitor| {
        let Frame { inbox, urgent, .. } = visitor.frame("Another page", Section::None);
        let decided = urgent[0].address.rsplit('/').next().unwrap_or_default().to_owned();
        let next = web.next_item(&visitor.caller, &decided).await.unwrap_or_default();
        format!("{} {} | {next}", inbox.unwrap_or_default(), urgent[0].text)
    };
    let other = Router::new().route("/other", get(page)).with_state(Arc::new(web(&server)));
    let page = send(&other, &session, "/other", None);
    let (urgent, next) = page.text.split_once(" | ").unwrap();
    assert_eq!(urgent, "3 Invoice B: Sign, today, 10:02 UTC");
    assert!(next.starts_with(&format!("/runs/{}/items/w_", runs[2])), "{next}");
}

#[test]
fn new_items_are_counted_without_a_new_page() {
    let server = server();
    let node = node(&server);
    let session = sign_in(&node, "fin");
    start(&server, &[("no-hurry", "A")]);
    let page = send(&node, &session, "/", None);
    let news = page.text.split("data-news=\"").nth(1).unwrap().split('"').next().unwrap();
    assert_eq!(send(&node, &session, news, None).text, r#"{"new":0}"#);
    start(&server, &[("one-hour", "B"), ("no-hurry", "C")]);
    assert_eq!(send(&node, &session, news, None).text, r#"{"new":2}"#);
}

#[test]
fn a_newcomer_gets_a_first_item() {
    let server = server();
    let node = node(&server);
    let session = sign_in(&node, "mira");
    assert!(!send(&node, &session, "/", None).text.contains("Try it with a sample"), "the process is missing");
    server.publish(SAMPLE);
    let page = send(&node, &session, "/", None);
    let request = page.text.split("name=\"request\" value=\"").nth(1).unwrap().split('"').next().unwrap();
    let started = send(&node, &session, "/inbox/sample", Some(&format!("request={request}")));
    assert!(
        started.status == StatusCode::SEE_OTHER && started.location.starts_with("/runs/r_"),
        "{}",
        started.location
    );
    // A double click starts one run.
    let again = send(&node, &session, "/inbox/sample", Some(&format!("request={request}")));
    assert_eq!(again.location, started.location);
    let page = send(&node, &session, "/", None);
    assert_eq!(outline(&page), ["This week", "Six plants for the office"]);
    assert!(page.text.contains(&started.location) && page.text.contains("Test run"), "{}", page.text);
}
