//! A service that answers the requests of pages, Node processes and other peers.
//!
//! ```sh
//! cargo run -p tracker                         # in one terminal
//! cargo run -p easypeers --example service     # in another
//! ```
//!
//! Arguments: topic and tracker.

#![expect(clippy::print_stdout, reason = "printing is what it is for")]

use easypeers::{DEFAULT_TRACKER, Easypeers};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<String> = std::env::args().collect();
    let topic = arguments.get(1).map_or("example service", String::as_str);
    let tracker = arguments.get(2).map_or(DEFAULT_TRACKER, String::as_str);
    let builder = Easypeers::topic(topic).tracker(tracker).name("adder");
    let peer = builder.join().await?;

    // A question that is not a list of such numbers is refused before it gets here.
    peer.handle("sum", |numbers: Vec<u32>, request| async move {
        println!(
            "{} asks for the sum of {} numbers",
            request.from,
            numbers.len()
        );
        let sum = numbers.into_iter().try_fold(0, u32::checked_add);
        sum.ok_or("the sum is too large")
    })?;
    println!("joined as {}", peer.address());

    tokio::signal::ctrl_c().await?;
    peer.close().await;
    Ok(())
}
