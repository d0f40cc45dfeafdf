//! `quorate limits`.

use clap::Args;
use quorate_model::admin::{LimitStatus, OrganizationLimits, size_text};
use quorate_model::routes;

use crate::client::Connection;

/// Show the limits of your organization, and what it uses of them
///
///   quorate limits
///   quorate limits --server URL --token-file FILE --json
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Limits {
    #[command(flatten)]
    connection: Connection,
}

impl Limits {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        let client = self.connection.open()?;
        client.run(routes::ShowLimits {}, |limits| println!("{}", text(limits))).await
    }
}

fn text(limits: &OrganizationLimits) -> String {
    let row = |name: &str, status: &LimitStatus, format: fn(u64) -> String| {
        let limit = status.limit.map_or("none".to_owned(), format);
        format!("\n{name:<12} {:>12} {limit:>12}", format(status.used))
    };
    let runs = row("open runs", &limits.open_runs, |runs| runs.to_string());
    let bytes = row("stored", &limits.stored_bytes, size_text);
    format!("Organization {}\n\n                     USED        LIMIT{runs}{bytes}", limits.organization)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_has_readable_sizes() {
        let limits = OrganizationLimits {
            organization: "demo".to_owned(),
            open_runs: LimitStatus { used: 12, limit: None },
            stored_bytes: LimitStatus { used: 1_610_612_736, limit: Some(2 << 30) },
        };
        let expected = "Organization demo

                     USED        LIMIT
open runs              12         none
stored            1.5 GiB      2.0 GiB";
        assert_eq!(text(&limits), expected);
        assert_eq!([size_text(0), size_text(1023), size_text(1024)], ["0 B", "1023 B", "1.0 KiB"]);
    }
}
