//! What people are asked, and who may give which answer (`docs/contributors/adr/questions.md`).
//!
//! For example, a limit stops a payment. The shard stores that question as a value ([`ask`]), and each view renders its [`note`]. Kim
//! returns the step. The shard finds what is [`pending`], collects what it knows about her ([`respondent`]), and asks the [`table`]. Her
//! answer becomes a [waiver](waivers), which lets the payment go past the limit. Pages and commands ask the same table for their [`offers`].

pub(crate) mod ask;
pub(crate) mod for_auditors;
pub mod note;
pub mod offers;
pub(crate) mod pending;
pub(crate) mod respondent;
pub mod table;
