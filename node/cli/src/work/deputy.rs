//! `quorate work deputy`.

use agentprocess::json::Value;
use agentprocess::time::Timestamp;
use anyhow::{anyhow, bail};
use clap::{ArgGroup, Args, Subcommand};
use jiff::ZonedDateTime;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use quorate_model::admin::{AbsentPerson, AssignedTo, DeputyList, RemoveDeputyRequest, SetDeputyRequest};
use quorate_model::input::{self, FieldSpec};
use quorate_model::routes;

use crate::client::Client;
use crate::output::named;
use crate::output::terminal::{line, table};

/// Name a delegate, who gets the open and new work of a person during an absence
///
///   quorate work deputy set --to sam@example.com --since 2027-08-02 --until 2027-08-16
///   quorate work deputy set --person kim@example.com --to sam@example.com
///   quorate work deputy list
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Deputy {
    #[command(subcommand)]
    command: DeputyCommand,
}

#[derive(Subcommand)]
enum DeputyCommand {
    /// List your delegate, or all as an operator
    List,
    /// Name a delegate. This replaces an earlier one
    #[command(group(ArgGroup::new("target").required(true).args(["to", "to_group"])))]
    Set {
        /// The absent person (default: you). Only operators name others
        #[arg(long, value_name = "ADDRESS")]
        person: Option<String>,
        /// The person who gets the work
        #[arg(long, value_name = "ADDRESS")]
        to: Option<String>,
        /// The group that gets the work
        #[arg(long, value_name = "GROUP")]
        to_group: Option<String>,
        /// When the absence starts: the first day, or a date and a time, in your time zone (default: now)
        #[arg(long, value_name = "TIME")]
        since: Option<String>,
        /// When the person is back: the first day back, or a date and a time (default: never)
        #[arg(long, value_name = "TIME")]
        until: Option<String>,
    },
    /// Remove a delegate. Work that the delegate has got stays there
    Remove {
        /// The person who is back (default: you)
        #[arg(long, value_name = "ADDRESS")]
        person: Option<String>,
    },
}

impl Deputy {
    pub(super) async fn run(self, client: &Client) -> anyhow::Result<()> {
        let zone = TimeZone::system();
        let list = match self.command {
            DeputyCommand::List => client.send(routes::ListDeputies {}).await?,
            DeputyCommand::Set { person, to, to_group, since, until } => {
                let since = since.map(|typed| read_time("--since", &typed, &zone)).transpose()?;
                let until = until.map(|typed| read_time("--until", &typed, &zone)).transpose()?;
                let body =
                    SetDeputyRequest { person, deputy: AssignedTo { group: to_group, person: to }, since, until };
                client.send(routes::SetDeputy { body }).await?
            }
            DeputyCommand::Remove { person } => {
                client.send(routes::RemoveDeputy { body: RemoveDeputyRequest { person } }).await?
            }
        };
        client.print(&list, |list| print_deputies(list, &zone))
    }
}

/// Parses a typed time into RFC 3339. A date means the start of that day in `zone`.
fn read_time(option: &str, typed: &str, zone: &TimeZone) -> anyhow::Result<String> {
    let has_time = typed.contains(':');
    let declared = FieldSpec::parse(&Value::from(if has_time { "datetime" } else { "date" }));
    let value = match input::read(&declared, typed, zone) {
        Ok(value) => value,
        // Scripts can pass any year.
        Err(unclear) if declared.kind.matches(&typed.into()) => {
            eprintln!("warning: {option}: {}", unclear.message);
            typed.into()
        }
        Err(unclear) => bail!("{option}: {unclear}"),
    };
    let text = value.as_str().unwrap_or_default();
    if has_time {
        return Ok(text.to_owned());
    }
    let start = Date::strptime("%Y-%m-%d", text).and_then(|date| date.to_zoned_datetime(zone.clone()));
    let start = start.map_err(|_| anyhow!("{option}: {text} is out of range; correct the year"))?;
    Ok(Timestamp(start.timestamp().as_millisecond()).to_string())
}

/// Formats an RFC 3339 time in this zone, such as `2027-08-02 00:00 +02:00`. Other texts stay as they are.
fn show_time(text: &str, zone: &TimeZone) -> String {
    let instant = Timestamp::parse(text).and_then(|at| jiff::Timestamp::from_millisecond(at.0).ok());
    let Some(instant) = instant else { return text.to_owned() };
    ZonedDateTime::new(instant, zone.clone()).strftime("%Y-%m-%d %H:%M %:z").to_string()
}

fn print_deputies(list: &DeputyList, zone: &TimeZone) {
    let rows = list.items.iter().map(|AbsentPerson { person, absence }| {
        let until = absence.until.as_deref().map_or_else(|| "no end".to_owned(), |until| show_time(until, zone));
        let since = show_time(&absence.since, zone);
        [named(&list.people, person), since, until, named(&list.people, absence.deputy.name())]
    });
    match rows.collect::<Vec<_>>().as_slice() {
        [] => println!("no delegates"),
        rows => println!("{}", table(["PERSON", "SINCE", "UNTIL", "DELEGATE"], rows)),
    }
    for warning in &list.warnings {
        println!("warning: {}", line(warning));
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use super::*;

    #[test]
    fn days_of_an_absence_are_in_the_zone_of_the_person() {
        let zone = TimeZone::fixed(jiff::tz::Offset::from_seconds(7200).unwrap());
        let read = |typed: &str| read_time("--since", typed, &zone);
        assert_eq!(read("2027-08-02").unwrap(), "2027-08-01T22:00:00.000Z");
        for typed in ["2027-08-02", "2.8.2027", "2027-08-01T22:00:00Z", "2027-08-02 00:00", "2027-08-02 00:00 +02:00"] {
            assert_eq!(show_time(&read(typed).unwrap(), &zone), "2027-08-02 00:00 +02:00", "{typed}");
        }
        let unclear = read("02/08/2027").unwrap_err().to_string();
        assert!(unclear.starts_with("--since: ") && unclear.contains("2027-02-08"), "{unclear}");
    }
}
