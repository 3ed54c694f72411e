//! Reads every piece of every backup, and compares it with its hash.

use crate::error::{BackupError, Result};
use crate::pace::Pace;
use crate::repository::Repository;
use crate::survey::{Depth, survey_with};

/// One backup, and what is wrong with it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Verified {
    pub name: String,
    pub result: Result<()>,
}

/// Checks all backups of a target, except those that are removed meanwhile. A damaged piece is marked there: its backups
/// are not offered any more, and the next backup writes the piece again if the server still has its content.
pub async fn verify(repository: &Repository<'_>, pace: &Pace<'_>) -> Result<Vec<Verified>> {
    let (catalog, mut lacking) = survey_with(repository, Depth::Read(pace)).await?;
    let mut verified = Vec::new();
    for (name, summary) in catalog.entries {
        let result = match summary {
            Err(damage) => Err(damage),
            // Anyone who can write to the target could have made this backup, so a restore with the key refuses it.
            Ok(summary) if repository.key.is_some() && !summary.is_encrypted => Err(BackupError::Damaged(
                format!("backup {} is not encrypted, so a restore with --key-file refuses it", name.text),
            )),
            Ok(_) => lacking.remove(&name).map_or(Ok(()), Err),
        };
        verified.push(Verified { name: name.text, result });
    }
    Ok(verified)
}
