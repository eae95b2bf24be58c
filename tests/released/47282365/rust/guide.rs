//! The Rust in the manual of 0.1.8, as it stands there but for the tracker's URL and `println!`.

use std::collections::HashMap;
use std::fs;
use std::path::Path;

use anyhow::Result;
use easypeers::{Channel, ChannelOptions, Easypeers, Event, Messages, PeerId};
use tokio::sync::mpsc;

/// Takes the place of the standard output.
type Out = mpsc::Sender<String>;

macro_rules! say {
    ($out:ident, $($text:tt)*) => { $out.try_send(format!($($text)*))? };
}

#[rustfmt::skip]
pub(super) mod program {
    use super::Out;

    // src/main.rs
    use easypeers::{Easypeers, Event};

    pub(crate) async fn main(tracker: &str, out: Out) -> Result<(), Box<dyn std::error::Error>> {
        let peer = Easypeers::topic("demo").tracker(tracker).name("Ferris").join().await?;
        let mut events = peer.events();
        say!(out, "Waiting for others");

        while let Some(event) = events.next().await {
            match event {
                Event::Join(member) => say!(out, "{} is here", member.name),
                Event::Message(message) => say!(out, "Somebody says {:?}", message.data.as_text()),
                _ => {}
            }
        }
        Ok(())
    }
}

#[rustfmt::skip]
async fn state(peer: &Easypeers, out: Out) -> Result<()> {
    let board = peer.state("board")?;
    let kept = board.keep()?;
    kept.loaded().await?;
    board.loaded().await?;

    let visits = board.update("visits", |visits: Option<u32>| visits.unwrap_or(0) + 1)?;
    kept.saved().await?;
    say!(out, "Visit number {visits} is saved");

    let mut changes = board.changes();
    while let Some(change) = changes.next().await {
        say!(out, "{} is now {:?}", change.key, change.value);
    }
    Ok(())
}

#[rustfmt::skip]
async fn channels(peer: &Easypeers, out: Out) -> Result<()> {
    let (chat, mut messages) = peer.channel::<String>("chat")?;
    chat.send(&"hello".to_owned()).await?;
    while let Some(message) = messages.next().await {
        match message {
            Ok(message) => say!(out, "{}: {:?}", message.from, message.value),
            Err(error) => say!(out, "{error}"), // One message was lost or had another type. More follow.
        }
    }
    Ok(())
}

#[rustfmt::skip]
async fn requests(peer: &Easypeers, address: PeerId) -> Result<u32> {
    peer.handle("sum", |numbers: Vec<u32>, _request| async move {
        numbers.into_iter().try_fold(0, u32::checked_add).ok_or("the sum is too large")
    })?;
    let sum: u32 = peer.request(address, "sum", &vec![1, 2, 3]).await?;
    Ok(sum)
}

#[rustfmt::skip]
async fn send_file(peer: &Easypeers, address: PeerId, path: &Path, out: Out) -> Result<()> {
    let transfer = peer.send_file(address, path).await?;
    say!(out, "BLAKE3 {}", transfer.done().await?.hash);
    Ok(())
}

#[rustfmt::skip]
async fn save_files(mut events: easypeers::Events, folder: &Path, out: Out) -> Result<()> {
    while let Some(event) = events.next().await {
        if let Event::File(offer) = event {
            offer.accept(folder).done().await?;
            say!(out, "saved {:?}", offer.name());
        }
    }
    Ok(())
}

#[rustfmt::skip]
fn lasting_address(path: &Path) -> Result<easypeers::Builder> {
    if !path.exists() {
        fs::write(path, Easypeers::new_identity().to_text())?;
    }
    let identity = easypeers::Identity::from_text(&fs::read_to_string(path)?)?;
    let builder = Easypeers::topic("shop").identity(identity);
    Ok(builder)
}

#[rustfmt::skip]
mod service {
    use easypeers::{Easypeers, SharedState};

    type Error = Box<dyn std::error::Error + Send + Sync>;

    /// Starts a service that hands out ticket numbers, and never the same one twice.
    async fn start_service(tracker: &str) -> Result<Easypeers, Error> {
        let peer = Easypeers::topic("bakery").tracker(tracker).join().await?;
        let counters: SharedState = peer.state("counters")?;
        let kept = counters.keep()?;
        peer.handle("ticket", move |(), _request| {
            let (counters, kept) = (counters.clone(), kept.clone());
            async move {
                counters.loaded().await?;
                let ticket = counters.update("ticket", |last: Option<u32>| last.unwrap_or(0) + 1)?;
                kept.saved().await?;
                Ok::<_, Error>(ticket)
            }
        })?;
        Ok(peer)
    }

    use easypeers::testing::TestNetwork;

    #[tokio::test(start_paused = true)]
    async fn tickets_go_on_after_a_restart() -> Result<(), Error> {
        let network = TestNetwork::new();
        for expected in [1, 2] {
            let service = start_service(network.url()).await?;
            service.joined().await?;
            let client = Easypeers::topic("bakery").tracker(network.url()).join().await?;
            let ticket: u32 = client.request(service.address(), "ticket", &()).await?;
            assert_eq!(ticket, expected);
            // Every member holds every state. A client that stayed would hand it to the next
            // service, even without a store.
            client.close().await;
            service.close().await;
        }
        Ok(())
    }
}

#[rustfmt::skip]
mod embedded {
    use std::net::SocketAddr;
    use tokio::net::TcpListener;
    use tracker::{Server, Settings};

    /// Serves an application and a tracker until `shutdown` completes. Clients know this machine as
    /// `host`.
    async fn serve(listener: TcpListener, tracker_address: SocketAddr, host: &str, shutdown: impl Future<Output = ()> + Send + 'static) -> anyhow::Result<()> {
        tracker::raise_fd_limit()?; // Each connection takes a file descriptor.
        let server = Server::bind(Settings { listen: vec![tracker_address.into()], ..Settings::default() })?;
        let url = format!("ws://{host}:{}", server.addresses()[0].port());
        let routes = axum::Router::new().route("/tracker", axum::routing::get(url));
        let application = axum::serve(listener, routes).with_graceful_shutdown(shutdown);
        // The tracker shuts down when the application has answered its last request.
        server.run(async { drop(application.await) }).await;
        Ok(())
    }
}

type Point = (i32, i32);

#[rustfmt::skip]
fn frame(positions: &Channel<Point>, moves: &mut Messages<Point>, me: Point, players: &mut HashMap<PeerId, Point>) -> Result<()> {
    positions.try_send_with(&me, ChannelOptions::latest("position"))?;
    while let Some(message) = moves.try_recv() {
        if let Ok(message) = message {
            players.insert(message.from, message.value);
        }
    }
    Ok(())
}
