//! The page of a real cluster. Operators manage its nodes there.

use super::*;

pub(super) struct Browser {
    url: String,
    pub(super) cookie: String,
    http: reqwest::Client,
}

impl Browser {
    pub(super) async fn sign_in(dev: &Value, person: &str) -> Self {
        let (url, http) = (
            dev["web"][0].as_str().unwrap().trim_end_matches('/').to_owned(),
            quorate::http::client::client(TIMEOUT).unwrap(),
        );
        let mut browser = Self { url, cookie: String::new(), http };
        let response = browser.send("/sign-in", Some(&format!("person={}", person.replace('@', "%40")))).await;
        assert_eq!(response.status(), 303);
        let cookie = response.headers()["set-cookie"].to_str().unwrap();
        cookie.split(';').next().unwrap().clone_into(&mut browser.cookie);
        browser
    }

    pub(super) async fn send(&self, path: &str, form: Option<&str>) -> reqwest::Response {
        let url = format!("{}{path}", self.url);
        let request = match form {
            Some(form) => self.http.post(url).body(form.to_owned()),
            None => self.http.get(url),
        };
        let request = request.header("content-type", "application/x-www-form-urlencoded");
        request.header("cookie", &self.cookie).send().await.unwrap()
    }

    pub(super) async fn page(&self, path: &str) -> String {
        self.send(path, None).await.text().await.unwrap()
    }

    /// Opens the page until it has the text.
    pub(super) async fn wait_for(&self, path: &str, text: &str) -> String {
        let started = std::time::Instant::now();
        loop {
            let page = self.page(path).await;
            if page.contains(text) {
                return page;
            }
            assert!(started.elapsed() < TIMEOUT, "{text} is not in\n{page}");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }
}

const TIMEOUT: Duration = Duration::from_mins(1);

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_drains_and_resumes_a_node() {
    let folder = Folder::new();
    let data = folder.0.join("data");
    let _server = start(&data, &["--nodes", "3", "--shards", "3"]);
    let browser = Browser::sign_in(&dev_json(&data), "ops@example.com").await;
    let page = browser.wait_for("/cluster", "Any one node can fail").await;
    assert!(page.contains("All 3 shards are available.") && page.contains("<h2>What it does next</h2>"), "{page}");
    assert_eq!(page.matches(">Drain<span").count(), 3, "{page}");
    assert_eq!(page.matches(quorate::version::VERSION_AND_COMMIT).count(), 3, "{page}");

    let question = browser.page("/cluster/nodes/2/drain").await;
    let request = question.split_once("name=\"request\" value=\"").unwrap().1.split('"').next().unwrap().to_owned();
    // A double click.
    for _ in 0..2 {
        let answer = browser.send("/cluster/nodes/2/drain", Some(&format!("request={request}"))).await;
        assert_eq!((answer.status().as_u16(), answer.headers()["location"].to_str().unwrap()), (303, "/cluster"));
    }
    browser.wait_for("/cluster", "Drained</span>").await;
    assert!(browser.page("/audit?about=changes").await.contains("drained <a href=\"/cluster\">node 2</a>"));
    assert_eq!(browser.page("/audit?q=node+2").await.matches("<td class=\"nowrap\"><time").count(), 1);
    assert_eq!(browser.send("/cluster/nodes/2/resume", Some("request=1")).await.status(), 303);
    let started = std::time::Instant::now();
    while browser.page("/cluster").await.contains("Drained</span>") {
        assert!(started.elapsed() < TIMEOUT);
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    assert_eq!(browser.send("/cluster/nodes/9/drain", None).await.status(), 404);
    assert_eq!(browser.send("/cluster/nodes/2/explode", None).await.status(), 404);
}
