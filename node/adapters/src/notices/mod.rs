//! Delivers notices to people.

mod delivery;
mod oauth;
mod smtp;
mod teams;

pub use delivery::{Delivery, Mail, slack_message};
pub use oauth::OAuthClient;
