//! `pointsman state`: the state of an earlier release goes from a file to a real etcd and back, whole.

use pointsman_control::state::{FileStore, State, StateStore as _};
use pointsman_testkit::{
    etcd::{Etcd, etcd_or_skip},
    process::run_dir,
};
use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Output},
};

const RELEASED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released/bab1836/state/third-term.json");

/// A directory of this test, removed at its end.
struct Directory(PathBuf);

impl Directory {
    fn new() -> Self {
        let path = run_dir().join("cli-state");
        fs::create_dir_all(&path).expect("a directory");
        Self(path)
    }

    /// A configuration with its state there.
    fn config(&self, name: &str, state: &str) -> PathBuf {
        let path = self.0.join(format!("{name}.yaml"));
        let text = format!(
            "state: {state}\nclusters: {{ primary: {{ bootstrap_servers: [k:1] }} }}\n\
             virtual_clusters: {{ main: {{ listen: 127.0.0.1:9092, chain: [primary] }} }}\n"
        );
        fs::write(&path, text).expect("a writable directory");
        path
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        drop(fs::remove_dir_all(&self.0));
    }
}

fn pointsman(words: &[&str], file: Option<&Path>, config: &Path) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_pointsman"));
    command.arg("state").args(words).args(file).arg("-c").arg(config).output().expect("the binary")
}

fn printed(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

fn read(file: &Path) -> State {
    FileStore::shared(file).load().expect("a valid state").expect("a state")
}

fn in_etcd(etcd: &Etcd) -> String {
    format!("{{ etcd: {{ endpoints: [\"{}\"] }} }}", etcd.address())
}

#[test]
#[ignore = "needs etcd"]
fn a_released_state_goes_to_etcd_and_back_whole() {
    let Some(etcd) = etcd_or_skip("a_released_state_goes_to_etcd_and_back_whole") else { return };
    let directory = Directory::new();
    let released = Path::new(RELEASED);
    let of_etcd = directory.config("etcd", &in_etcd(&etcd));
    let of_file = directory.config("file", "{ file: new.json }");

    let empty = pointsman(&["export"], None, &of_etcd);
    assert_eq!((empty.status.code(), empty.stdout.len()), (Some(1), 0));
    assert!(printed(&empty).contains("there is no state yet"), "{empty:?}");
    let stored = pointsman(&["import"], Some(released), &of_etcd);
    assert!(stored.status.success(), "{stored:?}");
    let again = pointsman(&["import"], Some(released), &of_etcd);
    assert_eq!(again.status.code(), Some(1));
    assert!(printed(&again).contains("already; `--replace` replaces it"), "{again:?}");
    assert!(pointsman(&["import", "--replace"], Some(released), &of_etcd).status.success());
    let exported = pointsman(&["export"], None, &of_etcd);
    let copy = directory.0.join("copy.json");
    fs::write(&copy, &exported.stdout).expect("a writable directory");
    let back = pointsman(&["import"], Some(&copy), &of_file);

    assert!(back.status.success(), "{back:?}");
    assert_eq!(read(&directory.0.join("new.json")), read(released));
    let missing = pointsman(&["import"], Some(Path::new("/nowhere.json")), &of_file);
    assert!(printed(&missing).contains("/nowhere.json does not exist"), "{missing:?}");
}
