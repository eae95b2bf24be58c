//! The binary: command line, signals, exit status, messages to the supervisor.

use std::ffi::OsString;
use std::io::{ErrorKind, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, anyhow, bail, ensure};
use easypeers_cli::container;
use easypeers_cli::platform::signals::{self, Signals};
use easypeers_cli::platform::supervisor::{self, State};
use easypeers_cli::platform::{disk, process};
use tracker::cli::{CliError, Invocation, Parsed, Written, read, unknown_variables};
use tracker::log::Filter;
use tracker::settings::{Listen, LogFormat};
use tracker::{
    Inherited, ListenError, Reloader, Server, ServerError, Settings, healthcheck, keep_turn_secret,
    network_address,
};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let result = run(std::env::args_os().collect());
    tracker::log::flush();
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => match error.downcast::<CliError>() {
            // Help and version are no failures; clap knows where each belongs.
            Ok(CliError::Usage(usage)) => {
                let _ = usage.print();
                ExitCode::from(u8::try_from(usage.exit_code()).unwrap_or(1))
            }
            Ok(error @ CliError::Value(_)) => {
                fail(&error.into());
                ExitCode::from(2)
            }
            Ok(error) => fail(&error.into()),
            Err(error) => fail(&error),
        },
    }
}

/// Prints a line to stdout, where results go. Logs go to stderr. A reader that closes the pipe, as
/// `head` does, must not stop a server.
fn say(line: &str) {
    let mut stdout = std::io::stdout().lock();
    let _ = writeln!(stdout, "{line}").and_then(|()| stdout.flush());
}

fn warn(text: &str) {
    let _ = writeln!(std::io::stderr(), "warning: {text}");
}

fn fail(error: &anyhow::Error) -> ExitCode {
    let _ = writeln!(std::io::stderr(), "error: {error:#}");
    ExitCode::FAILURE
}

fn environment() -> Vec<(OsString, OsString)> {
    std::env::vars_os().collect()
}

fn run(arguments: Vec<OsString>) -> anyhow::Result<()> {
    let Parsed {
        invocation,
        warnings,
        written,
    } = read(arguments.clone(), &environment())?;
    // A tracker that serves has a log for them.
    if !matches!(invocation, Invocation::Serve(_)) {
        warnings.iter().for_each(|text| warn(text));
    }
    match invocation {
        Invocation::Serve(settings) => serve(settings, &warnings, Start { arguments, written }),
        Invocation::CheckConfig(settings, lines) => {
            say(&lines.join("\n"));
            check(settings)
        }
        Invocation::Healthcheck(settings) => {
            // The image's health check has no flags, because it cannot know those of `docker run`.
            let has_flags = arguments.len() > 2;
            let running = (container::is_inside() && !has_flags).then(running_settings);
            let settings = running.flatten().unwrap_or(settings);
            if let Err(reason) = healthcheck(&settings) {
                bail!("unhealthy: {reason}");
            }
            say("healthy");
            Ok(())
        }
        Invocation::Token {
            settings,
            days,
            infohashes,
        } => {
            say(&tracker::make_token(&settings, days, &infohashes)?);
            Ok(())
        }
        Invocation::Keygen(private, public) => {
            tracker::make_key_pair(&private, &public)?;
            let (private, public) = (private.display(), public.display());
            say(&format!(
                "{private} has the private key. Keep it secret, and give its text only to your backend:\n  \
                 new Issuer({{ privateKey, tracker }})\n\
                 {public} has the public key. Start the tracker with it:\n  \
                 tracker --token-key {public}"
            ));
            Ok(())
        }
        Invocation::Backup(store, file) => {
            let documents = tracker::back_up(&store, &file)?;
            let count = counted(documents);
            if file == Path::new("-") {
                let _ = writeln!(std::io::stderr(), "copied {store}: {count}");
            } else {
                say(&format!("copied {store} to {}: {count}", file.display()));
            }
            if documents == 0 {
                warn(
                    "the store is empty; if it should not be, check that --store names the tracker's file",
                );
            }
            Ok(())
        }
        Invocation::Restore(store, file) => {
            let (documents, aside) = tracker::restore(&store, &file)?;
            say(&format!(
                "restored {store} from {}: {}",
                file.display(),
                counted(documents)
            ));
            if let Some(aside) = aside {
                say(&format!("what was there is now {}", aside.display()));
            }
            Ok(())
        }
        Invocation::Print(text) => std::io::stdout()
            .write_all(&text)
            .context("cannot write to stdout"),
    }
}

/// The settings of the tracker that serves in this container.
fn running_settings() -> Option<Settings> {
    let environment = environment();
    let mut lines = container::command_lines().into_iter();
    lines.find_map(|line| match tracker::cli::parse(line, &environment) {
        Ok(Invocation::Serve(settings)) => Some(settings),
        _ => None,
    })
}

/// Checks that the tracker could create `what` in `folder`.
fn may_create(what: &str, folder: &Path) -> anyhow::Result<()> {
    disk::may_write(folder).map_err(|error| {
        let advice = disk::write_advice(folder, &error);
        anyhow!("cannot make {what}: {error}; {advice}")
    })
}

fn counted(documents: u64) -> String {
    format!(
        "{documents} document{}",
        if documents == 1 { "" } else { "s" }
    )
}

/// Reads every file and binds every address. An address of a tracker that runs already is as good.
fn check(mut settings: Settings) -> anyhow::Result<()> {
    raise_fd_limit();
    (unknown_variables(&environment()).iter())
        .chain(&unused_port(&settings.listen))
        .chain(&unreached_domain(
            settings.domain.as_deref(),
            &settings.listen,
        ))
        .for_each(|text| warn(text));
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let _entered = runtime.enter();
    // Before the files that it looks at are taken out of the settings.
    tracker::settings::check_site(&settings)?;
    // The file is created when the tracker starts, by the user that it runs as.
    let is_missing = |file: &mut PathBuf| file.metadata().map_or(true, |file| file.len() == 0);
    if let Some(file) = settings.tls_self_signed.take_if(is_missing)
        && let Some(folder) = Path::new(".").join(&file).parent()
    {
        ensure!(
            folder.is_dir(),
            "cannot make {}: there is no folder for it",
            file.display()
        );
        may_create(&file.display().to_string(), folder)?;
    }
    // So is this folder.
    if let Some(dir) = settings.state_dir.as_ref().filter(|dir| !dir.exists())
        && settings.domain.take().is_some()
        && let Some(above) = Path::new(".").join(dir).ancestors().find(|it| it.exists())
    {
        let what = format!("--state-dir {}", dir.display());
        ensure!(
            above.is_dir(),
            "cannot make {what}: {} is a file; choose a folder",
            above.display()
        );
        may_create(&what, above)?;
    }
    // And the store's file.
    if let Some(store) = settings.store.store.take() {
        for text in runtime.block_on(tracker::check_store(&store))? {
            warn(&format!("--store: {text}"));
        }
    }
    let mut runs_already = false;
    while let Err(error) = Server::bind(settings.clone()) {
        let taken = match &error {
            ServerError::Listen(ListenError::Bind { flag, error, .. })
                if *flag == "--turn-listen"
                    && error.kind() == ErrorKind::AddrInUse
                    && runs_already =>
            {
                settings.relay.turn = false;
                continue;
            }
            ServerError::Listen(ListenError::Bind { address, error, .. })
                if error.kind() == ErrorKind::AddrInUse =>
            {
                address.clone()
            }
            _ => return Err(error.into()),
        };
        let mut there = Settings {
            listen: vec![taken.clone()],
            ..settings.clone()
        };
        if settings
            .admin_listen
            .take_if(|listen| *listen == taken)
            .is_some()
        {
            // It has no TLS and no proxy.
            (there.tls_cert, there.tls_self_signed, there.domain) = (None, None, None);
            there.proxy_protocol = false;
        }
        if healthcheck(&there).is_err() {
            return Err(error.into());
        }
        warn(&format!("a tracker runs already on {taken}"));
        runs_already = true;
        settings.listen.retain(|listen| *listen != taken);
    }
    if let Some(url) = &settings.cluster_url
        && let Err(error) = runtime.block_on(Box::pin(tracker::check_cluster(url)))
    {
        if settings.cluster_required {
            bail!("cluster {url}: {error}");
        }
        warn(&format!(
            "cluster {url}: {error}; the tracker would serve alone and try again"
        ));
    }
    say("ok");
    Ok(())
}

/// What the tracker was started with.
struct Start {
    arguments: Vec<OsString>,
    written: Written,
}

fn serve(settings: Settings, warnings: &[String], start: Start) -> anyhow::Result<()> {
    // This changes the environment, so it must happen while there is only one thread.
    let inherited = Inherited::from_env().context("cannot use the inherited sockets")?;
    let is_json = settings.log_format == LogFormat::Json;
    let filter = tracker::log::start(is_json, settings.log_level.into())
        .context("cannot start a thread for the log")?;
    let unkept = keep_turn_secret(&settings).err();
    for text in unknown_variables(&environment())
        .iter()
        .chain(warnings)
        .chain(&unkept)
    {
        tracing::warn!("{text}");
    }
    let fd_limit = raise_fd_limit();
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    if let Some(workers) = settings.workers {
        runtime.worker_threads(workers);
    }
    let runtime = runtime
        .enable_all()
        .build()
        .context("cannot start the runtime")?;
    let result = runtime.block_on(async move {
        let format = settings.log_format;
        let name =
            (settings.tls_self_signed.as_ref()).and_then(|_| settings.tls_name.first().cloned());
        // First of all, because reading long lists takes a while, and a signal may arrive meanwhile.
        signals::ignore_others()?;
        let hangups = Signals::reload()?;
        if let Some(store) = &settings.store.store {
            tracker::check_store_kind(store).await?;
        }
        let server = Server::bind_or_inherit(settings, inherited)?;
        let watchdog = tokio::spawn(watchdog(server.reloader()));
        let reloads = tokio::spawn(reload(hangups, server.reloader(), filter, start));
        // This comes before the tracker says that it serves, because a supervisor may send a signal
        // right after that.
        let mut stop = Signals::stop()?;
        let listens = server.listens();
        for text in unused_port(listens)
            .iter()
            .chain(&unreached_domain(server.domain(), listens))
        {
            tracing::warn!("{text}");
        }
        announce(&server, name.as_deref(), format, fd_limit);
        supervisor::notify(State::Ready);
        let shutdown = async {
            stop.next().await;
            supervisor::notify(State::Stopping);
            // A second signal stops at once.
            tokio::spawn(async move {
                stop.next().await;
                tracing::warn!("second signal: exiting at once");
                tracker::log::flush();
                #[expect(clippy::exit, reason = "the operator asked twice")]
                std::process::exit(1);
            });
        };
        server.run(shutdown).await;
        reloads.abort();
        watchdog.abort();
        tracing::info!("stopped");
        Ok(())
    });
    // Does not wait for a look-up of a host's name that hangs.
    runtime.shutdown_background();
    result
}

/// A warning if `PORT` is set and none of `listens` has that port. Hosting platforms send their traffic there.
fn unused_port(listens: &[Listen]) -> Option<String> {
    let port: u16 = std::env::var("PORT").ok()?.trim().parse().ok()?;
    (!has_port(listens, port)).then(|| {
        let cure = match container::is_inside() {
            true => "remove --listen, --port and --domain, and their variables",
            false => "start the tracker with --port $PORT",
        };
        format!("PORT={port} is set but unused; to serve on it, {cure}")
    })
}

/// A warning if the authority cannot reach the tracker without help.
fn unreached_domain(domain: Option<&str>, listens: &[Listen]) -> Option<String> {
    let text = "authorities validate --domain on port 443, and the tracker listens on another; forward that port to it, \
                or change --listen";
    (domain.is_some() && !has_port(listens, 443)).then(|| text.to_owned())
}

fn has_port(listens: &[Listen], port: u16) -> bool {
    let is_it = |listen: &Listen| matches!(listen, Listen::Tcp(address) if address.port() == port);
    listens.iter().any(is_it)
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

/// Prints the addresses of the page and the WebSocket, or logs them.
fn announce(server: &Server, name: Option<&str>, format: LogFormat, fd_limit: Option<u64>) {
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
    tracing::info!(
        version = tracker::VERSION,
        revision = tracker::REVISION,
        max_connections = server.max_connections(),
        fd_limit,
        "serving"
    );
}

/// Feeds the watchdog, but only if the sweep has gone through all connections and swarms since the
/// last time. A lock that is never released stops the sweep, and so the tracker is restarted.
async fn watchdog(server: Reloader) {
    let Some(interval) = supervisor::watchdog_interval() else {
        return;
    };
    let mut ticks = tokio::time::interval(interval);
    let mut seen = None;
    loop {
        ticks.tick().await;
        let sweeps = server.sweeps();
        if seen.replace(sweeps) != Some(sweeps) {
            supervisor::notify(State::Alive);
        }
    }
}

/// On every SIGHUP, reads command line, environment and files again and applies what may change.
async fn reload(mut hangups: Signals, reloader: Reloader, filter: Filter, start: Start) {
    loop {
        hangups.next().await;
        supervisor::notify(State::Reloading);
        reload_once(&reloader, &filter, &start);
        supervisor::notify(State::Ready);
    }
}

fn reload_once(reloader: &Reloader, filter: &Filter, start: &Start) {
    let (settings, warnings, written) = match read(start.arguments.clone(), &environment()) {
        Ok(Parsed {
            invocation: Invocation::Serve(settings),
            warnings,
            written,
        }) => (settings, warnings, written),
        Ok(_) => return,
        Err(error) => {
            reloader.failed();
            tracing::error!(%error, "reload failed, everything stays as it was");
            return;
        }
    };
    let unkept = keep_turn_secret(&settings).err();
    if let Err(error) = reloader.reload(&settings) {
        tracing::error!(%error, "reload failed, everything stays as it was");
        return;
    }
    filter.set(settings.log_level.into());
    for text in warnings.iter().chain(&unkept) {
        tracing::warn!("{text}");
    }
    let waiting = start.written.need_restart(&written);
    if !waiting.is_empty() {
        tracing::warn!(
            "changes of {} take effect only after a restart",
            waiting.join(", ")
        );
    }
    tracing::info!("reloaded lists, origins, keys, TLS files and log level");
}

/// Raises the limit of file descriptors as far as the system allows, because every connection needs
/// one. Returns the limit.
fn raise_fd_limit() -> Option<u64> {
    if let Err(error) = process::raise_fd_limit() {
        tracing::warn!(%error, "cannot raise the file descriptor limit");
    }
    process::fd_limit()
}
