//! Programs that users run beside Pointsman, such as those that read what `deploy/` ships: found on the search path, or installed once into the cache.
//!
//! An error says why a program is not to be had here; a test then skips.

#[cfg(feature = "launch")]
pub use crate::proxies::haproxy;

use crate::{
    cache, debian,
    process::{run, run_dir},
};
use std::{path::PathBuf, process::Command};

const PYTHON: [&str; 2] = [include_str!("../deploy/requirements.txt"), include_str!("../deploy/builtin.py")];
const NODE: [(&str, &str); 3] = [
    ("package.json", include_str!("../deploy/package.json")),
    ("package-lock.json", include_str!("../deploy/package-lock.json")),
    ("custom.mjs", include_str!("../deploy/custom.mjs")),
];

/// Helm.
pub fn helm() -> Result<PathBuf, String> {
    if run("helm", Command::new("helm").arg("version")).is_ok() {
        return Ok("helm".into());
    }
    conda_forge("helm", "kubernetes-helm")
}

/// The API server of Kubernetes.
pub fn kube_apiserver() -> Result<PathBuf, String> {
    match run("kube-apiserver", Command::new("kube-apiserver").arg("--version")) {
        Ok(_) => Ok("kube-apiserver".into()),
        Err(_) => conda_forge("kube-apiserver", "kubernetes-server=1.34"),
    }
}

/// mdBook.
pub fn mdbook() -> Result<PathBuf, String> {
    match run("mdbook", Command::new("mdbook").arg("--version")) {
        Ok(_) => Ok("mdbook".into()),
        Err(_) => conda_forge("mdbook", "mdbook=0.5"),
    }
}

fn conda_forge(program: &str, package: &str) -> Result<PathBuf, String> {
    let dir = cache::ensure(program, &[], |dir| {
        let mut create = Command::new("micromamba");
        create.args(["create", "--quiet", "--yes", "--no-rc", "--channel", "conda-forge", package]);
        create.arg("--root-prefix").arg(dir.join("packages")).arg("--prefix").arg(dir.join("env"));
        run("micromamba create", &mut create).map(drop)
    })?;
    Ok(dir.join("env/bin").join(program))
}

/// Prometheus and promtool.
pub fn prometheus() -> Result<[PathBuf; 2], String> {
    let programs = ["prometheus", "promtool"];
    if programs.iter().all(|name| run(name, Command::new(name).arg("--version")).is_ok()) {
        return Ok(programs.map(Into::into));
    }
    let dir = debian::unpack("prometheus")?;
    Ok(programs.map(|name| dir.join("usr/bin").join(name)))
}

/// Alertmanager. Debian's build reads its templates from `/usr/share` only, so an unpacked one runs in a mount namespace of its own.
pub fn alertmanager() -> Result<Command, String> {
    const NAME: &str = "prometheus-alertmanager";
    if run(NAME, Command::new(NAME).arg("--version")).is_ok() {
        return Ok(Command::new(NAME));
    }
    let dir = debian::unpack(NAME)?;
    let command = || {
        let mut command = Command::new("unshare");
        command.args((!rustix::process::geteuid().is_root()).then_some("--map-root-user"));
        command.args(["--mount", "sh", "-c", r#"mount --bind "$0" /usr/share && exec "$@""#]);
        command.arg(dir.join("usr/share")).arg(dir.join("usr/bin").join(NAME));
        command
    };
    run(NAME, command().arg("--version")).map(|_| command())
}

/// etcd.
pub fn etcd() -> Result<PathBuf, String> {
    if run("etcd", Command::new("etcd").arg("--version")).is_ok() {
        return Ok("etcd".into());
    }
    Ok(debian::unpack("etcd-server")?.join("usr/bin/etcd"))
}

/// A shell, by its name.
pub fn shell(name: &str) -> Result<Command, String> {
    match run(name, Command::new(name).arg("--version")) {
        Ok(_) => Ok(Command::new(name)),
        Err(_) => debian::program(name),
    }
}

/// The schemas of Kubernetes, and of the custom resources of the Prometheus operator and the Gateway API.
#[derive(Debug)]
pub struct Schemas {
    python: PathBuf,
    node: PathBuf,
}

impl Schemas {
    /// Installs them with pip and npm.
    pub fn install() -> Result<Self, String> {
        let python = cache::ensure("kubernetes-schemas", &PYTHON, |dir| {
            run("python3 -m venv", Command::new("python3").args(["-m", "venv"]).arg(dir))?;
            cache::write(&dir.join("requirements.txt"), PYTHON[0])?;
            cache::write(&dir.join("builtin.py"), PYTHON[1])?;
            let mut pip = Command::new(dir.join("bin/pip"));
            run("pip install", pip.current_dir(dir).args(["install", "-q", "-r", "requirements.txt"]))
                .map(drop)
        })?;
        let node = cache::ensure("custom-schemas", &NODE.map(|(_, text)| text), |dir| {
            NODE.iter().try_for_each(|(name, text)| cache::write(&dir.join(name), text))?;
            let mut npm = Command::new("npm");
            npm.current_dir(dir).args(["ci", "--silent", "--no-audit", "--no-fund", "--ignore-scripts"]);
            run("npm ci", &mut npm).map(drop)
        })?;
        Ok(Self { python, node })
    }

    /// Validates files with manifests; an error names the file.
    pub fn check(&self, files: &[PathBuf]) -> Result<(), String> {
        let mut python = Command::new(self.python.join("bin/python"));
        let custom = run("schemas of Kubernetes", python.arg(self.python.join("builtin.py")).args(files))?;
        let others = run_dir().join("custom.json");
        cache::write(&others, &custom)?;
        let mut node = Command::new("node");
        run("schemas of custom resources", node.arg(self.node.join("custom.mjs")).arg(others)).map(drop)
    }
}
