//! One seed: clients work while faults happen. Then the faults end, the cluster must serve again, and the invariants are checked.
//! After that, it must also serve during [faults that stay](lasting).

use futures_util::future::join_all;
use madsim::runtime::Runtime;
use tokio::task::spawn_local;

use crate::faults::{Fault, Kind, lasting};
use crate::machine::Machine;
use crate::options::Options;
use crate::plan::{Story, plan};
use crate::ports::disk::Disk;
use crate::world::{World, elapsed, sleep_ms, world};
use crate::{aging, cases, clients, hang, invariants, large, report, succession, swarm};

const STACK_BYTES: usize = 64 << 20;

/// Prints the report of the first seed, and ends the process.
pub fn simulate(options: &Options) -> ! {
    let seed = options.first;
    let (setup, faults) = if options.lasting { (lasting::setup(seed), Vec::new()) } else { plan(seed) };
    let faults =
        (1..).zip(faults).filter(|(number, _)| !options.without.contains(number)).map(|(_, fault)| fault).collect();
    let is_large = options.large;
    let case = options.case.clone();
    let setup = case.as_deref().map_or(setup, cases::setup);
    World::create(if is_large { large::setup() } else { setup }, options.late_flush);
    std::panic::set_hook(Box::new(|panic| report::finish(Some(("no_panic", panic.to_string())))));
    tracing::subscriber::set_global_default(report::NodeLog).expect("the only subscriber");
    // madsim can seed hash maps only in a thread that has not used one.
    let simulation = move || {
        let runtime = Runtime::with_seed_and_config(seed, madsim::Config::default());
        match case {
            Some(name) => runtime.block_on(cases::scenario(&name)),
            None if is_large => runtime.block_on(large::scenario()),
            None => match world().setup.story {
                Story::Succession => runtime.block_on(succession::scenario()),
                Story::Swarm => runtime.block_on(swarm::scenario()),
                Story::Mixed | Story::Race => runtime.block_on(scenario(faults)),
            },
        }
    };
    std::thread::Builder::new().stack_size(STACK_BYTES).spawn(simulation).expect("a thread");
    let why = if is_large {
        std::thread::sleep(options.limit);
        format!("the seed did not end within {:?} of real time", options.limit)
    } else {
        hang::wait()
    };
    report::finish(Some(("no_hang", why)))
}

async fn scenario(mut faults: Vec<Fault>) {
    let world = world();
    report::note(format_args!("{:?}", world.setup));
    world.machines.set((0..world.setup.nodes).map(|_| Machine::boot(Disk::default())).collect());
    spawn_local(world.links.ping());
    spawn_local(invariants::queues::watch());
    if let Some(snapshot_ms) = world.setup.aged_snapshot_ms {
        aging::age(snapshot_ms).await;
        for fault in &mut faults {
            fault.at += elapsed();
        }
    }

    let (last, faults): (Vec<_>, Vec<_>) = faults.into_iter().partition(|fault| fault.kind.comes_last());
    let faults: Vec<_> = faults.into_iter().map(|fault| spawn_local(fault.happen())).collect();
    let clients = clients::start();
    sleep_ms(world.setup.duration_ms + 2000).await;
    drop(clients);
    join_all(faults).await;
    world.messages.snapshot_ms.set(0);

    report::note(format_args!("all faults have ended"));
    invariants::check_all().await;
    if world.setup.story == Story::Mixed {
        lasting::happen().await;
        invariants::check_history();
    }
    let last = last.into_iter().next();
    // After a roll-back, two nodes can have writes that the intact one lacks. If it leads, both stop, and nobody can export the log.
    let may_stop_majority = last.as_ref().is_some_and(|fault| fault.kind == Kind::RollBack);
    if may_stop_majority {
        invariants::audit::check().await;
    }
    if let Some(fault) = last {
        fault.happen().await;
    }
    if !may_stop_majority {
        invariants::audit::check().await;
    }
    report::finish(None);
}
