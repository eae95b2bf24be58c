//! Closing loses nothing that the peer has confirmed, and every way of sending reports a loss once.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use futures_util::future::join_all;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::{Instant, sleep, timeout};

use super::{Member, ms, pair, seconds};
use crate::simulation::{Line, Tracker, Udp};
use crate::{
    AppError, ChannelOptions, Easypeers, Event, FileError, FileSink, FileSource, REQUEST_TIMEOUT,
    Receipt, SendOptions, SharedState, Target, Transport, Value,
};

async fn kept_state(peer: &Easypeers) -> SharedState {
    let state = peer.state("counters").unwrap();
    state.keep().unwrap();
    state.loaded().await.unwrap();
    state
}

/// What the store has. The reader cannot reach any member, because it has no transport in common
/// with them.
async fn stored(tracker: &Tracker, key: &str) -> u32 {
    let no_links = |options: &mut crate::Options| options.transports = vec![Transport::WebRtc];
    let reader = Member::with(tracker, Line::default(), Udp::Blocked, no_links).await;
    let state = reader.peer.state("counters").unwrap();
    state.keep().unwrap().loaded().await.unwrap();
    reader.peer.leave().await;
    state.get(key).unwrap().unwrap_or(0)
}

fn raise(state: &SharedState, key: &str) -> Result<u32, AppError> {
    state.update(key, |count: Option<u32>| count.unwrap_or(0) + 1)
}

/// A file of zeros, and a sink that counts the files that it has finished.
#[derive(Clone, Default)]
struct Zeros(Arc<AtomicU32>);

impl FileSource for Zeros {
    async fn read(&mut self, _: u64, length: usize) -> Result<Vec<u8>, FileError> {
        Ok(vec![0; length])
    }
}

impl FileSink for Zeros {
    async fn write(&mut self, _: u64, _: Vec<u8>) -> Result<(), FileError> {
        Ok(())
    }

    async fn finish(&mut self) -> Result<(), FileError> {
        self.0.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }
}

/// Repeats the step until it fails, and returns how often it has succeeded.
async fn repeat(pause_ms: u64, mut step: impl AsyncFnMut() -> bool) -> u32 {
    let mut count = 0;
    while step().await {
        count += 1;
        sleep(ms(pause_ms)).await;
    }
    count
}

async fn close_a_busy_service(seed: u64) {
    let mut random = StdRng::seed_from_u64(seed);
    let tracker = Tracker::start();
    let transport = [Transport::WebRtc, Transport::WebSocket][seed as usize % 2];
    let line = Line {
        latency: ms(random.random_range(1..80)),
        ..Line::default()
    };
    let [service, client] = pair(&tracker, line, transport).await;
    let (state, address) = (kept_state(&service.peer).await, service.peer.address());
    let (counters, work) = (state.clone(), ms(random.random_range(0..300)));
    let handler = move |(), _| {
        let counters = counters.clone();
        async move {
            raise(&counters, "begun")?;
            sleep(work).await;
            raise(&counters, "answered")
        }
    };
    service.peer.handle("count", handler).unwrap();
    let (files, mut events) = (Zeros::default(), client.peer.events());
    let sink = files.clone();
    tokio::spawn(async move {
        while let Some(event) = events.next().await {
            if let Event::File(offer) = event {
                offer.accept_into(sink.clone());
            }
        }
    });

    let ask = async || {
        client
            .peer
            .request::<_, u32>(address, "count", &())
            .await
            .is_ok()
    };
    let send_file = async || match service.peer.send_file_from(
        client.peer.address(),
        "a",
        30_000,
        Zeros::default(),
    ) {
        Ok(transfer) => transfer.done().await.is_ok(),
        Err(_) => false,
    };
    let moment = ms(random.random_range(500..2500));
    let close = async |delay| {
        sleep(moment + delay).await;
        let warnings = service.peer.close_with_warnings().await;
        (
            warnings,
            state.keep().unwrap().is_saved(),
            service.peer.status().code,
        )
    };
    let (answers, written, broadcast, sent_files, ends) = tokio::join!(
        join_all([0, 7, 40].map(|pause| repeat(pause, &ask))),
        repeat(5, async || raise(&state, "written").is_ok()),
        repeat(30, async || service.peer.send("line").await.is_ok()),
        repeat(0, send_file),
        join_all([ms(0), ms(random.random_range(0..100))].map(close)),
    );
    assert_eq!(ends, vec![(Vec::new(), true, "closed"); 2], "seed {seed}");
    let answered = answers.iter().sum();
    assert!(answered > 0 && written > 0 && broadcast > 0, "seed {seed}");
    for (key, confirmed) in [
        ("begun", answered),
        ("answered", answered),
        ("written", written),
    ] {
        assert_eq!(stored(&tracker, key).await, confirmed, "{key}, seed {seed}");
    }
    assert_eq!(
        client.texts(&service, "line").len() as u32,
        broadcast,
        "seed {seed}"
    );
    assert!(files.0.load(Ordering::Relaxed) >= sent_files, "seed {seed}");
    client.peer.leave().await;
}

#[tokio::test(start_paused = true)]
async fn whatever_a_busy_service_has_confirmed_is_stored_whenever_it_closes() {
    let first = crate::simulation::chance::test_seed();
    for seed in first..first + 6 {
        Box::pin(close_a_busy_service(seed)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_handler_that_hangs_gets_five_seconds_and_requests_for_the_host_go_to_its_successor() {
    let tracker = Tracker::start();
    let [host, next] = pair(&tracker, Line::default(), Transport::WebRtc).await;
    let hang = |(), _| std::future::pending::<Result<(), String>>();
    host.peer.handle("hang", hang).unwrap();
    for (member, number) in [(&host, 1), (&next, 2)] {
        member
            .peer
            .handle("who", move |(), _| async move { Ok::<_, String>(number) })
            .unwrap();
    }
    let ask = async |delay, to: Target, name| {
        sleep(seconds(delay)).await;
        let answer = next
            .peer
            .request_with::<_, u8>(REQUEST_TIMEOUT, to, name, &())
            .await;
        answer.map_err(|error| error.code())
    };
    let close = async {
        sleep(seconds(1)).await;
        let began = Instant::now();
        // Closing goes on without its first caller.
        timeout(seconds(1), host.peer.close()).await.unwrap_err();
        host.peer.close().await;
        began.elapsed()
    };
    let to = host.peer.address().into();
    let (hung, late, for_host, time) = Box::pin(async {
        tokio::join!(
            ask(0, to, "hang"),
            ask(2, to, "who"),
            ask(2, Target::Host, "who"),
            close
        )
    })
    .await;
    assert_eq!((hung, late), (Err("left"), Err("left")));
    assert_eq!(for_host, Ok(2));
    assert!((seconds(5)..seconds(6)).contains(&time), "{time:?}");
}

#[tokio::test(start_paused = true)]
async fn closing_drops_the_handlers_and_takes_no_new_one() {
    let tracker = Tracker::start();
    let peer = Member::join(&tracker, Udp::Works).await.peer;
    let owned = Arc::new(peer.state("counters").unwrap());
    let register = || {
        let state = Arc::clone(&owned);
        let handler = move |(), _| std::future::ready(raise(&state, "count"));
        peer.handle("count", handler).unwrap();
    };
    register();
    peer.close().await;
    assert_eq!(Arc::strong_count(&owned), 1);
    register();
    assert_eq!(Arc::strong_count(&owned), 1);
}

#[tokio::test(start_paused = true)]
async fn a_peer_that_is_dropped_still_saves_its_writes() {
    let tracker = Tracker::start();
    let peer = Member::join(&tracker, Udp::Works).await.peer;
    raise(&kept_state(&peer).await, "written").unwrap();
    drop(peer);
    sleep(ms(500)).await;
    assert_eq!(stored(&tracker, "written").await, 1);
}

#[tokio::test(start_paused = true)]
async fn a_store_that_is_down_holds_closing_up_once() {
    let tracker = Tracker::start();
    let peer = Member::join(&tracker, Udp::Works).await.peer;
    let (state, began) = (kept_state(&peer).await, Instant::now());
    tracker.set_store_down(true);
    raise(&state, "written").unwrap();
    peer.close().await;
    assert!(!state.keep().unwrap().is_saved());
    assert!((seconds(10)..seconds(12)).contains(&began.elapsed()));
}

/// Sends in this way while the only other member leaves. Returns what the call and the next two
/// flushes report.
async fn reports(way: &str, size: usize, says_goodbye: bool) -> [&'static str; 3] {
    let tracker = Tracker::start();
    let [sender, other] = pair(&tracker, Line::default(), Transport::WebRtc).await;
    let (peer, to, data) = (&sender.peer, other.peer.address(), vec![b'7'; size]);
    let (channel, value) = (
        peer.channel_sender("a").unwrap(),
        Value::Bytes(data.clone().into()),
    );
    let sent = |result: Result<(), AppError>| result.map_or_else(|error| error.code(), |()| "ok");
    let receipt = |result: Result<Receipt, AppError>| {
        result.map_or_else(|error| error.code(), Receipt::as_str)
    };
    let send = async {
        match way {
            "plain" => sent(peer.send(data).await.map(drop).map_err(Into::into)),
            "plain latest" => sent(
                peer.send_with(data, SendOptions::latest("a"))
                    .await
                    .map(drop)
                    .map_err(Into::into),
            ),
            "channel" => sent(channel.send(&value).await),
            "channel latest" => sent(channel.send_with(&value, ChannelOptions::latest("a")).await),
            "state" => sent(
                peer.state("a")
                    .unwrap()
                    .set("a", &"7".repeat(size.min(20_000))),
            ),
            "direct" => receipt(peer.send_to(to, data).await.map_err(Into::into)),
            "channel direct" => receipt(channel.send_to(to, &value).await),
            _ => sent(peer.request::<_, ()>(to, "a", &value).await),
        }
    };
    other.host.set_down(!says_goodbye);
    let ((), result) = Box::pin(async { tokio::join!(other.peer.leave(), send) }).await;
    let flush = async || sent(peer.flush().await.map_err(Into::into));
    let reports = [result, flush().await, flush().await];
    assert_eq!(
        peer.close_with_warnings().await,
        [""; 0],
        "{way}, {size} bytes"
    );
    reports
}

#[tokio::test(start_paused = true)]
async fn each_way_of_sending_reports_once_that_the_last_other_member_has_left() {
    // A channel and a state need no receiver, so they have lost nothing if the others have said
    // goodbye.
    let (lost, fine) = (["ok", "not_received", "ok"], ["ok"; 3]);
    let (unconfirmed, left) = (["timeout", "ok", "ok"], ["left", "ok", "ok"]);
    for (way, after_goodbye, after_crash) in [
        ("plain", lost, lost),
        ("plain latest", lost, lost),
        ("channel", fine, lost),
        ("channel latest", fine, lost),
        ("state", fine, lost),
        ("direct", unconfirmed, unconfirmed),
        ("channel direct", unconfirmed, unconfirmed),
        ("request", left, left),
    ] {
        for size in [10, 20_000, 100_000] {
            for (says_goodbye, expected) in [(true, after_goodbye), (false, after_crash)] {
                let found = Box::pin(reports(way, size, says_goodbye)).await;
                assert_eq!(
                    found, expected,
                    "{way}, {size} bytes, goodbye: {says_goodbye}"
                );
            }
        }
    }
}
