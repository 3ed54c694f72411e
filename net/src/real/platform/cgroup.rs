//! The memory limit of the process's control group, in version 1 or 2. A group is also bound by the limits of the groups
//! above it.

use std::path::{Path, PathBuf};

/// The first file is that of version 1. In version 2 the kernel kills a process above `memory.max`, and throttles it
/// above `memory.high`, which makes a server just as unusable.
const LIMIT_FILES: [&str; 3] = ["memory.limit_in_bytes", "memory.max", "memory.high"];

/// The lowest limit of the group and its ancestors. `read` gives the text of a file.
pub fn memory_limit_bytes(read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let groups = read(Path::new("/proc/self/cgroup"))?;
    let mounts = read(Path::new("/proc/self/mountinfo"))?;
    let folders = mounts.lines().flat_map(|mount| group_folders(mount, &groups).unwrap_or_default());
    folders.filter_map(|folder| limit_of_group(&folder, &read)).min()
}

/// The lowest limit that the files in a group's folder state. Without a limit, version 2 has the word `max`, and
/// version 1 a number beyond any machine's memory.
fn limit_of_group(folder: &Path, read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let own = LIMIT_FILES.iter().filter_map(|file| read(&folder.join(file))?.trim().parse::<u64>().ok());
    // A container does not see the groups above its own, but version 1 tells their limit among the statistics.
    let statistics = read(&folder.join("memory.stat")).unwrap_or_default();
    let inherited = statistics
        .lines()
        .find_map(|line| line.strip_prefix("hierarchical_memory_limit ")?.parse::<u64>().ok());
    own.chain(inherited).min()
}

/// The folders of this process's group and its visible ancestors, if the line of `mountinfo` is about a hierarchy
/// that limits memory.
fn group_folders(mount: &str, groups: &str) -> Option<Vec<PathBuf>> {
    let (place, file_system) = mount.split_once(" - ")?;
    let place: Vec<&str> = place.split(' ').collect();
    let file_system: Vec<&str> = file_system.split(' ').collect();
    let [_, _, _, root, mount_point, ..] = place[..] else { return None };
    let controller = match file_system[..] {
        ["cgroup2", ..] => "",
        ["cgroup", _, options] if is_listed("memory", options) => "memory",
        _ => return None,
    };
    let group = Path::new(group_of(controller, groups)?);
    // A container often has only its own group mounted, although `/proc/self/cgroup` shows the whole path.
    let below_mount = group.strip_prefix(unescaped(root)).ok()?;
    let mount_point = PathBuf::from(unescaped(mount_point));
    Some(below_mount.ancestors().map(|group| mount_point.join(group)).collect())
}

/// The path in the line `number:controllers:path` with this controller. The line of version 2 has none.
fn group_of<'a>(controller: &str, groups: &'a str) -> Option<&'a str> {
    groups.lines().find_map(|line| {
        let (_, rest) = line.split_once(':')?;
        let (controllers, path) = rest.split_once(':')?;
        is_listed(controller, controllers).then_some(path)
    })
}

fn is_listed(name: &str, list: &str) -> bool {
    list.split(',').any(|listed| listed == name)
}

/// `mountinfo` writes blanks and backslashes in octal. systemd's names of groups may contain backslashes.
fn unescaped(path: &str) -> String {
    path.replace("\\040", " ").replace("\\134", "\\")
}

#[cfg(test)]
mod tests {
    use super::*;

    const V2: &str = "1 0 8:1 / / rw - ext4 /dev/sda rw\n30 1 0:26 / /cg rw shared:4 - cgroup2 cgroup2 rw\n";

    fn limit(groups: &str, mounts: &str, limits: &[(&str, &str)]) -> Option<u64> {
        let files = [&[("/proc/self/cgroup", groups), ("/proc/self/mountinfo", mounts)], limits].concat();
        memory_limit_bytes(|path| {
            files.iter().find(|(name, _)| Path::new(name) == path).map(|(_, text)| format!("{text}\n"))
        })
    }

    #[test]
    fn the_lowest_limit_of_nested_groups_counts() {
        let limits =
            [("/cg/a/b/c/memory.max", "max"), ("/cg/a/b/memory.max", "900"), ("/cg/a/memory.max", "500")];
        assert_eq!(limit("0::/a/b/c", V2, &limits), Some(500));
        assert_eq!(limit("0::/a/b/c", V2, &limits[..2]), Some(900));
        assert_eq!(limit("0::/a/b/c", V2, &limits[..1]), None);
        assert_eq!(limit("0::/other", V2, &limits), None);
    }

    #[test]
    fn a_container_sees_its_group_as_the_root() {
        assert_eq!(limit("0::/", V2, &[("/cg/memory.max", "700")]), Some(700));
    }

    #[test]
    fn the_limit_for_throttling_counts_too() {
        assert_eq!(limit("0::/", V2, &[("/cg/memory.max", "max"), ("/cg/memory.high", "400")]), Some(400));
        assert_eq!(limit("0::/", V2, &[("/cg/memory.max", "300"), ("/cg/memory.high", "400")]), Some(300));
    }

    #[test]
    fn version_1_tells_the_limit_of_a_hidden_parent() {
        let mounts = "32 1 0:28 /task/container /cg rw - cgroup cgroup rw,memory";
        let files = [
            ("/cg/memory.limit_in_bytes", "9223372036854771712"),
            ("/cg/memory.stat", "rss 5\nhierarchical_memory_limit 512\nhierarchical_memsw_limit 1024"),
        ];
        assert_eq!(limit("4:memory:/task/container", mounts, &files), Some(512));
    }

    #[test]
    fn version_1_has_a_hierarchy_for_memory() {
        let groups = "5:cpu:/elsewhere\n4:memory:/docker/a\\x2db/inner\n0::/";
        let mounts = "31 1 0:27 / /cg/cpu rw - cgroup cgroup rw,cpu\n\
                      32 1 0:28 /docker/a\\134x2db /cg/memory rw - cgroup cgroup rw,memory\n\
                      33 1 0:29 / /cg/unified rw - cgroup2 cgroup2 rw";
        let limits = [
            ("/cg/memory/inner/memory.limit_in_bytes", "9223372036854771712"),
            ("/cg/memory/memory.limit_in_bytes", "600"),
        ];
        assert_eq!(limit(groups, mounts, &limits), Some(600));
    }
}
