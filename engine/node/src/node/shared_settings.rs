//! The node's part in shared settings: their file, and the servers that get them. The file is read before the node
//! listens, so that no client comes in before its rights are known. That holds without `proxy-port` too, because any
//! server takes settings from the others.

use std::io::ErrorKind;

use squall_commands::Engine;
use squall_commands::cluster::NodeAddress;
use squall_commands::shared::Direction;

use super::subsystems::Subsystems;
use crate::atomic_file::{AtomicWrite, FileRead};
use crate::effect::{DiskDone, DiskOwner, DiskQueue};

#[derive(Default)]
pub(crate) enum SharedFile {
    #[default]
    Unread,
    Reading(FileRead),
    Idle,
    /// The file is being replaced with the settings of this generation.
    Writing(AtomicWrite, u64),
    /// The last write has failed. The next periodic round tries again.
    Failed,
}

impl SharedFile {
    pub fn holds_the_start_up(&self) -> bool {
        matches!(self, SharedFile::Reading(_))
    }
}

impl Subsystems {
    pub(super) fn read_shared_settings(&mut self, engine: &Engine) {
        let path = &engine.config.shared_settings_file;
        let file = FileRead::begin(&mut self.effects, DiskOwner::SharedSettings, DiskQueue::Meta, path);
        self.shared_file = SharedFile::Reading(file);
    }

    /// Applies, compares and saves the shared settings, once in each periodic round. The comparison is how a
    /// server gets the changes that it has missed while it was away.
    pub(super) fn advance_shared_settings(&mut self, engine: &mut Engine) {
        engine.log_refused_sharing(self);
        if !engine.shared.is_active(&engine.config) {
            return;
        }
        if matches!(self.shared_file, SharedFile::Failed) {
            self.shared_file = SharedFile::Idle;
        }
        engine.apply_shared_settings(self);
        engine.compare_shared_settings(self);
        self.save_shared_settings(engine);
    }

    /// Begins to replace the file, if it is outdated.
    pub(super) fn save_shared_settings(&mut self, engine: &Engine) {
        if matches!(self.shared_file, SharedFile::Idle)
            && let Some((generation, bytes)) = engine.shared.unsaved()
        {
            let path = engine.config.shared_settings_file.clone();
            let write = AtomicWrite::begin(&mut self.effects, DiskOwner::SharedSettings, path, bytes.into());
            self.shared_file = SharedFile::Writing(write, generation);
        }
    }

    pub(super) fn shared_file_disk_done(&mut self, engine: &mut Engine, done: DiskDone) {
        let path = engine.config.shared_settings_file.clone();
        match &mut self.shared_file {
            SharedFile::Reading(file) if file.owns(done.ticket) => {
                let fault = match file.advance(&mut self.effects, done) {
                    None => return,
                    Some(Ok(bytes)) => (!engine.shared.load(&bytes)).then(|| "it is damaged".to_owned()),
                    Some(Err(error)) => (error.kind != ErrorKind::NotFound).then_some(error.message),
                };
                if let Some(why) = fault {
                    return self.effects.fatal(format!(
                        "Can't use the shared settings in {path}: {why}. Without the file, the other servers send them again"
                    ));
                }
                engine.apply_shared_settings(self);
                if engine.shared.contradicts_requirepass(&engine.acl, &engine.config) {
                    return self.effects.fatal(format!(
                        "The password of 'requirepass' would not be in force, because the shared user 'default' in \
                         {path} has another one. Start with that one, or without 'requirepass'. Then change it \
                         with ACL SETUSER default resetpass >PASSWORD, or let each server's configuration \
                         decide with SHARED FORGET USER default"
                    ));
                }
                self.shared_file = SharedFile::Idle;
                self.users_loaded(engine);
            }
            SharedFile::Writing(write, generation) if write.owns(done.ticket) => {
                self.shared_file = match write.advance(&mut self.effects, done) {
                    None => return,
                    Some(Ok(())) => {
                        engine.shared.saved_generation = *generation;
                        engine.shared.is_read_only = false;
                        self.has_told_of_shared_file = false;
                        engine.tasks.notify_all();
                        SharedFile::Idle
                    }
                    Some(Err(error)) => {
                        engine.shared.is_read_only =
                            matches!(error.kind, ErrorKind::ReadOnlyFilesystem | ErrorKind::PermissionDenied);
                        if !std::mem::replace(&mut self.has_told_of_shared_file, true) {
                            self.effects.warning(format!(
                                "Can't save the shared settings in {path}: {}",
                                error.message
                            ));
                        }
                        SharedFile::Failed
                    }
                };
            }
            _ => return,
        }
        self.save_shared_settings(engine);
    }

    /// The servers with which this one exchanges settings. In a cluster or a group they travel both ways, and
    /// otherwise from a primary to its replicas, which send them back only when it has restarted.
    pub(super) fn servers_for_settings(&self, engine: &Engine) -> Vec<(NodeAddress, Direction)> {
        if let Some(cluster) = self.cluster_state.protocol() {
            let me = cluster.myself().id;
            let others =
                cluster.members().filter(|node| node.id != me && node.has_joined() && !node.is_failed());
            let reachable = others.filter(|node| !node.host.is_empty());
            return reachable.map(|node| ((node.host.clone(), node.ports.client), Direction::Both)).collect();
        }
        if self.group_state.is_configured() {
            // What an operator does to a removed member must not reach the group.
            let is_member = engine.node_status.is_member();
            let others = engine.group_view.members.iter().filter(|member| is_member && !member.is_me);
            return others.map(|member| ((member.host.clone(), member.port), Direction::Both)).collect();
        }
        let replicas = self.replication.replica_addresses(engine.data.now.mono).into_iter();
        let replicas = replicas.filter(|replica| replica.port != 0);
        let primary = engine.config.replicaof.clone().map(|primary| (primary, Direction::FromIt));
        replicas.map(|replica| ((replica.host, replica.port), Direction::ToIt)).chain(primary).collect()
    }
}
