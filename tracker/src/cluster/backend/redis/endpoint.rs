//! Parses the URL of a Redis, finds its master, and explains why a connection fails. The cluster
//! and the store both use this.
//!
//! The crate `redis` parses `redis://`, `rediss://` (TLS), `valkey://`, `valkeys://` and `unix://`.
//! We add `redis+sentinel://[user:password@]host[:port][,host[:port]...]/NAME[/DB]`, which asks the
//! Sentinels for the master NAME before each connection. The user and password are the master's,
//! and Sentinels get none. `rediss+sentinel://` uses TLS for the master, and for each Sentinel that
//! does not answer without it.

use std::fmt;
use std::time::Duration;

use redis::io::tcp::TcpSettings;
use redis::{Client, ConnectionAddr, ConnectionInfo, IntoConnectionInfo, RedisError, RedisResult};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::tls_files::TlsFiles;
use crate::cluster::model::RelayError;
use crate::settings::cluster_address::{ClusterAddressError, mask};

/// The timeout for opening a connection, including its handshake.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a server gets to send a refusal, and how many bytes of it are read.
const REFUSAL_TIMEOUT: Duration = Duration::from_millis(500);
const MAX_REFUSAL_BYTES: u64 = 200;

const PROTECTED_MODE: &str = "the Redis answers DENIED, because it is in protected mode and serves only \
    its own host; give it a password with `requirepass`, and put that into the URL";

/// The default port of a Sentinel.
const SENTINEL_PORT: u16 = 26379;

const URL_FORMS_ADVICE: &str = "use redis://[[USER]:PASSWORD@]HOST[:PORT][/DB], rediss:// for TLS, \
    unix:///PATH, or redis+sentinel://[[USER]:PASSWORD@]HOST[:PORT][,...]/NAME[/DB]";

/// A parsed URL of a Redis, with the TLS files that it names.
pub(crate) struct RedisEndpoint {
    place: Place,
    files: TlsFiles,
}

/// Where the Redis is: at one fixed address, or wherever its Sentinels say.
enum Place {
    One(Box<ConnectionInfo>),
    Sentinels {
        /// The URLs of the Sentinels.
        urls: Vec<String>,
        /// The name by which the Sentinels know the master.
        name: String,
        /// Scheme and credentials of the master's URL.
        head: String,
        /// The end of the master's URL, which selects the database.
        tail: String,
    },
}

impl fmt::Debug for RedisEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.place {
            Place::One(info) => write!(f, "{}", info.addr()),
            Place::Sentinels { urls, name, .. } => write!(f, "{name} of {urls:?}"),
        }
    }
}

/// Parses a URL without Sentinels into connection settings.
fn info(url: &str) -> Result<ConnectionInfo, ClusterAddressError> {
    let rest = url.split_once("://").map_or("", |(_, rest)| rest);
    let place = rest.rsplit_once('@').map_or(rest, |(_, place)| place);
    if place.contains('#') {
        // The crate `redis` would take `#insecure` as an order to skip the check of certificates.
        return Err(ClusterAddressError::new(
            "there is nothing to be said behind a #",
        ));
    }
    let info = url.into_connection_info();
    // The crate's own error is not shown, because it may quote the password.
    let info = info.map_err(|_| {
        ClusterAddressError::new(format!(
            "{} is not understood: {URL_FORMS_ADVICE}",
            mask(url)
        ))
    })?;
    Ok(info.set_tcp_settings(TcpSettings::default().set_nodelay(true)))
}

impl Place {
    fn parse(url: &str) -> Result<Self, ClusterAddressError> {
        let (scheme, rest) = url
            .split_once("://")
            .ok_or_else(|| ClusterAddressError::new(URL_FORMS_ADVICE))?;
        let tls = match scheme {
            "redis+sentinel" => "redis",
            "rediss+sentinel" => "rediss",
            "redis+cluster" | "rediss+cluster" => {
                let text = "a Redis Cluster is not used: give one Redis, or its Sentinels. One is \
                    enough, and the trackers serve on without it";
                return Err(ClusterAddressError::new(text));
            }
            _ => return Ok(Self::One(Box::new(info(url)?))),
        };
        let (credentials, place) = match rest.rsplit_once('@') {
            Some((credentials, place)) => (format!("{credentials}@"), place),
            None => (String::new(), rest),
        };
        let mut parts = place.split('/');
        let (hosts, name, db) = (parts.next(), parts.next(), parts.next());
        let (Some(hosts), Some(name)) = (
            hosts.filter(|h| !h.is_empty()),
            name.filter(|n| !n.is_empty()),
        ) else {
            return Err(ClusterAddressError::new(URL_FORMS_ADVICE));
        };
        let sentinel = |host: &str| {
            let has_port = host
                .rsplit_once(':')
                .is_some_and(|(_, port)| port.parse::<u16>().is_ok());
            match has_port {
                true => format!("redis://{host}"),
                false => format!("redis://{host}:{SENTINEL_PORT}"),
            }
        };
        let place = Self::Sentinels {
            urls: hosts.split(',').map(sentinel).collect(),
            name: name.to_owned(),
            head: format!("{tls}://{credentials}"),
            tail: db.map(|db| format!("/{db}")).unwrap_or_default(),
        };
        if let Self::Sentinels { urls, .. } = &place {
            urls.iter().try_for_each(|url| info(url).map(|_| ()))?;
        }
        // Check the credentials and the database now, with a made-up address.
        place.master("host", 1)?;
        Ok(place)
    }

    /// The connection settings for the master at `host` and `port`. A URL without Sentinels ignores
    /// these two arguments.
    fn master(&self, host: &str, port: u16) -> Result<ConnectionInfo, ClusterAddressError> {
        match self {
            Self::One(info) => Ok((**info).clone()),
            Self::Sentinels { head, tail, .. } => {
                let host = match host.contains(':') {
                    true => format!("[{host}]"),
                    false => host.to_owned(),
                };
                info(&format!("{head}{host}:{port}{tail}"))
            }
        }
    }
}

impl RedisEndpoint {
    pub(crate) fn parse(url: &str) -> Result<Self, ClusterAddressError> {
        let (url, files) = TlsFiles::take(url)?;
        let place = Place::parse(&url)?;
        Ok(Self { place, files })
    }

    /// Returns a client for the master, after asking the Sentinels if there are any. They are asked
    /// in order, and the first that names a master decides.
    pub(crate) async fn client(&self) -> Result<Client, RelayError> {
        let Place::Sentinels {
            urls, name, head, ..
        } = &self.place
        else {
            return self.open(self.place.master("", 0));
        };
        let mut reasons = Vec::new();
        for plain in urls {
            let tls = head.starts_with("rediss:");
            let tls = tls.then(|| plain.replacen("redis:", "rediss:", 1));
            for url in std::iter::once(plain).chain(&tls) {
                match self.ask(url, name).await {
                    Ok((host, port)) => return self.open(self.place.master(&host, port)),
                    Err(error) => reasons.push(format!("Sentinel {url}: {error}")),
                }
            }
        }
        Err(RelayError(reasons.join(". ")))
    }

    /// Asks one Sentinel where the master is.
    async fn ask(&self, url: &str, name: &str) -> Result<(String, u16), RelayError> {
        let client = self.open(info(url))?;
        let connection = client.get_multiplexed_async_connection();
        let mut connection = connecting(&client, connection).await?;
        let mut question = redis::cmd("SENTINEL");
        question.arg("GET-MASTER-ADDR-BY-NAME").arg(name);
        let answer = question.query_async::<Option<(String, u16)>>(&mut connection);
        connecting(&client, answer)
            .await?
            .ok_or_else(|| RelayError(format!("there is no master {name}")))
    }

    fn open(
        &self,
        info: Result<ConnectionInfo, ClusterAddressError>,
    ) -> Result<Client, RelayError> {
        let info = info.map_err(|error| RelayError(error.to_string()))?;
        Ok(match info.addr() {
            ConnectionAddr::TcpTls { .. } => {
                // The crate `redis` uses the process's default crypto provider, and panics if there
                // is none and rustls was built with two. If the application has installed one, this
                // call changes nothing.
                let _ = crate::net::crypto::provider().install_default();
                Client::build_with_tls(info, self.files.read()?)?
            }
            _ => Client::open(info)?,
        })
    }
}

impl From<RedisError> for RelayError {
    fn from(error: RedisError) -> Self {
        let text = error.to_string();
        // The crate `redis` replaces the code NOPERM when SELECT is refused, so only the text shows
        // it.
        match error.code() == Some("NOPERM") || text.contains("no permissions") {
            true => Self(format!(
                "{text}; check its ACL against the list in docs/operations.md"
            )),
            false => Self(text),
        }
    }
}

/// Waits for one step of opening a connection, and adds advice to its error. A server that requires
/// TLS or a client certificate hangs up without saying why.
pub(crate) async fn connecting<T>(
    client: &Client,
    step: impl Future<Output = RedisResult<T>>,
) -> Result<T, RelayError> {
    let step = async { Ok(step.await) };
    let error = match bounded("connecting", step).await? {
        Ok(value) => return Ok(value),
        Err(error) => error,
    };
    let text = error.to_string();
    let has_hung_up = error.is_io_error()
        && !(error.is_connection_refusal() || error.is_timeout() || text.contains("lookup"));
    let address = client.get_connection_info().addr();
    let refusal = match address {
        ConnectionAddr::Tcp(host, port) if has_hung_up => Box::pin(refusal(host, *port)).await,
        _ => None,
    };
    if refusal.as_ref().unwrap_or(&text).contains("protected mode") {
        return Err(RelayError(PROTECTED_MODE.to_owned()));
    }
    if let Some(refusal) = refusal {
        return Err(RelayError(format!("the server refuses: {refusal:?}")));
    }
    let hint = match address {
        _ if !has_hung_up => "",
        ConnectionAddr::Tcp(..) => "; if the server speaks TLS, begin the URL with rediss",
        ConnectionAddr::TcpTls { .. } if text.contains("UnknownIssuer") => {
            "; to trust the server's authority, add ?ca=FILE to the URL"
        }
        ConnectionAddr::TcpTls { .. } if !text.contains("peer certificate") => {
            "; if the server asks for a client certificate, add ?cert=FILE&key=FILE to the URL"
        }
        _ => "",
    };
    Err(RelayError(format!("{}{hint}", RelayError::from(error))))
}

/// Reads the error that a server sends just before it hangs up, as Redis does in protected mode or
/// with too many clients. The crate `redis` reports only a broken connection, so this opens a
/// second one.
async fn refusal(host: &str, port: u16) -> Option<String> {
    let listen = async {
        let stream = TcpStream::connect((host, port)).await.ok()?;
        let (mut reader, mut line) = (
            BufReader::new(stream.take(MAX_REFUSAL_BYTES)),
            String::new(),
        );
        reader.read_line(&mut line).await.ok()?;
        Some(line.strip_prefix('-')?.trim_end().to_owned())
    };
    timeout(REFUSAL_TIMEOUT, listen).await.ok()?
}

/// Waits for `future`, and fails after [`CONNECT_TIMEOUT`]. `what` names the step in the error.
pub(super) async fn bounded<T>(
    what: &str,
    future: impl Future<Output = RedisResult<T>>,
) -> Result<T, RelayError> {
    match timeout(CONNECT_TIMEOUT, future).await {
        Ok(result) => Ok(result?),
        Err(_) => Err(RelayError(format!(
            "{what} took more than {CONNECT_TIMEOUT:?}"
        ))),
    }
}
