//! A Rust application for the browser. It shows the pointers of the other members and who clicked
//! last, and it answers a request by awaiting a promise.
//!
//! ```sh
//! bash deploy/wasm.sh example                                  # cargo and wasm-bindgen
//! cargo run -p tracker -- --site target/browser-example
//! ```
//!
//! Then open <http://localhost:3000> in two windows. The query may name a `topic` and a `tracker`.
//! docs/rust-browser.md shows how to build such an application in a project of your own.

#[cfg(target_family = "wasm")]
mod app;

#[cfg(target_family = "wasm")]
fn main() {
    app::start();
}

#[cfg(not(target_family = "wasm"))]
fn main() -> Result<(), &'static str> {
    Err("this example runs in a browser; build it with `bash deploy/wasm.sh example`")
}
