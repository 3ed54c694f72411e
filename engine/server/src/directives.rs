//! Makes sure, before a server starts, that it drops no directive of its configuration in silence.
#![allow(clippy::disallowed_methods, reason = "the file of users is read before there is a host")]

use std::path::Path;

use squall_driver::{Config, Mode, check_requirepass, lines_of_acl_file};

/// Adds the directives that have no effect to the remarks for the log, and returns the errors for those that are refused.
pub fn review(mode: Mode, config: &mut Config) -> Vec<String> {
    let mut errors = mode.review(config);
    errors.extend(review_requirepass(config).err());
    errors
}

/// The part of [`review`] that finds a password which a `user` line would replace.
pub fn review_requirepass(config: &mut Config) -> Result<(), String> {
    let lines = match config.aclfile.as_str() {
        "" => config.users.clone(),
        // Whoever loads the users says what is wrong with a file that cannot be read.
        path => {
            let text = std::fs::read(Path::new(&config.dir).join(path)).unwrap_or_default();
            lines_of_acl_file(config, &text).unwrap_or_default()
        }
    };
    let remark = check_requirepass(config, &lines)?;
    config.ignored_lines.extend(remark);
    Ok(())
}
