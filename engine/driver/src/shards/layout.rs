//! Compares the layout in `dir` with the configured one, and refuses every start that would hide data.

use squall_net::Disk;
use squall_node::Config;
use squall_node::check::is_in_no_cluster;
use squall_node::resharding::Layout;

use super::files::{self, DataFiles, join};

/// Why a server with this configuration would refuse its `dir`, as far as that is known without loading the data.
pub async fn check_layout(disk: &impl Disk, config: &Config, cores: usize) -> Result<(), String> {
    if files::exists(disk, Layout::JOURNAL).await? {
        return Ok(());
    }
    checked(disk, config, &wanted(config, cores)).await.map(drop)
}

/// A replica has one shard, since its stream has one order, and commands across slots.
pub(super) fn wanted(config: &Config, cores: usize) -> Layout {
    let is_replica = config.replicaof.is_some() && !config.has_cluster_bus();
    Layout::of(config, if is_replica { 1 } else { config.shard_count(cores) })
}

/// Whether the data has to be divided anew.
pub(super) fn differs(config: &Config, old: &Layout, new: &Layout) -> bool {
    old != new || new.count > 1 && !config.preload_file.is_empty()
}

/// The layout in `dir`, if it can become `new`.
pub(super) async fn checked(disk: &impl Disk, config: &Config, new: &Layout) -> Result<Layout, String> {
    let old = match files::read(disk, Layout::FILE).await? {
        Some(text) => {
            Layout::parse(&text).map_err(|reason| format!("Can't use {}: {reason}", Layout::FILE))?
        }
        None if new.count == 1 => return Ok(Layout::SINGLE),
        None => Layout::SINGLE,
    };
    let count = old.count;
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
             other sites, start it once as it was, but with 'shards 1'"
        ));
    }
    let in_dir = DataFiles::find(disk, config, "").await?;
    if let Some(path) = in_dir.placeholders.first().filter(|_| count == 1) {
        return Err(format!("{} is missing, but {path} says that the data is in shards", Layout::FILE));
    }
    if let Some(path) = in_dir.all().next().filter(|_| count > 1 && !old.is_in_cluster) {
        return Err(format!(
            "The directory holds both {path} and the data of {count} shards, and only one can be loaded. Move that \
             file away, or start with it in an empty directory"
        ));
    }
    match config.has_cluster_bus() {
        true => check_members(disk, config, &old, new).await?,
        false => check_shards(disk, config, &old, new).await?,
    }
    Ok(old)
}

async fn check_shards(disk: &impl Disk, config: &Config, old: &Layout, new: &Layout) -> Result<(), String> {
    let preloaded = config.preload_file.split_once(':').map(|(_, path)| path);
    for folder in old.folders() {
        if old.count > 1 {
            disk.list(&folder).await.map_err(|error| format!("Can't use the folder {folder}: {error}"))?;
        }
        if !differs(config, old, new) {
            continue;
        }
        let found = DataFiles::find(disk, config, &folder).await?;
        if let Some(path) = found.all().find(|path| preloaded == Some(&join(&config.dir, path))) {
            return Err(format!("'preload-file' names {path}, which resharding replaces. Name a copy"));
        }
        if let Some(path) = found.log.first().filter(|_| !config.appendonly) {
            return Err(format!(
                "Can't reshard: 'appendonly no' would leave out the data of {path}. Start with 'appendonly yes', or \
                 move the append-only files away"
            ));
        }
        if old.count > 1
            && found.all().next().is_none()
            && let Some(path) = files::any_data_in(disk, &folder).await
        {
            return Err(format!(
                "Can't reshard: the configuration does not name {path}. Name it, or move it away"
            ));
        }
    }
    check_new_layout(disk, config, old, new).await
}

pub(super) async fn check_new_layout(
    disk: &impl Disk,
    config: &Config,
    old: &Layout,
    new: &Layout,
) -> Result<(), String> {
    if let Some(db) = new.whole_databases.last().filter(|db| **db >= config.database_count()) {
        return Err(format!("'cluster-whole-databases' names database {db}: raise 'databases'"));
    }
    let (settings, has_proxy) =
        (&config.shared_settings_file, config.proxy_port != 0 || config.tls_proxy_port != 0);
    if old.count == 1 && has_proxy && files::exists(disk, settings).await? {
        return Err(format!(
            "A standalone server with shards does not read {settings}. Put its users and parameters into the \
             configuration, and move the file away"
        ));
    }
    let known = old.folders();
    for folder in new.folders().iter().filter(|folder| !known.contains(folder)) {
        if let Some(path) = DataFiles::find(disk, config, folder).await?.all().next() {
            return Err(format!("{path} belongs to no shard that {} names. Move it away", Layout::FILE));
        }
    }
    Ok(())
}

async fn check_members(disk: &impl Disk, config: &Config, old: &Layout, new: &Layout) -> Result<(), String> {
    for name in [&config.cluster_config_file, &config.shared_settings_file] {
        if new.count > 1 && name.contains('/') {
            return Err(format!("Each shard needs its own {name}: configure a name without a path"));
        }
    }
    if new.count > 1 && !config.preload_file.is_empty() {
        return Err(
            "In a cluster, 'preload-file' needs 'shards 1'. Add the other shards at the next start".into()
        );
    }
    let mut commands = Vec::new();
    for index in new.count..old.count {
        let nodes_conf = files::read(disk, &join(&old.folder(index), &config.cluster_config_file)).await?;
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

/// A folder that lacks the files which another one has. That is no refusal, since a crash in the first save leaves it so.
pub(super) async fn folder_without_data(
    disk: &impl Disk,
    config: &Config,
    layout: &Layout,
) -> Option<String> {
    let (mut empty, mut has_any) = (None, false);
    for folder in layout.folders().into_iter().filter(|_| !layout.is_in_cluster) {
        match DataFiles::find(disk, config, &folder).await.ok()?.all().next() {
            Some(_) => has_any = true,
            None => empty = Some(folder),
        }
    }
    empty.filter(|_| has_any)
}
