//! The commit of this build. Only the crates of the programs depend on it, so a new commit rebuilds no other, and changes
//! no simulated run.
#![forbid(unsafe_code)]

/// Eight hexadecimal digits. A `dev` build has none, so that committing rebuilds nothing.
pub const COMMIT: Option<&str> = option_env!("SQUALL_COMMIT");

/// Such as `0.2.0+1a2b3c4d`.
pub const VERSION: &str = match option_env!("SQUALL_VERSION") {
    Some(version) => version,
    None => env!("CARGO_PKG_VERSION"),
};
