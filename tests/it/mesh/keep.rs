//! States that a tracker keeps. tests/browser/documents/keep.test.mjs has the same client with Yjs,
//! and more that can go wrong.

use std::time::Duration;

use e2e::{TempDir, TestServer};
use easypeers::{Allow, Easypeers, InfoHash, Kept, SendError, SharedState};
use serde_json::json;
use tokio::time::timeout;

use super::{WAIT_TIMEOUT, options};

async fn board(server: &TestServer, password: &str) -> (Easypeers, SharedState, Kept) {
    let mut options = options(server);
    options.password = Some(password.to_owned());
    let peer = Easypeers::join("kept", options).await.unwrap();
    let state = peer.state("board").unwrap();
    let kept = state.keep().unwrap();
    (peer, state, kept)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_state_outlives_its_last_member_and_opens_only_with_its_password() {
    let files = TempDir::new();
    let file = files.path("documents.db");
    let server =
        TestServer::with(|settings| settings.store.store = Some(file.to_str().unwrap().into()))
            .await;
    let (first, state, kept) = board(&server, "right").await;
    state.set("winner", &"Anna".to_owned()).unwrap();
    state.set("round", &1).unwrap();
    assert!(!kept.is_saved());
    timeout(WAIT_TIMEOUT, kept.saved()).await.unwrap().unwrap();
    state.delete("round").unwrap();
    first.close().await;
    assert!(kept.is_saved(), "closing waits for it");

    let (stranger, state, kept) = board(&server, "wrong").await;
    state.set("winner", &"Eve".to_owned()).unwrap();
    let refusal = timeout(WAIT_TIMEOUT, kept.saved())
        .await
        .unwrap()
        .unwrap_err();
    assert_eq!(refusal.code(), "wrong_secret");
    stranger.close().await;
    assert!(!kept.is_saved());

    let (_last, state, kept) = board(&server, "right").await;
    timeout(WAIT_TIMEOUT, state.loaded())
        .await
        .unwrap()
        .unwrap();
    assert_eq!(state.to_json(), json!({"winner": "Anna"}));
    assert_eq!((kept.is_saved(), kept.unreadable()), (true, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tracker_without_a_store_says_so() {
    let server = TestServer::start().await;
    let (peer, state, kept) = board(&server, "any").await;
    let refusal = timeout(WAIT_TIMEOUT, kept.loaded())
        .await
        .unwrap()
        .unwrap_err();
    assert_eq!(refusal.code(), "no_store");
    assert!(refusal.to_string().contains("--store"), "{refusal}");
    let same = timeout(WAIT_TIMEOUT, state.loaded()).await.unwrap();
    assert_eq!(same, Err(SendError::StoreRefused(Box::new(refusal))));
    let error = peer.state("other").unwrap().keep_at("example.org");
    assert_eq!(error.unwrap_err().code(), "invalid_argument");
}

#[tokio::test(flavor = "multi_thread")]
async fn members_that_cannot_link_follow_the_store_until_one_erases_the_state() {
    let files = TempDir::new();
    let file = files.path("documents.db");
    let server =
        TestServer::with(|settings| settings.store.store = Some(file.to_str().unwrap().into()))
            .await;
    let hermit = async || {
        let mut options = options(&server);
        options.allow = Some(Allow::new(|_| false));
        Easypeers::join("kept", options).await.unwrap()
    };
    let (reader, writer) = (hermit().await, hermit().await);
    // Keeping begins after the first announce.
    let swarm = InfoHash::of_topic("kept");
    server.counts_become(swarm, 0, 2).await;
    let [read, written] = [&reader, &writer].map(|peer| peer.state("board").unwrap());
    let [reading, writing] = [&read, &written].map(|state| state.keep().unwrap());
    timeout(WAIT_TIMEOUT, reading.loaded())
        .await
        .unwrap()
        .unwrap();
    let mut changes = read.changes();
    // Polling would need at least 15 s for each round.
    let rounds = async {
        for round in 0..3 {
            written.set("round", &round).unwrap();
            assert_eq!(changes.next().await.unwrap().value, Some(json!(round)));
        }
    };
    timeout(Duration::from_secs(40), rounds).await.unwrap();

    timeout(WAIT_TIMEOUT, writing.erase())
        .await
        .unwrap()
        .unwrap();
    assert_eq!(writing.erase().await.unwrap_err().code(), "deleted");
    read.set("round", &9).unwrap();
    let refusal = timeout(WAIT_TIMEOUT, reading.saved()).await.unwrap();
    assert_eq!(refusal.unwrap_err().code(), "deleted");
    let visitor = hermit().await.state("board").unwrap();
    visitor.keep().unwrap();
    let refusal = timeout(WAIT_TIMEOUT, visitor.loaded()).await.unwrap();
    assert!(matches!(refusal, Err(SendError::StoreRefused(error)) if error.code() == "deleted"));
    assert_eq!(visitor.to_json(), json!({}));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_main_that_returns_saves_its_writes() {
    let files = TempDir::new();
    let file = files.path("documents.db");
    let server =
        TestServer::with(|settings| settings.store.store = Some(file.to_str().unwrap().into()))
            .await;
    let builder = Easypeers::topic("game").options(|given| *given = options(&server));
    let for_programs = builder.clone();
    let programs = tokio::task::spawn_blocking(move || {
        for name in ["one thread", "many threads", "in a task", "left"] {
            let mut runtime = match name {
                "one thread" => tokio::runtime::Builder::new_current_thread(),
                _ => tokio::runtime::Builder::new_multi_thread(),
            };
            runtime.enable_all().build().unwrap().block_on(async {
                let peer = for_programs.clone().join().await.unwrap();
                let scores = peer.state("scores").unwrap();
                scores.keep().unwrap().loaded().await.unwrap();
                scores.set(name, &1).unwrap();
                if name == "left" {
                    peer.leave().await;
                } else if name == "in a task" {
                    tokio::spawn(async move {
                        let _peer = peer;
                        std::future::pending::<()>().await;
                    });
                }
            });
        }
    });
    programs.await.unwrap();
    let reader = builder.join().await.unwrap();
    let scores = reader.state("scores").unwrap();
    scores.keep().unwrap().loaded().await.unwrap();
    let saved = json!({"one thread": 1, "many threads": 1, "in a task": 1});
    assert_eq!(scores.to_json(), saved);
    reader.close().await;
}
