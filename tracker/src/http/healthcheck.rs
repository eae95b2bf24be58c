//! `tracker healthcheck`: asks the tracker on this machine whether it is healthy. Container images
//! without a shell need it.

use std::io::{self, Read, Write};
use std::net::{IpAddr, Ipv4Addr};

use easypeers_cli::health;
use rustls::pki_types::ServerName;
use rustls::{ClientConnection, StreamOwned};

use crate::net::{any_certificate, crypto, unix};
use crate::settings::{Listen, Settings};

/// Requests `/healthz` from the first address of `--listen`.
///
/// # Errors
///
/// The tracker is unreachable or unhealthy. The error is one sentence for the operator.
pub fn healthcheck(settings: &Settings) -> Result<(), String> {
    let listen = settings
        .listen
        .first()
        .ok_or("nothing to ask: no --listen")?;
    let tls = settings.is_tls();
    let answer = match listen {
        Listen::Tcp(address) => health::connect(*address, true).and_then(|mut stream| {
            introduce(stream.local_addr()?.ip(), settings, &mut stream)?;
            let name = ServerName::from(health::reachable(address.ip()));
            speak(stream, name, tls)
        }),
        Listen::Unix(path) => unix::connect(path, health::TIMEOUT).and_then(|mut stream| {
            let address = IpAddr::from(Ipv4Addr::LOCALHOST);
            introduce(address, settings, &mut stream)?;
            speak(stream, ServerName::from(address), tls)
        }),
    };
    health::judge(listen, answer)
}

/// Sends the PROXY header that the tracker expects if `own`, our address, is one of its trusted
/// proxies.
fn introduce(own: IpAddr, settings: &Settings, stream: &mut impl Write) -> io::Result<()> {
    let own = own.to_canonical();
    let mut trusted = settings.trusted_proxy.iter();
    if settings.proxy_protocol && trusted.any(|network| network.contains(&own)) {
        stream.write_all(b"PROXY UNKNOWN\r\n")?;
    }
    Ok(())
}

/// Sends the request and returns the answer. With TLS, any certificate is accepted, because the
/// tracker is reached by its local address and not by the name in its certificate.
fn speak(
    mut stream: impl Read + Write,
    name: ServerName<'static>,
    tls: bool,
) -> io::Result<String> {
    if !tls {
        return health::ask(&mut stream);
    }
    let config = any_certificate::client_config(crypto::provider())?;
    let client = ClientConnection::new(config, name).map_err(io::Error::other)?;
    health::ask(&mut StreamOwned::new(client, stream))
}
