//! Defines the command-line arguments of `peer`, and converts them into the library's [`Options`].
//! The doc comments of the fields are the help texts.
//!
//! This file only validates single values. `command` checks which flags fit together, and
//! recognises `send` and `receive`, which clap reads as topics.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use clap::Parser;
use clap_complete::Shell;
use easypeers::link::{IceServer, UdpPorts};
use easypeers::tracker::{PUBLIC_TRACKERS, TrackerUrl};
use easypeers::{
    DEFAULT_MAX_PEERS, DEFAULT_TRACKER, IceServers, InfoHash, MAX_MAX_PEERS, MIN_MAX_PEERS,
    Options, Rate,
};
use easypeers_cli::duration;
use easypeers_proto::crypto::record::MAX_NAME;

use super::{help, ice};

/// Peer-to-peer chat by topic, end-to-end encrypted.
///
/// Joins the mesh of TOPIC. Trackers introduce the peers to each other. Messages then travel from
/// peer to peer over WebRTC, encrypted.
#[derive(Debug, Parser)]
#[command(name = "peer", version = easypeers_cli::version::LONG_VERSION, after_help = help::EXAMPLES,
          mut_args(help::in_group))]
pub(crate) struct Arguments {
    /// Topic to join. Peers with the same topic find each other. EASYPEERS_TOPIC replaces the
    /// default
    #[arg(default_value = "demo", value_parser = topic)]
    pub(crate) topic: String,

    /// After "send": files and folders to offer, or - for standard input. After "receive": the code
    /// or the link of an offer. If you omit it, you are prompted
    #[arg(value_name = "FILE|CODE")]
    pub(crate) operands: Vec<PathBuf>,

    /// Tracker that introduces peers. Repeat it to use several at once [default: EASYPEERS_TRACKER,
    /// or tracker = "URL" in ~/.config/easypeers/peer.toml, or else ws://localhost:3000]
    #[arg(long = "tracker", value_name = "URL", value_parser = tracker)]
    pub(crate) trackers: Vec<TrackerUrl>,

    /// Use the public trackers, in addition to those of --tracker
    #[arg(long)]
    pub(crate) public: bool,

    /// Time between two announces to a tracker, from 1s to 1h. The tracker may ask for another
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = timeout)]
    pub(crate) timeout: Duration,

    /// What the other members call you. Default: a nickname such as Teal Otter
    #[arg(long, value_name = "NAME", value_parser = name)]
    pub(crate) name: Option<String>,

    /// Only peers that use the same password can connect. Other users of this machine can see
    /// command lines, so the environment variable is safer
    #[arg(
        long,
        env = "EASYPEERS_PASSWORD",
        value_name = "TEXT",
        hide_env_values = true
    )]
    pub(crate) password: Option<String>,

    /// An edit key or a view key, in place of --password. The environment variable is safer here
    /// too
    #[arg(
        long,
        env = "EASYPEERS_KEY",
        value_name = "KEY",
        hide_env_values = true,
        conflicts_with_all = ["password", "compat"]
    )]
    pub(crate) key: Option<String>,

    /// Print events and messages as JSON, one object per line
    #[arg(long)]
    pub(crate) json: bool,

    /// File that keeps this peer's keys, and with them its address. Created if it does not exist.
    /// Default: new keys at every start
    #[arg(long, value_name = "FILE")]
    pub(crate) identity: Option<PathBuf>,

    /// Join the swarm with this infohash (40 hex digits) instead of the topic's
    #[arg(long, value_name = "HEX40", value_parser = identifier)]
    pub(crate) identifier: Option<InfoHash>,

    /// How far back to replay messages from before joining, up to 5m
    #[arg(long, value_name = "DURATION", default_value = "0s", value_parser = history)]
    pub(crate) history: Duration,

    /// Broadcasts that each peer may send: N a second, and BURST at once after a pause. Others
    /// wait. Use the same rate in the whole topic, because a peer accepts at most twice its own
    /// [default: 70/200]
    #[arg(long, value_name = "N/BURST", value_parser = rate)]
    pub(crate) rate: Option<Rate>,

    /// Let "send" offer this text
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    pub(crate) text: Option<String>,

    /// Let "send" leave out what matches, written as in .gitignore. Repeatable
    #[arg(long, value_name = "GLOB")]
    pub(crate) exclude: Vec<String>,

    /// Let "send" leave out .git and what git ignores
    #[arg(long)]
    pub(crate) gitignore: bool,

    /// Folder for the files of "receive". Created if it does not exist [default: the current one]
    #[arg(long, value_name = "FOLDER")]
    pub(crate) dir: Option<PathBuf>,

    /// Let "receive" replace files without asking
    #[arg(long)]
    pub(crate) overwrite: bool,

    /// Let "receive" write its one file to standard output, and all else to standard error
    #[arg(long, conflicts_with_all = ["dir", "overwrite"])]
    pub(crate) stdout: bool,

    /// Let "receive" ask nothing. It still replaces files only with --overwrite
    #[arg(long, short)]
    pub(crate) yes: bool,

    /// Number of links to other peers
    #[arg(long, value_name = "N", default_value_t = DEFAULT_MAX_PEERS, value_parser = max_peers)]
    pub(crate) max_peers: usize,

    /// Also connect to peers of Easypeers 1. Nothing proves who wrote their messages. They know no
    /// passwords, so this cannot be combined with --password
    #[arg(long, conflicts_with = "password")]
    pub(crate) compat: bool,

    /// Show messages of Easypeers 1 that other peers pass on. Nothing proves who wrote them.
    /// Included in --compat
    #[arg(long)]
    pub(crate) accept_bridged: bool,

    /// STUN or TURN server, for links through NATs: stun:HOST[:PORT] or
    /// turn:USER:PASSWORD@HOST[:PORT]. Repeatable. Write an @ in a user or password as %40, and a
    /// colon in a user as %3A, except in TIME:NAME. TURN may have ?transport=tcp, or be turns: for
    /// TLS. Default: the servers that the tracker names, or else stun:stun.l.google.com:19302 if a
    /// tracker is on the internet
    #[arg(long = "ice-server", env = "EASYPEERS_ICE_SERVER", value_name = "URL",
          hide_env_values = true, value_parser = ice::parse)]
    pub(crate) ice_servers: Vec<IceServer>,

    /// Use no STUN or TURN servers except those of --ice-server
    #[arg(long)]
    pub(crate) no_stun: bool,

    /// Use only this transport for links: webrtc never sends data through a tracker, and websocket
    /// sends all of it through the tracker, end-to-end encrypted. Default: WebRTC where it works,
    /// and the tracker otherwise
    #[arg(long = "transport", value_name = "NAME", value_delimiter = ',')]
    pub(crate) transports: Vec<easypeers::Transport>,

    /// Connect only through TURN servers, which hides this machine's address from other peers
    #[arg(long)]
    pub(crate) relay_only: bool,

    /// Send files and large messages on the WebRTC data channel, which is slower when packets are
    /// lost
    #[arg(long)]
    pub(crate) no_quic: bool,

    /// UDP port for all links, or a range such as 40000-40100 with a port for each link and offer.
    /// With a single port, TURN servers are reached over TCP or TLS only. Default: any
    #[arg(long, value_name = "N|N-M")]
    pub(crate) udp_port: Option<UdpPorts>,

    /// Address of this machine to use for links. Repeatable. Default: all
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) bind: Vec<IpAddr>,

    /// Address at which others reach this machine, if a NAT maps its ports one to one. Repeatable
    #[arg(long = "public-address", value_name = "ADDRESS")]
    pub(crate) public_addresses: Vec<IpAddr>,

    /// Serve Prometheus metrics at http://ADDRESS:PORT/metrics
    #[arg(long, env = "EASYPEERS_METRICS_LISTEN", value_name = "ADDRESS:PORT")]
    pub(crate) metrics_listen: Option<SocketAddr>,

    /// Exit with 0 if the peer that serves metrics at --metrics-listen is healthy
    #[arg(long, requires = "metrics_listen")]
    pub(crate) healthcheck: bool,

    /// Test trackers, clock, UDP, NAT and relays, say what fails and what to do, and exit: with 1
    /// if a check failed. Also with --json
    #[arg(long)]
    pub(crate) doctor: bool,

    /// Print a shell completion script and exit
    #[arg(long, value_name = "SHELL")]
    pub(crate) completions: Option<Shell>,

    /// Print the man page and exit
    #[arg(long)]
    pub(crate) man: bool,

    /// Stay in the mesh after standard input ends
    #[arg(long)]
    pub(crate) stay: bool,

    /// Send each line as it is, even if it starts with /msg
    #[arg(long)]
    pub(crate) no_commands: bool,

    /// Log level on standard error: off, error, warn, info, debug or trace
    #[arg(long, env = "EASYPEERS_LOG_LEVEL", value_name = "LEVEL", default_value = "warn",
          value_parser = log_level)]
    pub(crate) log_level: String,
}

impl Arguments {
    /// All trackers to use, without duplicates: those of `--tracker` and `--public`, or else the
    /// default one on localhost.
    pub(crate) fn all_trackers(&self) -> Vec<TrackerUrl> {
        let public = PUBLIC_TRACKERS.iter().filter(|_| self.public);
        let public = public.filter_map(|url| tracker(url).ok());
        let mut all: Vec<TrackerUrl> = Vec::new();
        for url in self.trackers.iter().cloned().chain(public) {
            if !all.contains(&url) {
                all.push(url);
            }
        }
        if all.is_empty() {
            all.extend(tracker(DEFAULT_TRACKER));
        }
        all
    }

    /// The library's options, without the identity.
    pub(crate) fn options(&self) -> Options {
        let mut options = Options::default();
        options.max_peers = self.max_peers;
        options.timeout = self.timeout;
        options.trackers = self.all_trackers();
        options.identifier = self.identifier;
        options.password = self.password.clone();
        options.key = self.key.clone();
        options.ice_servers = if self.no_stun || !self.ice_servers.is_empty() {
            IceServers::Only(self.ice_servers.clone())
        } else {
            IceServers::Auto
        };
        if !self.transports.is_empty() {
            options.transports.clone_from(&self.transports);
        }
        options.relay_only = self.relay_only;
        options.quic = !self.no_quic;
        options.bind = self.bind.clone();
        options.udp_ports = self.udp_port.clone().unwrap_or(UdpPorts::Any);
        options.public_addresses = self.public_addresses.clone();
        options.history = self.history;
        options.limits.author = self.rate.unwrap_or(options.limits.author);
        options.compat = self.compat;
        options.accept_bridged = self.accept_bridged;
        options
    }
}

fn topic(text: &str) -> Result<String, String> {
    match text {
        "" => Err("a topic needs at least one character".to_owned()),
        text => Ok(text.to_owned()),
    }
}

fn name(text: &str) -> Result<String, String> {
    match text.trim() {
        name if name.len() > MAX_NAME => Err(format!("a name has at most {MAX_NAME} bytes")),
        name => Ok(name.to_owned()),
    }
}

fn tracker(text: &str) -> Result<TrackerUrl, String> {
    TrackerUrl::from_str(text).map_err(|error| error.to_string())
}

fn max_peers(text: &str) -> Result<usize, String> {
    let range = MIN_MAX_PEERS..=MAX_MAX_PEERS;
    let number = text.parse().ok().filter(|number| range.contains(number));
    number.ok_or_else(|| format!("expected a number from {MIN_MAX_PEERS} to {MAX_MAX_PEERS}"))
}

fn timeout(text: &str) -> Result<Duration, String> {
    let timeout = duration(text)?;
    if !(Duration::from_secs(1)..=Duration::from_secs(3600)).contains(&timeout) {
        return Err("expected a duration from 1s to 1h".to_owned());
    }
    Ok(timeout)
}

fn history(text: &str) -> Result<Duration, String> {
    let history = duration(text)?;
    if history > Duration::from_secs(300) {
        return Err("peers keep messages for 5m at most".to_owned());
    }
    Ok(history)
}

fn rate(text: &str) -> Result<Rate, String> {
    let numbers = text.split_once('/');
    let rate = numbers.and_then(|(per_second, burst)| {
        let numbers = (per_second.parse::<u32>().ok()?, burst.parse::<u32>().ok()?);
        (numbers.0 > 0 && numbers.1 > 0).then(|| Rate::new(numbers.0 as f32, numbers.1 as f32))
    });
    rate.ok_or_else(|| "expected two numbers above 0, such as 50/200".to_owned())
}

fn identifier(text: &str) -> Result<InfoHash, String> {
    text.parse()
        .map_err(|_| "expected an infohash of 40 hex digits".to_owned())
}

fn log_level(text: &str) -> Result<String, String> {
    // `EnvFilter` takes any word that is not a level for the name of a module, and then logs
    // nothing else.
    let is_module =
        text.contains(['=', ':', ',']) || text.starts_with("easypeers") || text == "peer";
    let is_level = text.parse::<tracing::level_filters::LevelFilter>().is_ok();
    if (is_module || is_level) && tracing_subscriber::EnvFilter::try_new(text).is_ok() {
        return Ok(text.to_owned());
    }
    Err("expected off, error, warn, info, debug or trace".to_owned())
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    fn parsed(flags: &[&str]) -> Result<Arguments, clap::Error> {
        Arguments::try_parse_from(std::iter::once(&"peer").chain(flags))
    }

    #[test]
    fn the_definition_is_sound() {
        Arguments::command().debug_assert();
    }

    #[test]
    fn without_flags_it_is_demo_on_the_local_tracker() {
        let arguments = parsed(&[]).unwrap();
        assert_eq!(arguments.topic, "demo");
        let options = arguments.options();
        assert_eq!(options.trackers, Options::default().trackers);
        assert_eq!(options.max_peers, 6);
        assert_eq!(options.timeout, Duration::from_secs(30));
        assert_eq!(options.ice_servers, IceServers::Auto);
        assert_eq!(options.udp_ports, UdpPorts::Any);
        assert!(!options.compat && !options.accept_bridged && !options.relay_only);
        assert!(options.identity.is_none());
        assert!(!arguments.json && !arguments.stay);
    }

    #[test]
    fn every_flag_reaches_the_options() {
        let arguments = parsed(&[
            "garden",
            "--tracker",
            "ws://127.0.0.1:1",
            "--tracker",
            "ws://127.0.0.1:2",
            "--max-peers",
            "9",
            "--timeout",
            "1.5m",
            "--password",
            "secret",
            "--json",
            "--identity",
            "me",
            "--identifier",
            &"0A".repeat(20),
            "--rate",
            "5/7",
            "--accept-bridged",
            "--ice-server",
            "stun:192.0.2.1",
            "--relay-only",
            "--no-quic",
            "--udp-port",
            "5-7",
            "--bind",
            "127.0.0.1",
            "--bind",
            "::1",
            "--public-address",
            "192.0.2.9",
            "--metrics-listen",
            "127.0.0.1:0",
            "--stay",
            "--log-level",
            "debug",
        ])
        .unwrap();
        let options = arguments.options();
        assert_eq!(options.trackers.len(), 2);
        assert_eq!(options.max_peers, 9);
        assert_eq!(options.timeout, Duration::from_secs(90));
        assert_eq!(options.password.as_deref(), Some("secret"));
        assert_eq!(options.identifier.unwrap().as_bytes(), &[10; 20]);
        assert_eq!(options.limits.author, Rate::new(5.0, 7.0));
        assert!(options.accept_bridged && options.relay_only && !options.quic);
        assert!(arguments.json && arguments.stay);
        assert!(parsed(&["--compat"]).unwrap().options().compat);
        assert_eq!(options.udp_ports, UdpPorts::Range(5..=7));
        assert_eq!(options.bind.len(), 2);
        assert_eq!(options.public_addresses.len(), 1);
        assert_eq!(arguments.identity.unwrap().to_str(), Some("me"));
        assert_eq!(arguments.metrics_listen.unwrap().port(), 0);
        let IceServers::Only(servers) = options.ice_servers else {
            panic!("the given server is not used");
        };
        assert_eq!(servers[0].urls, ["stun:192.0.2.1:3478"]);
    }

    #[test]
    fn trackers_are_the_given_and_the_public_ones_once_each() {
        let texts = |flags: &[&str]| -> Vec<String> {
            let trackers = parsed(flags).unwrap().all_trackers();
            trackers.iter().map(ToString::to_string).collect()
        };
        assert_eq!(texts(&[]), [DEFAULT_TRACKER]);
        assert_eq!(texts(&["--public"]), PUBLIC_TRACKERS);
        let mine = ["--tracker", "ws://a", "--tracker", "ws://a"];
        assert_eq!(texts(&mine), ["ws://a"]);
        assert_eq!(
            texts(&[&mine[..], &["--public"]].concat()).len(),
            1 + PUBLIC_TRACKERS.len()
        );
    }

    #[test]
    fn without_stun_there_is_no_server_at_all() {
        let options = parsed(&["--no-stun"]).unwrap().options();
        assert_eq!(options.ice_servers, IceServers::Only(Vec::new()));
    }

    #[test]
    fn bad_values_are_refused_with_status_2_and_a_reason() {
        for (flags, reason) in [
            (&["--max-peers", "1"][..], "from 2 to 64"),
            (&["--max-peers", "65"], "from 2 to 64"),
            (&["--max-peers", "six"], "from 2 to 64"),
            (&["--timeout", "0s"], "from 1s to 1h"),
            (&["--timeout", "5 d"], "such as 90s"),
            (&["--name", &"a".repeat(257)], "at most 256 bytes"),
            (&["--rate", "5"], "such as 50/200"),
            (&["--rate", "5/0"], "such as 50/200"),
            (
                &["--tracker", "http://localhost"],
                "expected ws://HOST:PORT",
            ),
            (&["--identifier", "abc"], "40 hex digits"),
            (&["--udp-port", "0"], "1 to 65535"),
            (&["--udp-port", "9-7"], "expected a UDP port"),
            (&["--udp-port", "65536"], "1 to 65535"),
            (&["--bind", "localhost"], "invalid IP address"),
            (&["--metrics-listen", "9000"], "invalid socket address"),
            (&["--ice-server", "http://x"], "stun:HOST"),
            (&["--log-level", "loud=very"], "off, error"),
            (&["--compat", "--password", "x"], "cannot be used with"),
            (&["--key", "x", "--password", "x"], "cannot be used with"),
            (&[""], "at least one character"),
            (&["--jsom"], "--json"),
        ] {
            let error = parsed(flags).unwrap_err();
            assert_eq!(error.exit_code(), 2, "{flags:?}");
            assert!(error.to_string().contains(reason), "{flags:?}: {error}");
        }
    }

    #[test]
    fn secrets_of_the_environment_are_not_in_the_help() {
        for name in ["password", "key", "ice_servers"] {
            let command = Arguments::command();
            let argument = command
                .get_arguments()
                .find(|a| a.get_id() == name)
                .unwrap();
            assert!(argument.is_hide_env_values_set(), "{name}");
        }
    }
}
