//! People who sign in to the pages.

use quorate_statemachine::replay;
use std::cell::Cell;
use std::collections::BTreeSet;
use std::ops::Range;

use agentprocess::time::Timestamp;
use quorate_proto::catalog::CatalogCommand;
use quorate_proto::codec;
use quorate_statemachine::catalog::keys::{Key, sign_ins};
use quorate_statemachine::catalog::{FORGOTTEN_AFTER, FORGOTTEN_MAX, PEOPLE_MAX};
use quorate_statemachine::catalog::{apply, read};
use quorate_statemachine::store::{Fatal, MemoryStore, Read, Row, Store};

/// Counts the rows that are read.
#[derive(Default)]
struct Catalog {
    store: MemoryStore,
    reads: Cell<usize>,
}

impl Read for Catalog {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fatal> {
        self.reads.set(self.reads.get() + 1);
        self.store.get(key)
    }

    fn scan(&self, range: Range<Vec<u8>>, reverse: bool, limit: usize) -> Result<Vec<Row>, Fatal> {
        self.store.scan(range, reverse, limit).inspect(|rows| self.reads.set(self.reads.get() + rows.len()))
    }
}

impl Store for Catalog {
    fn put(&mut self, key: Vec<u8>, value: Vec<u8>) {
        self.store.put(key, value);
    }

    fn delete(&mut self, key: Vec<u8>) {
        self.store.delete(key);
    }
}

impl Catalog {
    fn at_level(level: u32) -> Self {
        let mut catalog = Self::default();
        replay::raise_catalog(&mut catalog, level).unwrap();
        catalog
    }

    /// Returns whether the person is remembered.
    fn sign_in(&mut self, id: &str, at: Timestamp) -> bool {
        let (org, id) = ("o".to_owned(), id.to_owned());
        let command = CatalogCommand::RememberPerson { org, id, address: None, groups: BTreeSet::new(), choices: None };
        self.reads.set(0);
        apply(self, at, &command).unwrap().is_ok()
    }

    /// Also checks the counter and the index.
    fn people(&self) -> Vec<String> {
        let people = read::people(self, "o").unwrap();
        let keys: BTreeSet<_> = people.iter().map(|(id, it)| Key::SignIn("o", it.seen_at, id).encode()).collect();
        let index = self.scan(sign_ins("o"), false, usize::MAX).unwrap();
        assert_eq!(index.into_iter().map(|(key, _)| key).collect::<BTreeSet<_>>(), keys);
        let count = self.get(&Key::PersonCount("o").encode()).unwrap().map(|row| codec::decode::<u32>(&row).unwrap());
        assert_eq!(count, u32::try_from(people.len()).ok());
        people.into_iter().map(|(id, _)| id).collect()
    }
}

const START: Timestamp = Timestamp(1000);

#[test]
fn a_first_sign_in_has_a_constant_cost() {
    let mut catalog = Catalog::at_level(replay::PEOPLE_INDEX.level());
    for number in 0..600 {
        assert!(catalog.sign_in(&format!("p{number}"), START));
        assert!(catalog.reads.get() < FORGOTTEN_MAX + 10, "person {number}: {} rows", catalog.reads.get());
    }
    assert!(catalog.sign_in("new", START.plus(FORGOTTEN_AFTER)));
    assert!(catalog.reads.get() < 2 * FORGOTTEN_MAX + 10, "{} rows", catalog.reads.get());
    assert_eq!(catalog.people().len(), 601 - FORGOTTEN_MAX);
}

#[test]
fn people_of_an_earlier_level_are_indexed_and_forgotten() {
    let mut catalog = Catalog::at_level(replay::PEOPLE_INDEX.level() - 1);
    assert!(catalog.sign_in("gone", START) && catalog.sign_in("stays", START));
    assert_eq!(catalog.get(&Key::PersonCount("o").encode()).unwrap(), None, "an older release would differ");
    replay::raise_catalog(&mut catalog, replay::PEOPLE_INDEX.level()).unwrap();
    assert!(catalog.sign_in("stays", Timestamp(START.0 + 1)));
    assert_eq!(catalog.people(), ["gone", "stays"]);
    assert!(catalog.sign_in("new", START.plus(FORGOTTEN_AFTER)));
    assert_eq!(catalog.people(), ["new", "stays"]);
}

#[test]
fn a_full_organization_takes_a_new_person_once_another_is_forgotten() {
    let mut catalog = Catalog::at_level(replay::PEOPLE_INDEX.level());
    assert!(catalog.sign_in("old", START));
    catalog.put(Key::PersonCount("o").encode(), codec::encode(&PEOPLE_MAX));
    assert!(!catalog.sign_in("new", START) && catalog.sign_in("old", START));
    let later = START.plus(FORGOTTEN_AFTER);
    assert!(catalog.sign_in("new", later) && !catalog.sign_in("next", later));
}
