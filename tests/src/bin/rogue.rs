//! A hostile member for tests that run elsewhere, such as in a browser: joins a topic, waits for a
//! small and a large broadcast, and attacks its neighbour until that closes the link. It only talks
//! to loopback.

use std::net::SocketAddr;

use clap::Parser;
use e2e::rogue::{Rogue, Role};

/// Attacks a member of a topic on this machine.
#[derive(Debug, Parser)]
struct Arguments {
    /// The tracker's address
    tracker: SocketAddr,
    /// The topic to join
    topic: String,
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let Arguments { tracker, topic } = Arguments::parse();
    anyhow::ensure!(
        tracker.ip().is_loopback(),
        "{tracker} is not on this machine"
    );
    let rogue = Rogue::join(tracker, &topic, Role::Answerer).await;
    println!("{} is linked to {}", rogue.address(), rogue.neighbor());
    let sent = rogue.attack().await;
    println!("cut off after {sent} frames");
    Ok(())
}
