//! Compares the layout in `dir` with the configured one, and refuses every start that would hide data.

use squall_net::Disk;
use squall_node::Config;
use squall_node::check::is_in_no_cluster;
use squall_node::resharding::Layout;

use super::files::{self, DataFiles, join};

/// Why a server with this configuration would refuse its `dir`, as far as that is known without loading the data.
pub async fn check_layout(disk: &impl Disk, config: &Config, _cores: usize) -> Result<(), String> {
    // An interrupted change leaves a mix of old and new files, which the checks could wrongly refuse. A start
    // completes the change first, but this function must not write.
    if files::exists(disk, Layout::JOURNAL).await? {
        return Ok(());
    }
    checked(disk, config, &Layout::of(config)).await.map(drop)
}

/// The layout in `dir`, if it can become `new`.
pub(super) async fn checked(disk: &impl Disk, config: &Config, new: &Layout) -> Result<Layout, String> {
    let old = match files::read(disk, Layout::FILE).await? {
        Some(text) => {
            Layout::parse(&text).map_err(|reason| format!("Can't use {}: {reason}", Layout::FILE))?
        }
        None => {
            // The node reports a file that cannot be read.
            let in_dir = DataFiles::find(disk, config, "").await.unwrap_or_default();
            // A placeholder proves that there were shards, so the layout file has been lost. A single node
            // would not look into their folders.
            if let Some(path) = in_dir.placeholders.first() {
                return Err(format!(
                    "{} is missing, but {path} says that the data is in shards",
                    Layout::FILE
                ));
            }
            Layout::SINGLE
        }
    };
    let count = old.count;
    // The members may be replicas, or hold only some of the cluster's slots, so merging them would not give a
    // whole dataset.
    if old.is_in_cluster && !config.has_cluster_bus() {
        return Err(format!(
            "The directory holds {count} members of a cluster. Start it with 'cluster-enabled yes', or choose another \
             directory. --backup and --restore with --cluster bring a cluster's data to a standalone server"
        ));
    }
    let is_alone = !config.has_cluster_bus() && config.group_members.is_empty() && config.site_id.is_empty();
    if count > 1 && !old.is_in_cluster && !is_alone {
        return Err(format!(
            "The directory holds the {count} shards of a standalone server. Before it joins a cluster, a group or \
             other sites, start it once on its own, which merges them"
        ));
    }
    if config.has_cluster_bus() {
        check_members(disk, config, &old, new).await?;
    } else if count > 1 {
        check_merge(disk, config, &old).await?;
    }
    Ok(old)
}

/// Checks that a merge finds all data of the shards that a standalone server has left.
async fn check_merge(disk: &impl Disk, config: &Config, old: &Layout) -> Result<(), String> {
    if let Some(path) = DataFiles::find(disk, config, "").await?.all().next() {
        return Err(format!(
            "The directory holds both {path} and the data of {} shards, and only one can be loaded. Move that \
             file away, or start with it in an empty directory",
            old.count
        ));
    }
    let preloaded = config.preload_file.split_once(':').map(|(_, path)| path);
    let mut shards = Vec::new();
    for folder in old.folders() {
        disk.list(&folder).await.map_err(|error| format!("Can't use the folder {folder}: {error}"))?;
        let found = DataFiles::find(disk, config, &folder).await?;
        // The merge moves this file away, so the next start with the same configuration would not find it.
        if let Some(path) = found.all().find(|path| preloaded == Some(&join(&config.dir, path))) {
            return Err(format!("'preload-file' names {path}, which resharding replaces. Name a copy"));
        }
        // With `appendonly no`, the merge loads only snapshots, and would leave out any newer writes in the
        // append-only files.
        if let Some(path) = found.log.first().filter(|_| !config.appendonly) {
            return Err(format!(
                "Can't reshard: 'appendonly no' would leave out the data of {path}. Start with 'appendonly yes', or \
                 move the append-only files away"
            ));
        }
        // The folder has data only under another name, as after a change of `dbfilename`. The merge would
        // take the shard for empty.
        if found.all().next().is_none()
            && let Some(path) = files::any_data_in(disk, &folder).await
        {
            return Err(format!(
                "Can't reshard: the configuration does not name {path}. Name it, or move it away"
            ));
        }
        shards.push((folder, found));
    }
    // The preloaded file replaces the data of all shards, so it does not matter whether that is complete.
    if preloaded.is_some() {
        return Ok(());
    }
    check_completeness(disk, config, &shards).await
}

/// Refuses a shard that lacks the file from which the others are loaded. The server would otherwise serve a part of
/// the keys as if they were all, as after a kill during the first save.
async fn check_completeness(
    disk: &impl Disk,
    config: &Config,
    shards: &[(String, DataFiles)],
) -> Result<(), String> {
    let loads_logs = config.appendonly && shards.iter().any(|(_, found)| !found.log.is_empty());
    let name = if loads_logs { files::manifest_of(config) } else { config.dbfilename.clone() };
    let lacks_file =
        |found: &DataFiles| if loads_logs { found.log.is_empty() } else { found.snapshot.is_empty() };
    // If no shard has the file, the server has never saved, and rightly starts empty.
    if shards.iter().all(|(_, found)| lacks_file(found)) {
        return Ok(());
    }
    for (folder, _) in shards.iter().filter(|(_, found)| lacks_file(found)) {
        let consent = join(folder, files::INCOMPLETE);
        if !files::exists(disk, &consent).await? {
            return Err(format!(
                "{folder}/{name} is missing, although other shards have theirs. Put it back, or restore a backup. To \
                 start without its data, create the empty file {consent}"
            ));
        }
    }
    Ok(())
}

/// Checks that each shard in a cluster can have its own files, and that a lower `shards` drops no node that
/// is still a member.
async fn check_members(disk: &impl Disk, config: &Config, old: &Layout, new: &Layout) -> Result<(), String> {
    for name in [&config.cluster_config_file, &config.shared_settings_file] {
        // A path can lead out of the shards' folders, to one file that all of them would overwrite.
        if new.count > 1 && name.contains('/') {
            return Err(format!("Each shard needs its own {name}: configure a name without a path"));
        }
    }
    // All shards have the same configuration, so each would load the whole file.
    if new.count > 1 && !config.preload_file.is_empty() {
        return Err(
            "In a cluster, 'preload-file' needs 'shards 1'. Add the other shards at the next start".into()
        );
    }
    let mut commands = Vec::new();
    for index in new.count..old.count {
        let nodes_conf = files::read(disk, &join(&old.folder(index), &config.cluster_config_file)).await?;
        // A shard may go if it has no slots and knows no other node. Without its nodes.conf that cannot be
        // told, so it may go only if it has no data to lose.
        let is_free = match nodes_conf {
            Some(text) => is_in_no_cluster(&String::from_utf8_lossy(&text)),
            None => files::any_data_in(disk, &old.folder(index)).await.is_none(),
        };
        if !is_free {
            commands.push(format!("'redis-cli -p {} CLUSTER DRAIN'", config.port_of_shard(index)));
        }
    }
    if commands.is_empty() {
        return Ok(());
    }
    Err(format!(
        "'shards {}' would leave out members of the cluster. Start with 'shards {}', run {}, and wait until CLUSTER \
         PLAN says 'drained' there",
        new.count,
        old.count,
        commands.join(" and ")
    ))
}
