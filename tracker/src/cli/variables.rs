//! Warns of environment variables that begin with `EASYPEERS_` but are not settings of the tracker,
//! because they are probably misspelt.

use super::command;
use super::sources::{Environment, variable};
use crate::settings::file::nearest;

const PREFIX: &str = "EASYPEERS_";

/// Variables that the program `peer` or the files in `deploy/` use. They cause no warning.
const FOREIGN_VARIABLES: [&str; 10] = [
    "CONTAINER",
    "DOMAIN",
    "KEY",
    "METRICS_LISTEN",
    "PASSWORD",
    "PUBLIC_ADDRESS",
    "REVISION",
    "TOPIC",
    "TRACKER",
    "UPSTREAM",
];

/// A warning for each variable that is probably misspelt.
#[must_use]
pub fn unknown_variables(environment: &Environment) -> Vec<String> {
    // These names come from the variables and not from the flags, because the variable of
    // `--domain` has another name.
    let names: Vec<String> = (command().get_arguments())
        .filter_map(|argument| argument.get_env()?.to_str()?.strip_prefix(PREFIX))
        .map(spell_as_flag)
        .collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let warning = |name: &str| {
        let rest = name.strip_prefix(PREFIX)?;
        let value = variable(environment, name.as_ref())?.to_string_lossy();
        let long = spell_as_flag(rest);
        let is_known = names.contains(&&*long) || FOREIGN_VARIABLES.contains(&rest);
        if is_known || is_of_service(rest, &value) {
            return None;
        }
        Some(match nearest(&long, &names) {
            Some(meant) => {
                let meant = meant.replace('-', "_").to_uppercase();
                format!("{name} is not a setting; did you mean {PREFIX}{meant}?")
            }
            None => format!("{name} is not a setting; tracker --help lists them"),
        })
    };
    let names = environment.iter().filter_map(|(name, _)| name.to_str());
    names.filter_map(warning).collect()
}

/// Turns `MAX_OFFERS` into `max-offers`.
fn spell_as_flag(name: &str) -> String {
    name.replace('_', "-").to_lowercase()
}

/// Whether Kubernetes made the variable for a Service whose name begins with `easypeers`, such as
/// `EASYPEERS_PORT=tcp://10.0.0.1:3000`. `rest` is the name without `EASYPEERS_`.
fn is_of_service(rest: &str, value: &str) -> bool {
    let names = ["SERVICE_HOST", "SERVICE_PORT", "PORT_"];
    let schemes = ["tcp://", "udp://", "sctp://"];
    names.iter().any(|name| rest.contains(name))
        || schemes.iter().any(|scheme| value.starts_with(scheme))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn warnings(variables: &[(&str, &str)]) -> Vec<String> {
        let environment: Vec<_> = variables
            .iter()
            .map(|(name, value)| (name.into(), value.into()))
            .collect();
        unknown_variables(&environment)
    }

    #[test]
    fn misspelt_variables_are_named_with_the_nearest_setting() {
        for (name, value, warning) in [
            (
                "EASYPEERS_MAX_OFERS",
                "5",
                "EASYPEERS_MAX_OFERS is not a setting; did you mean EASYPEERS_MAX_OFFERS?",
            ),
            (
                "EASYPEERS_PORT",
                "8080",
                "EASYPEERS_PORT is not a setting; did you mean EASYPEERS_LISTEN?",
            ),
            (
                "EASYPEERS_ALLOWED_ORIGIN",
                "https://example.org",
                "EASYPEERS_ALLOWED_ORIGIN is not a setting; did you mean EASYPEERS_ALLOW_ORIGIN?",
            ),
            (
                "EASYPEERS_QQQ",
                "x",
                "EASYPEERS_QQQ is not a setting; tracker --help lists them",
            ),
        ] {
            assert_eq!(warnings(&[(name, value)]), [warning]);
        }
    }

    #[test]
    fn every_variable_is_suggested_for_its_own_misspelling() {
        let command = command();
        for name in command.get_arguments().filter_map(clap::Arg::get_env) {
            let name = name.to_str().unwrap();
            let misspelt = format!("{name}X");
            let warning = format!("{misspelt} is not a setting; did you mean {name}?");
            assert_eq!(warnings(&[(&misspelt, "x")]), [warning]);
        }
    }

    #[test]
    fn variables_of_others_are_left_alone() {
        let none: [String; 0] = [];
        let seen = warnings(&[
            ("PATH", "/bin"),
            ("EASYPEERS_MAX_OFFERS", "5"),
            ("EASYPEERS_CONFIG", "x"),
            ("EASYPEERS_MAX_OFERS", ""),
            // What Kubernetes makes for the Services `easypeers` and `easypeers-tracker`.
            ("EASYPEERS_PORT", "tcp://10.0.0.1:3000"),
            ("EASYPEERS_PORT_3000_TCP", "tcp://10.0.0.1:3000"),
            ("EASYPEERS_PORT_3000_TCP_ADDR", "10.0.0.1"),
            ("EASYPEERS_PORT_3000_TCP_PORT", "3000"),
            ("EASYPEERS_PORT_3000_TCP_PROTO", "tcp"),
            ("EASYPEERS_SERVICE_HOST", "10.0.0.1"),
            ("EASYPEERS_SERVICE_PORT", "3000"),
            ("EASYPEERS_SERVICE_PORT_HTTP", "3000"),
            ("EASYPEERS_TRACKER_SERVICE_HOST", "10.0.0.1"),
            ("EASYPEERS_TRACKER_PORT", "tcp://10.0.0.1:3000"),
        ]);
        assert_eq!(seen, none);
    }

    /// Compose hands a variable of the shell to a container only if a file names it.
    #[test]
    fn compose_passes_on_every_setting() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/settings.env");
        let listed = std::fs::read_to_string(path).unwrap();
        let command = command();
        let names = command.get_arguments().filter_map(clap::Arg::get_env);
        let missing = names.filter(|name| !listed.lines().any(|line| line == *name));
        let missing: Vec<_> = missing.collect();
        assert!(missing.is_empty(), "add {missing:?} to deploy/settings.env");
    }

    /// Each variable in the files of `deploy/` and in the peer's definition, which would be warned
    /// of in a container that gets them all.
    #[test]
    fn variables_in_this_repository_are_known() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let mut folders = vec![root.join("deploy")];
        let mut texts =
            vec![std::fs::read_to_string(root.join("peer/src/settings/args.rs")).unwrap()];
        while let Some(folder) = folders.pop() {
            for entry in std::fs::read_dir(folder).unwrap() {
                let path = entry.unwrap().path();
                match path.is_dir() {
                    true => folders.push(path),
                    false => texts.extend(std::fs::read_to_string(path)),
                }
            }
        }
        let text = texts.concat();
        let ends = |c: char| !c.is_ascii_uppercase() && c != '_';
        let names = text.split(PREFIX).skip(1);
        let names: Vec<_> = names
            .filter_map(|rest| rest.split(ends).next())
            .filter(|name| !name.is_empty())
            .collect();
        assert!(names.len() > 10, "{names:?}");
        for name in names {
            let variable = format!("{PREFIX}{name}");
            let none: [String; 0] = [];
            assert_eq!(warnings(&[(&variable, "x")]), none);
        }
    }
}
