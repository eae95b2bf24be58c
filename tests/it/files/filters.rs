//! `--gitignore` and `--exclude`, and paths as people type them.

use std::fs;
use std::process::Command;

use e2e::{TempDir, TestServer};
use serde_json::json;

use super::programs::{fails, receive, succeed};
use super::tree;
use crate::mesh::process::Process;
use crate::program::command;

/// A home folder after this script, which has `put FILE [LINE...]`.
fn home(script: &str) -> TempDir {
    let (home, mut shell) = (TempDir::new(), Command::new("sh"));
    let put =
        r#"put() { mkdir -p "$(dirname "$1")"; file=$1; shift; printf '%s\n' "$@" >"$file"; }"#;
    shell
        .args(["-ec", &format!("{put}\n{script}")])
        .current_dir(home.root());
    shell
        .env_clear()
        .env("HOME", home.root())
        .env("PATH", std::env::var_os("PATH").unwrap());
    let output = shell.output().unwrap();
    assert!(output.status.success(), "{output:?}");
    home
}

fn peer(server: &TestServer, home: &TempDir, folder: &str, line: &str) -> Command {
    let tracker = format!("ws://{}", server.address());
    let mut peer = command(
        "peer",
        &["--json", "--tracker", &tracker, "--bind", "127.0.0.1"],
    );
    peer.args(line.split(' ')).current_dir(home.path(folder));
    peer.env("HOME", home.root())
        .env("PATH", std::env::var_os("PATH").unwrap());
    peer
}

/// What arrives, and what the sender says.
async fn sent(server: &TestServer, sender: Command) -> (String, String) {
    let (mut sender, to) = (Process::spawn(sender), TempDir::new());
    let code = sender.event(json!({"event": "code"})).await["code"].clone();
    assert!(
        receive(server, code.as_str().unwrap(), &to, &[])
            .ended()
            .await
            .success()
    );
    assert!(sender.ended().await.success());
    (tree(to.root()).join(" "), sender.notes().join("\n"))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repository_arrives_as_git_sees_it() {
    needs::program!("git");
    let server = TestServer::start().await;
    let home = home(
        "put .gitignore '*'; git init -q; put plain/a; put plain/b.o; put plain/.gitignore '*.o'
         git init -q p; cd p; put .gitignore '.env*' dist/; put .git/info/exclude mine; put mine; put .env; put .env.example
         put dist/kept; put dist/app.js; put new/.env; put new/a; mkdir empty; git add -f .env.example dist/kept
         git init -q sub; put sub/.gitignore x; put sub/x; put sub/.env
         cd ..; git init -q q; put q/.gitignore dist/ .env; put q/dist/a; put q/dist/.env; put q/src/.env",
    );
    let send = |line: &str| peer(&server, &home, "", &format!("send {line} --gitignore"));
    let (names, said) = sent(&server, send("p")).await;
    assert_eq!(
        names,
        "p p/.env.example p/.gitignore p/dist p/dist/kept p/empty p/new p/new/a p/sub p/sub/.env p/sub/.gitignore"
    );
    assert!(
        said.contains("--gitignore leaves out 5 files and 2 folders: p/.env, p/.git/,"),
        "{said}"
    );
    // Folders that git ignores as a whole.
    assert_eq!(
        sent(&server, send("plain q/dist")).await.0,
        "dist dist/a plain plain/.gitignore plain/a"
    );
    let emptied = Process::spawn(send("q/src"));
    emptied.note("no file is left to send").await;
    fails(emptied, 1, "io").await;

    let mut without_git = send("p");
    without_git.env("PATH", home.root());
    let (names, said) = sent(&server, without_git).await;
    assert_eq!(
        names,
        "p p/.gitignore p/empty p/new p/new/a p/sub p/sub/.env p/sub/.gitignore"
    );
    assert!(said.contains("also leaves out tracked files"), "{said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn patterns_apply_below_the_named_folder() {
    let server = TestServer::start().await;
    let home = home("put tool/tool; put tool/.env; put tool/a; put tool/target/b");
    for (folder, line, expected) in [
        (
            "tool",
            ". --exclude .*",
            "tool tool/a tool/target tool/target/b tool/tool",
        ),
        (
            "",
            "tool --exclude /tool --exclude target",
            "tool tool/.env tool/a",
        ),
        ("tool", "a target --exclude target", "a"),
    ] {
        let (names, said) = sent(
            &server,
            peer(&server, &home, folder, &format!("send {line}")),
        )
        .await;
        assert_eq!(names, expected);
        assert!(said.contains("--exclude leaves out 1 f"), "{said}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tilde_is_the_home_folder() {
    let (server, home) = (TestServer::start().await, home("put a 1; mkdir here"));
    let sender = Process::spawn(peer(&server, &home, "here", "send ~/a --identity=~/me"));
    let code = sender.event(json!({"event": "code"})).await["code"].clone();
    let line = format!("receive {} --dir=~/Downloads", code.as_str().unwrap());
    succeed([Process::spawn(peer(&server, &home, "here", &line)), sender]).await;
    assert_eq!(
        tree(home.root()),
        ["Downloads", "Downloads/a", "a", "here", "me"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn no_copy_has_new_bytes_with_an_old_time() {
    let (server, to) = (TestServer::start().await, TempDir::new());
    let home = home("put p/a 1; put p/b 1; put p/c 1; touch -d 2001-01-01 p/*");
    let sender = Process::spawn(peer(&server, &home, "", "send p"));
    let code = sender.event(json!({"event": "code"})).await["code"].clone();
    fs::write(home.path("p/b"), "2\n").unwrap();
    fails(
        receive(&server, code.as_str().unwrap(), &to, &[]),
        1,
        "refused",
    )
    .await;
    fails(sender, 1, "changed").await;
    assert_eq!(tree(to.root()), ["p", "p/a", "p/c"]);
}
