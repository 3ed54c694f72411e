//! What tells a file from a copy of it, and from another file that has taken its name.

/// A file as its file system describes it. Two equal identities mean the same file with the same content.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct FileIdentity {
    pub inode: u64,
    /// When the file was created, in nanoseconds, or 0 if the file system does not record that. File systems reuse the
    /// inodes of removed files, so the inode alone does not reveal every copy.
    pub created: u64,
    /// A value that changes when the content is written. It is only compared for equality.
    pub modified: u64,
    pub len: u64,
    /// The id of the user that the file belongs to.
    pub owner: u32,
}

impl FileIdentity {
    /// Whether both describe one file, whose content may have changed in between.
    pub fn is_same_file(&self, other: &FileIdentity) -> bool {
        (self.inode, self.created) == (other.inode, other.created)
    }
}
