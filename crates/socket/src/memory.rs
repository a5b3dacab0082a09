//! The memory of the process: how much it uses, and how much its cgroup allows.

use rustix::param::page_size;
use std::{fs, path::Path};

/// Version 1 of cgroups shows "no limit" as a number near 2⁶³.
const UNLIMITED: u64 = 1 << 62;

/// The resident memory of the process in bytes; `None` without `/proc`.
pub fn resident_memory() -> Option<u64> {
    let pages: u64 = fs::read_to_string("/proc/self/statm").ok()?.split(' ').nth(1)?.parse().ok()?;
    Some(pages * page_size() as u64)
}

/// The lowest memory limit of the process's cgroup and its ancestors, in bytes.
pub fn cgroup_memory_limit() -> Option<u64> {
    lowest_limit(|path| fs::read_to_string(path).ok())
}

fn lowest_limit(read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    // Each line is `hierarchy:controllers:path`. Version 2 lists no controllers.
    let of_line = |line: &str| {
        let (controllers, group) = line.split_once(':')?.1.split_once(":/")?;
        let (mount, file) = match controllers {
            "" => ("/sys/fs/cgroup", "memory.max"),
            "memory" => ("/sys/fs/cgroup/memory", "memory.limit_in_bytes"),
            _ => return None,
        };
        // A container may see the host's path, but have its own cgroup mounted as the root: the last ancestor.
        let files = Path::new(group).ancestors().map(|group| Path::new(mount).join(group).join(file));
        files.filter_map(|file| read(&file)?.trim().parse::<u64>().ok()).min()
    };
    read(Path::new("/proc/self/cgroup"))?.lines().filter_map(of_line).min().filter(|bytes| *bytes < UNLIMITED)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit(groups: &str, files: &[(&str, &str)]) -> Option<u64> {
        lowest_limit(|path| {
            let Ok(path) = path.strip_prefix("/sys/fs/cgroup") else { return Some(groups.to_owned()) };
            files.iter().find(|(name, _)| Path::new(name) == path).map(|(_, text)| format!("{text}\n"))
        })
    }

    #[test]
    fn the_lowest_limit_of_a_cgroup_and_its_ancestors_counts() {
        assert_eq!(limit("0::/\n", &[("memory.max", "500")]), Some(500));
        assert_eq!(limit("0::/\n", &[("memory.max", "max")]), None);
        let nested = [("a/b/c/memory.max", "max"), ("a/b/memory.max", "900"), ("a/memory.max", "700")];
        assert_eq!(limit("0::/a/b/c\n", &nested), Some(700));
        assert_eq!(limit("0::/other\n", &nested), None);
    }

    #[test]
    fn limits_of_cgroup_version_1_are_found() {
        let (groups, file) = ("5:cpu,cpuacct:/\n4:memory:/docker/1f\n0::/\n", "memory/memory.limit_in_bytes");
        assert_eq!(limit(groups, &[(file, "500")]), Some(500));
        assert_eq!(limit(groups, &[(file, "9223372036854771712")]), None);
    }
}
