//! Has no code. Cargo chooses the features of a dependency from the packages that a command selects, so `cargo test -p X` and
//! `cargo test --workspace` would compile it twice. The crates of the server have this one as a development dependency, and
//! `make dev` selects it, too. Release builds do not contain it. `scripts/features` says which features are missing here.
