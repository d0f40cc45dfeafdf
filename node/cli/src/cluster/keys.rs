//! `quorate keys`.

use std::fmt::Write as _;

use clap::{Args, Subcommand};
use quorate_model::admin::{SigningKey, SigningKeyState, SigningKeys};
use quorate_model::routes;
use quorate_service::operations::{Operations, who};

use crate::client::Connection;

/// Manage the keys that sign claim tokens, file URLs, sessions, receipts and exports
///
///   quorate keys list
///   quorate keys rotate
///   quorate keys withdraw 1
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Keys {
    #[command(flatten)]
    connection: Connection,
    #[command(subcommand)]
    command: KeysCommand,
}

#[derive(Subcommand)]
enum KeysCommand {
    /// List the keys. Secrets are never shown
    #[command(after_help = who(Operations::list_keys))]
    List,
    /// Add a key, which signs from now on, and receipts after ten minutes. Older tokens and URLs stay valid
    #[command(after_help = who(Operations::rotate_key))]
    Rotate,
    /// Refuse everything that a key has signed, for example because others know the key
    #[command(after_help = who(Operations::withdraw_key))]
    Withdraw {
        /// Number of the key
        key: u32,
    },
}

impl Keys {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        let client = self.connection.open()?;
        match self.command {
            KeysCommand::List => client.run(routes::ListKeys {}, |keys| println!("{}", keys_text(keys))).await,
            KeysCommand::Rotate => {
                let print_key = |SigningKey { key, .. }: &SigningKey| {
                    println!("Key {key} signs from now on. It signs receipts after ten minutes.");
                };
                client.run(routes::RotateKey {}, print_key).await
            }
            KeysCommand::Withdraw { key } => {
                let print_result =
                    |_: &SigningKeys| println!("All nodes refuse within a second what key {key} has signed.");
                client.run(routes::WithdrawKey { key }, print_result).await
            }
        }
    }
}

fn keys_text(SigningKeys { keys }: &SigningKeys) -> String {
    let mut text = "KEY    STATE".to_owned();
    for SigningKey { key, state, withdrawn_at, withdrawn_by } in keys {
        let state = match state {
            SigningKeyState::Signs => "signs new tokens",
            SigningKeyState::Verifies => "verifies older tokens",
            SigningKeyState::Withdrawn => "withdrawn",
        };
        // Writing to a string cannot fail.
        let _ = write!(text, "\n{key:<6} {state}");
        if let (Some(at), Some(by)) = (withdrawn_at, withdrawn_by) {
            let _ = write!(text, " by {by} at {at}");
        }
    }
    text
}
