//! Finds settings that are valid, but have no effect or a different effect than people expect.
//!
//! Such a [`Mistake`] is an error in a flag or a variable. It is only a warning in the config file,
//! because every stored file must open. A variable without effect is only a warning too, because
//! several services may share one environment.
//!
//! This file also decides which settings a reload (SIGHUP) can change, so that a change of any
//! other setting causes a warning. `long` is always the name of a flag without its leading dashes.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command, ValueEnum as _};

use super::CliError;
use super::help::matters;
use super::sources::{Environment, Sources, variable};
use crate::settings::{Nearby, Origin, Protocol, Settings, StoreAddress};

/// The settings that SIGHUP can change in a running tracker.
const RELOADABLE_SETTINGS: [&str; 20] = [
    "config",
    "deny-file",
    "allow-file",
    "allow-origin",
    "deny-origin",
    "deny-address",
    "nearby-networks",
    "nearby-database",
    "token-key",
    "token-secret",
    "tls-cert",
    "tls-key",
    "tls-self-signed",
    "tls-name",
    "ice-server",
    "no-stun",
    "turn-secret-file",
    "turn-secret",
    "turn-ttl",
    "log-level",
];

/// A setting that does not do what its user has meant.
pub(super) struct Mistake {
    /// Names the setting as the user has written it, and says what is wrong.
    pub(super) text: String,
    pub(super) is_error: bool,
}

impl Mistake {
    /// The text of a warning, or else the error.
    pub(super) fn tolerate(self) -> Result<String, CliError> {
        match self.is_error {
            true => Err(CliError::Value(self.text)),
            false => Ok(self.text),
        }
    }
}

/// If the setting `long` has no effect without another setting, and that one is missing, returns
/// its name.
fn lacks(long: &str, settings: &Settings) -> Option<String> {
    let (has_turn, has_domain) = (settings.relay.turn, settings.domain.is_some());
    let protocol = |protocol: Protocol| {
        let is_served = match &settings.protocols[..] {
            // An allow list names infohashes, which y-webrtc, Trystero and PeerJS do not have. They
            // would bypass it, so they are off by default with `--allow-file`.
            [] => {
                matches!(protocol, Protocol::WebTorrent | Protocol::Fallback)
                    || settings.allow_file.is_none()
            }
            named => named.contains(&protocol),
        };
        let name = protocol.to_possible_value().filter(|_| !is_served)?;
        Some(format!("{} in --protocols", name.get_name()))
    };
    let (is_there, need) = match long {
        "turn-ttl" => (
            has_turn || settings.has_turn_secret(),
            "--turn or --turn-secret-file",
        ),
        "turn-secret-file" | "turn-secret" => return None,
        "public-address" => (has_turn, "--turn"),
        long if long.starts_with("turn-") => (has_turn, "--turn"),
        long if long.starts_with("store-") => (settings.store.store.is_some(), "--store"),
        long if long.starts_with("nearby-") => (
            settings.nearby.nearby != Nearby::Off,
            "--nearby prefer or --nearby only",
        ),
        "tls-name" => (settings.tls_self_signed.is_some(), "--tls-self-signed"),
        "admin-host" => (settings.admin_listen.is_some(), "--admin-listen"),
        "acme-directory" => (has_domain, "--domain"),
        "state-dir" => (has_domain || has_turn, "--domain or --turn"),
        "cluster-advertise" => (settings.cluster_url.is_some(), "--cluster-url"),
        "fallback-budget" => return protocol(Protocol::Fallback),
        "peerjs-discovery" => return protocol(Protocol::PeerJs),
        "announce-interval" | "egress-budget" | "max-offers" | "nearby" | "deny-file"
        | "allow-file" => {
            return protocol(Protocol::WebTorrent);
        }
        _ => return None,
    };
    (!is_there).then(|| need.to_owned())
}

/// Refuses a flag that `subcommand` would ignore. Variables and the file are meant for all
/// subcommands.
pub(super) fn check_subcommand(
    command: &Command,
    subcommand: &str,
    matches: &ArgMatches,
) -> Result<(), CliError> {
    let is_ignored = |argument: &&Arg| {
        let id = argument.get_id().as_str();
        !matters(subcommand, id) && matches.value_source(id) == Some(ValueSource::CommandLine)
    };
    match command
        .get_arguments()
        .filter(is_ignored)
        .find_map(Arg::get_long)
    {
        Some(long) => Err(CliError::Value(format!(
            "--{long} has no effect on tracker {subcommand}; remove it"
        ))),
        None => Ok(()),
    }
}

/// The mistakes in the settings of a tracker that serves, at most one for each setting.
///
/// They cover empty lists, settings that need another one, `*` among other origins, deny lists that
/// replace the file's, a store that a cluster cannot share, mistyped origins, and odd paths.
pub(super) fn of_settings(
    command: &Command,
    matches: &ArgMatches,
    sources: &Sources,
    settings: &Settings,
    home: Option<&Path>,
) -> Vec<Mistake> {
    let mistake = |argument: &Arg| {
        let long = argument.get_long()?;
        let values = sources.values(argument, matches);
        // Do not warn of values that the user has not chosen. The example config file spells out
        // every default, and the container image sets the variable of --state-dir.
        let is_default = values == argument.get_default_values()
            || values == ["false"] && !argument.get_action().takes_values();
        let is_meant = !(is_default || long == "state-dir" && sources.is_variable(long));
        let mut is_error = !sources.is_from_file(long);
        let reason = match lacks(long, settings) {
            _ if sources.is_empty_list(long) => empty_list(long, settings)?.to_owned(),
            Some(need) if is_meant => {
                is_error &= !sources.is_variable(long);
                format!("has no effect without {need}; add that, or remove this setting")
            }
            _ if long == "allow-origin"
                && values.len() > 1
                && values
                    .iter()
                    .any(|value| value.to_string_lossy().trim() == "*") =>
            {
                "has *, so pages of every origin may connect; remove it to admit only the others"
                    .to_owned()
            }
            _ if sources.is_overridden(long) && matches!(long, "deny-address" | "deny-origin") => {
                "replaces the list in the config file, which has no effect; keep all entries in one place"
                    .to_owned()
            }
            // The library logs the warning for the config file, as it does for an embedded tracker.
            _ if long == "store" && is_error && is_store_unshared(settings) => {
                "is a file, but this tracker is one node of a cluster, so its documents would be missing at the other \
                 nodes; give all nodes the same Redis URL"
                    .to_owned()
            }
            _ if long == "allow-origin" => mistyped_origin(&settings.allow_origin)?,
            _ if long == "deny-origin" => mistyped_origin(&settings.deny_origin)?,
            _ => odd_path(command, argument, values.first()?, home)?,
        };
        let text = format!("{} {reason}", sources.name(long));
        Some(Mistake { text, is_error })
    };
    command.get_arguments().filter_map(mistake).collect()
}

/// Warns if `EASYPEERS_DOMAIN` is set without TLS or a trusted proxy. The operator then probably
/// expects HTTPS, but the tracker does not use that variable.
pub(super) fn of_setup(environment: &Environment, settings: &Settings) -> Vec<String> {
    // The shipped files for Caddy read this variable, and a tracker behind Caddy may inherit it.
    let has_domain = variable(environment, "EASYPEERS_DOMAIN".as_ref()).is_some();
    let has_https = settings.is_tls() || !settings.trusted_proxy.is_empty();
    let idle_domain = (has_domain && !has_https).then_some(
        "EASYPEERS_DOMAIN has no effect on the tracker; for automatic HTTPS set \
         EASYPEERS_ACME_DOMAIN, and behind a proxy set EASYPEERS_TRUSTED_PROXY",
    );
    idle_domain.into_iter().map(str::to_owned).collect()
}

fn is_store_unshared(settings: &Settings) -> bool {
    matches!(settings.store.store, Some(StoreAddress::File(_))) && settings.cluster_url.is_some()
}

/// Names the first origin that no browser would send.
fn mistyped_origin(origins: &[Origin]) -> Option<String> {
    origins.iter().find_map(|origin| {
        let meant = origin.correction()?;
        Some(format!(
            "has \"{origin}\", which matches no website; did you mean {meant}?"
        ))
    })
}

/// The warning for a list that the config file sets to `[]`, if an empty list does not simply mean
/// "none".
fn empty_list(long: &str, settings: &Settings) -> Option<&'static str> {
    match long {
        "allow-origin" => Some(
            "is empty, so pages of every origin may connect; name the tracker's own to admit no others",
        ),
        "protocols" => Some("is empty, which is the same as leaving it out; name those to serve"),
        "listen" => Some(
            "is empty, so only sockets from systemd are served; name an address, or remove the line",
        ),
        "turn-listen" if settings.relay.turn => {
            Some("is empty, so the relay has no port for UDP; name one, or remove the line")
        }
        _ => None,
    }
}

/// What is wrong with a path that was probably meant as something else, such as `true` or an
/// unexpanded `$HOME`. The tracker might create a file with that name.
fn odd_path(
    command: &Command,
    argument: &Arg,
    value: &OsStr,
    home: Option<&Path>,
) -> Option<String> {
    let form = argument.get_value_names()?.first()?;
    if !["FILE", "DIR", "FOLDER", "FILE|URL"].contains(&form.as_str()) {
        return None;
    }
    let word = value.to_string_lossy().to_lowercase();
    let is_switch = ["true", "false", "yes", "no", "on", "off", "1", "0"].contains(&&*word);
    if is_switch || command.find_subcommand(value).is_some() {
        return Some(format!(
            "takes a path, so {value:?} is the name of a file; write ./{word} if that is meant"
        ));
    }
    let mut path = PathBuf::from(value);
    easypeers_cli::home::expand(&mut path, home);
    if path.starts_with("~") && Path::new("~").exists() {
        return Some(format!(
            "is {value:?}, and a folder named ~ is here, which hides the home folder; write ./~ for \
             that folder, or write the whole path"
        ));
    }
    let is_unexpanded = word.starts_with('$')
        || (word.starts_with('~') && word.contains('/') && path == Path::new(value));
    // Such a value may be the secret itself. Reading it as a file fails with advice on that.
    let may_be_secret = matches!(
        argument.get_id().as_str(),
        "token_key" | "turn_secret_file" | "tls_key"
    );
    (is_unexpanded && !may_be_secret).then(|| {
        format!("is {value:?}, and only a shell expands ~ and variables; write the whole path")
    })
}

/// Whether a running tracker can take a new value of this setting.
///
/// `keeps_tls_files` means that TLS uses certificate files both before and after the reload. The
/// TLS settings need that, because a reload cannot switch TLS on or off, or change to `--domain`.
pub(super) fn is_reloaded(long: &str, keeps_tls_files: bool) -> bool {
    RELOADABLE_SETTINGS.contains(&long) && (!long.starts_with("tls-") || keeps_tls_files)
}
