//! The server of Agent Process, and its tools for operators.

mod allocator;

use std::process::ExitCode;

fn main() -> ExitCode {
    quorate::commands::main()
}
