//! Whoever asks a program of the testkit for help gets it, and success.

use std::process::Command;

#[test]
fn every_help_is_printed_and_exits_with_0() {
    let drill = env!("CARGO_BIN_EXE_drill");
    let programs: &[(&str, &[&str])] = &[
        (drill, &[]),
        (drill, &["day"]),
        (drill, &["failover"]),
        (drill, &["peers"]),
        (drill, &["mesh"]),
        (drill, &["traffic"]),
        (drill, &["one-log"]),
        (drill, &["readiness"]),
        (drill, &["replication"]),
        (drill, &["synchronous"]),
        (drill, &["upgrade"]),
        (env!("CARGO_BIN_EXE_matrix"), &[]),
        #[cfg(feature = "bench")]
        (env!("CARGO_BIN_EXE_bench"), &[]),
        #[cfg(feature = "bench")]
        (env!("CARGO_BIN_EXE_bench"), &["--replication"]),
        #[cfg(feature = "bench")]
        (env!("CARGO_BIN_EXE_bench"), &["--estate"]),
        #[cfg(feature = "fuzz")]
        (env!("CARGO_BIN_EXE_fuzz"), &[]),
    ];
    for (program, words) in programs {
        for flag in ["--help", "-h"] {
            let output = Command::new(program).args(*words).arg(flag).output().expect("it starts");
            assert_eq!(output.status.code(), Some(0), "{program} {words:?} {flag}: {output:?}");
            let text = String::from_utf8(output.stdout).expect("text");
            assert!(text.contains("cargo xtask ") && output.stderr.is_empty(), "{program}: {text}");
        }
    }
}
