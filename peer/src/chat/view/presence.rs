//! Tells the user of the terminal chat who has joined, left or changed their name.
//!
//! Changes are collected for a moment, so that many arrivals share one line, and a member that
//! reconnects at once causes none.

use std::collections::BTreeMap;
use std::time::Duration;

use easypeers::PeerId;
use textwrap::core::display_width;
use tokio::time::Instant;

use crate::chat::members::Members;

/// Changes are reported once there has been no further one for this long.
const QUIET_PERIOD: Duration = Duration::from_secs(1);

/// Changes are reported after this time even if more keep coming.
const MAX_DELAY: Duration = Duration::from_secs(5);

/// How long the events of the first member list may take to arrive after the list is complete.
const FIRST_REPORT_DELAY: Duration = Duration::from_millis(100);

/// The most members that one report names. The others are counted.
const MAX_NAMED: usize = 4;

/// The most columns for a list of members. With the rest of its note, it fits into 80.
const MAX_LIST_COLUMNS: usize = 58;

/// The names of members, by their peer addresses.
type Names = BTreeMap<PeerId, String>;

/// How far this peer is in learning who was in the room before it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Stage {
    /// The library is still fetching the member list.
    #[default]
    Loading,
    /// The list is complete, but the user has not been told who is here.
    Loaded,
    /// The user has been told, so any further member is a newcomer.
    Reported,
}

#[derive(Debug, Default)]
pub(super) struct Presence {
    /// The members that are in the room now.
    here: Names,
    /// The members as the user knows them from the reports so far.
    reported: Names,
    stage: Stage,
    /// When the oldest unreported change happened.
    changed_at: Option<Instant>,
    due: Option<Instant>,
    /// Whether a tracker has said that the room has no other member.
    is_alone: bool,
    /// Whether this peer has neither a link nor a tracker. Members that vanish may not have left.
    pub(super) is_offline: bool,
}

impl Presence {
    /// When [`Self::report`] should be called.
    pub(super) const fn due(&self) -> Option<Instant> {
        self.due
    }

    pub(super) fn is_here(&self, peer: &PeerId) -> bool {
        self.here.contains_key(peer)
    }

    /// Whether the user has yet to learn of this member's arrival or new name.
    pub(super) fn has_news_of(&self, peer: &PeerId) -> bool {
        self.is_here(peer) && self.here.get(peer) != self.reported.get(peer)
    }

    /// A member has joined or changed its name.
    pub(super) fn insert(&mut self, now: Instant, peer: PeerId, name: &str) {
        if self.here.insert(peer, name.to_owned()).as_deref() != Some(name) {
            self.on_change(now);
        }
    }

    pub(super) fn remove(&mut self, now: Instant, peer: &PeerId) {
        if self.here.remove(peer).is_some() {
            self.on_change(now);
        }
    }

    /// Called once the library knows all members that were in the room before this peer.
    pub(super) fn on_loaded(&mut self, now: Instant) {
        self.stage = Stage::Loaded;
        self.due = Some(now + FIRST_REPORT_DELAY);
    }

    pub(super) fn set_alone(&mut self, now: Instant, is_alone: bool) {
        self.is_alone = is_alone;
        if is_alone && self.stage == Stage::Loaded {
            self.on_change(now);
        }
    }

    /// Schedules the next report. Each change postpones it, up to `MAX_DELAY` after the first.
    fn on_change(&mut self, now: Instant) {
        let latest = *self.changed_at.get_or_insert(now) + MAX_DELAY;
        self.due = Some(match self.stage {
            Stage::Loading => latest,
            Stage::Loaded => latest.min(now + FIRST_REPORT_DELAY),
            Stage::Reported => latest.min(now + QUIET_PERIOD),
        });
    }

    /// Returns the notes about all changes since the last report.
    pub(super) fn report(&mut self, members: &Members) -> Vec<String> {
        self.changed_at = None;
        self.due = None;
        let before = std::mem::replace(&mut self.reported, self.here.clone());
        let mut notes = Vec::new();
        let gone = difference(&before, &self.here);
        match list(&gone, members) {
            Some(gone) if self.is_offline => notes.push(format!("* Lost contact with {gone}.")),
            Some(gone) => notes.push(format!("* {gone} left.")),
            None => {}
        }
        notes.extend(renames(&before, &self.here, members));
        let new = difference(&self.here, &before);
        let verb = match (self.stage, new.len()) {
            (Stage::Reported, _) => "joined",
            (_, 1) => "is here",
            _ => "are here",
        };
        notes.extend(list(&new, members).map(|new| format!("* {new} {verb}.")));
        if self.stage == Stage::Loaded && (self.is_alone || !self.here.is_empty()) {
            self.stage = Stage::Reported;
            if self.here.is_empty() {
                notes.push("* Nobody else is here yet.".to_owned());
            }
        }
        notes
    }
}

/// The members that are in `names` and not in `others`.
fn difference(names: &Names, others: &Names) -> Names {
    let mut names = names.clone();
    names.retain(|peer, _| !others.contains_key(peer));
    names
}

fn renames(before: &Names, after: &Names, members: &Members) -> Vec<String> {
    let is_renamed =
        |(peer, old): &(&PeerId, &String)| after.get(*peer).is_some_and(|new| new != *old);
    let renamed = Vec::from_iter(before.iter().filter(is_renamed));
    if renamed.len() > MAX_NAMED {
        return vec![format!("* {} members have new names.", renamed.len())];
    }
    let note = |(peer, old): (&PeerId, &String)| {
        let old = members.label_as(peer, old);
        let new = members.label_as(peer, &after[peer]);
        format!("* {old} is now called {new}.")
    };
    renamed.into_iter().map(note).collect()
}

/// Such as `Ben`, `Ben and Cleo`, or `Ben, Cleo, Dora and 9 others`.
fn list(names: &Names, members: &Members) -> Option<String> {
    let labels = names.iter().take(MAX_NAMED);
    let mut labels = Vec::from_iter(labels.map(|(peer, name)| members.label_as(peer, name)));
    loop {
        let mut parts = labels.clone();
        match names.len() - labels.len() {
            0 => {}
            1 => parts.push("1 other".to_owned()),
            count => parts.push(format!("{count} others")),
        }
        let text = match parts.split_last()? {
            (last, []) => last.clone(),
            (last, first) => format!("{} and {last}", first.join(", ")),
        };
        if labels.len() == 1 || display_width(&text) <= MAX_LIST_COLUMNS {
            return Some(text);
        }
        labels.pop();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(number: u8) -> PeerId {
        PeerId::new([number; 20])
    }

    /// A room that was empty when this peer joined it.
    fn empty_room(now: Instant, members: &Members) -> Presence {
        let mut presence = Presence::default();
        presence.set_alone(now, true);
        presence.on_loaded(now);
        assert_eq!(presence.report(members), ["* Nobody else is here yet."]);
        presence
    }

    #[test]
    fn those_who_were_there_first_get_one_line() {
        let (now, members) = (Instant::now(), Members::default());
        let mut presence = Presence::default();
        presence.insert(now, peer(1), "Ben");
        assert_eq!(presence.due(), Some(now + MAX_DELAY));
        presence.insert(now, peer(2), "Cleo");
        presence.on_loaded(now);
        assert_eq!(presence.report(&members), ["* Ben and Cleo are here."]);
        presence.insert(now, peer(3), "Dora");
        assert_eq!(presence.report(&members), ["* Dora joined."]);
    }

    #[test]
    fn a_room_that_cannot_be_reached_is_not_called_empty() {
        let mut presence = Presence::default();
        presence.on_loaded(Instant::now());
        assert_eq!(presence.report(&Members::default()), [""; 0]);
    }

    #[test]
    fn a_crowd_gets_one_line_and_cannot_delay_it_for_ever() {
        let (start, members) = (Instant::now(), Members::default());
        let mut presence = empty_room(start, &members);
        for number in 1..=12 {
            let now = start + QUIET_PERIOD / 2 * u32::from(number - 1);
            presence.insert(now, peer(number), &format!("Crowd Member{number}"));
        }
        assert_eq!(presence.due(), Some(start + MAX_DELAY));
        let crowd = "Crowd Member1, Crowd Member2, Crowd Member3 and 9 others";
        assert_eq!(presence.report(&members), [format!("* {crowd} joined.")]);
        (1..=12).for_each(|number| presence.remove(start, &peer(number)));
        assert_eq!(presence.report(&members), [format!("* {crowd} left.")]);
        assert_eq!(presence.due(), None);
    }

    #[test]
    fn only_what_differs_from_the_last_report_is_reported() {
        let (now, members) = (Instant::now(), Members::default());
        let mut presence = empty_room(now, &members);
        presence.insert(now, peer(1), "Ben");
        presence.report(&members);
        presence.remove(now, &peer(1));
        presence.insert(now, peer(1), "Ben");
        assert_eq!(presence.report(&members), [""; 0]);
        presence.insert(now, peer(1), "Benno");
        assert!(presence.has_news_of(&peer(1)));
        assert_eq!(presence.report(&members), ["* Ben is now called Benno."]);
        presence.is_offline = true;
        presence.remove(now, &peer(1));
        assert_eq!(presence.report(&members), ["* Lost contact with Benno."]);
    }
}
