//! `quorate cluster`. Most of its subcommands are clients, and are in `quorate_cli::cluster`.

use clap::{Args, Subcommand};
use quorate_cli::client::Connection;
use quorate_service::operations::{Operations, who};

use super::drill::Drill;
use super::recover::Recover;

/// Show and manage the nodes of a cluster
///
///   quorate cluster status
///   quorate cluster plan
///   quorate cluster status --server URL --token-file FILE --json
///   quorate cluster join-token --ttl 2h
///   quorate cluster add-shards 3
///   quorate cluster drain 3
///   quorate cluster resume 3
///   quorate cluster remove 3
///   quorate cluster wait --can-stop 3
///   quorate cluster recover --config FILE
///   quorate cluster finish-restore
///   quorate cluster drill
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Cluster {
    #[command(flatten)]
    connection: Connection,
    #[command(subcommand)]
    command: ClusterCommand,
}

#[derive(Subcommand)]
enum ClusterCommand {
    #[command(flatten)]
    Client(quorate_cli::cluster::ClusterCommand),
    Recover(Recover),
    #[command(after_help = who(Operations::drain_node))]
    Drill(Drill),
}

impl Cluster {
    pub(super) async fn run(self) -> anyhow::Result<()> {
        match self.command {
            ClusterCommand::Client(command) => command.run(&self.connection).await,
            ClusterCommand::Recover(recover) => {
                self.connection.ignore_server();
                self.connection.ignore_json("this command prints text");
                recover.run().await
            }
            ClusterCommand::Drill(drill) => Box::pin(drill.run(&self.connection)).await,
        }
    }
}
