//! Why something could not be done.

use std::fmt;
use std::io;

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum BackupError {
    /// A backup is damaged or incomplete.
    Damaged(String),
    /// No backup has what was asked for.
    NotThere(String),
    /// The files, the target or the options do not allow it.
    Failed(String),
    /// The target belongs to another dataset or another key. Trying again does not help.
    Refused(String),
}

pub type Result<T> = std::result::Result<T, BackupError>;

impl fmt::Display for BackupError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (BackupError::Damaged(what)
        | BackupError::NotThere(what)
        | BackupError::Failed(what)
        | BackupError::Refused(what)) = self;
        f.write_str(what)
    }
}

impl std::error::Error for BackupError {}

/// Names what an operation was about.
pub(crate) trait About<T> {
    fn about(self, what: &str) -> Result<T>;
}

impl<T> About<T> for io::Result<T> {
    fn about(self, what: &str) -> Result<T> {
        self.map_err(|error| BackupError::Failed(format!("{what}: {error}")))
    }
}
