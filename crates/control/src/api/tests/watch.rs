//! The listener of metrics and probes: its three routes for everybody, and nothing else for anybody.

use super::*;

/// The listener alone, and the requests that reach the loop behind it.
async fn listener(name: &str) -> (Running, tokio::sync::mpsc::Receiver<Request>) {
    let (handle, requests) = Handle::new();
    let (tasks, stop) = (TaskTracker::new(), CancellationToken::new());
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("a bound socket");
    let metrics = Arc::new(vec![("main".into(), Arc::new(VirtualClusterMetrics::default()))]);
    tasks.spawn(serve_metrics(listener, handle, metrics, tasks.clone(), stop.clone()));
    (Running { address, stop, tasks, file: run_dir().join(name) }, requests)
}

#[tokio::test]
async fn other_machines_may_read_metrics_and_probes_and_nothing_else() {
    let (running, mut requests) = listener("no-file").await;
    let served = tokio::spawn(async move {
        let mut statuses = 0;
        while let Some(request) = requests.recv().await {
            match request {
                Request::Alive(reply) => drop(reply.send(())),
                Request::Snapshot(reply) => drop(reply),
                Request::Status(reply) => {
                    statuses += 1;
                    drop(reply.send(example::status()));
                }
                other => panic!("{other:?}"),
            }
        }
        statuses
    });

    let other = "Host: pointsman.example.com:9902\r\n";
    for (path, word) in [("/healthz", "ok"), ("/readyz", "true"), ("/metrics", "pointsman_generation 7")] {
        let (code, body) = running.ask("GET", path, other).await;
        assert!(code == 200 && body.contains(word), "{path}: {code} {body}");
        assert_eq!(running.ask("POST", path, other).await.0, 405, "{path}");
    }
    for Operation { method, path, .. } in ROUTES.iter().filter(|route| route.path.starts_with("/v1/")) {
        let (code, body) = running.ask(method, &path.replace("{name}", "main"), "").await;
        assert_eq!(code, 404, "{path}");
        let body: Value = serde_json::from_str(&body).expect("JSON");
        assert_eq!(body["routes"].as_array().map(Vec::len), Some(3), "the routes that there are: {body}");
    }

    running.stop.cancel();
    running.tasks.close();
    timeout(DEADLINE, running.tasks.wait()).await.expect("it ends with its parent");
    assert!(timeout(DEADLINE, served).await.expect("an end").expect("no panic") >= 1);
}

#[tokio::test]
async fn healthz_answers_when_the_task_that_decides_has_answered() {
    let (running, mut requests) = listener("no-file").await;

    let (answer, ()) = tokio::join!(running.ask("GET", "/healthz", ""), async {
        let request = timeout(DEADLINE, requests.recv()).await.expect("a request in time");
        let Some(Request::Alive(reply)) = request else { panic!("{request:?}") };
        reply.send(()).expect("the probe waits for this");
    });
    assert_eq!(answer.0, 200);

    drop(requests);
    assert_eq!(running.ask("GET", "/healthz", "").await.0, 503, "nothing decides any more");
    assert_eq!(running.ask("GET", "/readyz", "").await.0, 503);
}
