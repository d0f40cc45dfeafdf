//! Delivers notices to people.

mod delivery;
mod oauth;
mod slack;
mod smtp;
mod teams;

pub use delivery::{Delivery, Mail};
pub use oauth::OAuthClient;
pub use slack::slack_message;
