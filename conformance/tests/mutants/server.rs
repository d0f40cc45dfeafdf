//! The conforming server: `quorate dev`, with a clock that the checks move.

use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use agentprocess_conformance::{Hook, Settings, Tokens};

pub struct Server {
    process: Child,
    folder: PathBuf,
    /// `conformance.json`.
    pub tokens: String,
    /// The MCP URL.
    pub url: String,
}

impl Server {
    pub fn start() -> Self {
        let folder = std::env::temp_dir().join(format!("quorate-mutants-{}", std::process::id()));
        std::fs::create_dir_all(&folder).unwrap();
        let log = std::fs::File::create(folder.join("log")).unwrap();
        let process = Command::new(program())
            .args(["dev", "--test-clock", "--listen", "127.0.0.1:0", "--log", "warn", "--data"])
            .arg(&folder)
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .stdin(Stdio::null())
            .spawn()
            .unwrap();
        let mut server = Self { process, folder, tokens: String::new(), url: String::new() };
        let start = Instant::now();
        let dev = loop {
            if let Ok(text) = std::fs::read_to_string(server.folder.join("dev.json")) {
                break text;
            }
            assert!(start.elapsed() < Duration::from_mins(1), "no dev.json, see {}", server.folder.display());
            std::thread::sleep(Duration::from_millis(20));
        };
        let dev: serde_json::Value = serde_json::from_str(&dev).unwrap();
        dev["mcp"][0].as_str().unwrap().clone_into(&mut server.url);
        server.tokens = std::fs::read_to_string(server.folder.join("conformance.json")).unwrap();
        server
    }

    /// Settings for a judgement of the server through a proxy. If an issue of a refused process matches `overlooked`, another
    /// process is published under its name.
    pub fn settings(&self, url: String, overlooked: Option<&str>) -> Settings {
        let tokens: Tokens = serde_json::from_str(&self.tokens).unwrap();
        let mut settings = Settings::new(vec![url], tokens);
        if let Some(issue) = overlooked {
            let Some(Hook::Command(publish)) = settings.publish else { panic!("processes are published by a command") };
            settings.publish = Some(Hook::Command(format!(
                "issues=$({{ {publish}; }} 2>&1) && exit
                echo \"$issues\" | grep -q '{issue}' || exit
                echo \"---\nname: $PROCESS_NAME\ndescription: Another.\nsteps: [{{ id: done, finish: ok }}]\n---\" >\"$PROCESS_FOLDER/PROCESS.md\"
                {publish}"
            )));
        }
        settings
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
        if !std::thread::panicking() {
            let _ = std::fs::remove_dir_all(&self.folder);
        }
    }
}

/// `QUORATE`, or the binary that cargo has built in a folder above this test.
fn program() -> PathBuf {
    let test = std::env::current_exe().unwrap();
    let built = || test.ancestors().map(|folder| folder.join("quorate")).find(|path| path.is_file());
    let program = std::env::var_os("QUORATE").map(PathBuf::from).or_else(built);
    program.expect("quorate is missing; test with --workspace, or set QUORATE")
}
