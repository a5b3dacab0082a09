//! A fleet and its etcd: TLS with a login, and states that no instance may use.

use super::*;
use pointsman_testkit::security::Files;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_fleet_switches_on_an_etcd_with_tls_and_a_login_and_trusts_no_other_ca() {
    let Some(mut world) = World::new("a_fleet_switches_on_an_etcd_with_tls_and_a_login").await else {
        return;
    };
    let files = |name: &str| Files::make(Path::new(BINARY), &world.scratch.0.join(name)).expect("made");
    let (own, other) = (files("own"), files("other"));
    let (cert, key) = (own.path("127.0.0.1.pem"), own.path("127.0.0.1.key"));
    let secure = block_in_place(|| world.etcd[0].add_tls(&cert, &key)).expect("it starts");
    // Newer releases have this role from the start.
    drop(world.etcd[0].call("/v3/auth/role/add", &json!({ "name": "root" })));
    for (method, body) in [
        ("user/add", json!({ "name": "root", "password": "secret" })),
        ("user/grant", json!({ "user": "root", "role": "root" })),
        ("enable", json!({})),
    ] {
        world.etcd[0].call(&format!("/v3/auth/{method}"), &body).expect(method);
    }
    let plain = format!("endpoints: [\"{}\"]", world.etcd[0].address());
    let trusting = |files: &Files| {
        let ca = files.path("ca.pem").display().to_string();
        format!("endpoints: [\"{secure}\"], tls: {{ ca_file: {ca} }}, username: root, password: secret")
    };
    for number in 0..2 {
        world.spawn("", |text| text.replace(&plain, &trusting(&own)));
        world.until_active(number, "primary");
    }

    world.switch(1, "secondary");
    world.spawn("", |text| text.replace(&plain, &trusting(&other)));

    world.until_active(0, "secondary");
    produce(world.client(0), "after", 9).await;
    assert_refused(&mut world.instances[2], "certificate");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn no_instance_starts_on_an_older_a_newer_or_a_damaged_state_and_none_overwrites_it() {
    let Some(mut world) = World::new("no_instance_starts_on_an_older_a_newer_or_a_damaged_state").await
    else {
        return;
    };
    let states = [
        (
            r#"{"layout":0,"generation":1,"virtual_clusters":[],"servers":[],"chunks":[]}"#,
            "layout 0 is older",
        ),
        (r#"{"layout":2}"#, "has format 2"),
        ("{", "is damaged"),
    ];
    for (number, (state, expected)) in states.into_iter().enumerate() {
        world.put("/pointsman/state", state, &json!("0"));

        world.spawn("", |text| text);

        assert_refused(&mut world.instances[number], expected);
        let stored = world.etcd[0].call("/v3/kv/range", &json!({ "key": encoded("/pointsman/state") }));
        assert_eq!(stored.expect("read")["kvs"][0]["value"], encoded(state));
    }
}

pub(super) fn assert_refused(instance: &mut Instance, expected: &str) {
    let exit = block_in_place(|| instance.process.wait_exit(LIMIT)).expect("it ends");
    assert!(exit.code() == Some(1) && instance.log().contains(expected), "{exit}: {}", instance.log());
}
