//! Tells the `group.conf` that a member has written from a copy of it. Each one begins with a line that names its own
//! inode and time of creation. Nothing else in a directory could show that all of it is outdated:
//!
//! 1. An operator copies B's directory. Later A and B commit a write while C is away.
//! 2. A fails, and B is started from the copy, whose files all agree with each other.
//! 3. B elects C. When A returns, it discards the write.
//!
//! Every write makes a new file, and a member notes what is committed once a second. So a copy that has been written over
//! the existing files is also recognised, unless it lacks only the last second before a crash. A snapshot of a whole file
//! system keeps the identities, and is not recognised.

pub(crate) const COPY_WARNING: &str = "group.conf is a copy, so this directory may be outdated: this member has no vote \
    until it has the primary's data. If most members were copied or moved, the group goes on when all of them answer. \
    If one is gone for good, use GROUP RECOVER";
