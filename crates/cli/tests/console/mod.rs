//! The web console: its routes, its pages in a browser, its lint and type check, and the documentation site with its screenshots.

mod actions;
mod cost;
mod figures;
mod routes;
#[path = "../../../control/src/api/schema.rs"]
mod schema;
mod stage;
mod workbench;

use crate::support;
use crate::support::{BINARY, Listen, Proxy, Scratch, files::root};
use pointsman_testkit::{
    browser,
    etcd::{Etcd, etcd_or_skip},
    process::run,
    skip::skipped,
    tools,
};
use stage::Stage;
use std::path::Path;
use tokio::task::block_in_place;
use workbench::Workbench;

#[test]
#[ignore = "needs npm"]
fn the_console_passes_lint_and_type_check_and_its_libraries_are_those_of_npm() {
    match Workbench::new() {
        Ok(bench) => drop(
            run("npm run check", bench.command("npm").args(["run", "check"]))
                .unwrap_or_else(|e| panic!("{e}")),
        ),
        Err(why) => skipped("the console's lint and type check", &why),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs npm, Chromium, mdBook and etcd"]
async fn after_a_failover_the_api_and_the_console_answer_operators_act_and_the_site_shows_it() {
    let (bench, chromium, screenshots) = (Workbench::new(), browser::chromium(), Scratch::new());
    let mut stage = Stage::after_failover().await;
    block_in_place(|| {
        routes::check(&stage);
        match (&bench, &chromium) {
            (Ok(bench), Ok(chromium)) => {
                let etcd = etcd_or_skip("the console's page of a fleet");
                let fleet = |etcd: &Etcd| {
                    format!(
                        "state: {{ etcd: {{ endpoints: ['http://{}'] }}, fleet: {{}} }}\n",
                        etcd.address()
                    )
                };
                let state = etcd.as_ref().map(fleet).unwrap_or_default();
                let without_users =
                    Proxy::start(&[("a", stage.servers(0)), ("b", stage.servers(1))], &Listen::One, &state);
                let mut node = bench.command("node");
                node.arg("test/console.js").envs(chromium.clone()).env("SCREENSHOTS", &screenshots.0);
                node.env("ADMIN_PORT", stage.proxy.admin.to_string()).env("FILES", &stage.proxy.scratch.0);
                bench.run(node.env("FLEET", state).env("OPEN_PORT", without_users.admin.to_string()));
            }
            (Err(why), _) | (_, Err(why)) => skipped("the console in a browser", why),
        }
        routes::check_restart(&mut stage);
    });
    drop(stage);
    if let (Ok(bench), Ok(chromium)) = (&bench, &chromium) {
        actions::act(bench, chromium, None, Some(&screenshots.0)).await;
    }
    match (bench, tools::mdbook()) {
        (Ok(bench), Ok(mdbook)) => {
            let site = Path::new(BINARY).ancestors().nth(2).expect("the target directory").join("site");
            bench.run(bench.command("node").arg("tools/site.js").args([
                &mdbook,
                &root(),
                &screenshots.0,
                &site,
            ]));
        }
        (Err(why), _) | (_, Err(why)) => skipped("the documentation site", &why),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs npm and Chromium"]
async fn the_console_shows_what_a_failover_left_who_bypasses_it_and_any_spans() {
    let (bench, chromium) = match (Workbench::new(), browser::chromium()) {
        (Ok(bench), Ok(chromium)) => (bench, chromium),
        (Err(why), _) | (_, Err(why)) => return skipped("the console with edited answers", &why),
    };
    let ground = support::ground::Ground::new("    replication: asynchronous\n").await;
    ground.proxy.until(|| {
        let copy = &ground.proxy.status()["virtual_clusters"][0]["one_log"]["standbys"][0];
        if copy["ready"] == true { Ok(()) } else { Err(copy.to_string()) }
    });

    let mut node = bench.command("node");
    node.arg("test/states.js").envs(chromium).env("ADMIN_PORT", ground.proxy.admin.to_string());
    block_in_place(|| bench.run(&mut node));
}
