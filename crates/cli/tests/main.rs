//! The tests of the binary. They are one program, so they are linked once, and run side by side while they wait.

mod admin;
mod adoption;
mod authorization;
mod bad_input;
mod check_live;
mod command_line;
mod completions;
mod console;
mod copier_reload;
mod credentials;
mod demo;
mod deploy;
mod documented;
mod drain;
mod entrance;
mod examples;
mod fleet;
mod helm;
mod init;
mod log;
mod log_spans;
mod matrix;
mod mesh;
mod mirror;
mod new_groups;
mod one_log;
mod open_files;
mod outage;
mod package;
mod partitions;
mod positions;
mod probes;
mod prometheus;
mod real_kafka;
mod released;
mod replication;
mod reset;
mod rights;
mod rollout;
mod secrets;
mod security;
mod service;
mod state;
mod support;
mod switch;
mod tokens;
mod traffic;
mod verify;
mod version;

#[test]
fn every_file_of_this_directory_is_a_module() {
    let directory = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests")).expect("this directory");
    for name in directory.flatten().filter_map(|entry| entry.file_name().into_string().ok()) {
        let Some(module) = name.strip_suffix(".rs").filter(|name| !["bench", "main"].contains(name)) else {
            continue;
        };
        assert!(include_str!("main.rs").contains(&format!("\nmod {module};")), "{name} is never run");
    }
}
