//! Easypeers with its defaults, on a channel. Peers find each other at the tracker.
use crate::{Outbox, delivered};

pub async fn join(_known: &[&str], mut outbox: Outbox) -> anyhow::Result<String> {
    let peer = easypeers::Easypeers::topic("gossip")
        .tracker("ws://127.0.0.1:3000")
        .join()
        .await?;
    let (channel, mut messages) = peer.channel::<String>("c")?;
    tokio::spawn(async move {
        while let Some(message) = messages.next().await {
            match message {
                Ok(message) => delivered(message.value.as_bytes()),
                Err(error) => eprintln!("{error}"),
            }
        }
    });
    tokio::spawn(async move {
        let _peer = peer;
        while let Some(text) = outbox.recv().await {
            if let Err(error) = channel.send(&text).await {
                eprintln!("{error}");
            }
        }
    });
    Ok("-".into())
}
