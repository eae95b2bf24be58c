//! Interprets the command line of `peer`: decides whether to chat, send or receive, and checks that
//! the flags fit that choice.
//!
//! A flag that has no effect is an error, except with `--doctor`, which users add to the command
//! line that fails. So is `peer send` or `peer CODE` with nothing else, which would parse as a chat
//! in an open room of that name.

use std::ffi::OsString;
use std::io::{self, IsTerminal};

use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{CommandFactory, FromArgMatches};

use crate::settings::args::Arguments;
use crate::settings::room;
use crate::transfer::{Code, Content, Destination, Filter, Invitation, Task, quoted};

const SEND_FORMS: &str = "peer send FILE..., peer send --text TEXT, or COMMAND | peer send -";
const RECEIVE_FORM: &str = "peer receive CODE";

/// The flags that only `peer send` accepts, by their long names.
const SEND_FLAGS: [&str; 3] = ["text", "exclude", "gitignore"];
/// The flags that only `peer receive` accepts.
const RECEIVE_FLAGS: [&str; 4] = ["dir", "overwrite", "stdout", "yes"];
/// The flags that have no effect on sending or receiving files.
const NON_TRANSFER_FLAGS: [&str; 9] = [
    "name",
    "password",
    "key",
    "history",
    "rate",
    "accept-bridged",
    "metrics-listen",
    "stay",
    "no-commands",
];
/// The only flags that have an effect with `--doctor`.
const DOCTOR_FLAGS: [&str; 10] = [
    "doctor",
    "tracker",
    "public",
    "json",
    "identifier",
    "ice-server",
    "no-stun",
    "relay-only",
    "transport",
    "bind",
];

/// Which of the standard streams are terminals.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Terminals {
    input: bool,
    output: bool,
    errors: bool,
    /// Another program reads standard output.
    is_piped: bool,
}

impl Terminals {
    pub(crate) fn of_this_process() -> Self {
        Self {
            input: io::stdin().is_terminal(),
            output: io::stdout().is_terminal(),
            errors: io::stderr().is_terminal(),
            is_piped: crate::terminal::stdio::is_pipe(&io::stdout()),
        }
    }
}

/// What the program should do, and the warnings to print first.
#[derive(Debug)]
pub(crate) struct Command {
    /// The arguments. If a share link was given, they include its tracker, unless `--tracker` names
    /// one.
    pub(crate) arguments: Arguments,
    /// `None` unless files are sent or received.
    pub(crate) task: Option<Task>,
    pub(crate) warnings: Vec<String>,
}

impl Command {
    /// Parses the command line. For `peer receive` without a code, this may prompt for one.
    pub(crate) fn read(
        words: impl IntoIterator<Item = impl Into<OsString>>,
        terminals: Terminals,
    ) -> Result<Self, clap::Error> {
        let words: Vec<OsString> = words.into_iter().map(Into::into).collect();
        let mut definition = Arguments::command();
        if words.iter().any(|word| word == "-h") {
            definition = definition.override_help(crate::settings::help::SUMMARY);
        }
        let matches = definition.clone().try_get_matches_from(words)?;
        let is_given = |id: &str| matches.value_source(id) == Some(ValueSource::CommandLine);
        let given = definition
            .get_arguments()
            .filter(|argument| is_given(argument.get_id().as_str()));
        let given = Vec::from_iter(given.filter_map(clap::Arg::get_long));
        let mut command = Self {
            arguments: Arguments::from_arg_matches(&matches)?,
            task: None,
            warnings: Vec::new(),
        };
        let (arguments, home) = (&mut command.arguments, std::env::home_dir());
        let paths = arguments.dir.iter_mut().chain(&mut arguments.identity);
        for path in paths.chain(&mut arguments.operands) {
            easypeers_cli::home::expand(path, home.as_deref());
        }
        let refuse = |text| Arguments::command().error(ErrorKind::InvalidValue, text);
        command.decide(&given, terminals).map_err(refuse)?;
        command.check_flags(&given).map_err(refuse)?;
        // This comes after `decide`, so that a variable with the value `send` or `receive` names a
        // chat room and never starts a transfer.
        if command.task.is_none() && uses_trackers(&command.arguments) {
            let variables = Vec::from_iter(std::env::vars_os());
            room::settle(&mut command.arguments, is_given, &variables).map_err(refuse)?;
        }
        Ok(command)
    }

    /// Sets `self.task` if the command line asks for a transfer, and leaves it `None` otherwise.
    ///
    /// `given` has the long names of the flags on the command line. For `receive`, this may prompt
    /// for the code, and adopts the trackers of a share link or a pasted command unless `--tracker`
    /// names one. An error is a message for the user.
    fn decide(&mut self, given: &[&str], terminals: Terminals) -> Result<(), String> {
        let arguments = &self.arguments;
        let one_of = |flags: &[&str]| given.iter().find(|flag| flags.contains(flag));
        for (topic, flags, form) in [
            ("send", &SEND_FLAGS[..], "peer send"),
            ("receive", &RECEIVE_FLAGS, RECEIVE_FORM),
        ] {
            if let Some(flag) = one_of(flags).filter(|_| arguments.topic != topic) {
                return Err(format!("--{flag} is for \"{form}\""));
            }
        }
        // Whether anything besides the word `send` or `receive` shows that a transfer is meant.
        let has_more = !arguments.operands.is_empty()
            || one_of(&SEND_FLAGS)
                .or_else(|| one_of(&RECEIVE_FLAGS))
                .is_some();
        let operands = Vec::from_iter(
            arguments
                .operands
                .iter()
                .map(|operand| operand.to_string_lossy()),
        )
        .join(" ");
        let can_ask = !arguments.json && terminals.input && terminals.errors;
        let is_code = |text: &str| text.parse::<Code>().is_ok();
        let is_redirected = terminals.is_piped || (terminals.errors && !terminals.output);
        let (mut pasted_trackers, mut is_public) = (Vec::new(), false);
        let mut receive = |invitation: Invitation| {
            pasted_trackers = invitation.trackers;
            is_public = invitation.is_public;
            let destination = Destination {
                folder: arguments.dir.clone(),
                is_stdout: arguments.stdout,
                overwrites: arguments.overwrite,
                asks: can_ask && !arguments.yes,
                may_mean_stdout: is_redirected
                    && one_of(&["dir", "overwrite", "stdout", "json"]).is_none(),
            };
            Task::Receive(invitation.code, destination)
        };
        if arguments.text.as_deref() == Some("-") && !terminals.input {
            return Err(
                "--text - would send the character -. To send standard input, run COMMAND | peer send -".to_owned(),
            );
        }
        let task = match &*arguments.topic {
            "send" if has_more => Task::Send(content(arguments)?),
            "receive" if !operands.is_empty() => receive(Invitation::parse(&operands)?),
            topic if !arguments.operands.is_empty() => {
                let mut text = format!(
                    "unexpected argument {} found",
                    quoted(&arguments.operands[0])
                );
                if is_code(&operands) || is_code(&format!("{topic} {operands}")) {
                    text += &format!(". To fetch files, run {RECEIVE_FORM}");
                }
                return Err(text);
            }
            _ if other_job(arguments).is_some() => return Ok(()),
            "receive" if can_ask && (terminals.output || has_more) => {
                let missing = || format!("the code is missing. Type it, or run {RECEIVE_FORM}");
                receive(Invitation::ask().ok_or_else(missing)?)
            }
            "receive" if has_more => {
                return Err(format!("the code is missing. Run {RECEIVE_FORM}"));
            }
            topic => {
                let forms = match topic {
                    "send" => format!("To send something to one person, run {SEND_FORMS}"),
                    "receive" => format!("To fetch files, run {RECEIVE_FORM}"),
                    _ if is_code(topic) => format!(
                        "It looks like a code. To fetch its files, run peer receive {}",
                        topic.trim()
                    ),
                    _ => return Ok(()),
                };
                return Err(format!(
                    "{topic:?} alone would be a chat that anyone can read. {forms}"
                ));
            }
        };
        if arguments.compat || arguments.identifier.is_some() {
            return Err("--compat and --identifier cannot be used with files, because the code names the topic".to_owned());
        }
        self.arguments.public |= is_public;
        if self.arguments.trackers.is_empty() {
            self.arguments.trackers = pasted_trackers;
        }
        if let Task::Receive(
            Code {
                tracker: Some(url), ..
            },
            _,
        ) = &task
            && self.arguments.trackers.is_empty()
        {
            self.arguments.trackers.push(
                url.parse()
                    .map_err(|error| format!("the link is damaged: {error}"))?,
            );
        }
        self.task = Some(task);
        Ok(())
    }

    /// Refuses a flag that has no effect in the chosen mode. With `--doctor`, it only adds
    /// warnings.
    fn check_flags(&mut self, given: &[&str]) -> Result<(), String> {
        let arguments = &self.arguments;
        let job = other_job(arguments);
        let has_effect = |flag: &str| match job {
            Some("doctor") => DOCTOR_FLAGS.contains(&flag),
            Some("healthcheck") => matches!(flag, "healthcheck" | "metrics-listen"),
            Some(job) => flag == job,
            None => self.task.is_none() || !NON_TRANSFER_FLAGS.contains(&flag),
        };
        let context = job.map_or_else(
            || format!("\"peer {}\"", arguments.topic),
            |job| format!("--{job}"),
        );
        let idle = given.iter().filter(|flag| !has_effect(flag));
        let mut problems =
            Vec::from_iter(idle.map(|flag| format!("--{flag} has no effect with {context}")));
        if job.is_some() && self.task.is_some() {
            problems.push(format!("nothing is sent or received with {context}"));
        }
        if job != Some("doctor") && !problems.is_empty() {
            return Err(problems.join("; "));
        }
        self.warnings = problems;
        Ok(())
    }
}

/// The flag, such as `--doctor`, that makes the program do something other than a chat or a
/// transfer.
fn other_job(arguments: &Arguments) -> Option<&'static str> {
    let jobs = [
        ("completions", arguments.completions.is_some()),
        ("man", arguments.man),
        ("healthcheck", arguments.healthcheck),
        ("doctor", arguments.doctor),
    ];
    jobs.into_iter()
        .find_map(|(flag, is_given)| is_given.then_some(flag))
}

/// Whether this command line contacts a tracker, so that the configured trackers must be read.
pub(crate) fn uses_trackers(arguments: &Arguments) -> bool {
    other_job(arguments).is_none_or(|job| job == "doctor")
}

/// What `peer send` should offer: files and folders, a text, or standard input. They cannot be
/// mixed.
fn content(arguments: &Arguments) -> Result<Content, String> {
    let paths = &arguments.operands;
    let has_input = paths.iter().any(|path| path.as_os_str() == "-");
    let content = match (&arguments.text, paths.len()) {
        (None, 0) => return Err(format!("there is nothing to send. Run {SEND_FORMS}")),
        (None, _) if !has_input => {
            let filter = Filter::new(&arguments.exclude, arguments.gitignore)?;
            return Ok(Content::Paths(paths.clone(), filter));
        }
        (None, 1) => Content::Input,
        (None, _) => {
            return Err(
                "standard input (-) is sent alone. Write ./- for a file of that name".to_owned(),
            );
        }
        (Some(text), 0) => Content::Text(text.clone()),
        (Some(_), _) => {
            return Err(format!(
                "a text is sent alone, without {}. Put quotes around a text with spaces",
                quoted(&paths[0])
            ));
        }
    };
    if arguments.gitignore || !arguments.exclude.is_empty() {
        return Err(
            "--exclude and --gitignore are for files and folders, not for a text or standard input"
                .to_owned(),
        );
    }
    Ok(content)
}

#[cfg(test)]
mod tests {
    use super::*;

    const CODE: &str = "4821-otter-lemon-harbor";

    /// Its input is a pipe.
    fn read(line: &str, is_watched: bool) -> Result<Command, clap::Error> {
        let terminals = Terminals {
            input: false,
            output: is_watched,
            errors: is_watched,
            is_piped: false,
        };
        Command::read(
            format!("peer {line}").replace("CODE", CODE).split(' '),
            terminals,
        )
    }

    #[test]
    fn what_cannot_be_meant_is_refused_with_status_2_and_the_right_form() {
        for (line, reason) in [
            ("a b", "unexpected argument"),
            ("get CODE", "peer receive CODE"),
            ("4821 otter lemon harbor", "peer receive CODE"),
            ("receive otter", "is not a code"),
            ("receive --dir x", "peer receive CODE"),
            ("receive CODE --stdout --dir x", "cannot be used with"),
            (
                "receive CODE --gitignore",
                "--gitignore is for \"peer send\"",
            ),
            ("receive CODE --compat", "the code names the topic"),
            ("send a --yes", "--yes is for"),
            ("send a -", "sent alone"),
            ("send --text hello world", "quotes"),
            ("send - --exclude a", "for files and folders"),
            ("send a --exclude a{", "--exclude"),
            ("send --gitignore", "nothing to send"),
            ("garden --text hello", "--text is for"),
        ] {
            let error = read(line, false).unwrap_err();
            assert_eq!(error.exit_code(), 2, "{line}");
            assert!(error.to_string().contains(reason), "{line}: {error}");
        }
    }

    #[test]
    fn a_mistake_is_an_error_for_people_and_for_scripts() {
        for (line, reason) in [
            ("send", "| peer send -"),
            ("send --json", "| peer send -"),
            ("receive", "peer receive CODE"),
            ("CODE", "peer receive 4821"),
            ("send --text -", "COMMAND | peer send -"),
            (
                "send a --password x",
                "--password has no effect with \"peer send\"",
            ),
            (
                "send a --name Anna",
                "--name has no effect with \"peer send\"",
            ),
            (
                "receive CODE --stay",
                "--stay has no effect with \"peer receive\"",
            ),
            (
                "--healthcheck --metrics-listen 127.0.0.1:1 --json",
                "--json has no effect with --healthcheck",
            ),
            ("--man --doctor", "--doctor has no effect with --man"),
            ("--log-level verbose", "expected off, error"),
        ] {
            for is_watched in [true, false] {
                let error = read(line, is_watched).unwrap_err();
                assert_eq!(error.exit_code(), 2, "{line}");
                assert!(error.to_string().contains(reason), "{line}: {error}");
            }
        }
    }

    #[test]
    fn the_doctor_takes_any_command_line_and_names_what_it_does_not_test() {
        for (line, warning) in [
            (
                "--doctor --udp-port 4000",
                "--udp-port has no effect with --doctor",
            ),
            (
                "send a --doctor",
                "nothing is sent or received with --doctor",
            ),
        ] {
            assert_eq!(read(line, true).unwrap().warnings, [warning]);
        }
        for line in [
            "garden --stay --password x",
            "receive 4821 otter lemon harbor -y",
            "send --doctor --public",
        ] {
            assert_eq!(read(line, true).unwrap().warnings, [""; 0], "{line}");
        }
    }

    #[test]
    fn the_tracker_of_a_link_counts_as_if_it_was_named() {
        let trackers = |line| read(line, false).unwrap().arguments.all_trackers();
        let with_public = trackers("receive https://a/?token=x#receive=CODE --public");
        assert_eq!(with_public[0].to_string(), "wss://a/?token=x");
        assert!(with_public.len() > 1);
        assert_eq!(
            trackers("receive https://a/#receive=CODE --tracker ws://b"),
            ["ws://b".parse().unwrap()]
        );
    }
}
