//! The thread that the acceptor chooses for a new connection while logins fail.

use crate::harness::World;

/// Serves a new client. Returns whether its connection began on the login thread.
async fn begins_on_login_thread(world: &World) -> bool {
    let before = world.assigned_for_login();
    assert!(world.client().await.is_served().await);
    world.assigned_for_login() > before
}

/// Counts a failed login in every turn of the runtime. The acceptor shares the test's only thread, so it finds a new
/// failure after each of its pauses, however slow the machine is.
async fn fail_logins(world: &World) {
    loop {
        world.metrics.failed_logins.add(1);
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn new_connections_begin_on_the_login_thread_while_logins_fail() {
    let world = World::new().await;
    assert!(!begins_on_login_thread(&world).await, "no login has failed yet");
    let second_client = async {
        // The first one wakes the acceptor, which then notices the failures.
        begins_on_login_thread(&world).await;
        begins_on_login_thread(&world).await
    };
    // when
    let on_login_thread = tokio::select! {
        biased;
        () = fail_logins(&world) => unreachable!("it never ends"),
        on_login_thread = second_client => on_login_thread,
    };
    // then
    assert!(on_login_thread);
}
