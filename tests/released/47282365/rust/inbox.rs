//! An inbox for files. It saves what members send to it, and lists those files in the shared state
//! `inbox`, which every member can read, including those who join later.
//!
//! ```sh
//! cargo run -p tracker                       # in one terminal
//! cargo run -p easypeers --example inbox     # in another
//! ```
//!
//! Then open <http://localhost:3000/#inbox>, and send a file to the member "inbox".
//!
//! Arguments: topic, tracker and folder. Anyone who knows the topic can fill the folder, so a real
//! inbox would also set a password.

#![expect(clippy::print_stdout, reason = "printing is what it is for")]

use std::error::Error;
use std::path::PathBuf;

use easypeers::{DEFAULT_TRACKER, Easypeers, Event, FileOffer, SharedState};
use serde::{Deserialize, Serialize};

/// Larger files are rejected.
const MAX_BYTES: u64 = 100_000_000;

/// The value that the state has for each file. Its key is the file's BLAKE3 hash.
#[derive(Serialize, Deserialize)]
struct Entry {
    name: String,
    size: u64,
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().collect();
    let topic = arguments.get(1).map_or("inbox", String::as_str);
    let tracker = arguments.get(2).map_or(DEFAULT_TRACKER, String::as_str);
    let folder = PathBuf::from(arguments.get(3).map_or("inbox", String::as_str));

    let builder = Easypeers::topic(topic).tracker(tracker).name("inbox");
    let peer = builder.join().await?;
    let mut events = peer.events();
    let list = peer.state("inbox")?;
    let mut changes = list.changes();
    println!("joined as {}", peer.address());

    let mut interrupt = std::pin::pin!(tokio::signal::ctrl_c());
    loop {
        tokio::select! {
            Some(event) = events.next() => if let Event::File(offer) = event {
                // Each transfer has its own task, so that a slow one holds up nothing else.
                let saving = save(offer, folder.clone(), list.clone());
                tokio::spawn(async move {
                    if let Err(error) = saving.await {
                        println!("a file is not listed: {:?}", error.to_string());
                    }
                });
            },
            // Any member can write to a state, so a value may be missing or have another type.
            Some(change) = changes.next() => if let Ok(Some(entry)) = list.get::<Entry>(&change.key) {
                println!("listed {:?} with {} bytes", entry.name, entry.size);
            },
            _ = &mut interrupt => break,
        }
    }
    peer.close().await;
    Ok(())
}

async fn save(
    offer: FileOffer,
    folder: PathBuf,
    list: SharedState,
) -> Result<(), Box<dyn Error + Send + Sync>> {
    let (name, size) = (offer.name().to_owned(), offer.size());
    if size > MAX_BYTES {
        offer.reject();
        return Err(format!("{name} is larger than {MAX_BYTES} bytes").into());
    }
    // The library checks the name and the hash, and replaces no existing file.
    let saved = offer.accept(folder).done().await?;
    list.set(&saved.hash, &Entry { name, size })?;
    Ok(())
}
