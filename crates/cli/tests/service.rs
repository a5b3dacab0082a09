//! The process as a systemd service: what it sends to the socket that a unit of `Type=notify` has.

use crate::support::{BINARY, Scratch, files::read};
use pointsman_testkit::{kafka::free_ports, process::Process};
use std::{fs, os::unix::net::UnixDatagram, process::Command, time::Duration};

#[test]
fn systemd_hears_of_the_start_the_watchdog_and_the_end() {
    let scratch = Scratch::new();
    let [admin, port, nobody] = free_ports(3).expect("ports")[..] else { panic!("three ports") };
    let config = scratch.0.join("pointsman.yaml");
    let text = format!(
        "admin: {{ listen: 127.0.0.1:{admin} }}\nclusters: {{ a: {{ bootstrap_servers: ['127.0.0.1:{nobody}'] }} }}\n\
         virtual_clusters: {{ main: {{ listen: 127.0.0.1:{port}, chain: [a] }} }}\n"
    );
    fs::write(&config, text).expect("a writable directory");
    let socket = UnixDatagram::bind(scratch.0.join("notify")).expect("a socket");
    socket.set_read_timeout(Some(Duration::from_secs(180))).expect("a socket");
    let mut command = Command::new(BINARY);
    command.arg("run").arg("-c").arg(&config).env("STATE_DIRECTORY", &scratch.0);
    command.env("NOTIFY_SOCKET", scratch.0.join("notify")).env("WATCHDOG_USEC", "300000");
    let mut process = Process::spawn("pointsman", &mut command).expect("pointsman starts");

    let received = || {
        let mut bytes = [0; 64];
        let length = socket.recv(&mut bytes).expect("a message in time");
        String::from_utf8_lossy(&bytes[..length]).trim().to_owned()
    };
    assert_eq!(received(), "READY=1");
    assert_eq!([received(), received()], ["WATCHDOG=1", "WATCHDOG=1"]);
    process.terminate();
    // What was sent before the signal came comes first.
    let last = (0..100).map(|_| received()).find(|message| message != "WATCHDOG=1");
    assert_eq!(last.as_deref(), Some("STOPPING=1"));
}

#[test]
fn systemd_does_not_restart_a_process_whose_configuration_has_faults() {
    let scratch = Scratch::new();
    let config = scratch.0.join("pointsman.yaml");
    fs::write(&config, "clusters: {}\n").expect("a writable directory");
    let ends_with = |variables: &[(&str, &str)]| {
        let mut command = Command::new(BINARY);
        command.arg("run").arg("-c").arg(&config).env_remove("NOTIFY_SOCKET").envs(variables.iter().copied());
        command.output().expect("the binary").status.code()
    };
    let unit = read("deploy/systemd/pointsman.service");
    assert!(unit.contains("\nRestartPreventExitStatus=78\n"), "{unit}");
    assert_eq!(ends_with(&[("NOTIFY_SOCKET", "/nowhere")]), Some(78));
    assert_eq!(ends_with(&[]), Some(1), "as every other failure");
}
