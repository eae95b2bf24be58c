//! Detects neighbours that have failed without closing their link.
//!
//! A *probe* is a PING that we send after five seconds of silence on a link. If nothing arrives
//! before its timeout, the probe is *missed* and is repeated. Three misses in a row close the link.
//!
//! Some transports also check a link themselves. They report each successful check as a
//! *heartbeat*, and *suspect* the link when checks fail. A link may be replaceable by a new link to
//! the same peer, which the module `replacement` describes.
//!
//! A slow peer must not be mistaken for a dead one. Each PING and PONG therefore carries the
//! sender's *lateness*, which is how late its timers currently fire, and the timeout grows with the
//! lateness of both ends (Lifeguard: Dadgar, Phillips and Currey, 2017).
//!
//! PINGs and PONGs also give us each neighbour's round-trip time and the offset of its clock. This
//! file sends PINGs for other modules too, which never count as probes.

use std::time::Duration;

use easypeers_proto::PeerId;
use easypeers_proto::wire::frame::{Ping, Pong};
use rand::RngExt;

use super::{
    FirstProbe, MAX_LATENESS_ALLOWANCE, MAX_MISSED_PROBES, Neighbors, Output, PROBE_AFTER_SILENCE,
    PROBE_TIMEOUT_BOUNDS, Probe,
};
use crate::liveness::deadlines::HINTED_PING;
use crate::message::LinkId;
use crate::random::Random;
use crate::time::{Mono, Now, ms};

/// A link whose transport has its own heartbeat is still probed this often, to keep its round-trip
/// time and the neighbour's clock offset up to date.
const MAX_PROBE_INTERVAL: Duration = Duration::from_secs(120);

/// If our own timers fire this late, we count as overloaded. A heartbeat that seems to be missing
/// may then just be waiting to be read.
const OVERLOAD_LATENESS: Duration = Duration::from_millis(500);

/// The token of a PING from `ping_all` is this offset plus the send time in milliseconds, so the
/// PONG tells us when its PING was sent.
///
/// The offset keeps these tokens apart from the small ones in the PINGs that ask a neighbour to
/// confirm our broadcasts.
const TIMED_TOKENS: u64 = 1 << 62;

impl Neighbors {
    /// Counts a heartbeat of the transport, received after `since`, as a sign of life, which
    /// postpones the next probe.
    ///
    /// The probe is postponed by no more than the age that the link had when it last answered one.
    /// The interval between probes therefore doubles until it reaches [`MAX_PROBE_INTERVAL`].
    pub(crate) fn note_heartbeat(&mut self, since: Mono, id: LinkId) {
        if let Some(link) = self.links.get_mut(&id).filter(|link| link.probe.is_none()) {
            let answered = Mono::from(link.answered);
            let pause = answered
                .saturating_sub(link.admitted.into())
                .min(MAX_PROBE_INTERVAL);
            link.last_heard = link.last_heard.max(since.min(answered + pause).into());
        }
    }

    /// Probes a link that its transport suspects, and allows it fewer misses than usual.
    pub(super) fn on_suspect(&mut self, now: Now, rng: &mut Random, id: LinkId) {
        let is_overloaded = self.is_overloaded(now.mono);
        let link = self.links.get_mut(&id);
        let Some(link) = link.filter(|link| link.up_since.is_some() && !link.is_v1()) else {
            return;
        };
        match &mut link.replacement {
            // The driver can replace this link. Allowing two misses instead of one gives it time to
            // connect the replacement before the neighbour is dropped.
            Some(replacement) => {
                replacement.is_busy = false;
                replacement.is_in_doubt |= !is_overloaded;
                if link.probe.is_none() {
                    self.probe_with(now, rng, id, MAX_MISSED_PROBES - 2, None);
                }
            }
            // A single miss closes the link, because the transport's own checks have already failed
            // several times.
            None => self.probe_with(now, rng, id, MAX_MISSED_PROBES - 1, None),
        }
    }

    pub(super) fn on_ping(&mut self, now: Now, rng: &mut Random, id: LinkId, ping: Ping) {
        let answer = Pong {
            token: ping.token,
            links: self.ours().links,
            lateness_ms: self.lateness_ms(now.mono),
            time_ms: now.wall_ms,
        };
        self.send(id, answer);
        self.note_said(id, ping.links, ping.lateness_ms);
        self.compare_clocks(now, id, ping.time_ms, None);
        if self.seems_delayed(now, id, ping.time_ms)
            && self.links.get(&id).is_some_and(|link| link.probe.is_none())
        {
            // The answer to a probe will show whether the neighbour's clock was set back.
            self.probe(now, rng, id);
        }
    }

    /// Handles any PONG. If it answers the current probe, that ends the series and gives the link's
    /// round trip. Its timestamp is compared with our clock.
    pub(super) fn on_pong(&mut self, now: Now, id: LinkId, pong: Pong) {
        self.note_answer(now.mono, pong.token);
        let sent_at = Duration::from_millis(pong.token.wrapping_sub(TIMED_TOKENS));
        if (self.answered_at..=now.mono).contains(&sent_at) {
            self.answered_at = sent_at;
        }
        if let Some(link) = self.links.get_mut(&id) {
            let asked = link
                .probe
                .filter(|probe| [probe.first.token, probe.token].contains(&pong.token));
            let longest_delay = asked.map(|probe| now.mono.saturating_sub(probe.first.sent.into()));
            // On a slow path, the answer comes after the probe has been repeated.
            let firsts = [
                link.probe.map(|probe| probe.first),
                link.unanswered.take_if(|first| first.token == pong.token),
            ];
            if let Some(first) = firsts
                .into_iter()
                .flatten()
                .find(|first| first.token == pong.token)
            {
                link.rtt = Some(now.mono.saturating_sub(first.sent.into()).into());
            }
            if let Some(probe) = link.probe.filter(|probe| probe.token == pong.token) {
                link.rtt = Some(now.mono.saturating_sub(probe.sent.into()).into());
                link.probe = None;
                link.answered = now.mono.into();
                link.time_is_old = false;
                link.is_congested = false;
                if let Some(replacement) = &mut link.replacement {
                    replacement.is_busy = false;
                }
                self.wake_for(id);
            }
            self.note_said(id, pong.links, pong.lateness_ms);
            self.compare_clocks(now, id, pong.time_ms, longest_delay);
        }
    }

    /// Records the link count and the lateness from a neighbour's PING or PONG.
    fn note_said(&mut self, id: LinkId, links: u32, lateness_ms: u32) {
        if let Some(link) = self.links.get_mut(&id) {
            link.lateness_ms = lateness_ms;
            if let Some(said) = &mut link.said {
                said.links = links;
            }
        }
    }

    /// The links whose deadline has passed, because they are silent or were never accepted. The
    /// caller must pass each one to [`Input::Overdue`](super::Input::Overdue).
    pub(crate) fn overdue(&self, now: Mono) -> Vec<LinkId> {
        self.links
            .iter()
            .filter(|(_, link)| link.deadline() <= now)
            .map(|(id, _)| *id)
            .collect()
    }

    /// Handles a link whose deadline has passed: starts or repeats a probe, or closes the link
    /// after too many misses or if it was never accepted.
    pub(super) fn on_overdue(&mut self, now: Now, rng: &mut Random, id: LinkId) {
        let Some(link) = self.links.get_mut(&id) else {
            return;
        };
        match link.probe {
            // Any frame since the probe shows that the neighbour is alive, even without a PONG.
            Some(probe) if link.last_heard > probe.sent => {
                // If both ends probe at once, this is all that they learn of a slow round trip.
                let waited = now.mono.saturating_sub(probe.sent.into());
                let least = waited.min(PROBE_TIMEOUT_BOUNDS.0);
                link.rtt = link.rtt().map(|rtt| rtt.max(least).into());
                link.probe = None;
                link.unanswered = link.rtt.is_none().then_some(probe.first);
                link.is_congested = true;
            }
            Some(probe) => {
                link.note_unanswered(now.mono.saturating_sub(probe.first.sent.into()));
                // A replaceable link that was delivering data (a busy link) is probed before the
                // usual five seconds, so that its replacement can start early. Those probes do not
                // count as misses.
                let idle_at = Mono::from(link.last_heard) + PROBE_AFTER_SILENCE;
                let is_early = link.is_busy() && Mono::from(probe.sent) < idle_at;
                match probe.misses.saturating_add((!is_early).into()) {
                    MAX_MISSED_PROBES.. => self.out.push(Output::Close(id, None)),
                    misses => self.probe_with(now, rng, id, misses, Some(probe.first)),
                }
            }
            None if link.up_since.is_none() => self.out.push(Output::Close(id, None)),
            None => self.probe(now, rng, id),
        }
    }

    /// Starts a new series of probes.
    ///
    /// This is also called when a link comes up. Otherwise the neighbour might always probe first,
    /// its PINGs would keep resetting our timer, and we would never measure the round trip.
    pub(crate) fn probe(&mut self, now: Now, rng: &mut Random, id: LinkId) {
        self.probe_with(now, rng, id, 0, None);
    }

    /// Sends a probe and sets its timeout. `misses` is how many misses already count against the
    /// link, and `first` is the first probe of the series if this one repeats it.
    fn probe_with(
        &mut self,
        clocks: Now,
        rng: &mut Random,
        id: LinkId,
        misses: u8,
        first: Option<FirstProbe>,
    ) {
        let now = clocks.mono;
        let token = rng.random();
        let own = self.late.ahead(now) * 2;
        if let Some(link) = self.links.get_mut(&id) {
            let round_trips = link.rtt().map_or(PROBE_TIMEOUT_BOUNDS.1, |rtt| rtt * 5);
            let lateness = Duration::from_millis(link.lateness_ms.into()) + own;
            let patience = round_trips.clamp(PROBE_TIMEOUT_BOUNDS.0, PROBE_TIMEOUT_BOUNDS.1)
                + lateness.min(MAX_LATENESS_ALLOWANCE);
            link.probe = Some(Probe {
                token,
                sent: now.into(),
                deadline: (now + patience).into(),
                misses,
                first: first.unwrap_or_else(|| FirstProbe {
                    token,
                    sent: now.into(),
                }),
            });
            self.wake_for(id);
            let ping = self.ping(clocks, token);
            self.send(id, ping);
        }
    }

    /// Sends a PING to a member, if it is a neighbour, without affecting its probes. Returns how
    /// long the answer may take.
    pub(crate) fn ping_member(&mut self, now: Now, member: PeerId) -> Option<Duration> {
        let id = self.link_to(member)?;
        let ping = self.ping(now, 0);
        self.send(id, ping);
        let link = self.links.get(&id)?;
        let round_trips = link.rtt().map_or(PROBE_TIMEOUT_BOUNDS.1, |rtt| rtt * 3);
        let lateness = Duration::from_millis(link.lateness_ms.into());
        Some(round_trips.max(HINTED_PING) + lateness.min(MAX_LATENESS_ALLOWANCE))
    }

    /// Whether a neighbour has left a probe unanswered for more than two round trips, although its
    /// link is not congested.
    pub(crate) fn is_unresponsive(&self, now: Mono, id: LinkId) -> bool {
        self.links.get(&id).is_some_and(|link| {
            let expected = link.rtt().map_or(PROBE_TIMEOUT_BOUNDS.1, |rtt| rtt * 2);
            link.probe.is_some_and(|probe| {
                let asked_at = probe.first.sent;
                !link.is_congested
                    && link.last_heard <= asked_at
                    && now >= Mono::from(asked_at) + expected.max(HINTED_PING)
            })
        })
    }

    /// Sends a PING to every neighbour, without affecting the probes. An answer sets `answered_at`
    /// to the time of this call, which shows that we were still connected then.
    pub(crate) fn ping_all(&mut self, now: Now) {
        let ping = self.ping(now, TIMED_TOKENS.saturating_add(ms(now.mono)));
        self.out.push(Output::Send(self.others(None), ping.into()));
    }

    /// Builds a PING with this token.
    pub(crate) fn ping(&self, now: Now, token: u64) -> Ping {
        Ping {
            token,
            links: self.ours().links,
            lateness_ms: self.lateness_ms(now.mono),
            time_ms: now.wall_ms,
        }
    }

    /// The median round-trip time of our links, or the lower middle value for an even count. Only a
    /// majority of the neighbours can therefore raise it.
    pub(crate) fn median_round_trip(&self) -> Duration {
        let all = || {
            self.mesh_links()
                .map(|(_, link)| link.rtt().unwrap_or_default())
        };
        let is_common =
            |rtt: &Duration| all().filter(|other| other >= rtt).count() > all().count() / 2;
        all().filter(is_common).max().unwrap_or_default()
    }

    /// How late our own timers have recently fired.
    pub(crate) fn lateness(&self, now: Mono) -> Duration {
        self.late.get(now)
    }

    pub(crate) fn is_overloaded(&self, now: Mono) -> bool {
        self.lateness(now) >= OVERLOAD_LATENESS
    }

    /// The lateness of our timers that we report in PINGs and PONGs. Neighbours use it until our
    /// next PING or PONG, so it is a forecast and leaves out single stalls.
    fn lateness_ms(&self, now: Mono) -> u32 {
        u32::try_from(self.late.expected(now).as_millis()).unwrap_or(u32::MAX)
    }

    /// The links on which nothing has arrived since this time. Links to peers of Easypeers 1 are
    /// not probed and may be silent while healthy, so only `Mono::MAX` includes them.
    pub(crate) fn silent(&self, since: Mono) -> Vec<LinkId> {
        let links = self
            .links
            .iter()
            .filter(|(_, link)| !link.is_v1() || since == Mono::MAX);
        let silent = links.filter(|(_, link)| Mono::from(link.last_heard) < since);
        silent.map(|(id, _)| *id).collect()
    }

    /// When a frame last arrived on any link that is up. A link to a peer of Easypeers 1 is not
    /// probed, so it never counts as silent, and the result is then `Mono::MAX`.
    pub(crate) fn last_heard(&self) -> Option<Mono> {
        let heard = self.up_links().map(|(_, link)| match link.is_v1() {
            true => Mono::MAX,
            false => link.last_heard.into(),
        });
        heard.max()
    }
}
