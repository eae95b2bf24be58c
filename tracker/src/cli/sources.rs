//! Merges the sources of settings. A flag overrides its environment variable, which overrides the
//! config file, which overrides the default.
//!
//! clap parses only the flags. We read the variables and the file ourselves, and pass their values
//! to clap as defaults. That lets an error name the source of an invalid value, and lets an empty
//! variable count as unset. The file's [`LONG_LISTS`] bypass clap.
//!
//! A parameter called `long` is the name of a flag without its leading dashes, such as
//! `max-offers`.

use std::collections::HashMap;
use std::error::Error as _;
use std::ffi::{OsStr, OsString};
use std::fmt;

use clap::builder::Resettable;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Command};

use super::{CliError, earlier};
use crate::settings::file::{self, FileError};
use crate::settings::{Settings, network, networks};

/// The lists that may have many thousands of entries in the config file.
/// [`Sources::add_long_lists`] parses them, because clap would copy each entry for every
/// subcommand.
const LONG_LISTS: [&str; 5] = [
    "deny-address",
    "deny-origin",
    "allow-origin",
    "trusted-proxy",
    "turn-allow",
];

/// The names and values of environment variables.
pub type Environment = [(OsString, OsString)];

/// The values from environment variables and the config file, by the name of their flag. Settings
/// that a flag overrides are left out.
pub(super) struct Sources {
    given: HashMap<String, Given>,
    /// The settings that the file contains, including those that are overridden.
    in_file: Vec<String>,
    /// Warnings about entries of the file that have no effect.
    pub(super) warnings: Vec<String>,
}

/// One setting as a variable or the config file gives it.
struct Given {
    source: Source,
    /// The values, each with its line in the file. The line is 0 for a variable.
    values: Vec<(OsString, usize)>,
}

enum Source {
    Variable(String),
    File(String),
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Variable(name) => write!(f, "environment {name}"),
            Self::File(path) => write!(f, "file {path}"),
        }
    }
}

/// The value of a variable, unless it is empty or has only whitespace and commas.
pub(super) fn variable<'a>(environment: &'a Environment, name: &OsStr) -> Option<&'a OsStr> {
    let (_, value) = environment.iter().find(|(known, _)| known == name)?;
    let is_blank = |c: char| c.is_whitespace() || c == ',';
    Some(value.as_os_str()).filter(|value| !value.to_string_lossy().chars().all(is_blank))
}

/// The names of all settings. Each has a variable of its own.
pub(super) fn settings(command: &Command) -> Vec<&str> {
    let settings = command
        .get_arguments()
        .filter(|argument| argument.get_env().is_some());
    let names = settings.filter_map(Arg::get_long);
    names.filter(|name| *name != "config").collect()
}

impl Sources {
    /// Reads the config file at `path`, and lets variables replace its values. Settings that also
    /// appear as flags in `arguments` are then dropped.
    pub(super) fn read(
        command: &Command,
        arguments: &[OsString],
        environment: &Environment,
        path: Option<&str>,
    ) -> Result<Self, FileError> {
        let (mut given, mut warnings) = (HashMap::new(), Vec::new());
        if let Some(path) = path {
            for entry in file::read(path, &settings(command))? {
                let source = Source::File(path.to_owned());
                let (name, mut values) = (&entry.name, entry.values);
                let mut arguments = command.get_arguments();
                let argument = arguments.find(|argument| argument.get_long() == Some(name));
                let is_list = argument
                    .is_some_and(|argument| matches!(argument.get_action(), ArgAction::Append));
                let mut warn =
                    |text| warnings.push(format!("{path}:{}: {name} {text}", entry.line));
                if given.contains_key(name) {
                    warn("is set twice, with - and with _; only this line counts");
                }
                match (is_list, values.len()) {
                    (true, _) => values = values.into_iter().flat_map(parts).collect(),
                    (false, 0) => {
                        warn(
                            "is an empty list, which sets nothing; give it one value, or remove the line",
                        );
                        continue;
                    }
                    (false, 1) => {}
                    (false, _) => {
                        warn("takes one value; only the first counts");
                        values.truncate(1);
                    }
                }
                for (value, _) in &mut values {
                    if let Some(today) = earlier::translate(&entry.name, &value.to_string_lossy()) {
                        *value = today.into();
                    }
                }
                given.insert(entry.name, Given { source, values });
            }
        }
        let in_file = given.keys().cloned().collect();
        for argument in command.get_arguments() {
            let Some(long) = argument.get_long() else {
                continue;
            };
            if let Some(name) = argument.get_env()
                && let Some(value) = variable(environment, name)
            {
                let source = Source::Variable(name.to_string_lossy().into_owned());
                let values = match argument.get_value_delimiter() {
                    None => vec![(value.to_owned(), 0)],
                    // Skip empty parts, which result from `$ONE,$OTHER` if one of those is empty.
                    Some(delimiter) => (value.to_string_lossy().split(delimiter))
                        .filter(|part| !part.trim().is_empty())
                        .map(|part| (part.into(), 0))
                        .collect(),
                };
                given.insert(long.to_owned(), Given { source, values });
            }
            let flag = format!("--{long}");
            let is_flag = |text: &str| text.split('=').next() == Some(flag.as_str());
            if arguments
                .iter()
                .any(|text| text.to_str().is_some_and(is_flag))
            {
                given.remove(long);
            }
        }
        Ok(Self {
            given,
            in_file,
            warnings,
        })
    }

    /// The command, with these values as defaults.
    pub(super) fn apply(&self, command: Command) -> Command {
        command.mut_args(|argument| {
            let argument = argument.env(Resettable::Reset);
            let long = argument
                .get_long()
                .filter(|long| self.long_list(long).is_none());
            let given = long.and_then(|long| self.given.get(long));
            match given {
                Some(given) => {
                    let values = given.values.iter().map(|(value, _)| value.clone());
                    argument.default_values(values.map(clap::builder::OsStr::from))
                }
                None => argument,
            }
        })
    }

    /// The file's path and the entries with their lines, if this is one of the [`LONG_LISTS`] and
    /// the file sets it.
    fn long_list(&self, long: &str) -> Option<(&str, &[(OsString, usize)])> {
        let Given { source, values } = self.given.get(long)?;
        match source {
            Source::File(path) if LONG_LISTS.contains(&long) => Some((path, values)),
            _ => None,
        }
    }

    /// Parses the file's long lists, and adds them to the settings that clap has built.
    pub(super) fn add_long_lists(&self, to: &mut Settings) -> Result<(), CliError> {
        self.add_list("deny-address", networks::denied, &mut to.deny_address)?;
        self.add_list("deny-origin", str::parse, &mut to.deny_origin)?;
        self.add_list("allow-origin", str::parse, &mut to.allow_origin)?;
        self.add_list("trusted-proxy", network, &mut to.trusted_proxy)?;
        self.add_list("turn-allow", network, &mut to.relay.turn_allow)
    }

    fn add_list<T>(
        &self,
        long: &str,
        parse: fn(&str) -> Result<T, String>,
        to: &mut Vec<T>,
    ) -> Result<(), CliError> {
        let (path, values) = self.long_list(long).unwrap_or_default();
        for (text, line) in values {
            let text = text.to_string_lossy();
            to.push(parse(&text).map_err(|reason| {
                // Truncate the value, because with a wrong separator it is the whole list.
                let shown = format!("{:.200}", without_password(&text));
                CliError::Value(format!("{path}:{line}: {long}: {shown:?} {reason:.300}"))
            })?);
        }
        Ok(())
    }

    /// A setting's values as they were written.
    pub(super) fn values<'a>(&'a self, argument: &Arg, matches: &'a ArgMatches) -> Vec<&'a OsStr> {
        if let Some((_, values)) = argument.get_long().and_then(|long| self.long_list(long)) {
            return values.iter().map(|(value, _)| value.as_os_str()).collect();
        }
        let values = matches.get_raw(argument.get_id().as_str());
        values.into_iter().flatten().collect()
    }

    /// Describes where the value of a setting comes from, for `check-config`.
    pub(super) fn of(&self, argument: &Arg, matches: &ArgMatches) -> String {
        let long = argument.get_long().unwrap_or_default();
        if let Some(given) = self.given.get(long) {
            return given.source.to_string();
        }
        match matches.value_source(argument.get_id().as_str()) {
            Some(ValueSource::CommandLine) => format!("flag --{long}"),
            _ => "default".to_owned(),
        }
    }

    /// Names a setting for a message, in the way that the user has set it: by its flag, its
    /// variable, or its key with file and line.
    pub(super) fn name(&self, long: &str) -> String {
        match self.given.get(long) {
            None => format!("--{long}"),
            Some(Given {
                source: Source::Variable(name),
                ..
            }) => name.clone(),
            Some(Given {
                source: Source::File(path),
                values,
            }) => match values.first() {
                Some((_, line)) => format!("{path}:{line}: {long}"),
                None => format!("{path}: {long}"),
            },
        }
    }

    /// Whether a flag, a variable or the file sets this setting. The name must contain no dash,
    /// because it is also used as clap's id, which has underscores instead.
    pub(super) fn is_set(&self, long: &str, matches: &ArgMatches) -> bool {
        self.given.contains_key(long)
            || matches.value_source(long) == Some(ValueSource::CommandLine)
    }

    /// Sets a setting from a variable other than its own, such as `listen` from `PORT`.
    pub(super) fn set_by_variable(&mut self, long: &str, name: &str, value: OsString) {
        let (source, values) = (Source::Variable(name.to_owned()), vec![(value, 0)]);
        self.given.insert(long.to_owned(), Given { source, values });
    }

    /// Whether the file has this setting, but a flag or a variable replaces it.
    pub(super) fn is_overridden(&self, long: &str) -> bool {
        let is_replaced = !self.given.contains_key(long) || self.is_variable(long);
        is_replaced && self.in_file.iter().any(|name| name == long)
    }

    /// Whether the file has this setting as `[]`.
    pub(super) fn is_empty_list(&self, long: &str) -> bool {
        self.given
            .get(long)
            .is_some_and(|given| given.values.is_empty())
    }

    /// Whether this setting comes from the config file.
    pub(super) fn is_from_file(&self, long: &str) -> bool {
        let given = self.given.get(long);
        given.is_some_and(|given| matches!(given.source, Source::File(_)))
    }

    /// Whether this setting comes from its variable.
    pub(super) fn is_variable(&self, long: &str) -> bool {
        matches!(
            self.given.get(long),
            Some(Given {
                source: Source::Variable(_),
                ..
            })
        )
    }

    /// Rewrites clap's error about an invalid value, so that it names the value's source. Other
    /// errors are passed on unchanged.
    pub(super) fn explain(&self, error: clap::Error) -> CliError {
        let context = |kind| match error.get(kind) {
            Some(ContextValue::String(text)) => text.as_str(),
            _ => "",
        };
        // clap names the argument in a form such as `--max-offers <N>`.
        let argument = context(ContextKind::InvalidArg);
        let (flag, form) = argument.split_once(' ').unwrap_or((argument, ""));
        let value = context(ContextKind::InvalidValue);
        let known = match error.get(ContextKind::ValidValue) {
            Some(ContextValue::Strings(known)) if !known.is_empty() => any_of(known),
            _ => form.trim_matches(['<', '>']).to_owned(),
        };
        let shown = without_password(value);
        let reason = match (error.kind(), context(ContextKind::SuggestedValue)) {
            (ErrorKind::ValueValidation, _) => {
                let reason = error.source().map(ToString::to_string);
                format!("{shown:?} {}", reason.unwrap_or_default())
            }
            (ErrorKind::InvalidValue, _) if value.is_empty() => {
                format!("a value is missing; use {known}")
            }
            (ErrorKind::InvalidValue, "") => format!("{shown:?} is unknown; use {known}"),
            (ErrorKind::InvalidValue, meant) => {
                format!("{shown:?} is unknown; did you mean {meant}?")
            }
            _ => return CliError::Usage(error),
        };
        let long = flag.trim_start_matches('-');
        let source = match self.given.get(long) {
            None => flag.to_owned(),
            Some(Given { source, values }) => match source {
                Source::Variable(name) => name.clone(),
                Source::File(path) => {
                    let is_wrong = |text: &OsString| {
                        text.to_string_lossy()
                            .split(',')
                            .any(|part| part.trim() == value.trim())
                    };
                    let wrong = values
                        .iter()
                        .find(|(text, _)| is_wrong(text))
                        .or_else(|| values.first());
                    format!("{path}:{}: {long}", wrong.map_or(0, |(_, line)| *line))
                }
            },
        };
        CliError::Value(format!("{source}: {reason}"))
    }
}

/// Masks everything before the last `@`, so that the password in a URL never reaches a terminal or
/// a log.
fn without_password(value: &str) -> String {
    match value.rsplit_once('@') {
        Some((_, rest)) => format!("***@{rest}"),
        None => value.to_owned(),
    }
}

/// Splits one string of a list at its commas, and drops empty parts, such as that after a final
/// comma. A string without any value is kept, so that the parser refuses it.
fn parts((text, line): (OsString, usize)) -> Vec<(OsString, usize)> {
    let written = text.to_string_lossy();
    let parts = written
        .split(',')
        .map(str::trim)
        .filter(|part| !part.is_empty());
    let parts: Vec<_> = parts.map(|part| (part.into(), line)).collect();
    if parts.is_empty() {
        vec![(text, line)]
    } else {
        parts
    }
}

/// Joins words as alternatives, such as "text or json".
pub(super) fn any_of(words: &[String]) -> String {
    match words.split_last() {
        Some((last, rest)) if !rest.is_empty() => format!("{} or {last}", rest.join(", ")),
        _ => words.concat(),
    }
}
