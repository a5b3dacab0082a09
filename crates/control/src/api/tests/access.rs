//! Users, roles and the audit log.

use super::*;
use pointsman_core::{
    access::auth::admins::{Admin, Admins, Password, Role, token_hash},
    config::AdminConfig,
};

const OPERATOR: &str = "Authorization: Basic YWxpY2U6Y29ycmVjdCBob3JzZQ==\r\n";
const GUESS: &str = "Authorization: Basic YWxpY2U6aHVudGVyMg==\r\n";
const VIEWER: &str = "Authorization: Bearer t0ken\r\n";

/// An API with an operator `alice` (`correct horse`), a viewer `grafana` (`t0ken`) and an audit log.
struct Guarded {
    running: Running,
    audit: PathBuf,
    users: PathBuf,
}

impl Guarded {
    async fn start(name: &str) -> Self {
        let path = |what| run_dir().join(format!("api-{name}.{what}"));
        let (users, audit) = (path("users"), path("audit"));
        let password = Some(Password::derive("correct horse", b"salt".to_vec()));
        let alice = Admin { role: Role::Operator, password, token: None };
        let grafana = Admin { role: Role::Viewer, password: None, token: Some(token_hash("t0ken")) };
        let admins = Admins([("alice".to_owned(), alice), ("grafana".to_owned(), grafana)].into());
        std::fs::write(&users, admins.to_string()).expect("a writable directory");
        drop(std::fs::remove_file(&audit));
        let config = AdminConfig {
            users_file: Some(users.clone()),
            audit_file: Some(audit.clone()),
            ..SocketAddr::from(([127, 0, 0, 1], 1)).into()
        };
        let access = Access::new(&config).expect("a writable directory");
        let applied = Applied::Changed(vec!["cluster p: added".into()]);
        Self { running: given_for(name, example::status(), applied, access).await, audit, users }
    }

    async fn switch(&self, headers: &str) -> u16 {
        let body = r#"{"to":"primary","reason":"rack 3"}"#;
        let headers = format!("{headers}Content-Length: {}\r\n\r\n{body}", body.len());
        self.running.ask("POST", "/v1/virtual-clusters/main/switch", &headers).await.0
    }

    /// The audit log, without times and addresses.
    fn log(&self) -> Vec<Value> {
        let text = std::fs::read_to_string(&self.audit).expect("an audit log");
        let line = |line: &str| {
            let mut entry: Value = serde_json::from_str(line).expect("JSON");
            assert!(entry["at"].as_str().is_some_and(|at| at.ends_with('Z')), "{entry}");
            assert_eq!(entry["from"], "127.0.0.1");
            entry.as_object_mut().expect("an object").retain(|key, _| key != "at" && key != "from");
            entry
        };
        text.lines().map(line).collect()
    }
}

impl Drop for Guarded {
    fn drop(&mut self) {
        [&self.audit, &self.users].into_iter().for_each(|file| drop(std::fs::remove_file(file)));
    }
}

#[tokio::test]
async fn who_may_read_may_not_switch_and_both_are_written_down() {
    let api = Guarded::start("roles").await;
    let read = |headers| api.running.ask("GET", "/v1/status", headers);

    assert_eq!(read("").await.0, 401);
    assert_eq!([read(VIEWER).await.0, read(OPERATOR).await.0], [200, 200]);
    assert_eq!([api.switch(VIEWER).await, api.switch(OPERATOR).await], [403, 200]);

    let log = api.log();
    let [anonymous, denied, done] = &log[..] else { panic!("{log:#?}") };
    assert_eq!((&anonymous["user"], &anonymous["status"]), (&Value::Null, &401.into()));
    let switch = "POST /v1/virtual-clusters/main/switch";
    let expected = serde_json::json!({
        "user": "grafana", "role": "viewer", "agent": null, "request": switch, "status": 403, "count": 1,
        "error": "refused: this needs the role operator",
    });
    assert_eq!(*denied, expected);
    let expected = serde_json::json!({
        "user": "alice", "role": "operator", "agent": null, "request": switch, "status": 200,
        "asked": { "to": "primary", "reason": "rack 3" },
        "before": { "active": "secondary" }, "after": { "active": "primary", "generation": 8 },
    });
    assert_eq!(*done, expected);
}

#[tokio::test]
async fn guesses_are_few_and_lock_nobody_out_who_knows_the_password() {
    let api = Guarded::start("guesses").await;
    assert_eq!(api.running.ask("GET", "/v1/status", OPERATOR).await.0, 200);

    // All at once: on a slow machine some would be forgotten before the last is sent.
    let request = format!("GET /v1/status HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n{GUESS}\r\n");
    let mut guesses = Vec::new();
    for _ in 0..2 * limits::ADMIN_GUESSES {
        let mut stream = TcpStream::connect(api.running.address).await.expect("a listener");
        stream.write_all(request.as_bytes()).await.expect("an open connection");
        guesses.push(stream);
    }
    let mut answers = String::new();
    for mut guess in guesses {
        timeout(DEADLINE, guess.read_to_string(&mut answers)).await.expect("in time").expect("text");
    }

    for status in ["HTTP/1.1 401 ", "HTTP/1.1 429 "] {
        assert!(answers.contains(status), "{answers}");
    }
    assert!(!answers.contains("HTTP/1.1 200 "), "{answers}");
    assert_eq!(api.running.ask("GET", "/v1/status", OPERATOR).await.0, 200, "it was right before");
    assert_eq!(api.running.ask("GET", "/v1/status", VIEWER).await.0, 200);
    let log = api.log();
    assert!(log.len() <= 4, "the 1st and the 10th of each kind: {log:#?}");
    let guess = log.iter().find(|entry| entry["user"] == "alice").expect("a guess");
    assert_eq!((&guess["status"], &guess["count"]), (&401.into(), &1.into()));
    let text = std::fs::read_to_string(&api.audit).expect("an audit log");
    assert!(!text.contains("hunter2") && !text.contains("aHVudGVyMg"), "{text}");
}

#[tokio::test]
async fn a_password_that_was_right_before_is_not_found_by_trying() {
    let api = Guarded::start("trying").await;
    assert_eq!(api.running.ask("GET", "/v1/status", OPERATOR).await.0, 200);

    let mut answer = 200;
    for _ in 0..10 * limits::ADMIN_WRONG {
        api.running.ask("GET", "/v1/status", GUESS).await;
        answer = api.running.ask("GET", "/v1/status", OPERATOR).await.0;
        if answer != 200 {
            break;
        }
    }

    assert_eq!(answer, 429, "the right one would be told from the wrong ones");
    assert_eq!(api.running.ask("GET", "/v1/status", VIEWER).await.0, 200, "nobody guesses a token");
}

#[tokio::test]
async fn users_do_not_let_web_pages_in_and_probes_need_no_login() {
    let api = Guarded::start("pages").await;

    let page = format!("Host: pointsman.example.com:9901\r\nOrigin: http://evil.example\r\n{OPERATOR}");
    assert_eq!(api.switch(&page).await, 403);
    let own = format!(
        "Host: pointsman.example.com:9901\r\nOrigin: https://pointsman.example.com:9901\r\n{OPERATOR}"
    );
    assert_eq!(api.switch(&own).await, 200, "any name of this machine will do");
    assert_eq!(api.running.ask("GET", "/healthz", "").await.0, 200);
    assert_eq!(api.running.ask("GET", "/metrics", "").await.0, 401);
}

#[tokio::test]
async fn a_users_file_that_is_broken_later_changes_nothing() {
    let api = Guarded::start("broken-users").await;
    assert_eq!(api.running.ask("GET", "/v1/status", VIEWER).await.0, 200);
    std::fs::write(&api.users, "grafana root hunter2\n").expect("a writable file");
    let config =
        AdminConfig { users_file: Some(api.users.clone()), ..SocketAddr::from(([127, 0, 0, 1], 1)).into() };
    let never_read = Access::new(&config).expect("no audit log");
    let other = given_for("never-read", example::status(), Applied::Changed(Vec::new()), never_read).await;

    let (code, body) = other.ask("GET", "/v1/status", VIEWER).await;

    assert!(code == 503 && body.contains("see the log") && !body.contains("line 1"), "{code} {body}");
    assert_eq!(api.running.ask("GET", "/v1/status", VIEWER).await.0, 200);
}
