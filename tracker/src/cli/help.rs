//! The texts that are generated from clap's definition of the settings: the help, the man page, the
//! example config file, and the table that `check-config` prints.
//!
//! The table of which subcommand uses which setting is here too. The warnings about ignored flags
//! share it.

use clap::builder::Resettable;
use clap::{Arg, ArgAction, ArgMatches, Command};
use easypeers_cli::credentials::masked;
use easypeers_cli::file::nameable;

use super::sources::{Sources, any_of, settings};
use crate::settings::StoreAddress;
use crate::settings::cluster_address::ClusterAddress;

/// What `-h` prints, on a screen of 24 lines and 80 columns. `--help` has every option.
const SUMMARY: &str = "\
Introduces peers to each other, for Easypeers and WebTorrent.

Usage: tracker [OPTIONS]  Serve, with a demo page at http://localhost:3000
       tracker COMMAND    token, check-config, example-config, healthcheck,
                          keygen, backup or restore. Each has its own -h
Application:
  --site FOLDER           Serve your web application at /
  --store FILE|URL        Keep encrypted documents in SQLite or Redis

Network:
  --port N                Port to serve on. The default is 3000
  --domain NAME           Public name, for automatic HTTPS on port 443
  --turn                  Run a STUN and TURN server, for peers behind NATs
  --trusted-proxy CIDR    Reverse proxy whose X-Forwarded-For is trusted

Access:
  --allow-origin ORIGIN   Admit only web pages of this origin
  --token-key FILE        Admit only clients with a token signed with this key

Settings:
  --config FILE           Read settings from a TOML file
  --help                  List every option, with its environment variable";

const TOKEN_SUMMARY: &str = "\
Prints an access token. Clients connect to wss://HOST/?token=TOKEN

Usage: tracker token --token-key FILE [OPTIONS]

The key, which must be the one that the tracker runs with:
  --token-key FILE      File with a secret, or with a private Ed25519 key
  --token-secret TEXT   The key itself, in place of a file
  --config FILE         The tracker's config file, if it names the key

The token:
  --days N              Days until it expires. The default is 30
  --infohash HEX        Allow only this swarm, in 40 hex digits. Repeatable

Example:
  (umask 077; openssl rand -hex 32 > token-key)
  tracker token --token-key token-key --days 7";

const CHECK_SUMMARY: &str = "\
Prints each setting and its source, checks them, and exits.

Usage: tracker check-config [--config FILE] [OPTIONS]

It takes the same options as the tracker. tracker --help lists them.";

/// Puts each option under a heading.
pub(super) fn in_groups(command: Command) -> Command {
    command.mut_args(|argument| {
        let heading = match argument.get_id().as_str() {
            "config" => return argument,
            "port" | "listen" | "admin_listen" | "admin_host" | "private_metrics"
            | "trusted_proxy" | "proxy_protocol" => "Network",
            "ice_server" | "no_stun" | "public_address" => "STUN and TURN",
            id if id.starts_with("turn") => "STUN and TURN",
            "allow_file" | "allow_origin" | "token_key" | "token_secret" => "Access",
            id if id.starts_with("deny_") => "Access",
            "domain" | "acme_directory" | "state_dir" => "TLS",
            id if id.starts_with("tls_") => "TLS",
            id if id == "site" || id.starts_with("store") => "Application",
            id if id.starts_with("nearby") => "Nearby peers",
            id if id.starts_with("cluster_") => "Cluster",
            id if id.starts_with("max_") => "Limits",
            id if id.starts_with("log_") => "Log",
            _ => "Service",
        };
        argument.help_heading(heading)
    })
}

/// Whether a subcommand uses the setting with this id.
pub(super) fn matters(subcommand: &str, id: &str) -> bool {
    match subcommand {
        "serve" | "check-config" => true,
        "healthcheck" => {
            matches!(
                id,
                "config" | "port" | "listen" | "domain" | "trusted_proxy" | "proxy_protocol"
            ) || id.starts_with("tls_")
        }
        "backup" => matches!(id, "config" | "store" | "site"),
        "restore" => matches!(id, "config" | "store"),
        "token" => matches!(id, "config" | "token_key" | "token_secret"),
        _ => false,
    }
}

/// Hides the settings that a subcommand does not use from its help. They are still parsed, so
/// that the error can say that they have no effect.
pub(super) fn of_subcommands(command: Command) -> Command {
    let settings: Vec<Arg> = command.get_arguments().cloned().collect();
    command.mut_subcommands(|subcommand| {
        let others = settings
            .iter()
            .filter(|setting| !matters(subcommand.get_name(), setting.get_id().as_str()));
        let others: Vec<_> = others.map(|setting| setting.clone().hide(true)).collect();
        subcommand.args(others)
    })
}

/// For `-h`: replaces the long lists of options with summaries that fit on one screen. Subcommands
/// with only a few options need no summary.
pub(super) fn on_one_screen(command: Command) -> Command {
    let command = command.mut_args(|argument| {
        let takes_value = argument.get_action().takes_values();
        argument
            .help_heading(Resettable::Reset)
            .hide_env(true)
            .hide_possible_values(takes_value)
    });
    let command = command.override_help(SUMMARY);
    command.mut_subcommands(|subcommand| match subcommand.get_name() {
        "serve" => subcommand.override_help(SUMMARY),
        "token" => subcommand.override_help(TOKEN_SUMMARY),
        "check-config" => subcommand.override_help(CHECK_SUMMARY),
        _ => subcommand,
    })
}

pub(super) fn man_page() -> String {
    let mut text = Vec::new();
    // Writing into memory cannot fail.
    let _ = clap_mangen::Man::new(super::command().disable_help_subcommand(true)).render(&mut text);
    // The subcommands have no pages of their own: "tracker\-token(1)" becomes "tracker token".
    let named = |line: &str| match line.strip_prefix("tracker\\-") {
        Some(rest) if rest.ends_with("(1)") => {
            format!("tracker {}\n", rest.trim_end_matches("(1)"))
        }
        _ => format!("{line}\n"),
    };
    String::from_utf8_lossy(&text).lines().map(named).collect()
}

/// An example config file that sets every setting to its default, with its help as a comment. A
/// setting without a default is commented out, and shows the form of its value.
pub(super) fn example_config() -> String {
    let mut text = "\
# Settings of the tracker: `tracker --config FILE`. Keys are the flags of `tracker --help` without the
# dashes in front. Flags and environment variables (EASYPEERS_...) override this file. Settings that are
# commented out have no fixed default. `tracker check-config --config FILE` checks a file, and
# `tracker example-config` prints this one.
"
    .to_owned();
    let command = super::command();
    let settings = settings(&command);
    for argument in command.get_arguments() {
        let Some(long) = argument.get_long().filter(|name| settings.contains(name)) else {
            continue;
        };
        let help = argument.get_long_help().or_else(|| argument.get_help());
        let help = help.map(ToString::to_string).unwrap_or_default();
        let words = argument.get_possible_values();
        let words: Vec<_> = words
            .iter()
            .map(|word| word.get_name().to_owned())
            .collect();
        let words = match any_of(&words) {
            words if words.is_empty() => words,
            words => format!(": {words}"),
        };
        text += &format!("\n# {}{words}.\n", help.replace("\n\n", ". "));
        let takes_list = matches!(argument.get_action(), ArgAction::Append);
        let value = |value: &str| match value.parse::<u64>() {
            _ if matches!(value, "true" | "false") => value.to_owned(),
            Ok(number) => number.to_string(),
            Err(_) => format!("\"{value}\""),
        };
        let defaults: Vec<_> = argument
            .get_default_values()
            .iter()
            .map(|default| value(&default.to_string_lossy()))
            .collect();
        let is_flag = matches!(argument.get_action(), ArgAction::SetTrue);
        text += &match (&defaults[..], is_flag) {
            (_, true) => format!("{long} = false\n"),
            ([], _) => {
                let names = argument.get_value_names().unwrap_or_default();
                let form = value(names.first().map_or("", |name| name.as_str()));
                match takes_list {
                    true => format!("# {long} = [{form}]\n"),
                    false => format!("# {long} = {form}\n"),
                }
            }
            // `listen` is commented out, because its default depends on `domain`.
            (defaults, _) if long == "listen" => format!("# {long} = [{}]\n", defaults.concat()),
            (defaults, _) if takes_list => format!("{long} = [{}]\n", defaults.join(", ")),
            (defaults, _) => format!("{long} = {}\n", defaults.concat()),
        };
    }
    text
}

/// The lines that `check-config` prints, with the name, value and source of each setting. Secrets
/// and passwords in URLs are masked, and files are named but never shown.
pub(super) fn describe(command: &Command, matches: &ArgMatches, sources: &Sources) -> Vec<String> {
    /// The entries of one list that are shown.
    const MAX_LISTED_ENTRIES: usize = 100;
    let line = |argument: &Arg| {
        let long = argument.get_long()?;
        let id = argument.get_id().as_str();
        let values = sources.values(argument, matches);
        let unlisted = values.len().saturating_sub(MAX_LISTED_ENTRIES);
        let values: Vec<_> = values
            .into_iter()
            .take(MAX_LISTED_ENTRIES)
            .map(|value| match id {
                "cluster_url" => ClusterAddress::from(&*value.to_string_lossy()).to_string(),
                "store" => StoreAddress::from(&*value.to_string_lossy()).to_string(),
                "ice_server" => masked(&value.to_string_lossy()),
                "token_secret" | "turn_secret" => "***".to_owned(),
                "token_key" | "turn_secret_file" | "tls_key" | "tls_cert" => {
                    nameable(value.as_ref()).display().to_string()
                }
                _ => value.to_string_lossy().into_owned(),
            })
            .collect();
        let value = match values.is_empty() {
            true => "(none)".to_owned(),
            false if unlisted > 0 => format!("{} and {unlisted} more", values.join(", ")),
            false => values.join(", "),
        };
        let source = sources.of(argument, matches);
        Some(format!("{long:<30} {value:<24} {source}"))
    };
    command.get_arguments().filter_map(line).collect()
}
