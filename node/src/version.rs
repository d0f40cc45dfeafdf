//! The version of this program, and the commit that it was built from (`build.rs`).

/// The commit of this build, such as `9cc8877`, `unknown`, or `dev` in a development build.
pub const COMMIT: &str = env!("BUILD_COMMIT");

/// The version with the commit, such as `0.2.0 (9cc8877)`.
pub const VERSION_AND_COMMIT: &str = concat!(env!("CARGO_PKG_VERSION"), " (", env!("BUILD_COMMIT"), ")");
