//! `cargo xtask deb`: the Debian package of a binary, made with `dpkg-deb` and `gzip`.
//!
//! The package has what `deploy/systemd` and `deploy/debian` hold, and what the binary prints: its manual page and its completions. A
//! configuration is the operator's, so none is installed, and the service starts when there is one. The binary is stripped.

use crate::tidy;
use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

const COMPLETIONS: [(&str, &str); 3] = [
    ("bash", "usr/share/bash-completion/completions/pointsman"),
    ("zsh", "usr/share/zsh/vendor-completions/_pointsman"),
    ("fish", "usr/share/fish/vendor_completions.d/pointsman.fish"),
];
const SCRIPTS: [&str; 3] = ["postinst", "prerm", "postrm"];

/// Takes the binary, by default what `cargo xtask release` built, and `--version` for another version than the project's.
pub(crate) fn run(args: &[String]) -> Result<(), String> {
    let workspace = tidy::root();
    let (args, version) = match args {
        [rest @ .., option, version] if option == "--version" => (rest, version.as_str()),
        _ => (args, env!("CARGO_PKG_VERSION")),
    };
    let binary = match args {
        [] => workspace.join("target/pgo/pointsman"),
        [binary] => PathBuf::from(binary),
        _ => return Err(format!("deb: expected one binary at most, then --version VERSION, got {args:?}")),
    };
    if !binary.is_file() {
        let missing = binary.display();
        return Err(format!("deb: {missing} is missing; run `cargo xtask release`, or name a binary"));
    }
    let root = workspace.join(format!("target/deb/{}", std::process::id()));
    let built = build(&binary, version, &workspace, &root);
    let _ = fs::remove_dir_all(&root);
    println!("{}", built?.display());
    Ok(())
}

fn build(binary: &Path, version: &str, workspace: &Path, root: &Path) -> Result<PathBuf, String> {
    let deploy = workspace.join("deploy");
    put(root, "usr/bin/pointsman", &read(binary)?, 0o755)?;
    output(Command::new("strip").arg("--strip-all").arg(root.join("usr/bin/pointsman")))?;
    put(
        root,
        "lib/systemd/system/pointsman.service",
        &read(&deploy.join("systemd/pointsman.service"))?,
        0o644,
    )?;
    put(root, "usr/share/doc/pointsman/copyright", &read(&workspace.join("LICENSE"))?, 0o644)?;
    let licences = read(&workspace.join("crates/control/console/src/vendor/LICENSES.txt"))?;
    put(root, "usr/share/doc/pointsman/copyright.console", &licences, 0o644)?;
    put(root, "usr/share/man/man1/pointsman.1", &output(Command::new(binary).arg("man"))?, 0o644)?;
    output(Command::new("gzip").arg("-9n").arg(root.join("usr/share/man/man1/pointsman.1")))?;
    for (shell, path) in COMPLETIONS {
        put(root, path, &output(Command::new(binary).args(["completions", shell]))?, 0o644)?;
    }
    fs::create_dir_all(root.join("etc/pointsman")).map_err(|e| format!("deb: {e}"))?;
    for script in SCRIPTS {
        put(root, &format!("DEBIAN/{script}"), &read(&deploy.join("debian").join(script))?, 0o755)?;
    }
    let architecture = output(Command::new("dpkg").arg("--print-architecture"))?;
    let architecture = String::from_utf8_lossy(&architecture).trim().to_owned();
    put(root, "DEBIAN/control", control(version, &architecture, &read(binary)?).as_bytes(), 0o644)?;
    let package = workspace.join(format!("target/deb/pointsman_{version}_{architecture}.deb"));
    output(Command::new("dpkg-deb").args(["--root-owner-group", "--build"]).arg(root).arg(&package))?;
    Ok(package)
}

fn control(version: &str, architecture: &str, binary: &[u8]) -> String {
    let libc = glibc(binary)
        .map_or(String::new(), |(major, minor)| format!(", libc6 (>= {major}.{minor}), libgcc-s1"));
    format!(
        "Package: pointsman\nVersion: {version}\nArchitecture: {architecture}\nMaintainer: The Pointsman project\n\
         Section: net\nPriority: optional\nDepends: adduser, init-system-helpers{libc}\n\
         Recommends: ca-certificates\n\
         Description: Kafka proxy that fails over between clusters\n \
         Kafka clients keep one stable address; Pointsman decides which cluster serves them.\n"
    )
}

/// The newest version of glibc whose symbols a binary asks for.
fn glibc(binary: &[u8]) -> Option<(u32, u32)> {
    let word = b"GLIBC_";
    let found = binary.windows(word.len()).enumerate().filter(|(_, bytes)| bytes == word);
    found
        .filter_map(|(at, _)| {
            let rest = &binary[at + word.len()..];
            let length = rest.iter().position(|b| !b.is_ascii_digit() && *b != b'.')?;
            let mut parts = std::str::from_utf8(&rest[..length]).ok()?.split('.');
            Some((parts.next()?.parse().ok()?, parts.next()?.parse().ok()?))
        })
        .max()
}

fn read(path: &Path) -> Result<Vec<u8>, String> {
    fs::read(path).map_err(|e| format!("deb: {}: {e}", path.display()))
}

fn put(root: &Path, path: &str, bytes: &[u8], mode: u32) -> Result<(), String> {
    let path = root.join(path);
    let write = || {
        path.parent().map_or(Ok(()), fs::create_dir_all)?;
        fs::write(&path, bytes)?;
        fs::set_permissions(&path, fs::Permissions::from_mode(mode))
    };
    write().map_err(|e| format!("deb: {}: {e}", path.display()))
}

fn output(command: &mut Command) -> Result<Vec<u8>, String> {
    let program = command.get_program().to_string_lossy().into_owned();
    let output = command.stderr(Stdio::inherit()).output().map_err(|e| format!("deb: {program}: {e}"))?;
    if output.status.success() {
        Ok(output.stdout)
    } else {
        Err(format!("deb: {program}: {}", output.status))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_package_asks_for_the_newest_glibc_that_the_binary_does() {
        assert_eq!(glibc(b"\0GLIBC_2.9\0GLIBC_2.34\0GLIBC_2.2.5\0GLIBC_PRIVATE\0"), Some((2, 34)));
        assert_eq!(glibc(b"static"), None);
        assert!(control("1.0", "amd64", b"GLIBC_2.34\0").contains("libc6 (>= 2.34), libgcc-s1\n"));
    }
}
