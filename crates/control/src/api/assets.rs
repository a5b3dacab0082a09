//! The files of the web console, embedded in the binary. They contain no data, so they need no login.

use axum::{
    extract::Request,
    http::{Method, header},
    middleware::Next,
    response::{IntoResponse, Redirect, Response},
};

/// Only the console's own files, no inline code, no markup from strings, no frames.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'";

macro_rules! embed {
    ($($name:literal),* $(,)?) => {
        &[$(($name, include_str!(concat!("../../console/src/", $name)))),*]
    };
}

/// Paths below `/console/`, with their content.
const FILES: &[(&str, &str)] = embed![
    "aftermath.js",
    "api.js",
    "app.js",
    "chain.js",
    "chart.js",
    "dialog.js",
    "direct.js",
    "form.js",
    "format.js",
    "hold.js",
    "icon.svg",
    "index.html",
    "list.js",
    "live.js",
    "members.js",
    "migrate.js",
    "pages/access.js",
    "pages/audit.js",
    "pages/clients.js",
    "pages/configuration.js",
    "pages/connections.js",
    "pages/fleet.js",
    "pages/groups.js",
    "pages/migrations.js",
    "pages/overview.js",
    "pages/switches.js",
    "pages/topics.js",
    "pages/traffic.js",
    "pages/virtual-cluster.js",
    "partitions.js",
    "problems.js",
    "rates.js",
    "readiness.js",
    "rehearsal.js",
    "replication.js",
    "reports.js",
    "reset.js",
    "routes.js",
    "rules.js",
    "style.css",
    "switch.js",
    "timeline.js",
    "ui.js",
    "vendor/LICENSES.txt",
    "vendor/hooks.js",
    "vendor/htm.js",
    "vendor/preact.js",
    "vendor/uplot.css",
    "vendor/uplot.js",
    "yaml.js",
];

/// Answers requests for the console's files, and leads browsers from `/` to it.
pub(super) async fn serve(request: Request, next: Next) -> Response {
    match answer(&request) {
        Some(response) => response,
        None => next.run(request).await,
    }
}

fn answer(request: &Request) -> Option<Response> {
    if !matches!(*request.method(), Method::GET | Method::HEAD) {
        return None;
    }
    let accept = request.headers().get(header::ACCEPT).and_then(|accept| accept.to_str().ok());
    let path = request.uri().path();
    if path == "/console" || (path == "/" && accept.is_some_and(|accept| accept.contains("text/html"))) {
        // Relative, for reverse proxies that add a prefix.
        return Some(Redirect::temporary("console/").into_response());
    }
    let name = Some(path.strip_prefix("/console/")?).filter(|name| !name.is_empty()).unwrap_or("index.html");
    let (_, content) = FILES.iter().find(|(known, _)| *known == name)?;
    let kind = match name.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("js") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/plain; charset=utf-8",
    };
    let headers = [
        (header::CONTENT_TYPE, kind),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "same-origin"),
        (header::CACHE_CONTROL, "no-cache"),
    ];
    Some((headers, *content).into_response())
}
