//! What the checks of the web console need: its npm packages and a Chromium. An error says why they are not available; a test then skips.

use crate::{cache, debian, process::run};
use std::{
    env,
    ffi::OsString,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

/// The variable that names the browser, for users and for the scripts.
const CHROMIUM: &str = "POINTSMAN_CHROMIUM";
/// Without this rule fontconfig takes any font for `sans-serif`.
const DEFAULT_FONT: &str =
    "<match><edit name='family' mode='append_last'><string>DejaVu Sans</string></edit></match>";

/// The `node_modules` of the npm project in a directory.
pub fn node_modules(project: &Path) -> Result<PathBuf, String> {
    let read = |name: &str| fs::read_to_string(project.join(name)).expect(name);
    let (package, lock) = (read("package.json"), read("package-lock.json"));
    // A fault of the repository must not become a skip.
    let mut versions = package.lines().skip_while(|line| !line.contains("devDependencies"));
    assert!(
        versions.all(|line| lock.contains(line.trim())),
        "package-lock.json is out of date: run npm install"
    );
    let dir = cache::ensure("console-packages", &[&package, &lock], |dir| {
        cache::write(&dir.join("package.json"), &package)?;
        cache::write(&dir.join("package-lock.json"), &lock)?;
        let args = ["ci", "--engine-strict", "--no-audit", "--no-fund", "--ignore-scripts"];
        run("npm ci", Command::new("npm").current_dir(dir).args(args)).map(drop)
    })?;
    Ok(dir.join("node_modules"))
}

/// Environment variables with which a script finds a Chromium: the one that the user names, one on the search path, or Debian's.
pub fn chromium() -> Result<Vec<(&'static str, OsString)>, String> {
    let path = env::var_os("PATH").unwrap_or_default();
    let on_path = env::split_paths(&path).map(|dir| dir.join("chromium")).find(|file| file.is_file());
    match env::var_os(CHROMIUM).or(on_path.map(Into::into)) {
        Some(program) => Ok(vec![(CHROMIUM, program)]),
        None => unpacked(),
    }
}

fn unpacked() -> Result<Vec<(&'static str, OsString)>, String> {
    let dir = debian::unpack("chromium-headless-shell")?;
    let libraries = debian::libraries(&dir).into_iter().flat_map(|dir| [dir.join("pulseaudio"), dir]);
    // The system may have no fonts.
    let (fonts, place) = (dir.join("fonts.conf"), dir.display());
    let directories = format!("<dir>/usr/share/fonts</dir><dir>{place}/usr/share/fonts</dir>");
    cache::write(
        &fonts,
        &format!(
            "<fontconfig>{directories}{DEFAULT_FONT}<cachedir>{place}/font-cache</cachedir></fontconfig>"
        ),
    )?;
    let program = dir.join("usr/lib/chromium/chromium-headless-shell");
    let variables = vec![
        (CHROMIUM, program.clone().into()),
        ("LD_LIBRARY_PATH", env::join_paths(libraries).map_err(|e| e.to_string())?),
        ("FONTCONFIG_FILE", fonts.into()),
    ];
    run("chromium", Command::new(program).arg("--version").envs(variables.clone()))?;
    Ok(variables)
}
