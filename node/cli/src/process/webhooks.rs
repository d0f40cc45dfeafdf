//! `quorate webhooks`.

use clap::{Args, Subcommand};
use quorate_model::admin::{InboundStatus, OutboundStatus, WebhookStatus};
use quorate_model::routes;
use quorate_service::operations::{Operations, who};

use crate::client::Connection;
use crate::output::terminal::{complete_table, line, relative};

/// Show what the webhooks of a process have received, and what they could not send
///
///   quorate webhooks show invoice
///   quorate webhooks retry invoice erp
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Webhooks {
    #[command(flatten)]
    connection: Connection,
    #[command(subcommand)]
    command: WebhooksCommand,
}

#[derive(Subcommand)]
enum WebhooksCommand {
    Try(super::webhooks_try::Try),
    /// List the latest deliveries and the oldest waiting messages, with their errors
    #[command(after_help = who(Operations::webhooks))]
    Show {
        /// Name of the process
        process: String,
    },
    /// Send the waiting messages of an outbound webhook again now
    #[command(after_help = who(Operations::retry_webhook))]
    Retry {
        /// Name of the process
        process: String,
        /// Name of the webhook
        webhook: String,
    },
    /// Drop a waiting message that the receiver will never accept
    #[command(after_help = who(Operations::discard_message))]
    Discard {
        /// Name of the process
        process: String,
        /// Name of the webhook
        webhook: String,
        /// Id of the message
        message: String,
    },
}

impl Webhooks {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        let client = || self.connection.open();
        match self.command {
            WebhooksCommand::Try(delivery) => {
                self.connection.ignore_server();
                delivery.run(self.connection.json)
            }
            WebhooksCommand::Show { process } => client()?.run(routes::ShowWebhooks { process }, print_status).await,
            WebhooksCommand::Retry { process, webhook } => {
                let show = crate::output::suggestion::suggest(format!("webhooks show {process}"));
                let print = |_: &WebhookStatus| println!("The waiting messages are being sent. For the result: {show}");
                client()?.run(routes::RetryWebhook { process, name: webhook }, print).await
            }
            WebhooksCommand::Discard { process, webhook, message } => {
                let discard = routes::DiscardMessage { process, name: webhook, message: message.clone() };
                client()?.run(discard, |_: &WebhookStatus| println!("Discarded {message}")).await
            }
        }
    }
}

fn print_status(status: &WebhookStatus) {
    let parts: Vec<_> =
        status.inbound.iter().map(inbound_text).chain(status.outbound.iter().map(outbound_text)).collect();
    if parts.is_empty() {
        println!("The bindings of this process have no webhooks.");
    } else {
        println!("{}", parts.join("\n\n"));
    }
    if !status.complete {
        eprintln!("warning: some shards did not answer, so deliveries and messages may be missing");
    }
}

fn inbound_text(InboundStatus { name, url, deliveries, ignored, refused_in_a_row }: &InboundStatus) -> String {
    if deliveries.is_empty() {
        return format!("Inbound {name}: {url}\nNo deliveries");
    }
    let rows = deliveries.iter().map(|delivery| {
        let details = delivery.run.iter().chain(&delivery.reason).cloned().collect::<Vec<_>>().join(" ");
        [relative(&delivery.at), delivery.result.clone(), delivery.id.clone().unwrap_or_default(), details]
    });
    let table = complete_table(["WHEN", "RESULT", "ID", "RUN OR REASON"], &rows.collect::<Vec<_>>());
    format!("Inbound {name}: {url}\n{ignored} ignored, {refused_in_a_row} refused since the last accepted one\n{table}")
}

fn outbound_text(webhook: &OutboundStatus) -> String {
    let OutboundStatus { name, url, sent, waiting, dropped, last_dropped_at, messages } = webhook;
    let url = line(url.as_deref().unwrap_or("no longer in the bindings"));
    let last = last_dropped_at.as_ref().map_or_default(|at| format!(" (last: {})", relative(at)));
    let head = format!("Outbound {name}: {url}\n{sent} sent, {waiting} waiting, {dropped} dropped{last}");
    if messages.is_empty() {
        return head;
    }
    let rows = messages.iter().map(|message| {
        [
            relative(&message.at),
            message.id.clone(),
            message.kind.clone(),
            message.run.clone(),
            message.failed_attempts.to_string(),
            message.error.clone().unwrap_or_default(),
        ]
    });
    let table = complete_table(["WHEN", "MESSAGE", "TYPE", "RUN", "ATTEMPTS", "ERROR"], &rows.collect::<Vec<_>>());
    format!("{head}\n{table}")
}
