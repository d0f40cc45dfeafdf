use std::sync::{Arc, Mutex};

use serde_json::json;

use super::{authenticator, claims_with, config, sign};

#[tokio::test]
async fn the_names_of_people_are_reported_also_with_new_settings() {
    let (server, reported) = (authenticator(), Arc::new(Mutex::new(Vec::new())));
    let names = Arc::clone(&reported);
    server.on_person(move |_, name| names.lock().unwrap().push(name));
    let server = server.with_config(&config(&json!({}))).unwrap();
    for changes in [
        json!({ "kind": "agent", "name": "An agent" }),
        json!({ "kind": "human", "azp": "web", "name": " Mira\n\u{202e}Lee (ops@example.com)" }),
        json!({ "kind": "human", "azp": "web", "given_name": "Mira", "family_name": "Lee" }),
        json!({ "kind": "human", "azp": "web", "name": 7 }),
    ] {
        server.authenticate(&sign(&claims_with(&changes), 1, Some("k1"))).await.unwrap();
    }
    let expected = [Some("Mira Lee ops@example.com".to_owned()), Some("Mira Lee".to_owned()), None];
    assert_eq!(*reported.lock().unwrap(), expected);
}
