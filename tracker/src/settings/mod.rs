//! The tracker's settings. One clap definition serves the flags, the environment (`EASYPEERS_*`),
//! the TOML file and the defaults, in that order of precedence. The keys of the TOML file are the
//! flags without their leading dashes.
//!
//! This file defines the settings, and checks that they do not contradict each other. The module
//! `cli` merges the sources.

pub(crate) mod access;
pub(crate) mod cluster_address;
pub(crate) mod domain;
mod fallback;
pub(crate) mod file;
pub(crate) mod kept_secret;
pub(crate) mod keygen;
mod listen;
mod logging;
pub(crate) mod nat64;
pub(crate) mod nearby;
pub(crate) mod networks;
mod origin;
mod protocol;
mod relay;
mod secret;
pub(crate) mod site;
mod store;
pub(crate) mod token;
pub(crate) mod turn_secret;
mod values;

use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use clap::Args;
use clap::builder::Resettable;
use ipnet::IpNet;

pub use fallback::FallbackBudget;
pub use file::FileError;
pub(crate) use listen::HTTPS_LISTEN;
pub use listen::Listen;
pub use logging::{LogAddresses, LogFormat, LogLevel};
pub use nearby::{Nearby, NearbySettings};
pub use origin::Origin;
pub use protocol::Protocol;
pub use relay::RelaySettings;
pub use secret::Secret;
pub use site::{SiteError, check_site};
pub use store::{StoreAddress, StoreSettings};
pub use values::CompressAbove;
pub(crate) use values::{days, infohash, is_turn, network, port};

use cluster_address::{ClusterAddress, ClusterAddressError};

use listen::{DEFAULT_LISTEN, admin_listen, listen};
use values::{
    cluster_url, compress_above, count, duration, ice_url, interval, offers, positive, rate, size,
    switch, ttl,
};

/// All settings of a tracker. The documentation of each field is also its text in `--help`.
#[derive(Debug, Clone, Args)]
#[group(skip)]
pub struct Settings {
    /// The config file from which the settings were read, if any.
    #[arg(skip)]
    pub config_file: Option<PathBuf>,

    /// Address and port to serve on
    ///
    /// The page, the tracker and the metrics are all there. unix:/PATH is a Unix socket.
    /// Repeatable. Port 0 picks a free one, and [::] includes IPv4. Sockets from systemd replace
    /// all of these. With --domain, the default is [::]:443
    #[arg(long, env = "EASYPEERS_LISTEN", value_name = "ADDRESS:PORT", value_delimiter = ',',
          default_value = DEFAULT_LISTEN, value_parser = listen, global = true)]
    pub listen: Vec<Listen>,

    /// Address and port for the operator, with a page that shows who uses the tracker
    ///
    /// It has no password and no TLS, so use an address that only you can reach, such as
    /// 127.0.0.1:3010 or unix:/PATH. Default: none
    #[arg(long, env = "EASYPEERS_ADMIN_LISTEN", value_name = "ADDRESS:PORT",
          value_parser = admin_listen, global = true)]
    pub admin_listen: Option<Listen>,

    /// Host name by which --admin-listen may be reached
    ///
    /// Other names are refused, so that no website can read the lists by DNS rebinding. IP
    /// addresses and localhost always work. Repeatable. Without it, only /metrics and /healthz
    /// answer to any name
    #[arg(long, env = "EASYPEERS_ADMIN_HOST", value_name = "NAME", value_delimiter = ',',
          value_parser = domain::tls_name, global = true)]
    pub admin_host: Vec<String>,

    /// Serve /metrics, /stats and /stats.json only on --admin-listen
    #[arg(long, env = "EASYPEERS_PRIVATE_METRICS", value_parser = switch, global = true)]
    pub private_metrics: bool,

    /// Protocols to serve, separated by commas
    ///
    /// Default: all, but only webtorrent and fallback with --allow-file, whose infohashes cannot
    /// restrict the others
    #[arg(
        long,
        env = "EASYPEERS_PROTOCOLS",
        value_name = "NAME",
        value_delimiter = ',',
        value_parser = protocol::Parser,
        ignore_case = true,
        global = true
    )]
    pub protocols: Vec<Protocol>,

    /// Let PeerJS clients list the ids that are in use, with listAllPeers
    #[arg(long, env = "EASYPEERS_PEERJS_DISCOVERY", value_parser = switch, global = true)]
    pub peerjs_discovery: bool,

    /// How often clients should announce, from 1s to 1h. With a range, such as 120s..600s, they
    /// announce less often while the load is high
    #[arg(long, env = "EASYPEERS_ANNOUNCE_INTERVAL", value_name = "DURATION",
          default_value = "120s", value_parser = interval, global = true)]
    pub announce_interval: RangeInclusive<Duration>,

    /// Maximum number of bytes a second to send to clients, averaged over minutes. To stay below
    /// it, the announce interval rises up to the end of its range. Default: no limit
    #[arg(long, env = "EASYPEERS_EGRESS_BUDGET", value_name = "BYTES", value_parser = size,
          global = true)]
    pub egress_budget: Option<usize>,

    /// Which peers meet first.
    #[command(flatten)]
    pub nearby: NearbySettings,

    /// Public name, for automatic HTTPS
    ///
    /// The tracker gets a certificate for it and renews it. The name must lead to this host, and
    /// TCP port 443 to the tracker. Using it accepts the terms of the authority. Its variable is
    /// not EASYPEERS_DOMAIN, which belongs to the shipped files for Caddy
    #[arg(long, env = "EASYPEERS_ACME_DOMAIN", value_name = "NAME",
          value_parser = domain::domain, global = true)]
    pub domain: Option<String>,

    /// ACME directory of the authority for --domain
    ///
    /// For a private one, name its root certificate in SSL_CERT_FILE
    #[arg(long, env = "EASYPEERS_ACME_DIRECTORY", value_name = "URL",
          default_value = domain::LETS_ENCRYPT, value_parser = domain::directory, global = true)]
    pub acme_directory: String,

    /// Folder that keeps the certificate of --domain and the secret of --turn
    ///
    /// Default: $STATE_DIRECTORY of systemd, else $XDG_STATE_HOME/easypeers,
    /// %LOCALAPPDATA%/easypeers or ~/.local/state/easypeers
    #[arg(long, env = "EASYPEERS_STATE_DIR", value_name = "DIR", global = true)]
    pub state_dir: Option<PathBuf>,

    /// PEM file with the TLS certificate chain
    ///
    /// Turns on https and wss
    #[arg(
        long,
        env = "EASYPEERS_TLS_CERT",
        value_name = "FILE",
        hide_env_values = true,
        global = true
    )]
    pub tls_cert: Option<PathBuf>,

    /// PEM file with the TLS private key
    #[arg(
        long,
        env = "EASYPEERS_TLS_KEY",
        value_name = "FILE",
        hide_env_values = true,
        global = true
    )]
    pub tls_key: Option<PathBuf>,

    /// Serve https and wss with a certificate that the tracker makes itself, for a LAN. FILE keeps
    /// the authority that signs it, and is created if it does not exist. The page /trust explains
    /// how to make a browser trust it
    #[arg(
        long,
        env = "EASYPEERS_TLS_SELF_SIGNED",
        value_name = "FILE",
        global = true
    )]
    pub tls_self_signed: Option<PathBuf>,

    /// Host name or IP address for the certificate of --tls-self-signed
    ///
    /// Repeatable. In a container, name the host that publishes the port. Default: the name and the
    /// private addresses of this host
    #[arg(long, env = "EASYPEERS_TLS_NAME", value_name = "NAME", value_delimiter = ',',
          value_parser = domain::tls_name, global = true)]
    pub tls_name: Vec<String>,

    /// Traffic that the tracker may carry in 30 days for peers that cannot use WebRTC
    ///
    /// Such as 500GiB, unlimited, or 0 to switch this WebSocket fallback off. A tenth of it can be
    /// used at once, and one address gets half of that. Links slow down when it runs out. Default:
    /// 80GiB, or with --turn the same rates as --turn-max-rate and --turn-max-rate-per-address
    #[arg(long, env = "EASYPEERS_FALLBACK_BUDGET", value_name = "SIZE|unlimited",
          value_parser = fallback::budget, global = true)]
    pub fallback_budget: Option<FallbackBudget>,

    /// The built-in STUN and TURN server.
    #[command(flatten)]
    pub relay: RelaySettings,

    /// STUN or TURN server for pages and peers
    ///
    /// stun:HOST:PORT, turn:HOST:PORT or turns:HOST:PORT. TURN may have ?transport=tcp, and needs
    /// either --turn-secret-file or a fixed user, as in turn:USER:PASSWORD@HOST:PORT. Write a comma
    /// in a password as %2C. They get it from /ice.json. Repeatable. Without one or --turn, peers
    /// of Easypeers use stun:stun.l.google.com:19302
    #[arg(long, env = "EASYPEERS_ICE_SERVER", value_name = "URL", value_delimiter = ',',
          hide_env_values = true, hide_default_value = true, value_parser = ice_url, global = true)]
    pub ice_server: Vec<String>,

    /// Tell pages and peers to use no STUN or TURN server. Peers behind different NATs can then
    /// connect only through the WebSocket fallback
    #[arg(long, env = "EASYPEERS_NO_STUN", value_parser = switch, global = true)]
    pub no_stun: bool,

    /// File with the secret shared with the TURN servers, for short-lived credentials
    #[arg(
        long,
        env = "EASYPEERS_TURN_SECRET_FILE",
        value_name = "FILE",
        hide_env_values = true,
        global = true
    )]
    pub turn_secret_file: Option<PathBuf>,

    /// The secret itself, in place of --turn-secret-file
    ///
    /// Other users of this machine can see command lines, so prefer the environment variable
    #[arg(
        long,
        env = "EASYPEERS_TURN_SECRET",
        value_name = "TEXT",
        hide_env_values = true,
        hide_default_value = true,
        allow_hyphen_values = true,
        global = true
    )]
    pub turn_secret: Option<Secret>,

    /// How long TURN credentials are valid, from 10m to 168h. Peers ask for new ones every five
    /// minutes
    #[arg(long, env = "EASYPEERS_TURN_TTL", value_name = "DURATION", default_value = "4h",
          value_parser = ttl, global = true)]
    pub turn_ttl: Duration,

    /// Folder with a web application, to serve at /
    ///
    /// Addresses that name no file get its 200.html, 404.html or index.html. The tracker's own page
    /// moves to /easypeers/. With --domain, port 80 redirects to https
    #[arg(long, env = "EASYPEERS_SITE", value_name = "FOLDER", global = true)]
    pub site: Option<PathBuf>,

    /// The store for documents.
    #[command(flatten)]
    pub store: StoreSettings,

    /// File with infohashes to refuse: one per line in hex, then an optional message for clients
    #[arg(long, env = "EASYPEERS_DENY_FILE", value_name = "FILE", global = true)]
    pub deny_file: Option<PathBuf>,

    /// File with the only infohashes to serve: one per line in hex
    #[arg(long, env = "EASYPEERS_ALLOW_FILE", value_name = "FILE", global = true)]
    pub allow_file: Option<PathBuf>,

    /// Admit only clients with an access token signed with this key
    ///
    /// FILE has an Ed25519 key in PEM, private or public, or a secret for HS256: a line of 32
    /// characters or more. With several, all are accepted, and the first one signs new tokens. See
    /// tracker token --help
    #[arg(
        long,
        env = "EASYPEERS_TOKEN_KEY",
        value_name = "FILE",
        hide_env_values = true,
        global = true
    )]
    pub token_key: Option<PathBuf>,

    /// The key itself, in place of the file of --token-key
    ///
    /// TEXT is what that file would contain. Other users of this machine can see command lines, so
    /// prefer the environment variable
    #[arg(
        long,
        env = "EASYPEERS_TOKEN_SECRET",
        value_name = "TEXT",
        hide_env_values = true,
        hide_default_value = true,
        allow_hyphen_values = true,
        global = true
    )]
    pub token_secret: Option<Secret>,

    /// Web origin whose pages may connect
    ///
    /// Such as https://example.org. Repeatable. The tracker's own page and programs can always
    /// connect. Default: *, any origin
    #[arg(long, env = "EASYPEERS_ALLOW_ORIGIN", value_name = "ORIGIN", value_delimiter = ',',
          value_parser = Origin::from_str, global = true)]
    pub allow_origin: Vec<Origin>,

    /// Web origin whose pages are refused
    ///
    /// Such as https://example.org. Repeatable. It overrides --allow-origin. To change it without a
    /// restart, set it in the config file and send HUP, which also closes the connections of these
    /// pages
    #[arg(long, env = "EASYPEERS_DENY_ORIGIN", value_name = "ORIGIN", value_delimiter = ',',
          value_parser = Origin::from_str, global = true)]
    pub deny_origin: Vec<Origin>,

    /// IP address or network whose clients are refused
    ///
    /// Such as 192.0.2.7 or 2001:db8::/32. Repeatable. To change it without a restart, set it in
    /// the config file and send HUP, which also closes the connections of these clients
    #[arg(long, env = "EASYPEERS_DENY_ADDRESS", value_name = "CIDR", value_delimiter = ',',
          value_parser = networks::denied, global = true)]
    pub deny_address: Vec<IpNet>,

    /// Reverse proxy whose X-Forwarded-For is trusted
    ///
    /// An address or a network, such as 10.0.0.0/8. Repeatable. Default: none
    #[arg(long, env = "EASYPEERS_TRUSTED_PROXY", value_name = "CIDR", value_delimiter = ',',
          value_parser = network, global = true)]
    pub trusted_proxy: Vec<IpNet>,

    /// Expect a PROXY protocol header with the client's address, version 1 or 2, at the start of
    /// each connection from --trusted-proxy
    #[arg(long, env = "EASYPEERS_PROXY_PROTOCOL", value_parser = switch, global = true)]
    pub proxy_protocol: bool,

    /// Redis through which all trackers with this URL act as one: redis://HOST[:PORT],
    /// redis://USER:PASSWORD@HOST, rediss://HOST for TLS, unix:///PATH, or
    /// redis+sentinel://HOST[,HOST...]/NAME
    #[arg(long, env = "EASYPEERS_CLUSTER_URL", value_name = "URL", hide_env_values = true,
          hide_default_value = true, value_parser = cluster_url, global = true)]
    pub cluster_url: Option<ClusterAddress>,

    /// Answer /readyz with 503 while the Redis of --cluster-url cannot be reached. New clients then
    /// go to other nodes. Connected ones are still served
    #[arg(long, env = "EASYPEERS_CLUSTER_REQUIRED", value_parser = switch, global = true)]
    pub cluster_required: bool,

    /// IP address at which the other nodes reach this one, to pass on links of the WebSocket
    /// fallback. Default: the first TCP address and port of --listen, with this host's IP address
    /// in place of [::]
    #[arg(long, env = "EASYPEERS_CLUSTER_ADVERTISE", value_name = "ADDRESS[:PORT]",
          value_parser = fallback::advertised, global = true)]
    pub cluster_advertise: Option<SocketAddr>,

    /// Maximum number of WebSocket connections. The file descriptor limit may allow fewer
    #[arg(long, env = "EASYPEERS_MAX_CONNECTIONS", value_name = "N", default_value = "1000000",
          value_parser = count, global = true)]
    pub max_connections: usize,

    /// Maximum number of connections from one address (for IPv6, from one /64). Loopback has no
    /// limit
    #[arg(long, env = "EASYPEERS_MAX_CONNECTIONS_PER_ADDRESS", value_name = "N",
          default_value = "1000", value_parser = count, global = true)]
    pub max_connections_per_address: usize,

    /// New WebSockets per second from one address, after a burst of ten times as many. Loopback has
    /// no limit
    #[arg(long, env = "EASYPEERS_MAX_UPGRADES_PER_SECOND", value_name = "N",
          default_value = "100", value_parser = rate, global = true)]
    pub max_upgrades_per_second: u32,

    /// Messages per second from one connection, after a burst of ten times as many
    #[arg(long, env = "EASYPEERS_MAX_MESSAGES_PER_SECOND", value_name = "N",
          default_value = "200", value_parser = rate, global = true)]
    pub max_messages_per_second: u32,

    /// Offers to relay per announce, up to 100. The rest is ignored
    #[arg(long, env = "EASYPEERS_MAX_OFFERS", value_name = "N", default_value = "20",
          value_parser = offers, global = true)]
    pub max_offers: usize,

    /// Maximum number of swarms of one connection
    #[arg(long, env = "EASYPEERS_MAX_SWARMS_PER_CONNECTION", value_name = "N",
          default_value = "5000", value_parser = count, global = true)]
    pub max_swarms_per_connection: usize,

    /// Maximum number of swarms
    #[arg(long, env = "EASYPEERS_MAX_SWARMS", value_name = "N", default_value = "1000000",
          value_parser = count, global = true)]
    pub max_swarms: usize,

    /// Largest message from a client, in bytes or with the suffix KiB or MiB
    #[arg(long, env = "EASYPEERS_MAX_MESSAGE_SIZE", value_name = "BYTES",
          default_value = "128KiB", value_parser = size, global = true)]
    pub max_message_size: usize,

    /// Maximum number of bytes that wait for one slow client. At three quarters of this, offers to
    /// it are dropped. At the limit, its connection is closed
    #[arg(long, env = "EASYPEERS_MAX_OUTBOX", value_name = "BYTES", default_value = "256KiB",
          value_parser = size, global = true)]
    pub max_outbox: usize,

    /// Maximum memory for messages that wait for slow clients or have not arrived in full, over all
    /// connections. The first 16 KiB of each do not count. At the limit, a connection that needs
    /// more is closed
    #[arg(long, env = "EASYPEERS_MAX_BUFFERED", value_name = "BYTES", default_value = "256MiB",
          value_parser = size, global = true)]
    pub max_buffered: usize,

    /// Compress messages of at least this size, if the client offers permessage-deflate. With off,
    /// neither side compresses. New clients get no compression while the tracker is short of CPU
    /// time
    #[arg(long, env = "EASYPEERS_COMPRESS_ABOVE", value_name = "SIZE|off", default_value = "1KiB",
          value_parser = compress_above, global = true)]
    pub compress_above: CompressAbove,

    /// Ping a connection before it has been silent this long, and close it after three times as
    /// long
    #[arg(long, env = "EASYPEERS_PING_INTERVAL", value_name = "DURATION", default_value = "30s",
          value_parser = positive, global = true)]
    pub ping_interval: Duration,

    /// How long a client may take for a request head, and for a TLS handshake
    #[arg(long, env = "EASYPEERS_HEADER_TIMEOUT", value_name = "DURATION", default_value = "10s",
          value_parser = positive, global = true)]
    pub header_timeout: Duration,

    /// How long a shutdown may take. Connections are closed one by one. The default is below the
    /// 10s after which docker stop kills
    #[arg(long, env = "EASYPEERS_DRAIN_TIMEOUT", value_name = "DURATION", default_value = "8s",
          value_parser = duration, global = true)]
    pub drain_timeout: Duration,

    /// Threads that serve connections. Default: one per core
    #[arg(long, env = "EASYPEERS_WORKERS", value_name = "N", value_parser = count, global = true)]
    pub workers: Option<usize>,

    /// Format of the log
    #[arg(
        long,
        env = "EASYPEERS_LOG_FORMAT",
        value_name = "FORMAT",
        default_value = "text",
        ignore_case = true,
        global = true
    )]
    pub log_format: LogFormat,

    /// How much to log
    #[arg(
        long,
        env = "EASYPEERS_LOG_LEVEL",
        value_name = "LEVEL",
        default_value = "info",
        ignore_case = true,
        global = true
    )]
    pub log_level: LogLevel,

    /// How much of a client's address to log
    #[arg(
        long,
        env = "EASYPEERS_LOG_ADDRESSES",
        value_name = "HOW",
        default_value = "prefix",
        ignore_case = true,
        global = true
    )]
    pub log_addresses: LogAddresses,
}

impl Default for Settings {
    fn default() -> Self {
        #[derive(clap::Parser)]
        struct Only {
            #[command(flatten)]
            settings: Settings,
        }
        // Variables are ignored here, so that the defaults do not depend on the environment.
        let command = <Only as clap::CommandFactory>::command();
        let command = command.mut_args(|argument| argument.env(Resettable::Reset));
        let matches = command.get_matches_from(["tracker"]);
        match <Only as clap::FromArgMatches>::from_arg_matches(&matches) {
            Ok(only) => only.settings,
            Err(error) => error.exit(),
        }
    }
}

impl Settings {
    /// Checks that no settings contradict each other.
    ///
    /// # Errors
    ///
    /// The first contradiction that is found.
    pub fn check(&self) -> Result<(), ConfigError> {
        self.contradictions().next().map_or(Ok(()), Err)
    }

    /// All contradictions between settings.
    pub(crate) fn contradictions(&self) -> impl Iterator<Item = ConfigError> + use<> {
        let has_turn = self.ice_server.iter().any(|url| is_turn(url));
        let (has_cert, has_authority) = (self.tls_cert.is_some(), self.tls_self_signed.is_some());
        let has_one_interval = self.announce_interval.start() == self.announce_interval.end();
        let store = self.store.store.as_ref();
        let rules = [
            (has_cert != self.tls_key.is_some(), ConfigError::TlsPair),
            (has_cert && has_authority, ConfigError::TwoCertificates),
            (
                self.domain.is_some() && (has_cert || has_authority),
                ConfigError::DomainAndCertificate,
            ),
            (
                self.no_stun && !self.ice_server.is_empty(),
                ConfigError::IceServerRefused,
            ),
            (self.no_stun && self.relay.turn, ConfigError::TurnRefused),
            (
                self.turn_secret.is_some() && self.turn_secret_file.is_some(),
                ConfigError::TwoTurnSecrets,
            ),
            (
                // An external TURN server without a fixed user needs the secret. A secret without
                // such a server is valid only for `--turn`.
                has_turn != self.has_turn_secret() && (has_turn || !self.relay.turn),
                ConfigError::TurnPair,
            ),
            (
                self.proxy_protocol && self.trusted_proxy.is_empty(),
                ConfigError::NoProxy,
            ),
            (
                self.egress_budget.is_some() && has_one_interval,
                ConfigError::NoRange,
            ),
            (
                self.private_metrics && self.admin_listen.is_none(),
                ConfigError::NoAdmin,
            ),
            (
                self.cluster_required && self.cluster_url.is_none(),
                ConfigError::NoCluster,
            ),
            (
                store.is_some_and(StoreAddress::is_mistaken),
                ConfigError::StoreForm,
            ),
        ];
        let rules = rules.into_iter();
        rules.filter_map(|(is_broken, error)| is_broken.then_some(error))
    }

    /// Whether the operator has given a TURN secret, in a file or as a value.
    pub(crate) const fn has_turn_secret(&self) -> bool {
        self.turn_secret_file.is_some() || self.turn_secret.is_some()
    }

    /// Serves on `port` instead of the ports in `listen`.
    pub(crate) fn set_port(&mut self, port: u16) -> Result<(), ConfigError> {
        let mut has_port = false;
        for listen in &mut self.listen {
            if let Listen::Tcp(address) = listen {
                address.set_port(port);
                has_port = true;
            }
        }
        has_port.then_some(()).ok_or(ConfigError::NoPort)
    }

    /// The paths of all files and folders that the settings name.
    pub(crate) fn paths_mut(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        let store = match &mut self.store.store {
            Some(StoreAddress::File(path)) => Some(path),
            _ => None,
        };
        let listens = self.listen.iter_mut().chain(&mut self.admin_listen);
        let sockets = listens.filter_map(|listen| match listen {
            Listen::Unix(path) => Some(path),
            Listen::Tcp(_) => None,
        });
        let files = [
            &mut self.state_dir,
            &mut self.tls_cert,
            &mut self.tls_key,
            &mut self.tls_self_signed,
            &mut self.turn_secret_file,
            &mut self.site,
            &mut self.deny_file,
            &mut self.allow_file,
            &mut self.token_key,
            &mut self.nearby.nearby_networks,
            &mut self.nearby.nearby_database,
        ];
        files.into_iter().flatten().chain(store).chain(sockets)
    }

    /// Removes each address that another one includes, as `[::]` includes `0.0.0.0`. Binding both
    /// would fail.
    pub(crate) fn drop_covered_addresses(&mut self) {
        listen::drop_covered(&mut self.listen);
        listen::drop_covered(&mut self.relay.turn_listen);
    }

    /// Whether the tracker uses TLS, and so serves https and wss.
    #[must_use]
    pub fn is_tls(&self) -> bool {
        self.tls_cert.is_some() || self.tls_self_signed.is_some() || self.domain.is_some()
    }
}

/// Why settings cannot be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// The config file cannot be read, or is invalid.
    #[error(transparent)]
    File(#[from] FileError),
    /// Only one of `--tls-cert` and `--tls-key` is set.
    #[error("--tls-cert and --tls-key go together: give both or neither")]
    TlsPair,
    /// Both `--tls-cert` and `--tls-self-signed` are set.
    #[error("--tls-cert and --tls-self-signed exclude each other")]
    TwoCertificates,
    /// `--domain` is combined with another source of certificates.
    #[error("--domain gets a certificate itself: remove it, or --tls-cert and --tls-self-signed")]
    DomainAndCertificate,
    /// A TURN server is named without a secret, or a secret without a TURN server.
    #[error(
        "a turn: --ice-server and --turn-secret-file go together: give both or neither. --turn-secret \
         can replace the file. A server with a fixed user needs no secret: turn:USER:PASSWORD@HOST"
    )]
    TurnPair,
    /// Both `--turn-secret-file` and `--turn-secret` are set.
    #[error(
        "--turn-secret-file and --turn-secret (EASYPEERS_TURN_SECRET) exclude each other; remove one"
    )]
    TwoTurnSecrets,
    /// `--no-stun` is combined with `--ice-server`.
    #[error(
        "--no-stun and --ice-server exclude each other: peers use the servers that are named, or none"
    )]
    IceServerRefused,
    /// `--no-stun` is combined with `--turn`.
    #[error("--no-stun and --turn exclude each other: --turn is a STUN server for peers")]
    TurnRefused,
    /// `--port` is set, but `--listen` has only Unix sockets.
    #[error("--port needs an address: --listen has Unix sockets only")]
    NoPort,
    /// `--proxy-protocol` is set without `--trusted-proxy`.
    #[error("--proxy-protocol needs --trusted-proxy: who sends the header?")]
    NoProxy,
    /// `--egress-budget` is set, but `--announce-interval` is not a range, so the tracker cannot
    /// slow its clients down.
    #[error("--egress-budget needs a range to choose from, such as --announce-interval 120s..600s")]
    NoRange,
    /// `--private-metrics` is set without `--admin-listen`, so nobody could read the metrics.
    #[error(
        "--private-metrics needs an address to serve them on, such as --admin-listen 127.0.0.1:3010"
    )]
    NoAdmin,
    /// `tracker token` was run without a key to sign with.
    #[error(
        "tracker token needs --token-key or EASYPEERS_TOKEN_SECRET: the key that the tracker has too"
    )]
    NoTokenKey,
    /// `tracker backup` or `tracker restore` was run without `--store`.
    #[error("tracker backup and tracker restore need --store: the file that the tracker has")]
    NoStore,
    /// `--store` looks like a mistyped URL. The value is not quoted, because it may contain a
    /// password.
    #[error(
        "--store looks like an address without ://; write redis://HOST:PORT for a Redis, or ./NAME for a file"
    )]
    StoreForm,
    /// A backup would be written into the folder of `--site`, where everybody could download it.
    #[error("everybody could download {}, because it is in the folder of --site; choose another place", .0.display())]
    PublicBackup(PathBuf),
    /// `--cluster-required` is set without `--cluster-url`.
    #[error("--cluster-required needs --cluster-url")]
    NoCluster,
    /// `--cluster-url` is invalid. It is checked here because clap's error would show its password.
    #[error("--cluster-url: {0}")]
    ClusterAddress(ClusterAddressError),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_are_those_of_the_flags() {
        let settings = Settings::default();
        assert_eq!(settings.listen, [DEFAULT_LISTEN.parse().unwrap()]);
        assert_eq!(settings.listen[0].to_string(), DEFAULT_LISTEN);
        assert_eq!(
            settings.listen,
            [Listen::Tcp(
                (std::net::Ipv6Addr::UNSPECIFIED, listen::DEFAULT_PORT).into()
            )]
        );
        let interval = Duration::from_secs(120);
        assert_eq!(settings.announce_interval, interval..=interval);
    }
}
