//! The Rust programs in the manual and the examples of the last release. The examples join the
//! default tracker, so they are only compiled.

#![allow(
    unfulfilled_lint_expectations,
    reason = "the released programs expect lints that tests are spared"
)]

use e2e::TestServer;
use easypeers::Easypeers;

#[expect(dead_code, reason = "only compiled")]
#[path = "../../released/47282365/rust/chat.rs"]
mod chat;
#[expect(dead_code, reason = "only compiled")]
#[path = "../../released/47282365/rust/echo.rs"]
mod echo;
#[expect(dead_code, reason = "most snippets are only compiled")]
#[path = "../../released/47282365/rust/guide.rs"]
mod guide;
#[expect(dead_code, reason = "only compiled")]
#[path = "../../released/47282365/rust/headless.rs"]
mod headless;
#[expect(dead_code, reason = "only compiled")]
#[path = "../../released/47282365/rust/inbox.rs"]
mod inbox;
#[expect(dead_code, reason = "only compiled")]
#[path = "../../released/47282365/rust/service.rs"]
mod service;

#[tokio::test(flavor = "multi_thread")]
async fn the_first_program_of_the_guide_hears_a_visitor() {
    let server = TestServer::with(|settings| settings.no_stun = true).await;
    let url = format!("ws://{}", server.address());
    let (out, mut printed) = tokio::sync::mpsc::channel(8);
    let visit = async {
        let mut line = async || e2e::within("a line", printed.recv()).await.unwrap();
        assert_eq!(line().await, "Waiting for others");
        let builder = Easypeers::topic("demo").tracker(&url).name("Ben");
        let ben = builder.join().await.unwrap();
        assert_eq!(line().await, "Ben is here");
        ben.send("Hello").await.unwrap();
        assert_eq!(line().await, "Somebody says Some(\"Hello\")");
    };
    tokio::select! {
        ended = guide::program::main(&url, out) => panic!("{ended:?}"),
        () = visit => {}
    }
}
