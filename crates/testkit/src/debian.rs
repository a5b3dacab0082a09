//! Programs of Debian packages, without root: a package is unpacked into the cache, not installed. No service starts, and the system stays as it
//! is.

use crate::{cache, process::run};
use std::{
    env, fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::Command,
};

/// A directory with the files of a package, and of those that it needs and this system lacks.
pub(crate) fn unpack(package: &str) -> Result<PathBuf, String> {
    cache::ensure(package, &[], |dir| {
        download(package, dir)?;
        for file in fs::read_dir(dir).map_err(|e| e.to_string())?.filter_map(Result::ok) {
            if file.path().extension().is_some_and(|kind| kind == "deb") {
                run("dpkg-deb", Command::new("dpkg-deb").arg("-x").arg(file.path()).arg(dir))?;
                fs::remove_file(file.path()).map_err(|e| e.to_string())?;
            }
        }
        // Some programs look for their settings beside their `bin`.
        symlink("../etc", dir.join("usr/etc")).map_err(|e| e.to_string())
    })
}

/// A program with the name of its package, ready to run with its libraries.
pub(crate) fn program(name: &str) -> Result<Command, String> {
    let dir = unpack(name)?;
    let places = ["usr/bin", "bin"].map(|place| dir.join(place).join(name));
    let file = places.iter().find(|file| file.exists()).ok_or_else(|| format!("{name}: no such program"))?;
    let libraries = env::join_paths(libraries(&dir)).map_err(|e| e.to_string())?;
    let command = || {
        let mut command = Command::new(file);
        command.env("LD_LIBRARY_PATH", &libraries);
        command
    };
    run(name, command().arg("--version"))?;
    Ok(command())
}

/// Such as `usr/lib/x86_64-linux-gnu`.
pub(crate) fn libraries(dir: &Path) -> Vec<PathBuf> {
    let of_machine = |path: &PathBuf| path.to_string_lossy().contains("-linux-");
    let entries = ["usr/lib", "lib"].into_iter().filter_map(|place| fs::read_dir(dir.join(place)).ok());
    entries.flatten().filter_map(|entry| Some(entry.ok()?.path())).filter(of_machine).collect()
}

/// Downloads a package and those that it needs. If the system has no list of packages yet, it is made in this directory.
fn download(package: &str, dir: &Path) -> Result<(), String> {
    // apt-get expects this directory.
    fs::create_dir_all(dir.join("partial")).map_err(|e| e.to_string())?;
    let apt = |args: &[&str], lists: Option<&Path>| {
        let mut apt = Command::new("apt-get");
        apt.args(["-qq", "-o", "APT::Sandbox::User=root", "-o", "Debug::NoLocking=true"]);
        apt.arg("-o").arg(format!("Dir::Cache::archives={}", dir.display()));
        if let Some(lists) = lists {
            apt.arg("-o").arg(format!("Dir::State::lists={}", lists.display()));
        }
        run(&format!("apt-get {}", args.join(" ")), apt.args(args)).map(drop)
    };
    let install = ["install", "--yes", "--download-only", "--no-install-recommends", package];
    apt(&install, None).or_else(|_| {
        let lists = dir.join("lists");
        fs::create_dir_all(lists.join("partial")).map_err(|e| e.to_string())?;
        apt(&["update"], Some(&lists))?;
        apt(&install, Some(&lists))?;
        fs::remove_dir_all(lists).map_err(|e| e.to_string())
    })?;
    fs::remove_dir_all(dir.join("partial")).map_err(|e| e.to_string())
}
