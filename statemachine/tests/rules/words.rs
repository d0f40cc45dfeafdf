//! The words and terms by which a run is found.

use agentprocess::json::{Object, Value};
use quorate_statemachine::shard::search_index::{WORDS_PER_RUN_MAX, WORDS_PER_VALUE_MAX, input_words, words};
use quorate_statemachine::shard::search_terms::{TERMS_PER_RUN_MAX, fold, input_terms, terms};

fn found(text: &str) -> Vec<String> {
    words(text).collect()
}

#[test]
fn words_are_letters_and_digits_in_lower_case() {
    assert_eq!(found("Müller & Söhne GmbH, PR-2026.118"), ["müller", "söhne", "gmbh", "pr", "2026", "118"]);
    assert_eq!(found("ΑΘΗΝΑ Москва “東京”"), ["αθηνα", "москва", "東京"]);
    assert_eq!(found("– \u{a0} \0"), [""; 0]);
    assert_eq!(found(&"é".repeat(20)), ["é".repeat(16)]);
}

#[test]
fn a_run_has_a_limited_number_of_words() {
    let mut inputs = Object::new();
    let long: Vec<_> = (0..100).map(|n| format!("w{n}")).collect();
    inputs.set("text", long.join(" ")).set("order", "A-17");
    assert_eq!(input_words(&inputs).len(), WORDS_PER_VALUE_MAX + 2);
    inputs.set("list", long.into_iter().map(Value::from).collect::<Vec<_>>());
    assert_eq!(input_words(&inputs).len(), WORDS_PER_RUN_MAX);
}

#[test]
fn case_accents_and_width_do_not_count() {
    for (text, folded) in [
        ("Müller, São José", "muller, sao jose"),
        ("Mu\u{308}ller", "muller"),
        ("Großhändler Łódź Ærø", "grosshandler lodz aero"),
        ("NGUYỄN Đức İzmir Șerban", "nguyen duc izmir serban"),
        ("ΟΔΌΣ οδός Ёлка", "οδοσ οδοσ елка"),
        ("ＡＢＣ１２ 2×3", "abc12 2×3"),
    ] {
        assert_eq!(fold(text), folded);
    }
}

#[test]
fn scripts_without_spaces_have_pairs_of_letters() {
    assert_eq!(terms("ABC佐々木、林 Café"), ["abc", "佐々", "々木", "木", "林", "cafe"]);
}

#[test]
fn a_long_text_does_not_hide_other_inputs() {
    let mut inputs = Object::new();
    let long: Vec<_> = (0..300).map(|n| format!("w{n} the")).collect();
    inputs.set("text", long.join(" ")).set("order", "A-17");
    let found = input_terms(&inputs);
    assert_eq!(found.len(), TERMS_PER_RUN_MAX);
    assert!(["a", "17", "w96"].iter().all(|term| found.contains(*term)) && !found.contains("w97"), "{found:?}");
}
