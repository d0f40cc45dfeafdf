//! The bank's calendar. The swarm plays from a Saturday to the next Monday, so two midnights are all that it must know of a zone.

use agentprocess::time::Timestamp;

pub const MINUTE_MS: i64 = 60_000;
pub const HOUR_MS: i64 = 60 * MINUTE_MS;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Weekend {
    pub zone: &'static str,
    /// The start and the end of the Sunday in that zone.
    pub midnights: [Midnight; 2],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Midnight {
    utc: &'static str,
    /// The periods that end at it.
    ends: &'static [&'static str],
}

pub static WEEKENDS: [Weekend; 6] = [
    // Summer time begins, so the Sunday has 23 hours.
    Weekend {
        zone: "Europe/Berlin",
        midnights: [
            Midnight { utc: "2030-03-30T23:00:00Z", ends: &["day"] },
            Midnight { utc: "2030-03-31T22:00:00Z", ends: &["day", "week", "month", "quarter"] },
        ],
    },
    // The next two have 25 hours.
    Weekend {
        zone: "Europe/Berlin",
        midnights: [
            Midnight { utc: "2027-10-30T22:00:00Z", ends: &["day"] },
            Midnight { utc: "2027-10-31T23:00:00Z", ends: &["day", "week", "month"] },
        ],
    },
    Weekend {
        zone: "America/New_York",
        midnights: [
            Midnight { utc: "2026-11-01T04:00:00Z", ends: &["day", "month"] },
            Midnight { utc: "2026-11-02T05:00:00Z", ends: &["day", "week"] },
        ],
    },
    // The clock goes back by half an hour.
    Weekend {
        zone: "Australia/Lord_Howe",
        midnights: [
            Midnight { utc: "2029-03-31T13:00:00Z", ends: &["day", "month", "quarter"] },
            Midnight { utc: "2029-04-01T13:30:00Z", ends: &["day", "week"] },
        ],
    },
    // The clock changes at midnight, so the Sunday begins at 01:00.
    Weekend {
        zone: "America/Santiago",
        midnights: [
            Midnight { utc: "2027-09-05T04:00:00Z", ends: &["day"] },
            Midnight { utc: "2027-09-06T03:00:00Z", ends: &["day", "week"] },
        ],
    },
    // The clock does not change, but the year does.
    Weekend {
        zone: "Asia/Kolkata",
        midnights: [
            Midnight { utc: "2028-12-30T18:30:00Z", ends: &["day"] },
            Midnight { utc: "2028-12-31T18:30:00Z", ends: &["day", "week", "month", "quarter", "year"] },
        ],
    },
];

impl Midnight {
    pub fn plus_ms(self, milliseconds: i64) -> Timestamp {
        Timestamp(Timestamp::parse(self.utc).expect("a time").0 + milliseconds)
    }
}

impl Weekend {
    /// `unit` is a value of `per`, such as `month`.
    pub fn is_same_period(&self, unit: &str, one: Timestamp, other: Timestamp) -> bool {
        let ends = self.midnights.iter().filter(|midnight| midnight.ends.contains(&unit));
        ends.map(|midnight| midnight.plus_ms(0)).all(|end| (one < end) == (other < end))
    }
}
