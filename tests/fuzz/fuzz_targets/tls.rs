//! TLS: however a client's stream is cut, the plain bytes are the same, and no bytes make the
//! tracker panic.
//!
//! Input: three bytes of piece sizes (0 stands for the rest), one that says how long the client's
//! records are, and by its top bit whether the rest is what the client says or what arrives
//! instead.

#![no_main]

use std::cell::RefCell;
use std::io::{self, Write as _};
use std::sync::Arc;

use libfuzzer_sys::fuzz_target;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{PrivateKeyDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore, ServerConfig, ServerConnection};
use tracker::fuzzing::Tls;

/// Bytes that the tracker decrypts at a time.
const PLAINTEXT_BUFFER_BYTES: usize = 64 * 1024;

#[expect(
    deprecated,
    reason = "rustls prefers aws-lc-rs for its post-quantum key exchange, but ring is smaller and easier to cross-compile"
)]
fn provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}

struct Configs {
    client: Arc<ClientConfig>,
    server: Arc<ServerConfig>,
}

impl Configs {
    fn new() -> Self {
        let made = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()])
            .expect("a certificate");
        let key = PrivateKeyDer::try_from(made.signing_key.serialize_der()).expect("a key");
        let mut roots = RootCertStore::empty();
        roots.add(made.cert.der().clone()).expect("a certificate");
        let provider = Arc::new(provider());
        let server = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_safe_default_protocol_versions()
            .expect("versions")
            .with_no_client_auth()
            .with_single_cert(vec![made.cert.der().clone()], key);
        let client = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .expect("versions")
            .with_root_certificates(roots)
            .with_no_client_auth();
        Self {
            client: Arc::new(client),
            server: Arc::new(server.expect("a certificate with its key")),
        }
    }

    fn server(&self) -> ServerConnection {
        ServerConnection::new(Arc::clone(&self.server)).expect("a connection")
    }

    /// Both ends of a connection after the handshake.
    fn connect(&self) -> Session {
        let name = ServerName::try_from("localhost").expect("a name");
        let client = ClientConnection::new(Arc::clone(&self.client), name);
        let (mut client, mut server) = (client.expect("a connection"), self.server());
        while client.is_handshaking() || server.is_handshaking() {
            let mut bytes = Vec::new();
            while client.wants_write() {
                client.write_tls(&mut bytes).expect("a vector takes it");
            }
            let mut rest = &bytes[..];
            while !rest.is_empty() {
                server.read_tls(&mut rest).expect("room");
                server.process_new_packets().expect("a handshake");
            }
            let mut bytes = Vec::new();
            while server.wants_write() {
                server.write_tls(&mut bytes).expect("a vector takes it");
            }
            let mut rest = &bytes[..];
            while !rest.is_empty() {
                client.read_tls(&mut rest).expect("room");
                client.process_new_packets().expect("a handshake");
            }
        }
        Session {
            client,
            server: Tls::new(server),
        }
    }
}

struct Session {
    client: ClientConnection,
    server: Tls,
}

/// Decrypts as a connection's task does it.
fn decrypt(tls: &mut Tls, stream: &[u8], sizes: &[u8]) -> io::Result<Vec<u8>> {
    let (mut out, mut plain) = (Vec::new(), vec![0; PLAINTEXT_BUFFER_BYTES]);
    let mut rest = stream;
    for size in sizes.iter().cycle() {
        let size = match usize::from(*size) {
            0 => rest.len(),
            size => size.min(rest.len()),
        };
        let (mut piece, next) = rest.split_at(size);
        rest = next;
        loop {
            let (used, filled) = tls.decrypt(piece, &mut plain)?;
            piece = &piece[used..];
            out.extend(&plain[..filled]);
            if used == 0 && filled == 0 {
                break;
            }
        }
        assert!(piece.is_empty(), "the rest would be lost");
        if rest.is_empty() {
            break;
        }
    }
    Ok(out)
}

thread_local! {
    static CONFIGS: Configs = Configs::new();
    /// Goes on from one input to the next, because a handshake takes far longer than the rest.
    static SESSION: RefCell<Option<Session>> = const { RefCell::new(None) };
}

fuzz_target!(|data: &[u8]| {
    let Some((&[a, b, c, kind], input)) = data.split_first_chunk() else {
        return;
    };
    let sizes = [a, b, c];
    if kind & 0x80 != 0 {
        CONFIGS.with(|configs| {
            let _ = decrypt(&mut Tls::new(configs.server()), input, &sizes);
            let _ = decrypt(&mut configs.connect().server, input, &sizes);
        });
        return;
    }
    SESSION.with_borrow_mut(|session| {
        let session = session.get_or_insert_with(|| CONFIGS.with(Configs::connect));
        let mut stream = Vec::new();
        // Up to the longest record there is, 16 KiB.
        let text = input.repeat(1 + usize::from(kind & 0x0f));
        for record in text.chunks(1 + usize::from(kind) * 129) {
            session.client.writer().write_all(record).expect("room");
            while session.client.wants_write() {
                session
                    .client
                    .write_tls(&mut stream)
                    .expect("a vector takes it");
            }
        }
        let plain = decrypt(&mut session.server, &stream, &sizes);
        assert_eq!(plain.expect("a valid stream"), text);
    });
});
