#![expect(clippy::unwrap_used, reason = "tests")]

use std::collections::BTreeMap;

use quorate_service::operations::OperatedBy;

use super::{Config, ConfigError, LoadedConfig, LogFormat, Organization};

const VALID: &str = r"
data_dir: /var/lib/quorate
public_url: https://quorate.example.com
operator_group: process-operators
backup: none
auth:
  issuers:
    - issuer: https://login.example.com/
      audience: [https://quorate.example.com/mcp]
      jwks_url: https://login.example.com/jwks
      algorithms: [RS256]
      identities:
        - name: people
          kind: human
          clients: { pointer: /azp, one_of: [portal] }
          organization: { value: acme }
          id: { pointer: /sub }
          groups: { pointer: /groups }
          operator_group: process-operators
";

fn load(text: &str, environment: &[(&str, &str)]) -> LoadedConfig {
    let file = std::env::temp_dir().join(format!("quorate-config-{}.yaml", uuid::Uuid::new_v4()));
    std::fs::write(&file, text).unwrap();
    let environment: BTreeMap<_, _> = environment.iter().map(|(n, v)| ((*n).to_owned(), (*v).to_owned())).collect();
    let loaded = Config::load(Some(&file), &environment);
    std::fs::remove_file(&file).unwrap();
    loaded
}

fn paths(errors: &[ConfigError]) -> Vec<&str> {
    errors.iter().map(|error| error.path.as_str()).collect()
}

#[test]
fn smart_quotes_in_settings_are_a_warning() {
    let loaded = load(&VALID.replace("[portal]", "[“portal”]"), &[]);
    assert_eq!(paths(&loaded.warnings), ["auth.issuers[0].identities[0].clients.one_of[0]"]);
    assert!(loaded.warnings[0].message.contains("curly quotes") && loaded.config.is_some());
}

#[test]
fn no_break_spaces_in_settings_are_one_error() {
    let added = |line: &str| (format!("{VALID}{line}\n"), VALID.lines().count() + 1);
    let indented = (VALID.replace("  ", "\u{a0}\u{a0}"), 7);
    for (text, line) in
        [indented, added("lease_s:\u{a0}5"), added("lease_s\u{a0}: 5"), added("log: {\u{a0}format: json }")]
    {
        let errors = load(&text, &[]).errors;
        let is_named =
            |message: &str| message.starts_with(&format!("line {line}: ")) && message.contains("no-break spaces");
        assert!(errors.len() == 1 && is_named(&errors[0].message), "{errors:?}");
    }
    let other_cause = load(&format!("{VALID}# 5\u{a0}s\nlease: 5\n"), &[]).errors;
    assert_eq!(paths(&other_cause), ["lease"]);
    assert!(load(&format!("\u{feff}{}", VALID.replace('\n', "\r\n")), &[]).config.is_some());
}

#[test]
fn invisible_characters_in_settings_are_named() {
    let shown = |all: &[ConfigError]| all.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n");
    let key = shown(&load(&format!("{VALID}lease\u{200b}_s: 5\n"), &[]).errors);
    assert!(key.starts_with("lease<U+200B>_s: character 6 of the key is an invisible zero-width space"), "{key}");

    let value = shown(&load(VALID, &[("QUORATE_LOG__FORMAT", "js\u{feff}on")]).errors);
    assert!(value.starts_with("log.format: character 3 of the value is an invisible byte order mark"), "{value}");

    let accepted = load(&VALID.replace("[portal]", "[\"portal\u{a0}\"]"), &[]);
    assert_eq!(paths(&accepted.warnings), ["auth.issuers[0].identities[0].clients.one_of[0]"]);
    assert!(shown(&accepted.warnings).contains("no-break space (U+00A0)") && accepted.config.is_some());

    let variable = shown(&load(VALID, &[("QUORATE_LEASE_S\u{200b}", "5")]).warnings);
    assert_eq!(variable, "QUORATE_LEASE_S<U+200B>: unknown setting; ignored");
}

#[test]
fn tabs_in_settings_are_named() {
    let errors = load(&VALID.replace("  issuers", "\tissuers"), &[]).errors;
    assert!(errors.len() == 1 && errors[0].message.contains("tabs"), "{errors:?}");
}

#[test]
fn valid_settings_have_no_errors() {
    let loaded = load(VALID, &[]);
    assert_eq!((loaded.errors, loaded.warnings), (vec![], vec![]));
    let config = loaded.config.unwrap();
    assert_eq!((config.shards, config.lease_s, config.log.format), (None, 600, LogFormat::Json));
}

#[test]
fn the_environment_overrides_the_file() {
    let environment = [
        ("QUORATE_LEASE_S", "60"),
        ("QUORATE_LOG__FORMAT", "text"),
        ("QUORATE_ALLOWED_HOSTS", "[a.example, b.example]"),
        ("QUORATE_OPERATOR_GROUP", "123"),
        ("QUORATE_PORT", "tcp://10.0.0.1:80"),
        ("QUORATE_CACHE", "/tmp"),
        ("HOOK_KEY", "0123456789abcdef"),
        ("QUORATE_NOTIFICATIONS__WEBHOOK_URL", "https://hooks.example.com/q"),
        ("QUORATE_NOTIFICATIONS__SECRET_ENV", "HOOK_KEY"),
    ];
    let loaded = load(VALID, &environment);
    assert_eq!(loaded.errors, vec![]);
    assert_eq!(paths(&loaded.warnings), ["QUORATE_PORT", "operator_group"]);
    let config = loaded.config.unwrap();
    assert_eq!((config.lease_s, config.log.format), (60, LogFormat::Text));
    assert_eq!(config.allowed_hosts, ["a.example", "b.example"]);
    assert_eq!(config.operator_group, "123");
}

#[test]
fn all_errors_are_reported_at_once() {
    let text = "
lease_s: soon
shards: 0
retention: 3
listen: nowhere
allowed_origins: [app.example.com]
log: { format: xml }
notifications: { webhook_url: 'ftp://x' }
auth:
  issuers:
    - issuer: https://login.example.com/
      algorithms: [HS256]
      jwks_url: https://login.example.com/jwks
      identities:
        - { name: people, kind: robot, organization: { value: a }, id: { pointer: sub }, extra: 1 }
        - name: agents
";
    let loaded = load(text, &[]);
    assert!(loaded.config.is_none());
    let expected = [
        "allowed_origins[0]",
        "auth.issuers[0].algorithms[0]",
        "auth.issuers[0].audience",
        "auth.issuers[0].identities[0].extra",
        "auth.issuers[0].identities[0].id.pointer",
        "auth.issuers[0].identities[0].kind",
        "auth.issuers[0].identities[1].id",
        "auth.issuers[0].identities[1].kind",
        "auth.issuers[0].identities[1].organization",
        "backup",
        "data_dir",
        "lease_s",
        "listen",
        "log.format",
        "notifications.secret_env",
        "notifications.webhook_url",
        "public_url",
        "retention",
        "shards",
    ];
    assert_eq!(paths(&loaded.errors), expected, "{:#?}", loaded.errors);
    for (path, hint) in [("listen", "such as 127.0.0.1:8080"), ("lease_s", "use a whole number")] {
        let error = loaded.errors.iter().find(|error| error.path == path).unwrap();
        assert!(error.message.contains(hint), "{error}");
    }
}

#[test]
fn the_path_of_the_public_url_must_fit_into_pages_and_cookies() {
    for (path, errors) in [("/tools/quorate-1/", 0), ("/@team/a+b", 0), ("//", 0), ("/a;b", 1), ("/a'b", 1), ("//a", 1)]
    {
        let loaded = load(&VALID.replace("example.com\noperator", &format!("example.com{path}\noperator")), &[]);
        assert_eq!(paths(&loaded.errors), vec!["public_url"; errors], "{path}");
    }
}

#[test]
fn a_public_url_that_ends_in_mcp_is_a_warning() {
    let loaded = load(&VALID.replace("https://quorate.example.com\n", "https://quorate.example.com/mcp\n"), &[]);
    assert_eq!(paths(&loaded.warnings), ["public_url"]);
}

#[test]
fn administration_on_all_interfaces_needs_allowed_hosts() {
    let warnings = |more: &str| {
        let loaded = load(&format!("{VALID}\n{more}"), &[]);
        assert_eq!(loaded.errors, vec![]);
        loaded.warnings.into_iter().map(|warning| warning.path).collect::<Vec<_>>()
    };
    assert_eq!(warnings("admin_listen: 0.0.0.0:8081"), ["admin_listen", "allowed_hosts"]);
    assert_eq!(warnings("admin_listen: 0.0.0.0:8081\nallowed_hosts: [admin.example.com]"), ["admin_listen"]);
    assert_eq!(warnings("admin_listen: 10.1.2.3:8081"), ["admin_listen"]);
}

#[test]
fn organizations_have_limits() {
    let limits = "limits: { open_runs: 5 }\norganizations: { acme: { limits: { stored_bytes: 7 } } }";
    let config = load(&format!("{VALID}\n{limits}"), &[("QUORATE_LIMITS__STORED_BYTES", "9")]).config.unwrap();
    let of = |org| config.usage_limits().of(org);
    assert_eq!((of("acme").open_runs, of("acme").stored_bytes, of("x").stored_bytes), (Some(5), Some(7), Some(9)));
    let loaded = load(&format!("{VALID}\n{}", limits.replace('5', "0").replace('7', "1 GiB")), &[]);
    assert_eq!(paths(&loaded.errors), ["limits.open_runs", "organizations.acme.limits.stored_bytes"]);
}

#[test]
fn unreadable_files_are_one_error() {
    assert_eq!(load("a: [", &[]).errors.len(), 1);
    assert_eq!(load("- a", &[]).errors.len(), 1);
    assert!(load("a: 1\na: 2", &[]).config.is_none());
    assert!(!load("a: 1\na: 2", &[]).errors[0].message.contains("Options"));
    assert!(load("shards: 1\n\"shards\": 2", &[]).errors.iter().any(|error| error.message.contains("uplicate")));
    // Deep nesting and many aliases must not crash the process or use up its memory.
    let wide = format!("a: &a {}\nb: [{}]", "x".repeat(100_000), vec!["*a"; 20_000].join(", "));
    for hostile in ["- ".repeat(10_000), "[".repeat(100_000), "a:\n".to_owned() + &"- ".repeat(100_000), wide] {
        assert!(load(&hostile, &[]).config.is_none());
    }
    assert_eq!(Config::load(Some("/nowhere/at/all".as_ref()), &BTreeMap::new()).errors.len(), 1);
}

/// Paths of the errors with these additional cluster settings.
fn cluster_errors(settings: &str, more: &str) -> Vec<String> {
    let cluster = "cluster: { listen: \"127.0.0.1:7000\", bootstrap_expect: 3, join: [\"b:7000\"], insecure: true";
    let errors = load(&format!("{settings}\n{cluster}{more} }}"), &[]).errors;
    errors.into_iter().map(|error| error.path).collect()
}

#[test]
fn several_organizations_need_operated_by_to_manage_the_server() {
    let cluster = "cluster: { listen: \"127.0.0.1:7000\", bootstrap_expect: 3, join: [\"b:7000\"], insecure: true";
    let several = VALID.replace("{ value: acme }", "{ pointer: /org }");
    let setting = |name: &str| OperatedBy::Setting(name.to_owned());
    for (settings, expected, warns) in [
        (VALID.to_owned(), OperatedBy::OnlyOrganization("acme".to_owned()), false),
        (format!("{VALID}\noperated_by: acmee"), setting("acmee"), true),
        (several.clone(), OperatedBy::Nobody, true),
        (format!("{several}\n{cluster} }}"), OperatedBy::Nobody, true),
        (format!("{several}\noperated_by: acme"), setting("acme"), false),
        (format!("{several}\n{cluster}, operated_by: acme }}"), setting("acme"), false),
        (format!("{several}\noperated_by: acme\n{cluster}, operated_by: acme }}"), setting("acme"), false),
    ] {
        let loaded = load(&settings, &[]);
        assert_eq!(loaded.config.map(|config| config.operated_by()), Some(expected), "{settings}: {:?}", loaded.errors);
        assert_eq!(loaded.warnings.iter().any(|warning| warning.path == "operated_by"), warns, "{settings}");
    }
    assert_eq!(cluster_errors(&format!("{several}\noperated_by: other"), ", operated_by: acme"), ["operated_by"]);
    assert_eq!(cluster_errors(&format!("{several}\noperated_by: ''"), ""), ["operated_by"]);
}

#[test]
fn organizations_are_known_from_all_rules_and_from_their_settings() {
    let operated_by = |rule: serde_json::Value| {
        let mut config = load(VALID, &[]).config.unwrap();
        let (organization, when) = (rule["organization"].clone(), rule["when"].clone());
        let rule = serde_json::json!({
            "name": "more", "kind": "agent", "id": { "pointer": "/sub" }, "organization": organization, "when": when,
        });
        config.auth.issuers[0].identities.push(serde_json::from_value(rule).unwrap());
        config.operated_by()
    };
    let fixed = |name| serde_json::json!({ "organization": { "value": name }, "when": [] });
    let claim = |when| serde_json::json!({ "organization": { "pointer": "/org", "prefix": "ac" }, "when": [when] });
    let only_acme = || OperatedBy::OnlyOrganization("acme".to_owned());
    for (rule, expected) in [
        (fixed("acme"), only_acme()),
        (fixed("other"), OperatedBy::Nobody),
        (claim(serde_json::json!({ "pointer": "/org", "equals": "me" })), only_acme()),
        (claim(serde_json::json!({ "pointer": "/org", "one_of": ["me"] })), only_acme()),
        (claim(serde_json::json!({ "pointer": "/org", "one_of": ["me", "tive"] })), OperatedBy::Nobody),
        (claim(serde_json::json!({ "pointer": "/org", "prefix": "me" })), OperatedBy::Nobody),
        (claim(serde_json::json!({ "pointer": "/team", "equals": "me" })), OperatedBy::Nobody),
    ] {
        assert_eq!(operated_by(rule.clone()), expected, "{rule}");
    }
    let mut config = load(VALID, &[]).config.unwrap();
    config.organizations.insert("other".to_owned(), Organization::default());
    assert_eq!(config.operated_by(), OperatedBy::Nobody);
}

#[test]
fn replication_factors_and_zones_are_checked() {
    assert_eq!(cluster_errors(VALID, ", zone: eu-1.a, replication_factor: 5"), Vec::<String>::new());
    assert_eq!(cluster_errors(VALID, ", replication_factor: 4"), ["cluster.replication_factor"]);
    let both = ["cluster.replication_factor", "cluster.zone"];
    assert_eq!(cluster_errors(VALID, ", replication_factor: 9, zone: \"\""), both);
    assert_eq!(cluster_errors(VALID, ", zone: a b"), ["cluster.zone"]);
}

/// The same rule as for the evaluator: notifications must not reach services that only the server can reach.
#[test]
fn a_webhook_in_the_private_network_needs_permission() {
    let errors = |more: &str| {
        let webhook = format!("notifications: {{ webhook_url: 'http://169.254.169.254/x', secret_env: HOOK{more} }}");
        let loaded = load(&format!("{VALID}\n{webhook}"), &[("HOOK", "0123456789abcdef")]);
        loaded.errors.into_iter().map(|error| error.path).collect::<Vec<_>>()
    };
    assert_eq!(errors(""), ["notifications.webhook_url"]);
    assert_eq!(errors(", private_addresses: true"), Vec::<String>::new());
}

#[test]
fn services_may_have_a_query_and_teams_needs_no_secret() {
    let errors = |more: &str| load(&format!("{VALID}\n{more}"), &[("HOOK", "0123456789abcdef")]).errors;
    for valid in [
        "notifications: { webhook_url: 'https://a.example/x?code=1', secret_env: HOOK }",
        "evaluator: { kind: openai, base_url: 'https://a.example/m?api-version=1', model: m, reasoning_effort: low }",
        "organizations: { acme: { members: { g_ops: ['teams+https://a.example/invoke?sig=1'] } } }",
    ] {
        assert_eq!(errors(valid), vec![], "{valid}");
    }
    assert_eq!(paths(&errors("tracing: { otlp_endpoint: 'https://a.example/?b' }")), ["tracing.otlp_endpoint"]);
}

#[test]
fn a_channel_at_a_private_address_is_a_warning() {
    let text = format!("{VALID}\norganizations: {{ acme: {{ members: {{ g_ops: ['slack+http://127.0.0.1/a'] }} }} }}");
    assert_eq!(paths(&load(&text, &[]).warnings), ["organizations.acme.members.g_ops[0]"]);
    assert_eq!(load(&format!("{text}\nnotifications: {{ private_addresses: true }}"), &[]).warnings, vec![]);
}

#[test]
fn oauth_for_mail_is_checked() {
    let load = |login: &str| {
        let email = format!("server: 'smtp://mail.example.com', from: q@example.com, user: q@example.com, {login}");
        load(&format!("{VALID}\nnotices: {{ email: {{ {email} }} }}"), &[("QUORATE_MAIL_SECRET", "x")])
    };
    let oauth =
        "oauth: { token_url: 'https://a.example/t', client_id: c, client_secret_env: QUORATE_MAIL_SECRET, scope: s }";
    let loaded = load(oauth);
    assert_eq!((loaded.errors, loaded.warnings), (vec![], vec![]));
    assert!(loaded.config.unwrap().delivery(|_| Some("x".to_owned()), b"").unwrap().mail.is_some());
    assert_eq!(
        paths(&load(&format!("{oauth}, password_env: QUORATE_MAIL_SECRET")).errors),
        ["notices.email.password_env"]
    );
    let all =
        ["client_id", "client_secret_env", "scope", "token_url"].map(|name| format!("notices.email.oauth.{name}"));
    assert_eq!(paths(&load("oauth: { token_url: 'http://a.example/t' }").errors), all);
}

#[tokio::test]
async fn mail_greets_with_the_host_of_the_public_url() {
    use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let email = format!("server: 'smtp://{}', insecure: true, from: q@example.com", listener.local_addr().unwrap());
    let config = load(&format!("{VALID}\nnotices: {{ email: {{ {email} }} }}"), &[]).config.unwrap();
    let mail = config.delivery(|_| None, b"").unwrap().mail.unwrap();
    tokio::spawn(async move { mail.try_login().await });
    let accepted = tokio::time::timeout(std::time::Duration::from_secs(30), listener.accept()).await.unwrap();
    let (mut stream, mut greeting) = (BufReader::new(accepted.unwrap().0), String::new());
    stream.write_all(b"220 ready\r\n").await.unwrap();
    stream.read_line(&mut greeting).await.unwrap();
    assert_eq!(greeting, "EHLO quorate.example.com\r\n");
}

#[test]
fn signing_in_is_checked() {
    let load = |sign_in: &str| {
        let text = VALID.replace("      algorithms", &format!("      sign_in: {{ {sign_in} }}\n      algorithms"));
        load(&text, &[("SECRET", "x")])
    };
    let loaded = load("client_id: portal, client_secret_env: SECRET");
    assert_eq!((loaded.errors, loaded.warnings), (vec![], vec![]));
    let loaded = load("client_id: other, client_secret_env: SECRET");
    assert_eq!(paths(&loaded.warnings), ["auth.issuers[0].sign_in.client_id"], "no rule accepts its tokens");
    let loaded = load("client_id: '', client_secret_env: NONE, scopes: [email], parameters: { nonce: x }");
    let all = ["client_id", "client_secret_env", "parameters.nonce", "scopes"];
    assert_eq!(paths(&loaded.errors), all.map(|name| format!("auth.issuers[0].sign_in.{name}")));
}

#[test]
fn evaluators_are_checked() {
    let load = |evaluator: &str| load(&format!("{VALID}\nevaluator: {{ {evaluator} }}"), &[("QUORATE_MODEL_KEY", "x")]);
    let errors = |evaluator: &str| load(evaluator).errors.into_iter().map(|error| error.path).collect::<Vec<_>>();
    let valid = "kind: openai, base_url: \"https://a.example/v1\", model: m, api_key_env: QUORATE_MODEL_KEY, pass: 0.95, fail: 0.5";
    let loaded = load(valid);
    assert_eq!((loaded.errors, loaded.warnings), (vec![], vec![]));
    let settings = loaded.config.unwrap().evaluator.unwrap().settings();
    let written = |number: agentprocess::json::Number| number.as_str().to_owned();
    assert_eq!(
        (written(settings.thresholds.pass), settings.thresholds.fail.map(written)),
        ("0.95".into(), Some("0.5".into()))
    );
    assert_eq!(errors("url: \"https://a.example/check\""), Vec::<String>::new());
    assert_eq!(errors("url: \"http://10.0.0.1/check\""), ["evaluator.url"]);
    assert_eq!(errors("url: \"http://10.0.0.1/check\", private_addresses: true"), Vec::<String>::new());
    assert_eq!(errors(""), ["evaluator.url"]);
    assert_eq!(
        errors("kind: openai, url: \"https://a.example\""),
        ["evaluator.base_url", "evaluator.model", "evaluator.url"]
    );
    let bad =
        "url: \"ftp://a\", api_key_env: NONE, timeout_s: 31, concurrent_max: 0, pass: 0.5, fail: 0.6, confidence: 2";
    let all = ["api_key_env", "concurrent_max", "confidence", "fail", "timeout_s", "url"]
        .map(|name| format!("evaluator.{name}"));
    assert_eq!(errors(bad), all);
}

#[test]
fn retention_times_are_checked() {
    let errors = |settings: &str| {
        let errors = load(&format!("{VALID}\n{settings}"), &[]).errors;
        errors.into_iter().map(|error| error.path).collect::<Vec<_>>()
    };
    let valid = "retention: { ended_runs: 365d, unused_uploads: 7d, archive: \"s3://records/quorate\" }
organizations: { acme: { retention: { ended_runs: forever, processes: { refund: 30d } } } }";
    assert_eq!(errors(valid), Vec::<String>::new());
    let bad = "retention: { ended_runs: 5m, unused_uploads: 1h, archive: /records }
organizations: { acme: { retention: { ended_runs: 1y, processes: { refund: never } } } }";
    let organization = "organizations.acme.retention";
    let expected = [
        format!("{organization}.ended_runs"),
        format!("{organization}.processes.refund"),
        "retention.archive".to_owned(),
        "retention.ended_runs".to_owned(),
        "retention.unused_uploads".to_owned(),
    ];
    assert_eq!(errors(bad), expected);
}

#[test]
fn the_variable_of_each_secret_may_have_the_prefix() {
    let sign_in = "      sign_in: { client_id: portal, client_secret_env: QUORATE_LEASE_S }\n      identities:";
    let loaded = load(&VALID.replace("      identities:", sign_in), &[("QUORATE_LEASE_S", "77")]);
    assert_eq!(loaded.settings.get("lease_s"), None);
    let in_variable = [("QUORATE_BACKUP", "{ url: 'file:///b', key_env: QUORATE_KEY }"), ("QUORATE_KEY", "k")];
    assert!(!paths(&load(VALID, &in_variable).warnings).contains(&"QUORATE_KEY"));
}

#[test]
fn settings_are_compared_by_what_they_are() {
    let config = |text: &str| {
        serde_json::from_value::<Config>(super::parse::parse_yaml(&text.replace("backup: none\n", "")).unwrap())
            .unwrap()
    };
    let with = |more: &str| format!("{VALID}{more}");
    let environment = |name: &str| Some(name.trim_end_matches("_COPY").to_owned());
    let unequal = |one: &str, started: &str, reloaded: &str| {
        let one = super::compared_settings(&config(one), &config(one), &environment).digests;
        let other = super::compared_settings(&config(started), &config(reloaded), &environment).digests;
        let differs = |name: &&String| other.get(*name).is_some_and(|digest| *digest != one[*name]);
        one.keys().filter(differs).cloned().collect::<Vec<_>>().join(" ")
    };
    let key = |name: &str| with(&format!("backup: {{ url: 'file:///b', key_env: {name} }}"));
    let audience = |list: &str| VALID.replace("[https://quorate.example.com/mcp]", list);
    for (one, other, expected) in [
        (with(""), with("lease_s: 600\nlisten: '127.0.0.1:1'\norganizations: { acme: {} }\noperated_by: acme"), ""),
        (key("A"), key("A_COPY"), ""),
        (key("A"), key("B"), "backup.key_env"),
        (key("A"), key("none"), "backup.key_env"),
        (with(""), with("operated_by: other"), "operated_by"),
        (with(""), with("organizations: { acme: { escalation_group: g } }"), "organizations.*.escalation_group"),
        (audience("[a, b]"), audience("[b, a]"), ""),
        (audience("[a]"), audience("[b]"), "auth.issuers[https://login.example.com/].audience"),
        (with(""), VALID.replace("[portal]", "[other]"), "auth.issuers[https://login.example.com/].identities"),
        (with(""), VALID.replace("issuer: https://login", "issuer: https://other"), "auth.issuers"),
    ] {
        assert_eq!(unequal(&one, &other, &other), expected, "{other}");
    }
    // The lease needs a restart.
    assert_eq!(unequal(VALID, VALID, &with("lease_s: 5\noperated_by: other")), "operated_by");
}

#[test]
fn secrets_of_organizations_are_checked_and_compared_by_their_values() {
    const VALUE: &str = "sixteen bytes or more";
    let file = std::env::temp_dir().join(format!("quorate-secret-{}", uuid::Uuid::new_v4()));
    std::fs::write(&file, format!("\u{feff}{VALUE}\r\n")).unwrap();
    let with = |secrets: &str| {
        load(
            &format!("{VALID}organizations: {{ acme: {{ secrets: {{ {secrets} }} }} }}"),
            &[("A", VALUE), ("B", "short")],
        )
    };
    let wrong = with("Erp: { secret_env: A }, a: {}, b: { secret_env: B }, c: { secret_env: C }");
    assert_eq!(paths(&wrong.errors), ["Erp", "a", "b", "c"].map(|name| format!("organizations.acme.secrets.{name}")));
    let from_variable = with("erp: { secret_env: A }").config.unwrap();
    let from_file = with(&format!("erp: {{ secret_file: '{}' }}", file.display())).config.unwrap();
    let organizations = from_file.organizations_with_secrets(&|_| None).unwrap();
    assert_eq!(organizations["acme"].secrets["erp"].value(), Some(VALUE));
    assert!(!format!("{organizations:?}").contains(VALUE));
    let digests = |config: &Config| super::compared_settings(config, config, &|_| Some(VALUE.to_owned())).digests;
    assert_eq!(digests(&from_variable), digests(&from_file));
    std::fs::write(&file, "another value of the secret").unwrap();
    assert_ne!(digests(&from_variable), digests(&from_file));
    std::fs::remove_file(file).unwrap();
}

#[test]
fn a_backup_and_its_key_are_a_choice() {
    let key = [("KEY", "a key for tests with 32 characters")];
    for (line, expected) in [
        ("", ["backup"].as_slice()),
        ("backup:", &["backup"]),
        ("backup: false", &["backup"]),
        ("backup: { url: 'file:///b' }", &["backup.key_env"]),
        ("backup: { url: 'file:///b', key_env: none }", &[]),
        ("backup: { url: 'file:///b', key_env: KEY, other_keys_env: [none] }", &[]),
    ] {
        assert_eq!(paths(&load(&VALID.replace("backup: none", line), &key).errors), expected, "{line}");
    }
    assert!(load(VALID, &[]).config.unwrap().backup.is_none());
}
