//! The files with a server's users: its `aclfile` and its shared settings. A restored server without them could serve
//! its data to anybody.
//!
//! They are small, so the index holds them. As pieces they would be unknown to the collector of an earlier release, which
//! would remove them.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use squall_node::Config;

use crate::error::{BackupError, Result};
use crate::host::DynDisk;
use crate::ownership::{Owner, lock_file_of};
use crate::source::{Source, read_small_file};

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct UserFiles {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub acl_file: Option<SmallFile>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shared_settings: Option<SmallFile>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SmallFile {
    /// Without its folder, because a restore writes only into its directory.
    pub name: String,
    /// In hexadecimal digits.
    content: String,
}

impl UserFiles {
    /// A name that the backup was not given is taken from the record of the server.
    pub(crate) async fn read(disk: &dyn DynDisk, source: &Source) -> Result<UserFiles> {
        let owner = Owner::read(disk, &source.path_of(&lock_file_of(&source.snapshot))).await;
        let (acl_file, shared_settings) = owner.map(|it| (it.acl_file, it.shared_settings_file)).unzip();
        let shared_settings = source.shared_settings_file.clone().or(shared_settings);
        let shared_settings = shared_settings.unwrap_or_else(|| Config::default().shared_settings_file);
        let mut files = UserFiles {
            acl_file: None,
            shared_settings: SmallFile::read(disk, &source.path_of(&shared_settings)).await?,
        };
        if let Some(name) = source.acl_file.clone().or(acl_file).filter(|name| !name.is_empty()) {
            let path = source.path_of(&name);
            let failure = |why: String| {
                BackupError::Failed(format!(
                    "the server's users cannot be backed up: {why}. Name their file with --aclfile, or leave them out \
                     with --aclfile ''"
                ))
            };
            let file = SmallFile::read(disk, &path).await.map_err(|error| failure(error.to_string()))?;
            files.acl_file = Some(file.ok_or_else(|| failure(format!("{path} is missing")))?);
        }
        Ok(files)
    }

    pub fn all(&self) -> impl Iterator<Item = &SmallFile> {
        self.acl_file.iter().chain(&self.shared_settings)
    }
}

impl SmallFile {
    /// None if there is no such file.
    async fn read(disk: &dyn DynDisk, path: &str) -> Result<Option<SmallFile>> {
        let name = path.rsplit('/').next().unwrap_or(path).to_owned();
        let content = read_small_file(disk, path).await?;
        Ok(content.map(|content| SmallFile { name, content: hex::encode(content) }))
    }

    pub(crate) fn content(&self) -> Result<Bytes> {
        let damaged = |_| BackupError::Damaged(format!("the backup's copy of {} cannot be read", self.name));
        hex::decode(&self.content).map(Bytes::from).map_err(damaged)
    }
}
