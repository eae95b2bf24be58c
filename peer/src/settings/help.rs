//! The summary that `-h` prints, and the groups and examples of `--help`.

use clap::Arg;

/// The most important options. It must fit on a screen of 24 lines and 80 columns.
pub(crate) const SUMMARY: &str = "\
Peer-to-peer chat and file transfer, end-to-end encrypted.

Usage: peer [TOPIC]        Chat with all who use this topic (default: demo)
       peer send FILE...   Offer files or folders, and print a code
       peer receive CODE   Fetch them on another machine

Connection:
  --tracker URL     Server that introduces peers (default: ws://localhost:3000)
  --public          Use public trackers, so that you need no server of your own
  --doctor          Find out why peers do not connect

Chat:
  --name NAME       What the other members call you
  --password TEXT   Connect only to peers that use the same password
  --json            Print events and messages as JSON, one object per line
  --stay            Stay in the room after standard input ends

Files:
  --text TEXT       Send this text instead of files
  --dir FOLDER      Receive into this folder instead of the current one

peer --help lists every option. In a chat, /help lists the commands.";

/// The text that `--help` prints after the options.
pub(crate) const EXAMPLES: &str = "\
Examples:
  peer                                      chat in the topic \"demo\", tracker on this machine
  peer garden --public                      chat in \"garden\" over the public trackers
  echo 'backup done' | peer ops             send one line and leave
  tail -f app.log | peer ops                send every line of a log
  peer ops --json </dev/null --stay         print events and messages, one JSON object per line
  peer send photos notes.txt                offer a folder and a file, and print a code
  peer receive 4821-otter-lemon-harbor      fetch them on another machine
  tar c . | peer send -                     offer a stream, for peer receive CODE --stdout | tar x

Every line you type goes to all peers of the topic. /help lists the commands. Received messages \
go to standard output, everything else to standard error. Ctrl-C, Ctrl-D and /quit leave.

Set SSL_CERT_FILE=FILE to trust the certificates in a PEM file for wss:// trackers, in addition \
to the public ones.

Exit status: 0 after leaving, 1 if the peer could not start or could not send a line, \
2 for a bad command line, 130 after a second Ctrl-C or if a signal ends it while nothing reads its output. \
For files: 0 when all have arrived, 1 if a transfer failed, 3 for a wrong code, 130 after a signal.";

/// Puts an option under its heading. Headings appear in the order of their first options.
pub(crate) fn in_group(argument: Arg) -> Arg {
    let Some(long) = argument.get_long() else {
        return argument;
    };
    let heading = match long {
        "tracker" | "public" | "timeout" | "doctor" => "Trackers",
        "name" | "password" | "key" | "json" | "identity" | "identifier" | "history" | "rate"
        | "stay" | "no-commands" => "Chat",
        "text" | "exclude" | "gitignore" | "dir" | "overwrite" | "stdout" | "yes" => "Files",
        "compat" | "accept-bridged" => "Easypeers 1",
        "metrics-listen" | "healthcheck" | "log-level" | "completions" | "man" => "Service",
        _ => "Links",
    };
    argument.help_heading(heading)
}
