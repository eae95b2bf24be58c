//! Parses the tracker's command line. All subcommands share one set of settings.
//!
//! `read` merges the flags, the environment and the config file. It returns what to do, warnings
//! about settings that have no effect, and a fingerprint by which a reload tells which changes need
//! a restart.

mod container;
mod earlier;
mod help;
mod sources;
#[cfg(test)]
mod tests;
mod unused;
mod variables;

use std::ffi::{OsStr, OsString};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::path::{Path, PathBuf};

use clap::parser::ValueSource;
use clap::{ArgMatches, CommandFactory, FromArgMatches, Parser, Subcommand};
use clap_complete::Shell;
use easypeers_cli::home;
use easypeers_proto::InfoHash;

use crate::cluster::backend;
use crate::settings::domain::default_state_dir;
use crate::settings::site::would_serve;
use crate::settings::{ConfigError, HTTPS_LISTEN, Settings, StoreAddress, days, infohash, port};

pub use sources::Environment;
pub use variables::unknown_variables;

use sources::Sources;

#[derive(Debug, Parser)]
#[command(
    name = "tracker",
    version = crate::LONG_VERSION,
    about = "WebTorrent-compatible WebSocket tracker with demo page and Prometheus metrics",
    after_long_help = "Without arguments, the tracker serves on port 3000. Each option except --port \
                       can also be set by its environment variable or in the config file. A flag \
                       overrides the environment, and the environment overrides the file. An empty \
                       variable counts as not set.\nSignals: TERM and INT close the connections and stop. \
                       A second one stops at once. HUP reads the config file, the lists, the keys and the \
                       TLS files again."
)]
struct Cli {
    #[command(subcommand)]
    command: Option<Subcommands>,

    /// TOML file with settings
    #[arg(long, env = "EASYPEERS_CONFIG", value_name = "FILE", global = true)]
    config: Option<String>,

    /// Port to serve on, instead of the one in --listen
    // This flag has no environment variable. For a Service named `easypeers`, Kubernetes sets
    // EASYPEERS_PORT to a URL.
    #[arg(long, value_name = "N", value_parser = port, global = true)]
    port: Option<u16>,

    #[command(flatten)]
    settings: Settings,
}

#[derive(Debug, Clone, Subcommand)]
enum Subcommands {
    /// Serve (the default)
    Serve,
    /// Print each setting and its source, check them, and exit
    CheckConfig,
    /// Exit with 0 if the tracker on this machine is healthy
    Healthcheck,
    /// Print a config file with every setting and its default
    ExampleConfig,
    /// Print an access token
    ///
    /// All trackers with the same --token-key accept it. Clients connect to wss://HOST/?token=TOKEN
    Token {
        /// Days until it expires
        #[arg(long, value_name = "N", default_value = "30", value_parser = days)]
        days: u32,
        /// Infohash that the client may use, in 40 hex digits. Repeatable. Default: any
        #[arg(long, value_name = "HEX", value_delimiter = ',', value_parser = infohash)]
        infohash: Vec<InfoHash>,
    },
    /// Make the Ed25519 key pair for accounts or access tokens
    Keygen {
        /// New file for the private key, which stays with your backend
        private_file: PathBuf,
        /// New file for the public key, which the tracker gets with --token-key
        public_file: PathBuf,
    },
    /// Copy the database of --store, also while the tracker runs
    Backup {
        /// New file for the copy, or - for standard output
        file: PathBuf,
    },
    /// Put a backup in place of the database of --store, while the tracker is stopped
    Restore {
        /// The copy, or - for standard input
        file: PathBuf,
    },
    /// Print a shell completion script
    Completions {
        /// Which shell
        shell: Shell,
    },
    /// Print the man page
    Man,
}

/// The action that the command line asks for.
#[derive(Debug)]
pub enum Invocation {
    /// Serve.
    Serve(Settings),
    /// Check the settings. The strings are the lines to print, with each setting's value and
    /// source.
    CheckConfig(Settings, Vec<String>),
    /// Ask the running server whether it is healthy.
    Healthcheck(Settings),
    /// Print an access token.
    Token {
        /// The settings, which name the signing key.
        settings: Settings,
        /// How many days the token is valid.
        days: u32,
        /// The infohashes for which the token is valid. An empty list allows all.
        infohashes: Vec<InfoHash>,
    },
    /// Write a new private key to the first file, and its public key to the second.
    Keygen(PathBuf, PathBuf),
    /// Copy this store to this file.
    Backup(StoreAddress, PathBuf),
    /// Replace this store with this backup file.
    Restore(StoreAddress, PathBuf),
    /// Print a generated text, such as the man page, and exit.
    Print(Vec<u8>),
}

/// Why the command line cannot be executed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CliError {
    /// A message from clap. The output of `--help` and `--version` also arrives this way.
    #[error(transparent)]
    Usage(#[from] clap::Error),
    /// An invalid value. The text names its source, quotes it, and says what to do.
    #[error("{0}")]
    Value(String),
    /// The config file is unusable, or settings contradict each other.
    #[error(transparent)]
    Config(#[from] ConfigError),
}

/// The clap definition, with its options grouped under headings for the help.
fn command() -> clap::Command {
    help::in_groups(Cli::command())
}

/// The result of parsing the command line.
#[derive(Debug)]
pub struct Parsed {
    /// What to do.
    pub invocation: Invocation,
    /// A warning for each mistake in the settings that is no error.
    pub warnings: Vec<String>,
    /// The raw settings, by which a reload finds out what has changed.
    pub written: Written,
}

/// A fingerprint of the settings as the user wrote them, for comparing them with those of a reload.
#[derive(Debug)]
pub struct Written {
    /// Whether TLS is on with `--tls-cert` or `--tls-self-signed`, and not with `--domain`.
    has_tls_files: bool,
    /// The name of each flag, and a hash of its values, because a list may take many megabytes.
    values: Vec<(String, u64)>,
}

impl Written {
    /// The settings that are different in `new`, and that a running tracker cannot change.
    #[must_use]
    pub fn need_restart(&self, new: &Self) -> Vec<&str> {
        let changed = (self.values.iter()).filter(|setting| !new.values.contains(setting));
        let changed = changed.map(|(long, _)| long.as_str());
        changed
            .filter(|long| !unused::is_reloaded(long, self.has_tls_files && new.has_tls_files))
            .collect()
    }
}

/// Like [`read`], but returns no warnings.
///
/// # Errors
///
/// [`CliError`], with the text to show.
pub fn parse(
    arguments: impl IntoIterator<Item = OsString>,
    environment: &Environment,
) -> Result<Invocation, CliError> {
    read(arguments, environment).map(|parsed| parsed.invocation)
}

/// Reads command line, environment and config file.
///
/// It parses several times, because the config file, `PORT`, `--domain` and `--turn` each change
/// the defaults of other settings. Contradictions are checked only for `serve` and `check-config`.
///
/// # Errors
/// [`CliError`], with the text to show.
pub fn read(
    arguments: impl IntoIterator<Item = OsString>,
    environment: &Environment,
) -> Result<Parsed, CliError> {
    let mut arguments: Vec<_> = arguments.into_iter().collect();
    let mut command = command();
    if arguments.iter().any(|argument| argument == "-h") {
        command = help::on_one_screen(command);
    }
    // A first pass handles --help and finds the config file. It ignores invalid values, because the
    // file may still correct them.
    let first = help::of_subcommands(command.clone()).ignore_errors(true);
    let first = first.try_get_matches_from(&arguments)?;
    let name = first.subcommand_name().unwrap_or("serve");
    move_to_front(&mut arguments, name, &command);
    let first = innermost(&first);
    let is_flag = first.value_source("config") == Some(ValueSource::CommandLine);
    let flag = first.get_one::<String>("config").filter(|_| is_flag);
    let variable = sources::variable(environment, OsStr::new("EASYPEERS_CONFIG"));
    let home = sources::variable(environment, home::VARIABLE.as_ref()).map(Path::new);
    let expanded = |mut path: PathBuf| {
        home::expand(&mut path, home);
        path
    };
    let config_file = flag
        .map(OsStr::new)
        .or(variable)
        .map(|path| expanded(path.into()));
    let file = config_file.as_ref().map(|path| path.to_string_lossy());

    let mut sources = Sources::read(&command, &arguments, environment, file.as_deref())
        .map_err(ConfigError::File)?;
    let read = |command: &clap::Command, sources: &Sources| {
        let matches = sources.apply(command.clone());
        let matches = matches.try_get_matches_from(&arguments);
        matches.map_err(|error| sources.explain(error))
    };
    let mut matches = read(&command, &sources)?;
    let has_domain = innermost(&matches).contains_id("domain");
    // The variable PORT replaces only the default address. With --domain it is ignored, because the
    // certificate authority expects port 443.
    if !has_domain
        && !sources.is_set("listen", innermost(&matches))
        && let Some(address) = container::listen(environment)?
    {
        sources.set_by_variable("listen", "PORT", address);
        matches = read(&command, &sources)?;
    }
    if has_domain || innermost(&matches).get_flag("turn") {
        command = with_state(command, environment, has_domain);
        matches = read(&command, &sources)?;
    }
    let subcommand = match matches.subcommand() {
        Some(_) => Subcommands::from_arg_matches(&matches)?,
        None => Subcommands::Serve,
    };
    let matches = innermost(&matches);
    let mut settings = Settings::from_arg_matches(matches)?;
    sources.add_long_lists(&mut settings)?;
    settings.config_file.clone_from(&config_file);
    settings
        .paths_mut()
        .for_each(|path| home::expand(path, home));
    if let Some(port) = matches.get_one("port") {
        settings.set_port(*port)?;
    }
    settings.drop_covered_addresses();
    unused::check_subcommand(&command, name, matches)?;
    let mut warnings = Vec::new();
    if let Subcommands::Serve | Subcommands::CheckConfig = subcommand {
        settings.check()?;
        warnings.clone_from(&sources.warnings);
        for mistake in unused::of_settings(&command, matches, &sources, &settings, home) {
            warnings.push(mistake.tolerate()?);
        }
        warnings.extend(unused::of_setup(environment, &settings));
        warnings.extend(container::missing_volumes(environment, &settings));
        if let Some(address) = &settings.cluster_url {
            backend::engine(address).map_err(ConfigError::ClusterAddress)?;
        }
    }
    let values = command.get_arguments().filter_map(|argument| {
        let hasher = BuildHasherDefault::<DefaultHasher>::new();
        let hash = hasher.hash_one(sources.values(argument, matches));
        Some((argument.get_long()?.to_owned(), hash))
    });
    let written = Written {
        has_tls_files: settings.is_tls() && settings.domain.is_none(),
        values: values.collect(),
    };
    let invocation = match subcommand {
        Subcommands::Serve => Invocation::Serve(settings),
        Subcommands::CheckConfig => {
            let lines = help::describe(&command, matches, &sources);
            Invocation::CheckConfig(settings, lines)
        }
        Subcommands::Healthcheck => Invocation::Healthcheck(settings),
        Subcommands::ExampleConfig => Invocation::Print(help::example_config().into_bytes()),
        Subcommands::Token { .. }
            if settings.token_key.is_none() && settings.token_secret.is_none() =>
        {
            return Err(ConfigError::NoTokenKey.into());
        }
        Subcommands::Token { days, infohash } => Invocation::Token {
            settings,
            days,
            infohashes: infohash,
        },
        Subcommands::Keygen {
            private_file,
            public_file,
        } => Invocation::Keygen(expanded(private_file), expanded(public_file)),
        Subcommands::Backup { file } => {
            let file = expanded(file);
            if file != Path::new("-") && settings.site.is_some_and(|site| would_serve(&site, &file))
            {
                return Err(ConfigError::PublicBackup(file).into());
            }
            Invocation::Backup(settings.store.store.ok_or(ConfigError::NoStore)?, file)
        }
        Subcommands::Restore { file } => match settings.store.store.ok_or(ConfigError::NoStore)? {
            store if store.is_mistaken() => return Err(ConfigError::StoreForm.into()),
            store => Invocation::Restore(store, expanded(file)),
        },
        Subcommands::Completions { shell } => {
            let mut text = Vec::new();
            clap_complete::generate(shell, &mut self::command(), "tracker", &mut text);
            Invocation::Print(text)
        }
        Subcommands::Man => Invocation::Print(help::man_page().into_bytes()),
    };
    Ok(Parsed {
        invocation,
        warnings,
        written,
    })
}

/// Moves the subcommand in front of the flags. Otherwise clap would drop those values of a
/// repeatable flag that come before the subcommand.
fn move_to_front(arguments: &mut [OsString], subcommand: &str, command: &clap::Command) {
    let takes_value = |word: &OsString| {
        let long = word.to_str().and_then(|word| word.strip_prefix("--"));
        let mut flags = command.get_arguments();
        long.is_some()
            && flags.any(|flag| flag.get_long() == long && flag.get_action().takes_values())
    };
    let mut pairs = arguments.windows(2);
    if let Some(at) = pairs.position(|pair| pair[1] == subcommand && !takes_value(&pair[0])) {
        arguments[1..at + 2].rotate_right(1);
    }
}

/// Adds the defaults that apply only with `--domain` or `--turn`: the state folder, and port 443
/// for `--domain`.
fn with_state(
    command: clap::Command,
    environment: &Environment,
    has_domain: bool,
) -> clap::Command {
    let folder = default_state_dir(|name| sources::variable(environment, name.as_ref()));
    command.mut_args(|argument| match (argument.get_id().as_str(), &folder) {
        ("listen", _) if has_domain => argument.default_value(HTTPS_LISTEN),
        ("state_dir", Some(folder)) => argument.default_value(folder.clone().into_os_string()),
        _ => argument,
    })
}

/// The subcommand's matches if there is a subcommand, because they have the flags from both before
/// and after it.
fn innermost(matches: &ArgMatches) -> &ArgMatches {
    matches.subcommand().map_or(matches, |(_, inner)| inner)
}
