//! `--site`: an application at `/`, and the tracker's page below `/easypeers/`.

mod builds;
mod operator;

use std::fs;
use std::os::unix::fs::symlink;
use std::process::Command;

use e2e::{Client, Response, TempDir, within};

use crate::binary::process::{Tracker, command, run};
use crate::hosts::namespace::Host;

const INDEX: &str = "<h1>The application</h1>";
const ACCEPT_HTML: &str = "Accept: text/html";

/// An application in `dist`, next to a secret.
fn application() -> TempDir {
    let folder = TempDir::new();
    for (name, content) in [
        ("secret.txt", "secret"),
        ("dist/index.html", INDEX),
        ("dist/app.js", "0123456789"),
        ("dist/app.js.br", "brotli"),
        ("dist/app.js.gz", "gzip"),
        ("dist/style.css", "mine"),
        ("dist/peer.wasm", "wasm"),
        ("dist/grüße 1.txt", "hello"),
        ("dist/guide/index.html", "guide"),
        ("dist/stats", "hidden by ours"),
        ("dist/.env", "secret"),
        ("dist/.git/config", "secret"),
        ("dist/.well-known/security.txt", "contact"),
        ("dist/.well-known/.env", "secret"),
    ] {
        fs::create_dir_all(folder.path(name).parent().unwrap()).unwrap();
        folder.write(name, content);
    }
    for (target, link) in [
        ("../secret.txt", "out.txt"),
        ("../secret.txt", "style.css.gz"),
        ("..", "up"),
        (".env", "env.txt"),
        ("app.js", "in.js"),
    ] {
        symlink(target, folder.path("dist").join(link)).unwrap();
    }
    folder
}

/// A folder whose `dist` has these files.
fn built(files: &[(&str, &str)]) -> TempDir {
    let folder = TempDir::new();
    fs::create_dir(folder.path("dist")).unwrap();
    for (name, content) in files {
        let path = folder.path("dist").join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }
    folder
}

fn serve(folder: &TempDir) -> Tracker {
    Tracker::start(&["--site", folder.path("dist").to_str().unwrap()])
}

async fn request(server: &Tracker, head: &str) -> Response {
    let stream = e2e::tls::connect(server.address(), None).await.unwrap();
    within("an answer", e2e::http::exchange(stream, head))
        .await
        .unwrap()
}

async fn get(server: &Tracker, path: &str, header: &str) -> Response {
    request(
        server,
        &format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n{header}"),
    )
    .await
}

#[tokio::test]
async fn files_have_their_types_and_routes_get_the_index() {
    let folder = application();
    let server = serve(&folder);
    for (path, kind, body) in [
        ("/", "text/html", INDEX),
        ("/rooms/42?a=b", "text/html", INDEX),
        ("/app.js", "text/javascript", "0123456789"),
        ("/in.js", "text/javascript", "0123456789"),
        ("/style.css", "text/css", "mine"),
        ("/peer.wasm", "application/wasm", "wasm"),
        ("/gr%C3%BC%C3%9Fe%201.txt", "text/plain", "hello"),
        ("/guide/", "text/html", "guide"),
        ("/.well-known/security.txt", "text/plain", "contact"),
    ] {
        let answer = server.get(path).await;
        assert_eq!((answer.status, &*answer.body), (200, body), "{path}");
        assert!(answer.header("content-type").starts_with(kind), "{path}");
        assert_eq!(answer.header("content-security-policy"), "");
    }
    for route in ["/users/ann.lee", "/rooms/peers"] {
        assert_eq!(get(&server, route, ACCEPT_HTML).await.body, INDEX);
    }
    for missing in ["/missing.js", "/.well-known/missing"] {
        assert_eq!(server.get(missing).await.status, 404);
    }
    assert_eq!(
        server.get("/guide?a=b").await.header("location"),
        "./guide/?a=b"
    );
    assert_eq!(
        request(&server, "POST / HTTP/1.1\r\nHost: localhost")
            .await
            .status,
        405
    );
}

#[tokio::test]
async fn validators_ranges_and_compressed_files_work() {
    let folder = application();
    let server = serve(&folder);
    let plain = server.get("/app.js").await;
    assert_eq!(plain.header("cache-control"), "no-cache");
    for (condition, validator) in [
        ("If-Modified-Since", "last-modified"),
        ("If-None-Match", "etag"),
    ] {
        let known = format!("{condition}: {}", plain.header(validator));
        assert_eq!(get(&server, "/app.js", &known).await.status, 304, "{known}");
    }
    let part = get(&server, "/app.js", "Range: bytes=2-4").await;
    assert_eq!((part.status, &*part.body), (206, "234"));
    for (coding, body) in [("br", "brotli"), ("gzip", "gzip")] {
        let answer = get(&server, "/app.js", &format!("Accept-Encoding: {coding}")).await;
        assert_eq!(
            (answer.header("content-encoding"), &*answer.body),
            (coding, body)
        );
        assert_eq!(answer.header("vary"), "accept-encoding");
    }
    // A deployment replaces the folder.
    fs::rename(folder.path("dist"), folder.path("old")).unwrap();
    symlink("old/guide", folder.path("dist")).unwrap();
    assert_eq!(server.get("/").await.body, "guide");
}

#[tokio::test]
async fn nothing_hidden_or_outside_is_served() {
    let folder = application();
    let server = serve(&folder);
    let absolute = format!("/{}", folder.path("secret.txt").display());
    for path in [
        "/.env",
        "/%2eenv",
        "/.git/config",
        "/.well-known/.env",
        "/.well-known/../.env",
        "/../secret.txt",
        "/%2e%2e/secret.txt",
        "/guide/..%2f..%2fsecret.txt",
        "/..%5csecret.txt",
        "/out.txt",
        "/env.txt",
        "/up/secret.txt",
        "/app.js%00.txt",
        "/%ff",
        &absolute,
    ] {
        assert_eq!(server.get(path).await.status, 404, "{path}");
        assert!(
            !get(&server, path, ACCEPT_HTML)
                .await
                .body
                .contains("secret"),
            "{path}"
        );
    }
    assert_eq!(
        get(&server, "/style.css", "Accept-Encoding: gzip")
            .await
            .body,
        "mine"
    );
}

#[tokio::test]
async fn our_routes_keep_their_paths_and_our_page_moves() {
    let (folder, plain) = (application(), Tracker::start(&[]));
    let server = serve(&folder);
    for path in [
        "/stats.json",
        "/healthz",
        "/readyz",
        "/ice.json",
        "/check",
        "/easypeers.mjs",
        "/peerjs/id",
    ] {
        let expected = plain.get(path).await;
        for path in [path, &format!("/easypeers{path}")] {
            let answer = server.get(path).await;
            let seen =
                |answer: &Response| (answer.status, answer.header("content-type").to_owned());
            assert!(
                seen(&answer) == seen(&expected) && answer.body != INDEX,
                "{path}"
            );
        }
    }
    assert!(server.get("/stats").await.body.contains("Statistics"));
    assert_eq!(server.metric("store_documents").await, 0.0);
    assert_eq!(
        server.get("/easypeers/metrics").await.header("location"),
        "../metrics"
    );
    let page = server.get("/easypeers/").await;
    assert_eq!(page.body, plain.get("/").await.body);
    assert_ne!(page.header("content-security-policy"), "");
    let script = page
        .body
        .split('"')
        .find(|part| part.ends_with("/app.js"))
        .unwrap();
    assert_eq!(
        server.get(&format!("/easypeers/{script}")).await.status,
        200
    );
    assert_eq!(
        server.get("/easypeers?token=t").await.header("location"),
        "./easypeers/?token=t"
    );
    assert_eq!(server.get("/easypeers/missing").await.status, 404);
    for path in ["/", "/easypeers/"] {
        let stream = e2e::tls::connect(server.address(), None).await.unwrap();
        Client::upgrade(stream, path, &[])
            .await
            .unwrap()
            .fence()
            .await;
    }
    assert_eq!(plain.get("/easypeers/healthz").await.status, 404);
}

#[test]
fn the_operator_hears_of_hidden_files_missing_folders_and_secrets_inside() {
    let folder = application();
    let in_folder = |arguments: &[&str]| {
        let mut command = command(&[arguments, &["--listen", "127.0.0.1:0"]].concat());
        command.current_dir(folder.root());
        command
    };
    let tracker = Tracker::spawn(in_folder(&["--site", "dist"]));
    tracker.wait_for_log("the tracker's own /stats hides dist/stats");
    tracker.wait_for_output("/easypeers/");
    assert_eq!(tracker.stderr().matches("hides").count(), 1);
    for (arguments, words) in [
        (
            &["--site", "build"][..],
            "--site build: there is no such folder",
        ),
        (&["--site", "secret.txt"], "it is a file"),
        (
            &["--site", ".", "--store", "documents.db"],
            "everybody could download --store documents.db",
        ),
    ] {
        for verb in ["serve", "check-config"] {
            let (status, _, stderr) = run(in_folder(&[&[verb], arguments].concat()));
            assert!(
                status.code() == Some(1) && stderr.contains(words),
                "{verb}: {stderr}"
            );
        }
    }
    assert!(!folder.path("documents.db").exists());
}

#[test]
fn with_a_domain_port_80_leads_to_https_if_it_is_free() {
    needs::program!("curl");
    let Some(host) = Host::new() else { return };
    let folder = application();
    let start = |listen: &str, site: bool| {
        let mut tracker = command(&["--domain", "app.example.org", "--listen", listen]);
        tracker
            .args(["--acme-directory", "https://127.0.0.1:1/", "--state-dir"])
            .arg(folder.path(listen));
        tracker.args(site.then(|| format!("--site={}", folder.path("dist").display())));
        let tracker = Tracker::spawn(host.enter(&tracker));
        tracker.wait_for_log("serving");
        tracker
    };
    let _without_a_site = start("127.0.0.1:8443", false);
    let first = start("127.0.0.1:443", true);
    let mut curl = Command::new("curl");
    curl.args([
        "-sw",
        "%{http_code} %{redirect_url}",
        "-H",
        "Host: other.example",
        "http://127.0.0.1/a/b?c=d",
    ]);
    curl.args(["--retry", "20", "--retry-connrefused", "--retry-delay", "1"]);
    assert_eq!(
        run(host.enter(&curl)).1,
        "308 https://app.example.org/a/b?c=d"
    );
    assert!(!first.stderr().contains("port 80"));
    start("127.0.0.1:444", true).wait_for_log("port 80 of 127.0.0.1 cannot be used");
}
