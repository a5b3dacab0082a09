//! `cargo xtask release`: the profile-guided build (PGO) that is shipped.
//!
//! ```text
//!  instrumented build ─▶ training: benchmark and demos ─▶ merged profile ─▶ optimized build ─▶ strip ─▶ target/pgo/pointsman
//! ```
//!
//! Code that the training leaves out becomes slower. So it covers the hot paths: produces and fetches before and after a
//! switch, in both modes, with TLS, a mesh, one log and traffic governance, and groups that are moved. It has no transactional or
//! admin requests.

mod order;

use crate::{
    bench,
    command::{Priority, cargo},
};
use std::{
    env,
    ffi::OsString,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

const BINARY: &str = "pointsman";
/// What every installation runs.
const PLAIN: &str = "--rounds 1 --seconds 2 --sides sink --subjects pointsman,switched,passthrough \
                     --workloads produce,produce-large,fetch,fetch-small,small,latency,many,busy";
/// What only some configurations run.
const FEATURES: [&str; 4] = [
    "--tls --rounds 1 --subjects pointsman",
    "--mesh --rounds 1",
    "--one-log --rounds 1",
    "--traffic --rounds 1",
];
const DEMOS: [&str; 2] = ["demo --headless", "demo --headless --passthrough"];

/// Takes no arguments.
pub(crate) fn run(args: &[String]) -> Result<(), String> {
    if let Some(arg) = args.first() {
        return Err(format!("release: takes no arguments, got {arg:?}"));
    }
    let compiler = Compiler::find()?;
    let merge = compiler.profile_tool()?;
    let dir = workspace().join("target/pgo");
    let (counts, merged, led) = (dir.join("counts"), dir.join("merged.profdata"), dir.join("led"));
    // Counts of another build would be merged with those of this one, and what other counts have led would be taken for made.
    for old in [&counts, &led] {
        let _ = fs::remove_dir_all(old);
    }
    println!("==> instrumented build");
    let counting =
        compiler.build(&dir.join("counting"), &format!("-Cprofile-generate={}", counts.display()))?;
    println!("==> training");
    let bench = |options: &str| {
        call(cargo(&format!("{} -- {options} --binary", bench::RUN), Priority::Normal).arg(&counting))
    };
    let so_far = || output(Command::new(&merge).args(["merge", "--text", "-o", "-"]).arg(&counts));
    bench(PLAIN)?;
    let mut profiles = vec![so_far()?];
    FEATURES.into_iter().try_for_each(bench)?;
    profiles.push(so_far()?);
    for demo in DEMOS {
        call(Command::new(&counting).args(demo.split(' ')))?;
    }
    call(Command::new(&merge).arg("merge").arg("-o").arg(&merged).arg(&counts))?;
    println!("==> optimized build");
    let mut flags = format!("-Cprofile-use={}", merged.display());
    if reads_linker_scripts(env::vars_os()) {
        let script = dir.join("order.ld");
        fs::write(&script, order::script(&profiles))
            .map_err(|e| format!("release: {}: {e}", script.display()))?;
        // Otherwise LLVM puts `hot` and `unlikely` into the names of sections.
        flags = format!(
            "{flags} -Cllvm-args=-profile-guided-section-prefix=false -Clink-arg=-T{}",
            script.display()
        );
    }
    let built = compiler.build(&led, &flags)?;
    let shipped = dir.join(BINARY);
    let unstripped = shipped.with_extension("debug");
    fs::copy(&built, &unstripped).map_err(|e| format!("release: {}: {e}", unstripped.display()))?;
    call(Command::new("strip").args(["--strip-all", "-o"]).arg(&shipped).arg(&unstripped))?;
    call(Command::new(&shipped).arg("--version"))?;
    println!("{}", shipped.display());
    Ok(())
}

/// Whether the linker is the default one of Linux. Others, such as mold, do not read linker scripts.
fn reads_linker_scripts(environment: impl IntoIterator<Item = (OsString, OsString)>) -> bool {
    let names_linker = |(name, value): (OsString, OsString)| {
        name.to_string_lossy().ends_with("_LINKER")
            || name == "RUSTFLAGS" && value.to_string_lossy().contains("link")
    };
    cfg!(target_os = "linux") && !environment.into_iter().any(names_linker)
}

/// The compiler of this workspace.
struct Compiler {
    host: String,
    sysroot: PathBuf,
}

impl Compiler {
    fn find() -> Result<Self, String> {
        let about = output(Command::new("rustc").arg("-vV"))?;
        let host = about.lines().find_map(|line| line.strip_prefix("host: "));
        let host = host.ok_or("release: rustc -vV names no host")?.to_owned();
        let sysroot = output(Command::new("rustc").args(["--print", "sysroot"]))?;
        Ok(Self { host, sysroot: PathBuf::from(sysroot.trim()) })
    }

    /// What merges the counts: a component of the toolchain, added where it is missing.
    fn profile_tool(&self) -> Result<PathBuf, String> {
        let tool = self.sysroot.join("lib/rustlib").join(&self.host).join("bin/llvm-profdata");
        if !tool.is_file() {
            call(Command::new("rustup").args(["component", "add", "llvm-tools"]))?;
        }
        if tool.is_file() { Ok(tool) } else { Err(format!("release: {} is missing", tool.display())) }
    }

    /// Builds the binary with more flags. Programs that only the build runs do not get them: a target is named.
    fn build(&self, target_dir: &Path, more: &str) -> Result<PathBuf, String> {
        let flags = env::var("RUSTFLAGS").unwrap_or_default();
        let mut cargo = cargo("build --profile dist --locked", Priority::Normal);
        cargo
            .args(["--bin", BINARY, "--target", &self.host])
            .arg("--target-dir")
            .arg(target_dir)
            .env("RUSTFLAGS", format!("{flags} {more}"));
        call(&mut cargo)?;
        Ok(target_dir.join(&self.host).join("dist").join(BINARY))
    }
}

fn workspace() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("it is a member of the workspace")
}

fn call(command: &mut Command) -> Result<(), String> {
    let status = command.status().map_err(|e| format!("release: {}: {e}", name(command)))?;
    if status.success() { Ok(()) } else { Err(format!("release: {}: {status}", name(command))) }
}

fn output(command: &mut Command) -> Result<String, String> {
    let output = command.output().map_err(|e| format!("release: {}: {e}", name(command)))?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    Err(format!("release: {}: {}", name(command), String::from_utf8_lossy(&output.stderr).trim()))
}

fn name(command: &Command) -> String {
    command.get_program().to_string_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_default_linker_of_linux_gets_a_script() {
        let reads = |name: &str, value: &str| reads_linker_scripts([(name.into(), value.into())]);
        assert_eq!(reads("RUSTFLAGS", "-Ctarget-cpu=native"), cfg!(target_os = "linux"));
        assert_eq!(reads("PWD", "/home/link"), cfg!(target_os = "linux"));
        assert!(!reads("RUSTFLAGS", "-Clink-arg=-fuse-ld=mold"));
        assert!(!reads("RUSTFLAGS", "-C linker=clang"));
        assert!(!reads("CARGO_TARGET_X86_64_UNKNOWN_LINUX_GNU_LINKER", "clang"));
    }
}
