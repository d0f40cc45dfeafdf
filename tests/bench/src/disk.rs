use std::io::Write as _;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::{Duration, Instant};

use quorate_load::Error;

/// How many writes of 4 KiB, each with fdatasync, the disk of `data` completes in a second, one after another.
pub(crate) fn syncs_per_second(data: &Path) -> Result<f64, Error> {
    let path = data.join("fdatasync");
    let mut file = std::fs::File::create(&path)?;
    file.write_all(&vec![0; 1 << 20])?;
    file.sync_all()?;
    let (block, start, mut count) = (vec![1; 4096], Instant::now(), 0u32);
    while start.elapsed() < Duration::from_secs(2) {
        file.write_all_at(&block, u64::from(count % 256) * 4096)?;
        file.sync_data()?;
        count += 1;
    }
    std::fs::remove_file(path)?;
    Ok(f64::from(count) / start.elapsed().as_secs_f64())
}
