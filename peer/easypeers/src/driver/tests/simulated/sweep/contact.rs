//! Records which members could really reach each other during a run, so that an excuse can follow
//! from what happened.
//!
//! A link *works* if both members run and have it, the network carries it, and frames have arrived
//! at both ends since its route last changed. The members that working links connect form a *part*.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use super::room::Room;
use crate::Transport;
use crate::simulation::Route;

/// For each member, the lowest number in its part, or `None` if it does not run.
type Parts = Vec<Option<usize>>;

#[derive(Default)]
pub(super) struct Contact {
    /// The route of each link that both ends have, and since when the link has had it.
    routes: BTreeMap<(usize, usize), (Option<Route>, Instant)>,
    /// The parts after each change, and the time of that change.
    history: Vec<(Instant, Parts)>,
}

fn is_alone(parts: &Parts, member: usize) -> bool {
    parts[member].is_some() && parts.iter().filter(|part| **part == parts[member]).count() == 1
}

impl Contact {
    /// Notes the present parts of the room.
    pub(super) fn observe(&mut self, room: &Room) {
        let (now, devices, number_of) = (Instant::now(), &room.devices, room.numbers());
        let runs = |number: usize| (!devices[number].process.is_stopped()).then_some(number);
        let mut parts: Parts = (0..devices.len()).map(runs).collect();
        let old_routes = std::mem::take(&mut self.routes);
        for device in devices {
            for link in device.peer.peers() {
                let other = &devices[number_of(link.address)];
                if other.number < device.number || !other.has_link_to(device) {
                    continue;
                }
                let pair = (device.number, other.number);
                let route =
                    (device.host).route_to(&other.host, link.transport == Transport::WebRtc);
                let since = match old_routes.get(&pair) {
                    Some((old, since)) if *old == route => Some(*since),
                    Some(_) => Some(now),
                    // The handshake of a new link has shown that it works.
                    None => None,
                };
                let since = since.unwrap_or(device.started);
                self.routes.insert(pair, (route, since));
                let works = route.is_some()
                    && device.process.heard_at(link.address) >= Some(since)
                    && other.process.heard_at(device.peer.address()) >= Some(since);
                if let (true, Some(first), Some(second)) = (works, parts[pair.0], parts[pair.1]) {
                    let higher = |part: &&mut usize| **part == first.max(second);
                    (parts.iter_mut().flatten().filter(higher))
                        .for_each(|part| *part = first.min(second));
                }
            }
        }
        if self.history.last().is_none_or(|(_, last)| *last != parts) {
            room.trace.note(&format!("the parts are {parts:?}"));
            self.history.push((now, parts));
        }
    }

    /// The longest period in which `holds` was true, among those that lasted until `from` or later.
    /// The time after `to` does not count.
    fn longest(
        &self,
        (from, to): (Instant, Instant),
        holds: impl Fn(&Parts) -> bool,
    ) -> Option<Duration> {
        let (mut longest, mut end, mut period_end) = (None, to, None);
        for (start, parts) in self.history.iter().rev().filter(|(start, _)| *start <= to) {
            period_end = holds(parts).then(|| period_end.unwrap_or(end));
            if period_end.unwrap_or(end) < from {
                break;
            }
            longest = longest.max(period_end.map(|end| end - *start));
            end = *start;
        }
        longest
    }

    /// For how long no working links connected two members, if that was so at some time in `span`.
    pub(super) fn apart(&self, pair: [usize; 2], span: (Instant, Instant)) -> Option<Duration> {
        self.longest(span, |parts| {
            parts[pair[0]].is_none() || parts[pair[0]] != parts[pair[1]]
        })
    }

    /// For how long a member ran without a working link, if it did at some time in `span`.
    pub(super) fn alone(&self, member: usize, span: (Instant, Instant)) -> Option<Duration> {
        self.longest(span, |parts| is_alone(parts, member))
    }

    /// For how long a member has been stopped or without a working link, if it is so now.
    pub(super) fn silence(&self, member: usize) -> Option<Duration> {
        self.longest((Instant::now(), Instant::now()), |parts| {
            parts[member].is_none() || is_alone(parts, member)
        })
    }
}
