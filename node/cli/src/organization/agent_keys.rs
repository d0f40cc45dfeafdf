//! `quorate agent-keys`.

use clap::{Args, Subcommand};
use quorate_model::admin::{CreateKeyRequest, CreatedKey, KeyList, KeyRights, ListedKey, RevokedKey};
use quorate_model::routes;
use quorate_proto::agent_keys::TOKEN_PREFIX;
use quorate_service::operations::{Operations, who};

use crate::client::Connection;
use crate::output::terminal::{complete_table, relative};

/// Create, list and revoke the keys of workers, assistants and CI jobs
///
///   quorate agent-keys create checker --process invoice/check > checker.key
///   quorate agent-keys create ci --publishes invoice
///   quorate agent-keys list
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct AgentKeys {
    #[command(flatten)]
    connection: Connection,
    #[command(subcommand)]
    command: AgentKeysCommand,
}

#[derive(Subcommand)]
enum AgentKeysCommand {
    /// Create a key and print it. It is not shown again
    #[command(after_help = who(Operations::create_agent_key))]
    Create {
        /// Keys with the same name are the same identity, so that one can replace the other
        name: String,
        /// How long the key is valid, at most 730d (default: 90d)
        #[arg(long, value_name = "DURATION")]
        ttl: Option<String>,
        /// Work only on these processes or steps (default: all)
        #[arg(long = "process", value_name = "PROCESS[/STEP]", value_delimiter = ',')]
        processes: Vec<String>,
        /// Only start runs of these processes, without doing their steps or sending events
        #[arg(long, value_name = "PROCESS", value_delimiter = ',')]
        starts: Vec<String>,
        /// The person whose assistant uses the key, for four-eyes rules: an e-mail address or an identity id
        #[arg(long, value_name = "PERSON")]
        acts_for: Option<String>,
        /// Import and publish these processes, instead of working on runs
        #[arg(long, value_name = "PROCESS", value_delimiter = ',')]
        publishes: Vec<String>,
        /// Read the status of the cluster, instead of working on runs
        #[arg(long)]
        cluster_status: bool,
        /// Start backups, instead of working on runs
        #[arg(long)]
        backup: bool,
    },
    /// List the keys with their rights, expiry and last use
    #[command(after_help = who(Operations::list_agent_keys))]
    List,
    /// Revoke a key. All nodes refuse it within five seconds
    #[command(after_help = who(Operations::revoke_agent_key))]
    Revoke {
        /// Id of the key, or the key itself
        key: String,
    },
}

impl AgentKeys {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        let client = self.connection.open()?;
        match self.command {
            AgentKeysCommand::Create { name, ttl, processes, starts, acts_for, publishes, cluster_status, backup } => {
                let rights = KeyRights { processes, starts, acts_for, publishes, cluster_status, backup };
                client.run(routes::CreateAgentKey { body: CreateKeyRequest { name, ttl, rights } }, print_created).await
            }
            AgentKeysCommand::List => client.run(routes::ListAgentKeys {}, print_list).await,
            AgentKeysCommand::Revoke { key } => {
                // The secret must not get into a URL.
                let id = key.trim().trim_start_matches(TOKEN_PREFIX).split('_').next().unwrap_or_default();
                let is_id = !id.is_empty() && id.bytes().all(|byte| byte.is_ascii_hexdigit());
                anyhow::ensure!(is_id, "give the id of the key, which quorate agent-keys list shows");
                let print =
                    |RevokedKey { id }: &RevokedKey| println!("All nodes refuse the key {id} within five seconds.");
                client.run(routes::RevokeAgentKey { key: id.to_owned() }, print).await
            }
        }
    }
}

/// Standard output gets only the key, so that it can go to a file.
fn print_created(CreatedKey { key, token, warnings }: &CreatedKey) {
    for warning in warnings {
        eprintln!("warning: {warning}");
    }
    eprintln!("Created {} for the agent {}, which {}.", key.id, key.identity, key.rights.summary());
    eprintln!("The key expires at {}. It is not shown again.", key.expires_at);
    println!("{token}");
}

fn print_list(KeyList { items }: &KeyList) {
    let row = |ListedKey { key, expired, last_used_at, .. }: &ListedKey| {
        let expires = if *expired { "expired".to_owned() } else { relative(&key.expires_at) };
        let used = last_used_at.as_deref().map_or_else(|| "never".to_owned(), relative);
        [key.id.clone(), key.identity.clone(), expires, used, key.rights.summary()]
    };
    match items.iter().map(row).collect::<Vec<_>>().as_slice() {
        [] => println!("There are no agent keys."),
        rows => println!("{}", complete_table(["ID", "AGENT", "EXPIRES", "LAST USE", "RIGHTS"], rows)),
    }
}
