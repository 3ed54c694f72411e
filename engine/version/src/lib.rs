//! The commit of this build. Only the crates of the programs depend on it, so a new commit rebuilds no other, and changes
//! no simulated run.
#![forbid(unsafe_code)]

/// Eight hexadecimal digits. A `dev` build has none, so that committing rebuilds nothing.
pub const COMMIT: Option<&str> = option_env!("SQUALL_COMMIT");

/// The version that `squall` shows, such as `0.2.0+1a2b3c4d`. The variable `SQUALL_VERSION` replaces it at build time.
pub const VERSION: &str = match option_env!("SQUALL_VERSION") {
    Some(version) => version,
    None => env!("CARGO_PKG_VERSION"),
};
