//! Why something could not be done.

use std::fmt;
use std::io::{self, ErrorKind};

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
    /// A request to the target has failed.
    Storage(StorageFault, String),
}

/// Why a request to a target has failed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StorageFault {
    /// The credentials are wrong, have expired, or give no access to the target at all.
    Credentials,
    /// This request is not allowed. For example, a write-once bucket refuses to remove an object.
    Forbidden,
    /// The disk is full, or a quota is used up.
    Full,
    /// The object is listed, but cannot be read until someone retrieves it from an archive.
    Archived,
    Other,
}

impl BackupError {
    /// Whether a request to the target has failed for this reason.
    pub fn is(&self, fault: StorageFault) -> bool {
        matches!(self, BackupError::Storage(own, _) if *own == fault)
    }

    /// Whether both errors tell an operator the same. The text of a target's error differs each time, because it has the
    /// name of an object and the duration of the request.
    pub fn is_same_kind_as(&self, other: &BackupError) -> bool {
        match self {
            BackupError::Storage(fault, _) => other.is(*fault),
            _ => self == other,
        }
    }
}

impl StorageFault {
    /// The error with which a [`Target`](crate::Target) reports this fault.
    pub fn error(self, text: &str) -> io::Error {
        io::Error::other(BackupError::Storage(self, text.to_owned()))
    }

    /// Classifies the error of a [`Target`](crate::Target).
    pub fn of(error: &io::Error) -> StorageFault {
        if let Some(BackupError::Storage(fault, _)) = error.get_ref().and_then(|inner| inner.downcast_ref()) {
            return *fault;
        }
        match error.kind() {
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded => StorageFault::Full,
            ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem => StorageFault::Forbidden,
            _ => StorageFault::Other,
        }
    }
}

pub type Result<T> = std::result::Result<T, BackupError>;

impl fmt::Display for BackupError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (BackupError::Damaged(what)
        | BackupError::NotThere(what)
        | BackupError::Failed(what)
        | BackupError::Refused(what)
        | BackupError::Storage(_, what)) = self;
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
