//! `quorate process apply` and `quorate process bindings`.

use crate::FILE;
use crate::binary::{Folder, Server, run};

#[test]
fn folders_are_applied_together_and_only_once() {
    let folder = Folder::new();
    let data = folder.0.join("data");
    let _server = Server::dev(&data, &["--secret", "shop", "--shards", "2"]);
    let process = |arguments: &[&str]| run(&[&["process", "--data", data.to_str().unwrap()], arguments].concat());
    let [first, second] = ["p", "q"].map(|name| {
        std::fs::create_dir(folder.0.join(name)).unwrap();
        folder.file(&format!("{name}/PROCESS.md"), &FILE.replace("name: p", &format!("name: {name}")));
        folder.0.join(name).to_str().unwrap().to_owned()
    });
    let bindings = "roles:\n  lead: g_ops\ninbound:\n  new:\n    secret: shop\n";
    folder.file("p/bindings.yaml", bindings);
    let misnamed = folder.file("q/bindings.yml", bindings);
    let (status, _, err) = process(&["apply", &first, &second]);
    assert!(status == 1 && err.contains("rename it to bindings.yaml"), "{err}");
    let (_, _, err) = run(&["process", "check", &second]);
    assert!(err.contains("bindings.yml is ignored; rename it to bindings.yaml"), "{err}");
    std::fs::rename(&misnamed, misnamed.with_extension("yaml")).unwrap();
    let (_, out, err) = process(&["apply", &first, &second, "--dry-run"]);
    assert!(out.starts_with("p: would publish version 1\n  inbound.new: set to { secret: shop }\n"), "{out}{err}");
    assert_eq!(process(&["apply", &first, &second]).1, out.replace("would publish", "published"));
    assert_eq!(process(&["apply", &first, &second]).1, "p: unchanged\nq: unchanged\n");
    assert_eq!(process(&["bindings", "q"]).1, bindings);
    assert_eq!(process(&["bindings", "q", "--set", folder.file("none.yaml", "{}").to_str().unwrap()]).0, 0);
    assert_eq!(process(&["bindings", "q", "--json"]).1, "{\"roles\":{\"lead\":\"g_ops\"}}\n");
    folder.file("p/bindings.yaml", &bindings.replace("g_ops", "g_finance"));
    let (_, out, err) = process(&["apply", &first]);
    assert!(out.contains("work reassign --group g_ops --to-group g_finance --process p --role lead"), "{out}{err}");
}

#[test]
fn an_imported_folder_is_published_with_its_rules_and_their_absence_is_said() {
    const NO_RULE: &str = "No rule limits the tools of Assess and Pay";
    let folder = Folder::new();
    let data = folder.0.join("data");
    let _server = Server::dev(&data, &[]);
    let process = |arguments: &[&str]| run(&[&["process", "--data", data.to_str().unwrap()], arguments].concat());
    let example = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/order-refund");
    let steps = format!("{example}/PROCESS.md");
    let (_, _, err) = process(&["check", &steps]);
    assert!(err.contains("to include its rules, name the folder") && err.contains(NO_RULE), "{err}");
    let (status, _, err) = process(&["import", &steps]);
    assert!(status == 1 && err.contains("name the folder instead"), "{err}");
    let (_, out, err) = process(&["import", example]);
    assert!(out.contains("actions.shop/refund: set to") && err.is_empty(), "{out}{err}");
    let (_, out, err) = process(&["publish", "order-refund"]);
    assert!(out.contains("Published version 1") && err.is_empty(), "{out}{err}");
    assert!(process(&["bindings", "order-refund"]).1.contains("shop/refund:"));
    assert!(process(&["map", example]).1.contains("Writes with shop/refund"));
    let none = folder.file("none.yaml", "{}");
    assert!(process(&["bindings", "order-refund", "--yes", "--set", none.to_str().unwrap()]).2.contains(NO_RULE));
    assert!(process(&["show", "order-refund"]).2.contains(NO_RULE));
}
