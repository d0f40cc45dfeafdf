//! `quorate completions`.

use clap::{Args, CommandFactory};
use clap_complete::{Shell, generate};

/// Print a script with which a shell completes the commands and options
///
///   quorate completions bash > ~/.local/share/bash-completion/completions/quorate
///   quorate completions zsh > "${fpath[1]}/_quorate"
///   quorate completions fish > ~/.config/fish/completions/quorate.fish
///
/// The Debian package installs them.
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Completions {
    shell: Shell,
}

impl Completions {
    pub(super) fn run(&self) {
        let mut script = Vec::new();
        generate(self.shell, &mut super::Cli::command(), "quorate", &mut script);
        print!("{}", String::from_utf8_lossy(&script));
    }
}
