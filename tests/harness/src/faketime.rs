use std::path::Path;

use crate::{Error, command};

/// Where Linux distributions install it.
const PATHS: [&str; 4] = [
    "/usr/lib/x86_64-linux-gnu/faketime/libfaketimeMT.so.1",
    "/usr/lib/aarch64-linux-gnu/faketime/libfaketimeMT.so.1",
    "/usr/lib64/faketime/libfaketimeMT.so.1",
    "/usr/lib/faketime/libfaketimeMT.so.1",
];

/// The library `libfaketime`, which shifts the wall clock of a process. Its monotonic clock stays right.
pub struct Faketime {
    library: &'static str,
}

impl Faketime {
    /// Fails if this server does not run with the library: some versions of it crash programs with an allocator of their own.
    pub fn find(server: &Path) -> Result<Self, Error> {
        let library = PATHS.into_iter().find(|path| Path::new(path).exists());
        let faketime = Self { library: library.ok_or("libfaketime is not installed")? };
        let mut command = faketime.wrapper(0);
        command.extend([server.to_string_lossy().into_owned(), "--version".to_owned()]);
        command::run("env", &command[1..]).map_err(|_| "the server crashes with the installed libfaketime")?;
        Ok(faketime)
    }

    /// A wrapper command that starts a process with a shifted clock.
    pub fn wrapper(&self, offset_s: i32) -> Vec<String> {
        let (preload, offset) = (format!("LD_PRELOAD={}", self.library), format!("FAKETIME={offset_s:+}"));
        vec!["env".to_owned(), preload, offset, "FAKETIME_DONT_FAKE_MONOTONIC=1".to_owned()]
    }

    /// A wrapper command that starts a process whose clocks, the monotonic one too, are ahead by the span in this file, such as `+5m`.
    pub fn wrapper_with_file(&self, file: &Path) -> Vec<String> {
        vec![
            "env".to_owned(),
            format!("LD_PRELOAD={}", self.library),
            format!("FAKETIME_TIMESTAMP_FILE={}", file.display()),
            "FAKETIME_NO_CACHE=1".to_owned(),
            "FAKETIME_DONT_FAKE_MONOTONIC=0".to_owned(),
            // The library allocates under its lock when it opens the file. If mimalloc then read the clock to purge memory, the
            // process would wait for that lock forever.
            "MIMALLOC_PURGE_DELAY=-1".to_owned(),
        ]
    }

    /// Removes the shared memory that the library leaves behind when its process is killed.
    pub fn remove_shared_memory(&self, pid: u32) {
        for name in ["faketime_shm", "sem.faketime_sem"] {
            // Missing if the process exited by itself.
            let _ = std::fs::remove_file(format!("/dev/shm/{name}_{pid}"));
        }
    }
}
