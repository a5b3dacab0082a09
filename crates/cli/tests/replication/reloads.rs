//! `pointsman reload --all`.

use super::{client::until, fleet::join, world::*};
use pointsman_testkit::etcd::etcd_or_skip;
use std::fs;

fn edit(world: &World, instance: usize, old: &str, new: &str) {
    let file = &world.instances[instance].config;
    let text = fs::read_to_string(file).expect("the file");
    assert!(text.contains(old), "{text}");
    fs::write(file, text.replace(old, new)).expect("a writable file");
}

fn reloads(world: &World, instance: usize) -> bool {
    !world.instances[instance].get("/v1/config").expect("its configuration")["last_reload"].is_null()
}

#[test]
#[ignore = "needs etcd"]
fn one_reload_reaches_all_instances_and_names_each_that_refuses() {
    let Some(etcd) = etcd_or_skip("one_reload_reaches_all_instances_and_names_each_that_refuses") else {
        return;
    };
    let mut world = World::new(2);
    (0..2).for_each(|_| join(&mut world, &etcd));
    let names =
        [0, 1].map(|at| world.instances[at].get("/v1/status").expect("a status")["fleet"]["instance"].take());
    let [other, own] = names.each_ref().map(|name| name.as_str().expect("a name"));
    (0..2).for_each(|instance| edit(&world, instance, "failback: manual", "failback: never"));

    let error = world.command("reload --all").expect_err("a fault");
    assert!(error.contains("no other instance was asked") && !reloads(&world, 0), "{error}");

    edit(&world, 1, "failback: never", "failback: automatic");
    until(|| match world.command("reload --all").expect_err("a fault") {
        error if error.contains(&format!("{other}: ")) && error.contains("never") => Ok(()),
        error => Err(error),
    });

    until(|| {
        let page = world.command("status")?;
        let differing = Vec::from_iter(page.lines().filter(|line| line.contains("the file of ")));
        let is_named = matches!(differing[..], [line] if line.ends_with("leader's in virtual_clusters.main"));
        is_named.then_some(()).ok_or(page.clone())
    });

    edit(&world, 0, "failback: never", "failback: automatic");
    let printed = until(|| world.command("reload --all"));
    assert!(printed.contains(&format!("{own}: nothing has changed")), "{printed}");
    let [first, second] =
        [0, 1].map(|at| world.instances[at].get("/v1/config").expect("its configuration").to_string());
    assert!(first.contains("automatic") && second.contains("automatic"), "{first}");
    assert!(world.instances[0].log().contains("reload of the fleet"));
    until(|| {
        world.command("status").and_then(|page| (!page.contains("the file of ")).then_some(()).ok_or(page))
    });
}
