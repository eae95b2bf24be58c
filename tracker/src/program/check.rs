//! Validates the settings against this machine, for `tracker check-config` and for the warnings at the start.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{anyhow, bail, ensure};
use easypeers_cli::container;
use easypeers_cli::platform::disk;
use tracker::cli::unknown_variables;
use tracker::settings::Listen;
use tracker::{ListenError, Server, ServerError, Settings, healthcheck};

use super::process::{environment, raise_fd_limit, say, warn};

/// Reads every file and binds every address. An address of a tracker that runs already is as good.
pub(crate) fn check(mut settings: Settings) -> anyhow::Result<()> {
    // Some files are read with a warning, such as a key file with an ignored line.
    tracker::log::start(false, tracing::Level::WARN)?;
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

/// Checks that the tracker could create `what` in `folder`.
fn may_create(what: &str, folder: &Path) -> anyhow::Result<()> {
    disk::may_write(folder).map_err(|error| {
        let advice = disk::write_advice(folder, &error);
        anyhow!("cannot make {what}: {error}; {advice}")
    })
}

/// A warning if `PORT` is set and none of `listens` has that port. Hosting platforms send their traffic there.
pub(super) fn unused_port(listens: &[Listen]) -> Option<String> {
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
pub(super) fn unreached_domain(domain: Option<&str>, listens: &[Listen]) -> Option<String> {
    let text = "authorities validate --domain on port 443, and the tracker listens on another; forward that port to it, \
                or change --listen";
    (domain.is_some() && !has_port(listens, 443)).then(|| text.to_owned())
}

fn has_port(listens: &[Listen], port: u16) -> bool {
    let is_it = |listen: &Listen| matches!(listen, Listen::Tcp(address) if address.port() == port);
    listens.iter().any(is_it)
}
