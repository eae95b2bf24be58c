//! The banner, which tells the operator where a tracker that has just started can be reached.

use std::net::SocketAddr;

use easypeers_cli::container;
use tracker::settings::{Listen, LogFormat};
use tracker::{Server, network_address};

use super::process::say;

/// Prints the addresses of the page and the WebSocket, or logs them.
pub(super) fn print(server: &Server, name: Option<&str>, format: LogFormat, fd_limit: Option<u64>) {
    let secure = if server.is_tls() { "s" } else { "" };
    let trust = server.trust();
    for listen in server.listens() {
        let address = match (listen, format) {
            (Listen::Tcp(address), _) => *address,
            (Listen::Unix(_), LogFormat::Text) => {
                say(&format!("socket     {listen}"));
                continue;
            }
            (Listen::Unix(_), LogFormat::Json) => {
                tracing::info!(socket = %listen, "listening");
                continue;
            }
        };
        let host = match (server.domain(), address.port()) {
            (Some(domain), 443) => domain.to_owned(),
            (Some(domain), port) => format!("{domain}:{port}"),
            (None, port) if address.ip().is_unspecified() => format!("localhost:{port}"),
            (None, _) => address.to_string(),
        };
        let (root, socket) = (
            format!("http{secure}://{host}/"),
            format!("ws{secure}://{host}"),
        );
        let (site, page) = match server.has_site() {
            true => (Some(&root), format!("{root}easypeers/")),
            false => (None, root.clone()),
        };
        let network = network_host(name, address).filter(|_| server.domain().is_none());
        let network = network.map(|host| format!("http{secure}://{host}/"));
        match format {
            LogFormat::Text => {
                if let Some(site) = site {
                    say(&format!("site       {site}"));
                }
                say(&format!("page       {page}"));
                say(&format!("websocket  {socket}"));
                if let Some(network) = network {
                    say(&format!("network    {network}"));
                }
                if trust.is_some() {
                    say(&format!("trust      {page}trust"));
                }
            }
            LogFormat::Json => tracing::info!(site, page, websocket = socket, network, "listening"),
        }
    }
    for turn in server.turn_addresses() {
        match format {
            LogFormat::Text => say(&format!("turn       {turn} (UDP and TCP)")),
            LogFormat::Json => tracing::info!(%turn, "listening"),
        }
    }
    match (server.store(), format) {
        (Some(store), LogFormat::Text) => say(&format!("store      {store}")),
        (Some(store), LogFormat::Json) => tracing::info!(%store, "keeping documents"),
        (None, _) => {}
    }
    match (server.admin(), format) {
        (Some(admin), LogFormat::Text) => say(&format!("admin      {admin}")),
        (Some(admin), LogFormat::Json) => tracing::info!(%admin, "listening"),
        (None, _) => {}
    }
    if let Some(trust) = trust {
        if name.is_none() && container::is_inside() {
            tracing::warn!(
                "--tls-self-signed: a container does not know the name and IP address of its host, so \
                 other devices will refuse the certificate; name them with --tls-name, unless the \
                 container uses the host's network"
            );
        }
        let fingerprint = &trust.fingerprint;
        match format {
            LogFormat::Text => say(&format!("SHA-256    {fingerprint}")),
            LogFormat::Json => tracing::info!(fingerprint, "certificate of our own"),
        }
    }
    if cfg!(debug_assertions) {
        tracing::info!(
            "this is a debug build; for real traffic, run `cargo run --release -p tracker`"
        );
    }
    tracing::info!(
        version = tracker::VERSION,
        revision = tracker::REVISION,
        max_connections = server.max_connections(),
        fd_limit,
        "serving"
    );
}

/// Where the other devices of a LAN reach a tracker that listens on `address`. `name` is from `--tls-name`.
fn network_host(name: Option<&str>, address: SocketAddr) -> Option<String> {
    match name {
        Some(name) if name.contains(':') => Some(format!("[{name}]:{}", address.port())),
        Some(name) => Some(format!("{name}:{}", address.port())),
        // Other devices cannot reach the address of a container.
        None if container::is_inside() => None,
        None => network_address(address).map(|it| it.to_string()),
    }
}
