//! `protected`, and its older spelling.

use super::*;

fn with_owners(fields: &str) -> BindingsFile {
    payment(&format!("access: {{ owners: [id:hana, id:kim] }}\n{fields}")).unwrap().0
}

#[test]
fn each_spelling_of_protection_includes_the_second_person() {
    let both = "protected: true\nsecond_person: true";
    for spelling in ["protected: true", "protected: full"] {
        let file = with_owners(spelling);
        assert!(file.to_yaml().contains(both));
        assert_eq!(file, with_owners(both));
        assert!(payment(spelling).unwrap_err().contains("need a second owner"));
    }
}

#[test]
fn a_second_person_alone_is_weaker_than_protection() {
    let [full, half] = ["protected: true", "second_person: true"].map(with_owners);
    assert!(weaker_rules(&full, &half).iter().any(|line| line.contains("protected: ")));
    assert_eq!(full.changes_since(&half), ["protected: set to true"]);
}
