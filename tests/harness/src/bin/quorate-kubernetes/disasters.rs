//! The steps of `docs/operators/kubernetes.md` for a drill, a lost majority and a lost namespace.

use std::time::{Duration, Instant, SystemTime};

use quorate_load::{Error, command};

use super::release::{NAME, name};
use super::test::{GRACE, Test};

/// Clients write this long after the last requested backup, so that the regular one has to store it.
const AFTER_BACKUP: Duration = Duration::from_secs(8);

pub(crate) fn drill(test: &mut Test) -> Result<(), Error> {
    test.back_up()?;
    test.release.kubectl(&["create", "job", "drill-now", &format!("--from=cronjob/{NAME}-drill")])?;
    let output = test.release.wait_for_job("drill-now")??;
    test.release.kubectl(&["delete", "job", "drill-now"])?;
    expect(&output, " runs, ")
}

/// Two of three volumes are lost. The clients pause, so that the last node has all writes.
pub(crate) fn recover(test: &mut Test) -> Result<(), Error> {
    test.stop_clients(GRACE)?;
    test.back_up()?;
    let claims = [0, 2].map(|pod| format!("persistentvolumeclaim/data-{}", name(pod)));
    test.release.kubectl(&["delete", &claims[0], &claims[1], "--wait=false"])?;
    test.release.kubectl(&["delete", "pod", &name(0), &name(2), "--now"])?;

    test.release.stop_nodes()?;
    let recover = ["recover.enabled=true", "recover.pod=1"];
    expect(&test.run_job("recover", &recover)??, "Nothing was changed")?;
    let accept = [recover[0], recover[1], "recover.acceptDataLoss=true"];
    expect(&test.run_job("recover", &accept)??, "is now a cluster of its own")?;
    test.release.kubectl(&["delete", "job", "--selector=app.kubernetes.io/component=recover"])?;
    test.release.kubectl(&["delete", &claims[0], &claims[1], "--ignore-not-found"])?;
    test.apply()?;
    test.start_clients();
    Ok(())
}

/// The namespace is deleted with its volumes and secrets while clients write.
pub(crate) fn restore(test: &mut Test) -> Result<(), Error> {
    let cluster = test.back_up()?;
    let backed_up_at = Instant::now();
    std::thread::sleep(AFTER_BACKUP);
    test.release.delete()?;
    test.stop_clients(Duration::ZERO)?;

    // The usual installation must not become a new, empty cluster.
    test.release.create_namespace()?;
    test.release.apply_without_waiting(&[&test.image()])?;
    test.wait_until_pods_say("has the backup of cluster")?;

    test.release.uninstall()?;
    test.release.delete_claims()?;
    let output = match test.run_job("restore", &["restore.enabled=true"])? {
        Ok(output) => output,
        // After a recovery, the store has two clusters.
        Err(list) if list.contains("choose one with --cluster") && list.contains(&cluster) => {
            test.run_job("restore", &["restore.enabled=true", &format!("restore.cluster={cluster}")])??
        }
        Err(output) => return Err(output.into()),
    };
    let through = stated_time(&output)?;
    if through <= backed_up_at {
        return Err(format!("the regular backup has stored nothing in {AFTER_BACKUP:?}: {output}").into());
    }
    test.restored_through = Some(through);
    test.apply()?;
    // The old address is that of the new Service, which may have no endpoints yet.
    let finish = ["cluster", "finish-restore", "--release", "--replaces", &cluster];
    expect(&test.operate(&finish)?, "Nothing is left to do")
}

fn expect(output: &str, text: &str) -> Result<(), Error> {
    if output.contains(text) { Ok(()) } else { Err(format!("the output lacks {text:?}: {output}").into()) }
}

/// The time in `Every write that was answered before TIME is there.` The pods have the clock of this machine.
fn stated_time(output: &str) -> Result<Instant, Error> {
    let time = output.split_once("answered before ").and_then(|(_, rest)| rest.split_once(" is there."));
    let (time, _) = time.ok_or_else(|| format!("the restore states no time: {output}"))?;
    let milliseconds = command::run("date", &["--date", time, "+%s%3N"])?.parse()?;
    let age = (SystemTime::UNIX_EPOCH + Duration::from_millis(milliseconds)).elapsed()?;
    Ok(Instant::now().checked_sub(age).ok_or("the stated time is before the start of this machine")?)
}
