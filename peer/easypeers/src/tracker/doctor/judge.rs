//! Turns what `peer --doctor` has observed (trackers, clock, UDP, NAT and TURN relays) into
//! findings with advice.
//!
//! A fault is only a warning if there is another way to connect: a second tracker, a relay, or the
//! WebSocket fallback, in which the tracker forwards the traffic.

use std::net::{IpAddr, SocketAddr};

use super::relay::Trouble;
use super::stun::{Binding, udp_name};
use super::visit::Visit;
use super::{Finding, Verdict};

/// Seconds by which a clock may differ before peers warn, and before they refuse messages.
const CLOCK_SKEW_WARNING_S: u64 = 60;
const MAX_CLOCK_SKEW_S: u64 = 300;

const RELAY_ADVICE: &str =
    "Start the tracker with --turn, or name a TURN server with --ice-server.";

/// All observations of one run, and the options that affect how they are judged.
#[derive(Debug, Default)]
pub(super) struct Seen {
    pub(super) trackers: Vec<(String, Visit)>,
    /// Whether the user or a tracker has said which STUN and TURN servers to use.
    pub(super) knows_servers: bool,
    /// Whether all trackers are on the local network, which implies that the other peers are too.
    pub(super) is_local: bool,
    pub(super) relay_only: bool,
    /// Whether the peer's options let it use the WebSocket fallback.
    pub(super) allows_fallback: bool,
    /// The results of asking each STUN or TURN server over UDP which address it sees.
    pub(super) bindings: Vec<Binding>,
    /// Each TURN URL, and whether a test connection (a link) through it has opened.
    pub(super) relays: Vec<(String, Result<(), Trouble>)>,
}

/// Returns the findings in the order in which they are shown: trackers, clock, UDP, NAT, relays and
/// the fallback.
pub(super) fn judge(seen: &Seen) -> Vec<Finding> {
    let mut all: Vec<_> = (seen.trackers.iter())
        .map(|(url, visit)| tracker(seen, visit).about(url))
        .collect();
    all.extend([clock(seen), udp(seen), nat(seen)]);
    all.extend((seen.relays.iter()).map(|(url, result)| relay(seen, url, result).about(url)));
    all.extend(seen.relays.is_empty().then(|| no_relay(seen)));
    if !seen.allows_fallback {
        return all;
    }
    let has_fallback = (seen.trackers.iter()).any(|(_, visit)| visit.fallback == Some(Ok(())));
    for (url, visit) in &seen.trackers {
        if let Some(Err(reason)) = &visit.fallback {
            let text = format!("The tracker offers it, but a link through it fails: {reason}.");
            let advice =
                "A proxy in front of the tracker must also forward WebSockets on the path /link.";
            let finding = Finding::new("fallback", fault(has_fallback), text);
            all.push(finding.about(url).advise(advice));
        }
    }
    if has_fallback {
        // The fallback makes up for WebRTC failures, except with --relay-only: a peer without a
        // relay then does not even start.
        let is_about_webrtc = |check| matches!(check, "udp" | "nat" | "relay") && !seen.relay_only;
        for finding in &mut all {
            if finding.verdict == Verdict::Failed && is_about_webrtc(finding.check) {
                finding.verdict = Verdict::Warning;
            }
        }
        let text = "Where WebRTC fails, the tracker carries links over a WebSocket.";
        all.push(Finding::new("fallback", Verdict::Ok, text));
    }
    all
}

impl Finding {
    fn new(check: &'static str, verdict: Verdict, text: impl Into<String>) -> Self {
        Self {
            check,
            verdict,
            url: None,
            text: text.into(),
            advice: None,
        }
    }

    fn about(mut self, url: &str) -> Self {
        self.url = Some(url.to_owned());
        self
    }

    const fn advise(mut self, advice: &'static str) -> Self {
        self.advice = Some(advice);
        self
    }
}

impl Seen {
    fn has_relay(&self) -> bool {
        self.relays.iter().any(|(_, result)| result.is_ok())
    }
}

/// The verdict for a fault: only a warning if another way to connect makes up for it.
const fn fault(is_made_up_for: bool) -> Verdict {
    match is_made_up_for {
        true => Verdict::Warning,
        false => Verdict::Failed,
    }
}

fn tracker(seen: &Seen, visit: &Visit) -> Finding {
    let found = |verdict, text: String| Finding::new("tracker", verdict, text);
    match &visit.others {
        Ok(0) => found(
            Verdict::Ok,
            "It answers, and knows no peer in this topic.".into(),
        )
        .advise("If you expect some, compare the topic and the tracker with theirs."),
        Ok(1) => found(
            Verdict::Ok,
            "It answers, and knows 1 peer in this topic.".into(),
        ),
        Ok(n) => found(
            Verdict::Ok,
            format!("It answers, and knows {n} peers in this topic."),
        ),
        Err(reason) => {
            let has_other = seen.trackers.iter().any(|(_, other)| other.others.is_ok());
            found(fault(has_other), format!("It cannot be used: {reason}.")).advise(
                "Check the URL, and that the tracker runs and admits you. If this network needs a \
                 proxy, set HTTPS_PROXY.",
            )
        }
    }
}

fn clock(seen: &Seen) -> Finding {
    let differences = seen.trackers.iter().filter_map(|(_, visit)| visit.ahead_s);
    // One tracker that agrees with our clock is enough, because the other trackers' clocks may be
    // wrong.
    let Some(ahead) = differences.min_by_key(|ahead| ahead.unsigned_abs()) else {
        return Finding::new(
            "clock",
            Verdict::Unknown,
            "No tracker said what time it is.",
        );
    };
    let seconds = ahead.unsigned_abs();
    if seconds <= CLOCK_SKEW_WARNING_S {
        return Finding::new("clock", Verdict::Ok, "It agrees with the tracker's.");
    }
    let side = if ahead > 0 { "ahead of" } else { "behind" };
    let text = format!(
        "It is {} min {side} the tracker's. Peers refuse messages that are more than 5 min off.",
        (seconds + 30) / 60
    );
    Finding::new("clock", fault(seconds <= MAX_CLOCK_SKEW_S), text)
        .advise("Turn on automatic time on the machine that is wrong, and check its time zone.")
}

/// Judges whether UDP gets through, by which servers have answered a STUN request.
fn udp(seen: &Seen) -> Finding {
    let found = |verdict, text: String| Finding::new("udp", verdict, text);
    let names = |wanted: &dyn Fn(&Binding) -> bool| {
        let wanted = seen.bindings.iter().filter(|binding| wanted(binding));
        let mut names: Vec<_> = wanted.map(|binding| binding.name.as_str()).collect();
        names.sort_unstable();
        names.dedup();
        names.join(", ")
    };
    let silent = names(&|binding| !answers(seen, &binding.name));
    if let Some((name, address)) = seen.bindings.iter().find_map(hidden_address) {
        let text = format!(
            "{name} sees this machine as {address}, which is a private address. Peers in other \
             networks cannot use it for a direct link."
        );
        return found(Verdict::Warning, text).advise(
            "A port forwarder in front of the server hides the addresses of clients. Forward its \
             ports with NAT, or give its container the host's network.",
        );
    }
    let answer = (seen.bindings.iter()).find_map(|one| Some((&one.name, one.mapped?.ip())));
    match answer {
        Some((name, address)) if silent.is_empty() => {
            found(Verdict::Ok, format!("It works. {name} sees this machine as {address}."))
        }
        Some(_) => found(Verdict::Warning, format!("It works, but not to {silent}."))
            .advise("Open that UDP port on the server, or remove it. Links wait for it."),
        None if !seen.knows_servers => found(Verdict::Unknown, NO_LIST.into()),
        None if seen.bindings.is_empty() && (seen.is_local || seen.has_relay()) => {
            found(Verdict::Unknown, "There is no STUN server to ask.".into())
        }
        None if seen.bindings.is_empty() => found(
            Verdict::Warning,
            "There is no STUN server, so peers behind different NATs cannot use WebRTC.".into(),
        )
        .advise(RELAY_ADVICE),
        None if seen.bindings.iter().all(|binding| binding.server.is_none()) => {
            found(fault(seen.has_relay()), format!("No address was found for {silent}."))
                .advise("Check the name, and this machine's DNS.")
        }
        None => found(fault(seen.has_relay()), format!("No answer from {silent}.")).advise(
            match seen.has_relay() {
                true => "Links will use a relay. For direct ones, allow UDP in this network and on the server.",
                false => "Allow UDP in this network and on the server, or use a relay over TLS, as \
                          tracker --domain NAME --turn has.",
            },
        ),
    }
}

/// Detects a port forwarder that hides clients' addresses from a STUN server.
///
/// Returns the server's name and the address that it saw, if the server is on the internet and saw
/// a private address that is not this machine's.
fn hidden_address(binding: &Binding) -> Option<(&str, IpAddr)> {
    let is_private = |address: IpAddr| match address {
        IpAddr::V4(ip) => ip.is_private() || ip.is_loopback() || ip.is_link_local(),
        IpAddr::V6(ip) => ip.is_unique_local() || ip.is_loopback() || ip.is_unicast_link_local(),
    };
    let mapped = binding.mapped?.ip();
    let is_hidden =
        is_private(mapped) && !is_private(binding.server?.ip()) && mapped != binding.local?.ip();
    is_hidden.then_some((&binding.name, mapped))
}

const NO_LIST: &str = "No tracker said which STUN and TURN servers to use.";

/// Whether the server `name` has answered a STUN request on any of its IP addresses.
fn answers(seen: &Seen, name: &str) -> bool {
    (seen.bindings.iter()).any(|binding| binding.name == name && binding.mapped.is_some())
}

/// Judges the type of NAT, by comparing the public addresses that servers saw for one socket. If
/// they differ, the NAT is symmetric. That takes answers from two server addresses.
fn nat(seen: &Seen) -> Finding {
    let found = |verdict, text: &str| Finding::new("nat", verdict, text);
    let mut answers: Vec<(SocketAddr, SocketAddr, SocketAddr)> = (seen.bindings.iter())
        .filter_map(|one| Some((one.server?, one.local?, one.mapped?)))
        .collect();
    // Sorting puts IPv4 first. We judge that family if we can, because NATs are mostly an IPv4
    // matter.
    answers.sort_unstable();
    let Some(is_ipv4) = answers.first().map(|(server, ..)| server.is_ipv4()) else {
        return found(
            Verdict::Unknown,
            "The NAT type is unknown without an answer over UDP.",
        );
    };
    // A server that sees our local address is on our side of the NAT, so its answer says nothing
    // about the NAT.
    answers.retain(|(server, local, mapped)| server.is_ipv4() == is_ipv4 && local != mapped);
    answers.dedup_by_key(|(server, ..)| *server);
    let Some(&(first, _, mapped)) = answers.first() else {
        return found(
            Verdict::Ok,
            "There is no NAT between this machine and the STUN server.",
        );
    };
    if answers.len() < 2 {
        found(Verdict::Unknown, "There is a NAT, but a single STUN address cannot show its type.")
            .advise("To find out, give the tracker a second port in --turn-listen, or name two servers with --ice-server.")
    } else if answers.iter().any(|(.., other)| *other != mapped) {
        let text = "It is symmetric: each destination sees another port. Most peers behind NATs \
                    can only be reached through a relay.";
        let finding = found(fault(seen.has_relay()), text);
        match seen.has_relay() {
            true => finding,
            false => finding.advise(RELAY_ADVICE),
        }
    } else if answers.iter().all(|(server, ..)| server.ip() == first.ip()) {
        found(
            Verdict::Ok,
            "It keeps one port for two ports of a server, so direct links are likely.",
        )
    } else {
        found(
            Verdict::Ok,
            "It keeps one port for different servers, so direct links are likely.",
        )
    }
}

fn relay(seen: &Seen, url: &str, result: &Result<(), Trouble>) -> Finding {
    let failed = |text: &str| Finding::new("relay", fault(seen.has_relay()), text);
    match result {
        Ok(()) => Finding::new("relay", Verdict::Ok, "A link through it works."),
        Err(Trouble::Unusable(reason)) => failed(&format!("It cannot be tried: {reason}.")),
        Err(Trouble::NoTraffic) => failed(
            "It gives out addresses, but no link opens between them.",
        )
        .advise("On the server, check its public address and the addresses that it may relay to."),
        Err(Trouble::Full(reason)) => failed(&format!("It gives no address: {reason}.")).advise(
            "On the server, widen the range of ports (--turn-ports) or raise the limits on \
                 allocations (--turn-max-allocations, --turn-max-allocations-per-address).",
        ),
        Err(Trouble::NoAllocation(Some(reason))) => {
            failed(&format!("It gives no address: {reason}."))
                .advise("Check the credentials, and that this port is open here and on the server.")
        }
        Err(Trouble::NoAllocation(None))
            if udp_name(url).is_some_and(|name| answers(seen, &name)) =>
        {
            failed("It answers, but gives no address.").advise(
                "Check the credentials or the shared secret, and the server's clock and limits.",
            )
        }
        Err(Trouble::NoAllocation(None)) => failed("It does not answer.")
            .advise("Check that it runs, and that this port is open here and on the server."),
    }
}

fn no_relay(seen: &Seen) -> Finding {
    let found = |verdict, text| Finding::new("relay", verdict, text);
    if !seen.knows_servers {
        found(Verdict::Unknown, NO_LIST)
    } else if seen.relay_only {
        found(
            Verdict::Failed,
            "There is no TURN relay, and --relay-only needs one.",
        )
        .advise(RELAY_ADVICE)
    } else if seen.is_local {
        found(
            Verdict::Ok,
            "There is no TURN relay. Peers in one network need none.",
        )
    } else {
        let text = "There is no TURN relay. Peers behind strict firewalls or symmetric NATs cannot use WebRTC.";
        found(Verdict::Warning, text).advise(RELAY_ADVICE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOCAL: &str = "192.168.1.2:5000";

    /// Servers with the address that each saw, which is empty for one that is silent.
    fn seen(bindings: &[(&str, &str)], has_relay: bool) -> Seen {
        let binding = |&(server, mapped): &(&str, &str)| Binding {
            name: server.to_owned(),
            server: server.parse().ok(),
            local: LOCAL.parse().ok(),
            mapped: mapped.parse().ok(),
        };
        Seen {
            knows_servers: true,
            bindings: bindings.iter().map(binding).collect(),
            relays: Vec::from_iter(has_relay.then(|| ("turns:a".to_owned(), Ok(())))),
            ..Seen::default()
        }
    }

    #[test]
    fn the_kind_of_nat_is_told_only_from_two_answers_from_beyond_it() {
        let (a, a2, b) = ("192.0.2.1:1", "192.0.2.1:2", "192.0.2.2:1");
        let (one, two) = ("203.0.113.1:1", "203.0.113.1:2");
        let v6 = ("[2001:db8::1]:1", "[2001:db8::2]:7");
        for (bindings, verdict, words) in [
            (&[(a, LOCAL)][..], Verdict::Ok, "no NAT"),
            (&[(a, one), (a2, one)], Verdict::Ok, "two ports of a server"),
            (&[(a, one), (b, one)], Verdict::Ok, "different servers"),
            (&[(a, one), (a2, two)], Verdict::Failed, "symmetric"),
            (&[(a, one), (a, one)], Verdict::Unknown, "single"),
            (&[(a, one), (b, "")], Verdict::Unknown, "single"),
            (&[(a, LOCAL), (b, one)], Verdict::Unknown, "single"),
            (&[v6, (a, one)], Verdict::Unknown, "single"),
            (&[(a, "")], Verdict::Unknown, "without an answer"),
        ] {
            let found = nat(&seen(bindings, false));
            assert_eq!(found.verdict, verdict, "{bindings:?}");
            assert!(found.text.contains(words), "{bindings:?}: {}", found.text);
        }
    }

    #[test]
    fn a_public_server_that_sees_a_private_address_is_behind_a_forwarder() {
        for (binding, verdict) in [
            (("192.0.2.1:1", "172.17.0.1:4000"), Verdict::Warning),
            (("192.0.2.1:1", "203.0.113.1:4000"), Verdict::Ok),
            (("192.0.2.1:1", LOCAL), Verdict::Ok),
            (("10.0.0.1:1", "10.0.0.2:4000"), Verdict::Ok),
        ] {
            assert_eq!(udp(&seen(&[binding], true)).verdict, verdict, "{binding:?}");
        }
    }

    #[test]
    fn a_relay_makes_up_for_blocked_udp_and_for_a_symmetric_nat() {
        let blocked = [("192.0.2.1:1", "")];
        let symmetric = [
            ("192.0.2.1:1", "203.0.113.1:1"),
            ("192.0.2.1:2", "203.0.113.1:2"),
        ];
        for (has_relay, verdict) in [(false, Verdict::Failed), (true, Verdict::Warning)] {
            assert_eq!(udp(&seen(&blocked, has_relay)).verdict, verdict);
            assert_eq!(nat(&seen(&symmetric, has_relay)).verdict, verdict);
        }
    }

    #[test]
    fn a_clock_fails_where_peers_refuse_its_messages() {
        for (differences, verdict, words) in [
            (&[60][..], Verdict::Ok, "agrees"),
            (&[120], Verdict::Warning, "2 min ahead"),
            (&[-599], Verdict::Failed, "10 min behind"),
            (&[-600, 1], Verdict::Ok, "agrees"),
            (&[], Verdict::Unknown, "No tracker"),
        ] {
            let visit = |ahead: &i64| Visit {
                others: Ok(0),
                ahead_s: Some(*ahead),
                fallback: None,
            };
            let trackers = differences.iter().map(|one| (String::new(), visit(one)));
            let found = clock(&Seen {
                trackers: trackers.collect(),
                ..Seen::default()
            });
            assert_eq!(found.verdict, verdict, "{differences:?}");
            assert!(found.text.contains(words), "{}", found.text);
        }
    }
}
