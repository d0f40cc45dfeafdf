//! The load from which `deploy/package/binary` learns which code to optimize. Code that never runs here is optimized for size.

use std::path::Path;
use std::time::Duration;

use quorate_load::Error;

use super::agent_loop::Source;
use super::loop_cluster::LoopCluster;
use super::phase::Pace;

const PHASE: Duration = Duration::from_secs(4);

pub(super) async fn run(binary: &Path, data: &Path) -> Result<(), Error> {
    for size in [1, 3] {
        println!("training with {size} node(s)");
        let mut cluster = LoopCluster::start(binary, &data.join(size.to_string()), size, None).await?;
        for source in [Source::GetWork { limit: 1 }, Source::GetWork { limit: 20 }, Source::Take] {
            for clients in [1, 48] {
                cluster.run(source, Pace::Clients(clients), PHASE).await?;
            }
        }
        cluster.check().await?;
        cluster.stop().await?;
    }
    Ok(())
}
