//! What a node needs from its surroundings, as ports. `quorate-adapters` implements them for a real machine, and the simulation
//! for a simulated one.

pub mod backoff;
pub mod clock;
pub mod delivery;
pub mod engine;
pub mod evaluator;
pub mod fair_semaphore;
pub mod limit_metrics;
pub mod live;
pub mod metrics;
pub mod network;
pub mod object_storage;
pub mod other_cluster;
pub mod pod_set;
pub mod random;
pub mod rejection;
pub mod repeated_messages;
pub mod task;
pub mod trace;
pub mod volume;
pub mod webhook_signature;
