//! Decides whose the files in a directory are. **A server neither loads nor changes the files of another one.**
//!
//! Before it touches a file, a server locks `NAME.lock` beside it. If another server has the name, it does one of two things:
//!
//! - It does not start, if it keeps data there and the user has chosen the place, with `dir` or the file's own parameter.
//! - Otherwise it puts its *label*, which is its port, into the name, and prefers that name from then on.
//!
//! The files of a stopped server are not locked, but must not simply be taken over:
//!
//! 1. A keeps its data in dump.rdb, and stops.
//! 2. B starts on another port, finds dump.rdb unlocked, and takes it over.
//! 3. A returns, and has to begin empty under another name.
//!
//! So a server also *reserves* its names, with a record in the lock files. That binds the servers which have chosen no
//! place. One that cannot need the file puts its label into the name. Any other does not start, since it may just as
//! well be A on a new port, which must not begin empty either.
//!
//! `files` lists the files and their names. `record` is the content of a lock file, which also tells a backup where the
//! server listens and keeps its users.

mod files;
mod record;

use std::io::ErrorKind;
use std::path::Path;

use squall_clock::Nanos;
use squall_net::real::platform;
use squall_net::{FileLock, LockFile, OpenMode};
use squall_node::check::{GROUP_CONF, GROUP_ENDED, resume_membership, stay_out_of_group};
use squall_node::resharding::Layout;
use squall_node::{Config, NOT_LOADED_PREFIX};

use crate::error::{About, Result};
use crate::host::{DynDisk, DynHost};
use crate::source::read_small_file;
pub(crate) use files::lock_file_of;
use files::{LOCK_EXTENSION, Named, keeps_data, with_fixed_names};
pub(crate) use record::Owner;
use record::label_of;

/// The lock of a directory with shards.
pub const SHARDS_LOCK: &str = "shards.lock";

const IN_USE: &str = "is used by another server that runs";

/// A server closes its port before its process ends, so its successor waits this long for its locks.
const PREDECESSOR_WAIT: Nanos = Nanos::from_secs(2);
const PREDECESSOR_POLL: Nanos = Nanos::from_millis(20);

/// Keeps other servers from the files of this one, until it is dropped.
#[derive(Default)]
pub struct Ownership {
    locks: Vec<FileLock>,
    /// Lines for the log.
    pub notices: Vec<String>,
}

/// Finds servers that take no locks, such as Redis and Squall 0.5. Each answer is a process id.
pub trait OtherPrograms {
    /// Who writes this file of `dir`. A path that ends with a dot stands for all that begin with it.
    fn writer_of(&self, path: &str) -> Option<u32>;
    /// A server whose working directory is `dir`.
    fn server_in_directory(&self) -> Option<u32>;
}

/// A machine on which all servers take locks, as a simulated one is.
pub struct NoOtherPrograms;

impl OtherPrograms for NoOtherPrograms {
    fn writer_of(&self, _path: &str) -> Option<u32> {
        None
    }

    fn server_in_directory(&self) -> Option<u32> {
        None
    }
}

/// The processes of this machine that use a directory.
pub struct ProcessesIn<'a>(pub &'a Path);

impl OtherPrograms for ProcessesIn<'_> {
    fn writer_of(&self, path: &str) -> Option<u32> {
        platform::process_writing(&self.0.join(path))
    }

    fn server_in_directory(&self) -> Option<u32> {
        platform::server_without_locks_in(self.0)
    }
}

/// Why a server cannot have a name.
struct Taken {
    /// Continues a sentence that begins with the name.
    reason: String,
    /// The lock is held by an earlier process of the same server.
    is_by_predecessor: bool,
}

/// A start that is taking its locks.
struct Claim<'a> {
    host: &'a dyn DynHost,
    others: &'a dyn OtherPrograms,
    /// The names in `dir`.
    entries: Vec<String>,
    ownership: Ownership,
}

/// For a server that is about to start in the directory of `host`: locks its files, and changes their names in `config`
/// where it has to. The error says why it must not start.
pub async fn claim_files(
    host: &dyn DynHost,
    config: &mut Config,
    others: &dyn OtherPrograms,
) -> std::result::Result<Ownership, String> {
    // The node reports a directory that cannot be read.
    let entries = host.disk().list(".").await.unwrap_or_default();
    let mut claim = Claim { host, others, entries, ownership: Ownership::default() };
    let has_shards = config.shards > 1 || claim.has(Layout::FILE) || claim.has(Layout::JOURNAL);
    if has_shards {
        claim.whole_directory(config).await?;
    }
    let first_snapshot = config.dbfilename.clone();
    for file in Named::ALL {
        let follows_snapshot = config.dbfilename != first_snapshot;
        claim.named_file(file, config, follows_snapshot, has_shards).await?;
    }
    claim.check_name_of_log(config).await?;
    claim.follow_group_files(config).await;
    // The group would discard what a member has written alone. A server with other file names is not that member.
    let is_member = !config.group_members.is_empty() || config.cluster_groups;
    if !is_member
        && claim.has(GROUP_CONF)
        && config.dbfilename == first_snapshot
        && !config.names("dbfilename")
    {
        return Err(format!(
            "The directory has {GROUP_CONF}, so its data belongs to a member of a group. Set 'group-members' or \
             'cluster-groups' again, or delete that file to use the data without the group"
        ));
    }
    for name in with_fixed_names(config) {
        claim.lock(&lock_file_of(&name), LockFile::IsRemoved).await.map_err(|reason| {
            format!("{name} {reason}. Give this server a directory of its own, with 'dir'")
        })?;
    }
    Ok(claim.ownership)
}

/// For a server that has claimed its files and listens: writes its records. A start that fails, as beside another server
/// on the same port, must not reserve anything.
pub async fn record_ownership(disk: &dyn DynDisk, config: &Config) -> Result<()> {
    for file in Named::ALL.into_iter().filter(|file| file.is_locked(config)) {
        let path = file.lock_file(config);
        let earlier = Owner::read(disk, &path).await;
        let owner = Owner::of(config, is_reserved(config, earlier.as_ref()));
        if earlier.as_ref() == Some(&owner) {
            continue;
        }
        let record = match disk.open(&path, OpenMode::Truncate).await {
            // A cache needs no directory that it can write.
            Err(_) if !owner.reserves_name => continue,
            opened => opened.about(&path)?,
        };
        record.append(owner.to_string().into()).await.about(&path)?;
        if owner.reserves_name {
            record.sync().await.about(&path)?;
            disk.sync_dir(".").await.about(&path)?;
        }
    }
    Ok(())
}

/// The names under which the server with this configuration has its files, for a tool that takes no locks.
pub(crate) async fn with_names_in_use(disk: &dyn DynDisk, mut config: Config) -> Config {
    let entries = disk.list(&config.dir).await.unwrap_or_default();
    for file in Named::ALL {
        let labelled = file.with_label(&config, &label_of(&config));
        let exists = |config: &Config| entries.iter().any(|entry| entry == file.name(config));
        let lock_file = format!("{}/{}", config.dir, file.lock_file(&labelled));
        let has_label =
            Owner::read(disk, &lock_file).await.is_some() || (exists(&labelled) && !exists(&config));
        if has_label && file.may_have_label(&config) {
            config = labelled;
        }
    }
    config
}

/// The process without locks that may save a snapshot under this name. It has the file open only during a save, and
/// its configuration is unknown, so it is taken to have the default name.
pub(crate) fn other_program_with_snapshot(others: &dyn OtherPrograms, snapshot: &str) -> Option<u32> {
    (snapshot == "dump.rdb").then(|| others.server_in_directory()).flatten()
}

/// One start without persistence does not give up the data that the server has kept before.
fn is_reserved(config: &Config, earlier: Option<&Owner>) -> bool {
    keeps_data(config) || earlier.is_some_and(|owner| owner.reserves_name)
}

impl Claim<'_> {
    /// Brings the configuration up to date if the server has entered or left a group while it was running.
    async fn follow_group_files(&mut self, config: &mut Config) {
        let (name, apply): (_, fn(&mut Config, &str) -> Option<String>) = match self.has(GROUP_CONF) {
            true if config.group_members.is_empty() || config.replicaof.is_some() => {
                (GROUP_CONF, resume_membership)
            }
            false if self.has(GROUP_ENDED) => (GROUP_ENDED, stay_out_of_group),
            _ => return,
        };
        if !config.cluster_enabled
            && let Ok(Some(text)) = read_small_file(self.host.disk(), name).await
        {
            self.ownership.notices.extend(apply(config, &String::from_utf8_lossy(&text)));
        }
    }

    fn has(&self, name: &str) -> bool {
        self.entries.iter().any(|entry| entry == name)
    }

    async fn owner_in(&self, lock_file: &str) -> Option<Owner> {
        if self.has(lock_file) { Owner::read(self.host.disk(), lock_file).await } else { None }
    }

    /// The layout of shards and their folders concern every server in the directory, whatever its files are called.
    async fn whole_directory(&mut self, config: &Config) -> std::result::Result<(), String> {
        let refusal = |_| {
            format!(
                "'{}' is in use by another server. A server with shards needs a 'dir' of its own",
                config.dir
            )
        };
        self.wait_for_predecessor(Named::Snapshot, config).await;
        for entry in self.entries.iter().filter(|entry| entry.ends_with(LOCK_EXTENSION)) {
            let is_held = self.host.disk().is_locked(entry).await.unwrap_or(false);
            // Other programs have lock files too.
            if is_held && self.owner_in(entry).await.is_some() {
                return Err(refusal(String::new()));
            }
        }
        self.lock(SHARDS_LOCK, LockFile::Stays).await.map_err(refusal)
    }

    /// Finds the name of a file, and locks it.
    async fn named_file(
        &mut self,
        file: Named,
        config: &mut Config,
        follows_snapshot: bool,
        has_shards: bool,
    ) -> std::result::Result<(), String> {
        let is_used = file.is_used(config);
        let may_have_label = !has_shards && file.may_have_label(config);
        let may_give_way = may_have_label && (!is_used || !config.names("dir"));
        let label = label_of(config);
        let mut labelled = file.with_label(config, &label);
        let is_own = self.owner_in(&file.lock_file(config)).await.is_some_and(|owner| owner.label == label);
        let had_label = may_have_label && self.had_label(file, config, &labelled, is_own).await?;
        let takes_label = had_label || (may_give_way && follows_snapshot && !is_own);
        let mut cause = None;
        if !takes_label {
            match self.take(file, config, may_give_way).await {
                Ok(()) => return self.check_reservation(file, config).await,
                // With another name, a server that is started again too early would be empty from then on.
                Err(taken) if !may_give_way || (is_used && taken.is_by_predecessor) => {
                    return Err(refusal(file, config, &taken));
                }
                Err(taken) => cause = Some(taken.reason),
            }
        }
        let mut number = 1;
        while let Err(taken) = self.take(file, &labelled, false).await {
            if is_used {
                return Err(refusal(file, &labelled, &taken));
            }
            // Caches on different addresses can have the same label, and need not find a name again.
            number += 1;
            labelled = file.with_label(config, &format!("{label}-{number}"));
        }
        let (usual, own, parameter) = (file.name(config), file.name(&labelled), file.parameters()[0]);
        if file.is_locked(config) {
            let reason = cause.unwrap_or_else(|| "may belong to another server".to_owned());
            self.ownership.notices.push(format!(
                "{usual} {reason}, so this server uses {own}. To take the former over, start with '{parameter} {usual}'"
            ));
        }
        *config = labelled;
        Ok(())
    }

    /// Whether an earlier process has kept the file under its `labelled` name. `is_own` says that the record of the usual
    /// name is this server's.
    async fn had_label(
        &self,
        file: Named,
        config: &Config,
        labelled: &Config,
        is_own: bool,
    ) -> std::result::Result<bool, String> {
        if self.owner_in(&file.lock_file(labelled)).await.is_some_and(|owner| owner.reserves_name) {
            return Ok(true);
        }
        let (usual, own) = (file.name(config), file.name(labelled));
        if is_own || !self.has(own) || !file.is_locked(config) || file.is_named_by_user(config) {
            return Ok(false);
        }
        // Either somebody has removed the lock files, or the file is a copy that happens to have this name.
        if keeps_data(config) && self.has(usual) && self.owner_in(&file.lock_file(config)).await.is_none() {
            return Err(format!(
                "The directory has both {usual} and {own}, and no lock file says which is this server's. Move the other \
                 one away, or name the right one with '{}'",
                file.parameters()[0]
            ));
        }
        Ok(true)
    }

    /// Locks a file under the name that it has in `config`.
    async fn take(
        &mut self,
        file: Named,
        config: &Config,
        may_give_way: bool,
    ) -> std::result::Result<(), Taken> {
        if !file.is_locked(config) {
            return Ok(());
        }
        let by_other = |reason| Taken { reason, is_by_predecessor: false };
        let lock_file = file.lock_file(config);
        let owner = self.owner_in(&lock_file).await;
        let is_own = owner.as_ref().is_some_and(|owner| owner.label == label_of(config));
        // A server with a snapshot of its own is not the owner on a new port.
        let of_snapshot = self.owner_in(&Named::Snapshot.lock_file(config)).await;
        let has_own_snapshot =
            config.names("dbfilename") || of_snapshot.is_some_and(|owner| owner.label == label_of(config));
        let is_needless = !keeps_data(config) || (!file.is_used(config) && has_own_snapshot);
        if may_give_way
            && is_needless
            && let Some(owner) = self.reserver_of(file, config).await
        {
            return Err(by_other(format!("belongs to the server at {}", owner.label)));
        }
        self.wait_for_predecessor(file, config).await;
        let mut process = file.paths(config).iter().find_map(|path| self.others.writer_of(path));
        // A Redis that was merely started from this directory must not keep a server from its own snapshot.
        if file == Named::Snapshot && !is_own {
            process = process.or_else(|| other_program_with_snapshot(self.others, &config.dbfilename));
        }
        if let Some(process) = process {
            return Err(Taken { reason: format!("{IN_USE} (process {process})"), is_by_predecessor: is_own });
        }
        let afterwards =
            if is_reserved(config, owner.as_ref()) { LockFile::Stays } else { LockFile::IsRemoved };
        self.lock(&lock_file, afterwards).await.map_err(|reason| Taken { reason, is_by_predecessor: is_own })
    }

    /// The other server that has reserved this name, unless the user has chosen the place.
    async fn reserver_of(&self, file: Named, config: &Config) -> Option<Owner> {
        let has_chosen_place = config.names("dir") || file.is_named_by_user(config);
        let owner = self.owner_in(&file.lock_file(config)).await;
        owner.filter(|owner| owner.reserves_name && owner.label != label_of(config) && !has_chosen_place)
    }

    /// Refuses a file that a stopped server has left under a name which this one has just locked.
    async fn check_reservation(&self, file: Named, config: &Config) -> std::result::Result<(), String> {
        let name = file.name(config);
        match self.reserver_of(file, config).await {
            Some(owner) if file.is_locked(config) && self.has(name) => Err(format!(
                "{name} belongs to the server at {}, which is stopped. If this is that server on a new port, start it \
                 once with '--dir .'. Otherwise give it a 'dir' of its own",
                owner.label
            )),
            _ => Ok(()),
        }
    }

    /// Refuses to begin a log beside one that this server may have written under another `appendfilename`. The node looks
    /// only for the configured name, and would start without that data.
    async fn check_name_of_log(&self, config: &Config) -> std::result::Result<(), String> {
        let entries = self.host.disk().list(&config.appenddirname).await.unwrap_or_default();
        let stems = entries.iter().filter_map(|name| name.strip_suffix(".manifest"));
        let stems: Vec<&str> = stems.filter(|stem| !stem.starts_with(NOT_LOADED_PREFIX)).collect();
        if !keeps_data(config) || stems.contains(&config.appendfilename.as_str()) {
            return Ok(());
        }
        for stem in stems {
            let former = Config { appendfilename: stem.to_owned(), ..config.clone() };
            let lock_file = Named::Log.lock_file(&former);
            let may_be_own = match self.owner_in(&lock_file).await {
                Some(owner) => owner.label == label_of(config),
                None => config.appendonly,
            };
            let is_in_use = self.host.disk().is_locked(&lock_file).await.unwrap_or(false)
                || Named::Log.paths(&former).iter().any(|path| self.others.writer_of(path).is_some());
            if may_be_own && !is_in_use {
                return Err(format!(
                    "'{}' has an append-only file named '{stem}', but none named '{}'. To load it, set 'appendfilename \
                     {stem}'. To start without it, move its files away, or give this server another 'appenddirname'",
                    config.appenddirname, config.appendfilename
                ));
            }
        }
        Ok(())
    }

    async fn wait_for_predecessor(&self, file: Named, config: &Config) {
        let lock_file = file.lock_file(config);
        if self.owner_in(&lock_file).await.is_none_or(|owner| owner.label != label_of(config)) {
            return;
        }
        let deadline = self.host.now().mono + PREDECESSOR_WAIT;
        while self.host.now().mono < deadline && self.host.disk().is_locked(&lock_file).await.unwrap_or(false)
        {
            self.host.sleep_until(self.host.now().mono + PREDECESSOR_POLL).await;
        }
    }

    /// The error continues a sentence that begins with the name.
    async fn lock(&mut self, lock_file: &str, afterwards: LockFile) -> std::result::Result<(), String> {
        match self.host.disk().lock(lock_file, afterwards).await {
            Ok(lock) => self.ownership.locks.push(lock),
            Err(error) if error.kind() == ErrorKind::WouldBlock => return Err(IN_USE.to_owned()),
            // A server that cannot create a file there cannot replace those of another server either.
            Err(error)
                if matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem)
                    && !self.has(lock_file) => {}
            Err(error) if error.kind() == ErrorKind::PermissionDenied => {
                return Err(format!(
                    "may be used by the server of another user, who has created {lock_file}"
                ));
            }
            // Some file systems have no locks, and a full disk must not keep a server from serving its data.
            Err(error) => self
                .ownership
                .notices
                .push(format!("Can't lock {lock_file}: {error}. Start no other server in this directory")),
        }
        Ok(())
    }
}

fn refusal(file: Named, config: &Config, taken: &Taken) -> String {
    format!(
        "{} {}. Stop that server, or give this one another 'dir' or another '{}'",
        file.name(config),
        taken.reason,
        file.parameters()[0]
    )
}
