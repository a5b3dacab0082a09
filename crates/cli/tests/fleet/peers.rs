//! What an instance reports of the others.

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn an_instance_with_another_configuration_serves_and_is_named_until_it_is_reloaded() {
    let Some(mut world) = World::new("an_instance_with_another_configuration_serves_and_is_named").await
    else {
        return;
    };
    let line = "    positions: earliest\n";
    world.add(1, "", "");

    world.add(1, "", line);

    // Either of them may lead. The other one differs.
    let parts = |status: &Value| -> Vec<Value> {
        let instances = status["fleet"]["instances"].as_array().into_iter().flatten();
        instances.filter_map(|instance| instance["differs"].as_array()).flatten().cloned().collect()
    };
    world.until(0, |s| parts(s) == [json!({ "virtual_cluster": "main", "part": "positions" })]);
    world.until(0, |_| world.ask(0, &["status"]).contains("differs from the leader in positions of main"));
    world.until(0, |_| world.instances[0].log().contains("differs from the leader in `positions`"));
    produce(world.client(1), "served", 9).await;
    let file = &world.instances[1].config;
    let text = std::fs::read_to_string(file).expect("read");
    std::fs::write(file, text.replace(line, "")).expect("written");
    world.instances[1].process.hang_up();
    world.until(0, |s| {
        s["fleet"]["leader"].is_string() && s["fleet"]["instances"][1].is_object() && parts(s).is_empty()
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn an_instance_whose_lease_ends_is_named_in_the_log() {
    let Some(mut world) = World::new("an_instance_whose_lease_ends_is_named_in_the_log").await else {
        return;
    };
    world.add(2, "", "");
    world.until(0, |_| world.instances[0].log().contains("instance 127.0.0.3 is in the fleet"));

    world.instances[1].process.kill();

    world.until(0, |_| world.instances[0].log().contains("instance 127.0.0.3 has left or lost its lease"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_dry_run_names_instances_that_do_not_answer_with_and_without_a_lease() {
    let Some(mut world) = World::new("a_dry_run_names_instances_that_do_not_answer").await else { return };
    world.add(3, "", "");
    // The report of a stopped instance, whose lease cannot end during the test.
    world.register("stopped", r#"{ "roll_call": 0 }"#);
    world.until(0, |s| s["fleet"]["instances"][3]["name"] == "stopped");

    world.instances[2].process.kill();

    world.until(0, |s| s["fleet"]["instances"][2]["name"] == "stopped");
    world.until(0, |_| {
        let words = world.ask(0, &["switch", "--to", "secondary", "--dry-run"]);
        let silent: Vec<_> = words.lines().filter(|line| line.ends_with("does not answer")).collect();
        silent == ["instance stopped does not answer", "instance 127.0.0.4 does not answer"]
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_reload_of_all_waits_for_a_slow_instance_and_names_an_old_one() {
    let Some(mut world) = World::new("a_reload_of_all_waits_for_a_slow_instance").await else { return };
    world.add(2, "", "");
    world.register("old", r#"{ "version": "0.1.0" }"#);
    world.until(0, |s| s["fleet"]["instances"][2]["name"] == "old");
    // Whoever reads a pipe waits for its writer.
    let file = &world.instances[1].config;
    let text = std::fs::read_to_string(file).expect("read");
    std::fs::remove_file(file).expect("removed");
    assert!(Command::new("mkfifo").arg(file).status().expect("mkfifo").success());
    let admin = world.instances[0].admin.to_string();

    let reload = std::thread::spawn(move || {
        Command::new(BINARY).args(["reload", "--all", "--admin", &admin]).output()
    });

    world
        .until(0, |_| reload.is_finished() || world.instances[0].log().contains("fleet waits for 127.0.0.3"));
    std::fs::write(file, text).expect("written");
    let output = reload.join().expect("no panic").expect("it starts");
    let printed = String::from_utf8_lossy(&output.stderr);
    assert!(printed.contains("127.0.0.3: nothing has changed"), "{printed}");
    assert!(printed.contains("old: its release is too old") && !output.status.success(), "{printed}");
}
