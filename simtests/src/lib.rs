//! Runs whole nodes under madsim, with faults, clients and an operator (`docs/contributors/simulation.md`). Start reading at [`scenario`].
#![cfg(madsim)]

mod aging;
mod batch;
mod cases;
mod clients;
mod coverage;
mod dice;
mod faults;
mod hang;
mod invariants;
mod large;
mod machine;
mod notes;
mod options;
mod plan;
mod ports;
mod rare;
mod record;
mod report;
mod rules;
mod scenario;
mod shared;
mod stored;
mod succession;
mod swarm;
mod world;

pub use batch::main;
