//! Decides whose the files in a directory are. **A server neither loads nor changes the files of another one that runs.**
//!
//! Before it touches a file, a server locks `NAME.lock` beside it. If another server has the name, it does one of two things:
//!
//! - It does not start, if it keeps data there and the user has chosen the place, with a `dir` other than the working
//!   directory or with another name than the default one.
//! - Otherwise it puts its *label*, which is its port, into the name, and prefers that name from then on.
//!
//! The files of a stopped server go to the next one that starts with the same `dbfilename`, whatever its port is. A server
//! with another `dbfilename` has other data, so it gets a log that is named after its snapshot.
//!
//! `files` lists the files and their names. `record` is the content of a lock file, which also tells a backup where the
//! server listens and keeps its users.

mod files;
mod record;

use std::io::ErrorKind;
use std::path::{Component, Path};

use squall_clock::Nanos;
use squall_net::{FileLock, LockFile, OpenMode};
use squall_node::check::{
    GROUP_CONF, GROUP_ENDED, resume_cluster_groups, resume_membership, stay_out_of_group,
};
use squall_node::resharding::Layout;
use squall_node::{Config, NOT_LOADED_PREFIX};

use crate::error::{About, Result};
use crate::host::{DynDisk, DynHost};
use crate::source::read_small_file;
pub(crate) use files::lock_file_of;
use files::{LOCK_EXTENSION, Named, keeps_data, with_fixed_names, with_log_of_snapshot};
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

/// How a server has come by its directory.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Place {
    /// It is wherever the server was started, so other servers may be there by chance.
    WorkingDirectory,
    /// The user expects this server's data there, so it must not begin empty under other names.
    Chosen,
}

impl Place {
    /// `config.dir` has to be as the user has written it.
    pub fn of(config: &Config) -> Place {
        let stays_here = Path::new(&config.dir).components().all(|part| part == Component::CurDir);
        if stays_here { Place::WorkingDirectory } else { Place::Chosen }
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
    place: Place,
    /// The names in `dir`, before this start has locked any.
    entries: Vec<String>,
    ownership: Ownership,
}

/// For a server that is about to start in the directory of `host`: locks its files, and changes their names in `config`
/// where it has to. The error says why it must not start.
pub async fn claim_files(
    host: &dyn DynHost,
    config: &mut Config,
    place: Place,
) -> std::result::Result<Ownership, String> {
    // The node reports a directory that cannot be read.
    let entries = host.disk().list(".").await.unwrap_or_default();
    let mut claim = Claim { host, place, entries, ownership: Ownership::default() };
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
    let is_member = claim.follow_nodes_conf(config).await? || !config.group_members.is_empty();
    // The group would discard what a member has written alone. A server with other file names is not that member.
    if !is_member && claim.has(GROUP_CONF) && Named::Snapshot.has_default_name(config) {
        return Err(format!(
            "The directory has {GROUP_CONF}, so its data belongs to a member of a group. Set 'group-members' or \
             'cluster-groups' again, or delete that file to use the data without the group"
        ));
    }
    for name in with_fixed_names(config, is_member) {
        claim.lock(&lock_file_of(&name), LockFile::IsRemoved).await.map_err(|reason| {
            format!("{name} {reason}. Give this server a directory of its own, with 'dir'")
        })?;
    }
    Ok(claim.ownership)
}

/// For a server that has claimed its files and listens: writes its records. A start that fails, as beside another server
/// on the same port, must not pass for the owner of the files.
pub async fn record_ownership(disk: &dyn DynDisk, config: &Config) -> Result<()> {
    let mut written = Vec::new();
    for file in Named::ALL.into_iter().filter(|file| file.is_locked(config)) {
        let path = file.lock_file(config);
        let earlier = Owner::read(disk, &path).await;
        let owner = Owner::after(earlier.as_ref(), config);
        if earlier.as_ref() == Some(&owner) {
            continue;
        }
        let record = match disk.open(&path, OpenMode::Truncate).await {
            // A cache needs no directory that it can write.
            Err(_) if !keeps_data(config) => continue,
            opened => opened.about(&path)?,
        };
        record.append(owner.to_string().into()).await.about(&path)?;
        written.push((path, record));
    }
    // The syncs come last, so that a server which is killed right after its start leaves all of its records.
    if keeps_data(config) && !written.is_empty() {
        for (path, record) in written {
            record.sync().await.about(&path)?;
        }
        disk.sync_dir(".").await.about(".")?;
    }
    Ok(())
}

/// The names under which the server with this configuration has its files, for a tool that takes no locks.
pub(crate) async fn with_names_in_use(disk: &dyn DynDisk, mut config: Config) -> Config {
    let entries = disk.list(&config.dir).await.unwrap_or_default();
    let has = |name: &str| entries.iter().any(|entry| entry == name);
    let owner_of = async |file: Named, config: &Config| {
        Owner::read(disk, &format!("{}/{}", config.dir, file.lock_file(config))).await
    };
    for file in Named::ALL {
        let mut candidates = vec![file.with_label(&config, &label_of(&config))];
        if file == Named::Log {
            candidates.insert(0, with_log_of_snapshot(&config));
        }
        let is_own = owner_of(file, &config).await.is_some_and(|owner| owner.is(&config));
        if is_own || !file.may_have_label(&config) {
            continue;
        }
        for labelled in candidates {
            let has_record = owner_of(file, &labelled).await.is_some();
            if has_record || (has(file.name(&labelled)) && !has(file.name(&config))) {
                config = labelled;
                break;
            }
        }
    }
    config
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

    /// Applies what the server's cluster has decided about groups, and returns whether the server may need `group.conf`.
    async fn follow_nodes_conf(&self, config: &mut Config) -> std::result::Result<bool, String> {
        if config.cluster_seeds.is_empty() {
            return Ok(config.cluster_groups);
        }
        let path = config.cluster_config_file.clone();
        let text = read_small_file(self.host.disk(), &path).await.map_err(|error| error.to_string())?;
        resume_cluster_groups(
            config,
            &String::from_utf8_lossy(&text.unwrap_or_default()),
            self.has(GROUP_CONF),
        )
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
        let may_give_way = may_have_label && (!is_used || self.place == Place::WorkingDirectory);
        let label = label_of(config);
        let mut labelled = file.with_label(config, &label);
        let is_own = self.owner_in(&file.lock_file(config)).await.is_some_and(|owner| owner.label == label);
        let had_label = may_have_label && !is_own && self.had_label(file, config, &labelled).await?;
        // A record of 0.6 does not say for which snapshot the log has got its label.
        let keeps_label =
            had_label && (Named::Snapshot.has_default_name(config) || !self.has(&file.lock_file(&labelled)));
        let depends_on_snapshot = file == Named::Log && may_have_label && !follows_snapshot && !keeps_label;
        if depends_on_snapshot && self.log_beside_snapshot(config).await? {
            return Ok(());
        }
        let takes_label = had_label || (may_give_way && follows_snapshot && !is_own);
        let mut cause = None;
        if !takes_label {
            match self.take(file, config).await {
                Ok(()) => return Ok(()),
                // With another name, a server that is started again too early would be empty from then on.
                Err(taken) if !may_give_way || (is_used && taken.is_by_predecessor) => {
                    return Err(refusal(file, config, &taken));
                }
                Err(taken) => cause = Some(taken.reason),
            }
        }
        let mut number = 1;
        while let Err(taken) = self.take(file, &labelled).await {
            if is_used {
                return Err(refusal(file, &labelled, &taken));
            }
            // Caches on different addresses can have the same label, and need not find a name again.
            number += 1;
            labelled = file.with_label(config, &format!("{label}-{number}"));
        }
        if file.is_locked(config) {
            self.note_other_name(
                file,
                config,
                &labelled,
                cause.as_deref().unwrap_or("may belong to another server"),
            );
        }
        *config = labelled;
        Ok(())
    }

    fn note_other_name(&mut self, file: Named, usual: &Config, own: &Config, reason: &str) {
        let (usual, own) = (file.name(usual), file.name(own));
        self.ownership.notices.push(format!(
            "{usual} {reason}, so this server uses {own}. To take the former over, move all that begins with {own} away"
        ));
    }

    /// Settles the log's name if it depends on `dbfilename`, and returns whether the log is locked now.
    ///
    /// The first snapshot in a directory goes with the usual log, where Redis and backup scripts look for it. A server
    /// with another snapshot must not load that log: it would show the other's keys, and not those of a backup that it
    /// was told to open.
    async fn log_beside_snapshot(&mut self, config: &mut Config) -> std::result::Result<bool, String> {
        let usual_owner = self.owner_in(&Named::Log.lock_file(config)).await;
        if usual_owner.as_ref().is_some_and(|owner| owner.snapshot.as_ref() == Some(&config.dbfilename)) {
            return Ok(false);
        }
        let own = with_log_of_snapshot(config);
        if !self.has(&Named::Log.lock_file(&own)) && !self.has(&own.appenddirname) {
            if self.has_kept_snapshot(config).await {
                return Ok(false);
            }
            // As in Redis, whoever asks for the log gets it, also after renaming the snapshot.
            let is_asked_for = config.appendonly && config.names("appendonly");
            if is_asked_for || usual_owner.is_none_or(|owner| !owner.has_data) {
                match self.take(Named::Log, config).await {
                    Ok(()) => return Ok(true),
                    Err(taken) if taken.is_by_predecessor && config.appendonly => {
                        return Err(refusal(Named::Log, config, &taken));
                    }
                    Err(_) => {}
                }
            }
        }
        self.take(Named::Log, &own).await.map_err(|taken| refusal(Named::Log, &own, &taken))?;
        self.note_other_name(Named::Log, config, &own, "goes with another snapshot");
        *config = own;
        Ok(true)
    }

    /// Whether a server that keeps data has run in this directory with this `dbfilename`. Its lock file has stayed.
    async fn has_kept_snapshot(&self, config: &Config) -> bool {
        let lock_file = Named::Snapshot.lock_file(config);
        self.has(&lock_file) && self.owner_in(&lock_file).await.is_none_or(|owner| owner.has_data)
    }

    /// Whether an earlier process has kept the file under its `labelled` name.
    async fn had_label(
        &self,
        file: Named,
        config: &Config,
        labelled: &Config,
    ) -> std::result::Result<bool, String> {
        if let Some(owner) = self.owner_in(&file.lock_file(labelled)).await.filter(|owner| owner.has_data) {
            // The log of an earlier server with this port and another snapshot has other data.
            return Ok(file != Named::Log || owner.is(config));
        }
        let (usual, own) = (file.name(config), file.name(labelled));
        if !self.has(own) || !file.is_locked(config) || file.is_named_by_user(config) {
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
    async fn take(&mut self, file: Named, config: &Config) -> std::result::Result<(), Taken> {
        if !file.is_locked(config) {
            return Ok(());
        }
        let is_by_predecessor = self.wait_for_predecessor(file, config).await;
        let lock_file = file.lock_file(config);
        let owner = self.owner_in(&lock_file).await;
        let afterwards =
            if Owner::after(owner.as_ref(), config).has_data { LockFile::Stays } else { LockFile::IsRemoved };
        self.lock(&lock_file, afterwards).await.map_err(|reason| Taken { reason, is_by_predecessor })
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
            let is_in_use = self.host.disk().is_locked(&lock_file).await.unwrap_or(false);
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

    /// Returns whether the record is still that of an earlier process of this server. Another server that has just taken
    /// the file over replaces the record meanwhile.
    async fn wait_for_predecessor(&self, file: Named, config: &Config) -> bool {
        let lock_file = file.lock_file(config);
        let deadline = self.host.now().mono + PREDECESSOR_WAIT;
        while self.owner_in(&lock_file).await.is_some_and(|owner| owner.label == label_of(config)) {
            let is_held = self.host.disk().is_locked(&lock_file).await.unwrap_or(false);
            if !is_held || self.host.now().mono >= deadline {
                return true;
            }
            self.host.sleep_until(self.host.now().mono + PREDECESSOR_POLL).await;
        }
        false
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
