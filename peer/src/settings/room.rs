//! Settles which room a chat joins, from the command line and the environment.
//!
//! Without a topic, a password or a key, the peer joins a room that more people can read. So one
//! that is named but empty is an error, and so is a variable that looks like a misspelling of one.

use std::ffi::OsString;

use super::args::Arguments;

/// A setting that limits who is in the room.
struct Setting {
    /// The name of its field in [`Arguments`].
    id: &'static str,
    variable: &'static str,
    /// Other words that people would try after `EASYPEERS_`.
    synonyms: &'static [&'static str],
}

const TOPIC: Setting = Setting {
    id: "topic",
    variable: "EASYPEERS_TOPIC",
    synonyms: &["ROOM"],
};
const PASSWORD: Setting = Setting {
    id: "password",
    variable: "EASYPEERS_PASSWORD",
    synonyms: &["PASS", "PASSWD", "PASSPHRASE", "PW", "PWD", "PASSWORD_FILE"],
};
const KEY: Setting = Setting {
    id: "key",
    variable: "EASYPEERS_KEY",
    synonyms: &["KEY_FILE", "EDIT_KEY", "VIEW_KEY"],
};

/// Takes the topic from the environment if the command line has none, and checks all three
/// settings. `is_given` says whether the command line has the argument with this id.
pub(crate) fn settle(
    arguments: &mut Arguments,
    is_given: impl Fn(&str) -> bool,
    variables: &[(OsString, OsString)],
) -> Result<(), String> {
    if !is_given(TOPIC.id) {
        match variables.iter().find(|(name, _)| name == TOPIC.variable) {
            Some((_, topic)) => {
                let topic = topic.to_str().ok_or("EASYPEERS_TOPIC is not UTF-8")?;
                topic.clone_into(&mut arguments.topic);
            }
            None => TOPIC.refuse_misspelling(variables)?,
        }
    }
    if arguments.password.is_none() && arguments.key.is_none() {
        PASSWORD.refuse_misspelling(variables)?;
        KEY.refuse_misspelling(variables)?;
    }
    for (setting, value, flag) in [
        (TOPIC, Some(&arguments.topic), "the topic"),
        (PASSWORD, arguments.password.as_ref(), "--password"),
        (KEY, arguments.key.as_ref(), "--key"),
    ] {
        if value.is_some_and(|value| value.trim().is_empty()) {
            let (source, cure) = match is_given(setting.id) {
                true => (flag, "leave it out"),
                false => (setting.variable, "unset it"),
            };
            return Err(format!(
                "{source} is empty. Give it a value, or {cure} to join a room that anyone can read"
            ));
        }
    }
    Ok(())
}

impl Setting {
    fn refuse_misspelling(&self, variables: &[(OsString, OsString)]) -> Result<(), String> {
        let is_misspelling = |name: &&str| {
            let name = name.to_uppercase();
            let word = name.strip_prefix("EASYPEERS_");
            strsim::damerau_levenshtein(&name, self.variable) <= 1
                || word.is_some_and(|word| self.synonyms.contains(&word))
        };
        let mut names = variables.iter().filter_map(|(name, _)| name.to_str());
        names.find(is_misspelling).map_or(Ok(()), |name| {
            Err(format!(
                "{name} is not a setting; did you mean {}?",
                self.variable
            ))
        })
    }
}
