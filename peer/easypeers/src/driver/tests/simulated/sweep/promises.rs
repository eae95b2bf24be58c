//! Checks what must never happen in a room, whatever its mishaps are. `exceptions` has the limits.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;

use super::super::seconds;
use super::activity::Name;
use super::exceptions::Exceptions;
use super::room::{Device, Room};

/// The JavaScript library reports a status with one of these codes as an `error`, once it has
/// lasted this long. It does so at once if the peer becomes the host, unless the status began with
/// the loss of the last link.
const ERROR_CODES: [&str; 4] = ["link_failed", "no_tracker", "identity_in_use", "no_network"];
const ERROR_DELAY: Duration = seconds(5);

const MAX_CONNECTED_OVER_DEAD_LINKS: Duration = seconds(3);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Promise {
    /// A broadcast reaches every member once and in order, or that member is told. Nobody else is
    /// told.
    Delivery,
    /// No two members act as the host at once.
    OneHost,
    /// A member that returns displaces no host.
    NoDisplacement,
    /// Only a member that has been silent leaves.
    Presence,
    /// Nobody gets an error for another member's absence.
    NoError,
    /// A status is not `connected` over dead links.
    TrueStatus,
    /// A counter never falls, no write is lost, and what was saved stays saved.
    State,
    /// The room works again soon after its mishaps.
    Recovery,
}

/// What the checks remember about one run of a member.
#[derive(Default)]
struct Watch {
    is_stopped: bool,
    is_acting: bool,
    was_host: Option<bool>,
    is_host_since: Option<Instant>,
    /// The code and the number of links in the last status.
    last_status: Option<(&'static str, usize)>,
    /// Whether the member still had a link just before its status got its current code.
    was_linked: bool,
    checked_leaves: usize,
    has_error_code_since: Option<Instant>,
    has_dead_links_since: Option<Instant>,
    count: u64,
}

/// The seconds since the mishaps began, and those in which a check would have excused a violation
/// among members that run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Excused {
    pub(super) total: u64,
    pub(super) two_hosts: u64,
    pub(super) leave: u64,
    pub(super) displacement: u64,
}

pub(super) struct Promises {
    pub(super) excused: Excused,
    pub(super) exceptions: Exceptions,
    /// The first violation of each promise.
    pub(super) broken: BTreeMap<Promise, String>,
    watches: BTreeMap<u64, Watch>,
    /// The member that has last acted as the host, and when it last did.
    host: Option<(usize, Instant)>,
}

/// Keeps in `start` since when a condition has held, and returns for how long.
fn lasted(start: &mut Option<Instant>, holds: bool) -> Duration {
    *start = holds.then(|| start.unwrap_or_else(Instant::now));
    start.map_or(Duration::ZERO, |start| start.elapsed())
}

impl Promises {
    pub(super) fn new(exceptions: Exceptions) -> Self {
        Self {
            excused: Excused::default(),
            exceptions,
            broken: BTreeMap::new(),
            watches: BTreeMap::new(),
            host: None,
        }
    }

    pub(super) fn fail(&mut self, room: &Room, promise: Promise, what: &str) {
        self.broken.entry(promise).or_insert_with(|| {
            room.trace.note(&format!("BROKEN: {what}"));
            room.trace.stamp(&format!("{promise:?}: {what}"))
        });
    }

    /// Checks the promises that have to hold at every moment.
    pub(super) fn check(&mut self, room: &Room) {
        self.exceptions.contact.observe(room);
        self.count_excuses(room);
        self.check_hosts(room);
        for device in &room.devices {
            self.check_leaves(room, device);
            self.check_status(room, device);
            let watch = self.watches.entry(device.activity.run).or_default();
            let before = std::mem::replace(&mut watch.count, device.activity.count());
            // The updates of a former host run again, and may displace the host's until those have
            // run again too. The host itself never sees that.
            let is_intact = |host: &Device| host.is_host() && host.activity.count() >= before;
            if watch.count < before && !room.devices.iter().any(is_intact) {
                let what = format!("the count of {} fell from {before}", device.number);
                self.fail(room, Promise::State, &what);
            }
        }
    }

    /// Notes once a second which excuses hold for the host and any other member that runs.
    fn count_excuses(&mut self, room: &Room) {
        let (now, exceptions) = (Instant::now(), &self.exceptions);
        if now < exceptions.origin + seconds(self.excused.total) {
            return;
        }
        let host = self.host.map_or(0, |(host, _)| host);
        let runs = |member: &usize| !room.devices[*member].process.is_stopped();
        let others = || {
            (0..room.devices.len())
                .filter(|other| *other != host && runs(&host))
                .filter(runs)
        };
        let may_drop =
            |other| exceptions.may_drop(host, other, now) || exceptions.may_drop(other, host, now);
        let excused = &mut self.excused;
        excused.total += 1;
        excused.two_hosts += u64::from(others().any(|other| exceptions.are_split(host, other)));
        excused.leave += u64::from(others().any(may_drop));
        excused.displacement += u64::from(runs(&host) && exceptions.may_be_displaced(host, now));
    }

    /// A member acts as the host if it runs requests, or if an application that follows the manual
    /// would run its game loop.
    fn check_hosts(&mut self, room: &Room) {
        let (mut acting, mut steady, mut serving) = (Vec::new(), Vec::new(), Vec::new());
        let mut cut_off = Vec::new();
        for device in &room.devices {
            let watch = self.watches.entry(device.activity.run).or_default();
            let was_stopped = std::mem::replace(&mut watch.is_stopped, device.process.is_stopped());
            // A page that had the room to itself learns only from its next event that it was
            // frozen.
            let wakes_alone = was_stopped && device.peer.peers().is_empty();
            let is_acting = !watch.is_stopped
                && !wakes_alone
                && device.is_host()
                && device.process.call(|| device.activity.state.is_current());
            // Not even a split excuses a host that has lost all its guests without noticing.
            let in_office = lasted(
                &mut watch.is_host_since,
                watch.is_stopped || device.is_host(),
            );
            let silence = self.exceptions.contact.silence(device.number);
            if silence.is_some_and(|silence| silence < in_office)
                && !device.peer.members().is_empty()
            {
                cut_off.push(device.number);
            }
            let was_acting = std::mem::replace(&mut watch.is_acting, is_acting);
            acting.extend(is_acting.then_some(device.number));
            steady.extend((is_acting && was_acting).then_some(device.number));
            let has_served = std::mem::take(&mut device.activity.record().has_served);
            serving.extend(has_served.then_some(device.number));
        }
        for (firsts, seconds) in [(&acting, &acting), (&steady, &serving)] {
            for (first, second) in firsts
                .iter()
                .flat_map(|a| seconds.iter().map(move |b| (a, b)))
            {
                let is_cut_off = cut_off.contains(first) || cut_off.contains(second);
                if first != second && (is_cut_off || !self.exceptions.are_split(*first, *second)) {
                    let what = format!("{first} and {second} both act as the host");
                    self.fail(room, Promise::OneHost, &what);
                }
            }
        }
        let [new] = acting[..] else { return };
        if let Some((old, at)) = self.host.replace((new, Instant::now()))
            && old != new
            && self.exceptions.is_returning(new)
            && !self.exceptions.may_be_displaced(old, at)
            && !self.exceptions.are_split(old, new)
        {
            self.fail(
                room,
                Promise::NoDisplacement,
                &format!("{new} displaces {old}"),
            );
        }
    }

    fn check_leaves(&mut self, room: &Room, device: &Device) {
        let leaves = device.seen().leaves.clone();
        let watch = self.watches.entry(device.activity.run).or_default();
        let checked = std::mem::replace(&mut watch.checked_leaves, leaves.len());
        for (member, at) in &leaves[checked..] {
            let exceptions = &self.exceptions;
            let is_right = |at| exceptions.may_drop(device.number, *member, at);
            if !is_right(*at) && !is_right(exceptions.possible_cause_time(device.number, *at)) {
                let what = format!("{} has a leave for {member}", device.number);
                self.fail(room, Promise::Presence, &what);
            }
        }
    }

    fn check_status(&mut self, room: &Room, device: &Device) {
        let status = device.peer.status();
        let (number, code) = (device.number, status.code);
        let is_checked =
            !device.process.is_stopped() && !self.exceptions.has_own_outage(number, Instant::now());
        // Nobody can tell at once that a neighbour has frozen, or has lost its network.
        let is_alive = |other: &Device| {
            device.has_link_to(other)
                && (other.has_link_to(device)
                    || other.process.is_stopped()
                    || self.exceptions.has_lost_network(other.number))
        };
        let has_dead_links = code == "connected"
            && self.exceptions.is_returning(number)
            && !room.devices.iter().any(is_alive);
        let watch = self.watches.entry(device.activity.run).or_default();
        let has_error_code = is_checked
            && ERROR_CODES.contains(&code)
            && !self.exceptions.may_have_error(number, code);
        let was_host = watch.was_host.replace(device.is_host());
        let has_become_host = was_host == Some(false) && device.is_host();
        if let Some((last_code, last_links)) = watch.last_status.replace((code, status.links))
            && last_code != code
        {
            watch.was_linked = last_links > 0;
        }
        let is_error = lasted(&mut watch.has_error_code_since, has_error_code) >= ERROR_DELAY
            || (has_error_code && code == "link_failed" && has_become_host && !watch.was_linked);
        let dead_for = lasted(
            &mut watch.has_dead_links_since,
            is_checked && has_dead_links,
        );
        if is_error {
            self.fail(
                room,
                Promise::NoError,
                &format!("{number} has the error {code}"),
            );
        }
        if dead_for > self.exceptions.stretched(MAX_CONNECTED_OVER_DEAD_LINKS) {
            let what = format!("{number} is connected over dead links");
            self.fail(room, Promise::TrueStatus, &what);
        }
    }

    /// The first broadcast that was sent before `until` and that a member still lacks, with that
    /// member.
    pub(super) fn first_missing(&self, room: &Room, until: Instant) -> Option<(usize, Name)> {
        let received = room
            .devices
            .iter()
            .map(|device| BTreeSet::from_iter(device.activity.record().received.iter().copied()));
        let received: Vec<_> = received.collect();
        let running = room.devices.iter().map(|device| (device, false));
        for (author, has_ended) in running.chain(room.crashed.iter().map(|old| (old, true))) {
            let sent = author.activity.record().sent.clone();
            for (number, at) in sent.into_iter().filter(|(_, at)| *at < until) {
                let name = (author.activity.run, number);
                let is_unread = || received.iter().all(|names| !names.contains(&name));
                if has_ended && self.exceptions.has_crashed(author.number) && is_unread() {
                    continue;
                }
                // A reader is told of a message that has expired, that has gone with all who had
                // it, or that was still downloading when the reader left its page.
                let has_lost_logs = |member: &Device| self.exceptions.has_crashed(member.number);
                let is_gone = || {
                    let mut readers = room.devices.iter().zip(&received);
                    has_ended
                        && readers.all(|(other, all)| has_lost_logs(other) || !all.contains(&name))
                };
                let is_large = || author.activity.record().large.contains(&number);
                let may_lag = |reader: &Device| {
                    self.exceptions.may_have_expired()
                        || is_gone()
                        || (has_lost_logs(reader) && is_large())
                };
                let lacks_it = |(reader, names): &(&Device, &BTreeSet<Name>)| {
                    reader.number != author.number
                        && reader.started < at
                        && !names.contains(&name)
                        && !(may_lag(reader) && reader.seen().has_lagged)
                        && !self.may_be_muted(reader, author, at)
                };
                if let Some((reader, _)) = room.devices.iter().zip(&received).find(lacks_it) {
                    return Some((reader.number, name));
                }
            }
        }
        None
    }

    /// Whether a block may have kept this broadcast from the reader. A block also mutes the earlier
    /// broadcasts that have not arrived when it begins.
    fn may_be_muted(&self, reader: &Device, author: &Device, sent: Instant) -> bool {
        let mut blocks = self.exceptions.blocks(reader.number, author.number);
        blocks.any(|(_, end)| sent <= end)
    }

    /// A member has `lagged` only if it lacks a broadcast that was sent since its start.
    fn check_lagged(&mut self, room: &Room, reader: &Device) {
        let received = BTreeSet::from_iter(reader.activity.record().received.clone());
        let lacks_any_of = |author: &Device| {
            let sent = author.activity.record().sent.clone();
            author.number != reader.number
                && sent.into_iter().any(|(number, at)| {
                    at >= reader.started && !received.contains(&(author.activity.run, number))
                })
        };
        if reader.seen().has_lagged && !room.devices.iter().chain(&room.crashed).any(lacks_any_of) {
            let what = format!("{} has lagged, and has missed nothing", reader.number);
            self.fail(room, Promise::Delivery, &what);
        }
    }

    /// Checks the promises about messages and writes, once the room has come to rest.
    pub(super) fn check_at_rest(&mut self, room: &Room) {
        if let Some((reader, name)) = self.first_missing(room, Instant::now()) {
            let is_told = room.devices[reader].seen().has_lagged;
            let what = format!("{reader} never reads {name:?}, lagged: {is_told}");
            self.fail(room, Promise::Delivery, &what);
        }
        for reader in &room.devices {
            self.check_order(room, reader);
            self.check_lagged(room, reader);
            for writer in &room.devices {
                let value: Option<u32> = reader.activity.state.get(&writer.activity.key()).unwrap();
                if value != writer.activity.record().written {
                    let what = format!(
                        "{} lacks the last write of {}",
                        reader.number, writer.number
                    );
                    self.fail(room, Promise::State, &what);
                }
                let last = writer.activity.record().position;
                let known = reader
                    .activity
                    .record()
                    .positions
                    .get(&writer.activity.run)
                    .copied();
                // A position whose `send` found no link is still its author's current value.
                if reader.number != writer.number && known < last {
                    let what = format!("{} lacks the position of {}", reader.number, writer.number);
                    self.fail(room, Promise::Delivery, &what);
                }
            }
            let seen = reader.seen();
            let alternates =
                (seen.roles.iter().enumerate()).all(|(at, role)| *role == (at % 2 == 0));
            if !alternates || (seen.roles.last() == Some(&true)) != reader.is_host() {
                let what = format!("{} has the roles {:?}", reader.number, seen.roles);
                self.fail(room, Promise::OneHost, &what);
            }
        }
    }

    fn check_order(&mut self, room: &Room, reader: &Device) {
        let (mut last, mut all) = (BTreeMap::new(), BTreeSet::new());
        let (received, wrong) = {
            let record = reader.activity.record();
            (record.received.clone(), record.wrong)
        };
        if reader.activity.record().repeated_positions > reader.seen().leaves.len() {
            let what = format!("{} reads a position twice", reader.number);
            self.fail(room, Promise::Delivery, &what);
        }
        if let Some(name) = wrong {
            let what = format!(
                "{} reads {name:?} with a wrong user, or too late",
                reader.number
            );
            self.fail(room, Promise::Delivery, &what);
        }
        for name @ (run, number) in received {
            all.insert(name);
            if last.insert(run, number) >= Some(number) {
                let what = format!("{} reads {name:?} twice or out of order", reader.number);
                self.fail(room, Promise::Delivery, &what);
            }
        }
        let lead = self.exceptions.longest_lead();
        for author in room.devices.iter().chain(&room.crashed) {
            let sent = author.activity.record().sent.clone();
            let mut early = sent.iter().filter(|(_, at)| *at + lead < reader.started);
            if early.any(|(number, _)| all.contains(&(author.activity.run, *number))) {
                let what = format!("{} reads a broadcast from before its start", reader.number);
                self.fail(room, Promise::Delivery, &what);
            }
            for (start, end) in self
                .exceptions
                .blocks(reader.number, author.number)
                .collect::<Vec<_>>()
            {
                let mut muted = sent
                    .iter()
                    .filter(|(_, at)| start < *at && *at + lead < end);
                if muted.any(|(number, _)| all.contains(&(author.activity.run, *number))) {
                    let what = format!("{} reads a member that it has blocked", reader.number);
                    self.fail(room, Promise::Delivery, &what);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::super::until;
    use super::super::play::{hit, play};
    use super::super::scenario::{Absence, Kind, Mishap, Setting, Setup};
    use super::super::simulate;
    use super::*;

    /// The promises that are broken if the checks are not told of this mishap.
    fn broken_by(kind: Kind, length_ms: u64) -> Vec<Promise> {
        let room = Setup {
            setting: Setting::WebRtcOnly,
            ..Setup::new(2)
        };
        let scenario = room.with(kind, 0, length_ms);
        simulate(|| play(&scenario, false))
            .broken
            .into_keys()
            .collect()
    }

    #[test]
    fn a_mishap_without_its_exception_breaks_promises() {
        let split = broken_by(Kind::Partition, 40_000);
        assert!(split.contains(&Promise::OneHost) && split.contains(&Promise::Presence));
        assert!(broken_by(Kind::Offline, 40_000).contains(&Promise::NoError));
        assert!(broken_by(Kind::Freeze, 400_000).contains(&Promise::Delivery));
    }

    #[test]
    fn an_interrupted_return_excuses_only_mishaps_within_two_seconds_of_it() {
        for (at_ms, is_excused) in [(4999, true), (5001, false)] {
            let mut scenario = Setup::new(2).with(Kind::Freeze, 0, 3000);
            scenario.mishaps.push(Mishap {
                at_ms,
                ..Mishap::new(Kind::Away(Absence::APP_SWITCH), vec![1], 6000)
            });
            let origin = Instant::now();
            let exceptions = Exceptions::new(scenario.room, scenario.mishaps, origin);
            assert_eq!(exceptions.may_leave(1, origin + seconds(8)), is_excused);
        }
    }

    #[test]
    fn a_mishap_excuses_two_hosts_and_a_leave_only_while_members_are_really_apart() {
        simulate(|| async {
            let setup = Setup {
                setting: Setting::WebRtcOnly,
                ..Setup::new(2)
            };
            let room = Room::open(setup).await;
            let mishaps = setup.with(Kind::Partition, 0, 60_000).mishaps;
            let mut exceptions = Exceptions::new(setup, mishaps, Instant::now());
            for is_real in [false, true] {
                hit(&room, 0, Kind::Partition, 1, is_real);
                exceptions.contact.observe(&room);
                tokio::time::sleep(seconds(3)).await;
                assert_eq!(exceptions.are_split(0, 1), is_real);
                assert_eq!(exceptions.may_drop(0, 1, Instant::now()), is_real);
            }
        });
    }

    /// Lets `misbehave` act in a room of two, whose guest counts as just returned.
    fn broken_in(misbehave: impl AsyncFnOnce(&Room, &mut Promises) + Send) -> Vec<Promise> {
        simulate(|| async {
            let scenario = Setup::new(2).with(Kind::Freeze, 1, 0);
            let room = Room::open(scenario.room).await;
            let mut promises = Promises::new(Exceptions::new(
                scenario.room,
                scenario.mishaps,
                Instant::now(),
            ));
            promises.check(&room);
            misbehave(&room, &mut promises).await;
            promises.check(&room);
            promises.broken.into_keys().collect()
        })
    }

    #[test]
    fn a_member_that_misbehaves_breaks_promises() {
        assert_eq!(broken_in(async |_, _| {}), []);
        let displaced = broken_in(async |room, _| {
            room.devices[0].peer.resign().await.unwrap();
            until("the guest", || room.devices[1].is_host()).await;
        });
        assert_eq!(displaced, [Promise::NoDisplacement]);
        let fallen = broken_in(async |room, promises| {
            room.devices[0].activity.state.set("count", &2).unwrap();
            promises.check(room);
            room.devices[0].activity.state.set("count", &1).unwrap();
        });
        assert_eq!(fallen, [Promise::State]);
        let repeated = broken_in(async |room, promises| {
            room.devices[1].activity.record().received = vec![(0, 1), (0, 1)];
            promises.check_at_rest(room);
        });
        assert_eq!(repeated, [Promise::Delivery]);
        let late = broken_in(async |room, promises| {
            let run = room.devices[0].activity.run;
            room.devices[1].activity.record().received = vec![(run, 2), (run, 1)];
            promises.check_at_rest(room);
        });
        assert_eq!(late, [Promise::Delivery]);
        let needless = broken_in(async |room, promises| {
            room.devices[1].seen().has_lagged = true;
            promises.check_at_rest(room);
        });
        assert_eq!(needless, [Promise::Delivery]);
        let deceived = broken_in(async |room, promises| {
            // The guest cannot learn that the host has dropped their link.
            room.devices[1].host.set_down(true);
            let guest = room.devices[1].peer.address();
            room.devices[0].peer.block(guest);
            for _ in 0..5 {
                tokio::time::sleep(seconds(1)).await;
                promises.check(room);
            }
        });
        assert!(deceived.contains(&Promise::TrueStatus));
    }
}
