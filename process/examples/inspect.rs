//! Prints the issues of `PROCESS.md` files. For a valid file, prints its hash, requirements and warnings.
//!
//! Usage: `cargo run -p agentprocess --example inspect -- PROCESS.md …`. An argument can also be the folder of a file.
//! The exit status is 1 if a file has issues.
#![expect(clippy::disallowed_methods, reason = "only the library must not read files")]

use std::process::ExitCode;

use agentprocess::Document;

fn main() -> ExitCode {
    if std::env::args().len() < 2 {
        eprintln!("usage: inspect PROCESS.md …");
        return ExitCode::from(2);
    }
    let mut all_valid = true;
    for name in std::env::args().skip(1) {
        println!("{name}");
        let mut path = std::path::PathBuf::from(&name);
        let mut folder = None;
        if path.is_dir() {
            let absolute = path.canonicalize().ok();
            folder = absolute.and_then(|absolute| Some(absolute.file_name()?.to_string_lossy().into_owned()));
            path.push("PROCESS.md");
        }
        match std::fs::read(&path) {
            Ok(file) => all_valid &= inspect(folder.as_deref(), &file),
            Err(error) => {
                println!("  cannot be read: {error}");
                all_valid = false;
            }
        }
    }
    if all_valid { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Prints the result for one file. Returns whether the file is valid.
fn inspect(folder: Option<&str>, file: &[u8]) -> bool {
    // This crate has no CEL parser, so all expressions of workflows pass.
    let (document, workflows) = match Document::read_with_workflows(folder, file, |_| Ok(())) {
        Ok(read) => read,
        Err(issues) => {
            for issue in issues {
                println!("  issue    {issue}");
            }
            return false;
        }
    };
    let process = &document.process;
    let steps: Vec<String> = process.steps.iter().map(|step| format!("{} ({})", step.id, step.kind_name())).collect();
    let workflow = (!workflows.is_empty()).then_some(agentprocess::WORKFLOW_PROFILE);
    let lists = [
        ("name", vec![process.name.as_str()]),
        ("hash", vec![document.hash.as_str()]),
        ("steps", steps.iter().map(String::as_str).collect()),
        ("roles", process.roles()),
        ("systems", process.systems.iter().map(String::as_str).collect()),
        ("profiles", process.required_profiles().into_iter().chain(workflow).collect()),
        ("tools", process.required_tools()),
    ];
    for (label, names) in lists.iter().filter(|(_, names)| !names.is_empty()) {
        println!("  {label:<8} {}", names.join(", "));
    }
    for warning in &document.warnings {
        println!("  warning  {warning}");
    }
    true
}
