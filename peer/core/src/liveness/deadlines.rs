//! Every deadline that decides whether a member counts as here, in one table.
//!
//! A neighbour *reports* a member that it can no longer reach, and the room removes that member
//! unless it *refutes* the report. A *hint* is a tracker's claim that a member's socket has closed,
//! and makes the removal quicker. A member's *rank* is its place in the order of entry, and a host
//! that gives it up stops being the host. A *page* is a browser tab.
//!
//! The room replaces a silent host after the time on the right. The host itself stops running
//! requests after the time on the left, which is always shorter. The assertions below check that.
//!
//! | What happens | The host stops after | The room replaces it after |
//! | --- | --- | --- |
//! | It stalls, and its socket closes. | [`STALL`] or [`HIDDEN_STALL`] | [`HINTED_REMOVAL`] |
//! | It loses its socket and its links. | [`SELF_CHECK`] | [`HINTED_REMOVAL`] |
//! | Its links break. | [`STEP_DOWN`] | [`REFUTE`] |
//! | It sleeps. | [`SLEEP`] | [`REFUTE`] |
//! | It has a timeout, and hears nothing. | the timeout - [`LEASE_MARGIN`] | the timeout |
//! | It is alone, and loses its trackers. | [`TRACKER_OUTAGE`] | [`RESYNC`], at a newcomer |
//! | It is alone and hidden, and sleeps. | [`MIN_HIDDEN_SLEEP`] | [`RESYNC`], at a newcomer |

use std::time::Duration;

use crate::time::ms;

/// How long a reported member has to refute the report, before the others remove it.
pub(crate) const REFUTE: Duration = Duration::from_secs(5);

/// After a tracker's hint, a neighbour gets three round trips to answer a PING, but at least this.
pub(crate) const HINTED_PING: Duration = Duration::from_millis(500);

/// Replaces [`REFUTE`] after a hint. A refutation follows its report through the room, so it needs
/// only the time of the detour to the suspect.
pub(crate) const HINTED_REFUTE: Duration = Duration::from_millis(1300);

/// The shortest time from a hint until its member is removed.
pub(crate) const HINTED_REMOVAL: Duration = HINTED_PING.saturating_add(HINTED_REFUTE);

/// For this long after a hint, a report counts as its confirmation.
pub(crate) const HINT_LIFETIME: Duration = Duration::from_secs(10);

/// After a hint that proved wrong, hints about that member are ignored for this long. A lying
/// tracker would otherwise make every short stall of the member fatal.
pub(crate) const MIN_HINT_INTERVAL: Duration = Duration::from_secs(60);

/// How long the application keeps listing a hidden page that has fallen silent.
pub(crate) const AWAY: Duration = Duration::from_secs(12);

/// A member that shows up at a tracker while it is away gets at least this long to finish a link.
pub(crate) const RETURN: Duration = Duration::from_secs(3);

/// How long a member waits for a link while a tracker counts other members, who may be asleep or
/// have another password. It then enters the room alone. The same limit applies to the wait for its
/// persisted documents.
pub(crate) const RESYNC: Duration = Duration::from_secs(12);

/// A host whose event loop has not run for this long checks whether it is still the host.
pub(crate) const STALL: Duration = Duration::from_millis(1200);

/// Replaces [`STALL`] in a hidden page, whose timers fire only once a second.
pub(crate) const HIDDEN_STALL: Duration = Duration::from_millis(1700);

/// A host that has lost a tracker goes on for this long without an answer from a neighbour. No
/// link is given up sooner for the lack of such an answer.
pub(crate) const SELF_CHECK: Duration = Duration::from_secs(1);

/// A host without links gives up its rank after this time.
pub(crate) const STEP_DOWN: Duration = Duration::from_secs(2);

/// A member whose timer fires this late has slept, and gives up its rank.
pub(crate) const SLEEP: Duration = Duration::from_secs(4);

/// In a hidden page, [`SLEEP`] varies between this value and the next. Chromium fires the timers of
/// such a page once a second, or once a minute if it has no link. WebKit spaces them ever further
/// apart.
pub(crate) const MIN_HIDDEN_SLEEP: Duration = Duration::from_secs(10);
pub(crate) const MAX_HIDDEN_SLEEP: Duration = Duration::from_secs(65);

/// After a sleep this long, the neighbours have certainly closed their links.
pub(crate) const LONG_SLEEP: Duration = Duration::from_secs(20);

/// A host that has set its own timeout, and hears no neighbour, steps down this long before that
/// timeout ends.
pub(crate) const LEASE_MARGIN: Duration = Duration::from_millis(500);

/// How long a member without links keeps its rank while no tracker answers. It is enough for a
/// tracker to restart.
pub(crate) const TRACKER_OUTAGE: Duration = Duration::from_secs(10);

const _: () = assert!(ms(STALL) < ms(HINTED_REMOVAL) && ms(HIDDEN_STALL) < ms(HINTED_REMOVAL));
const _: () = assert!(ms(SELF_CHECK) < ms(HINTED_REMOVAL));
const _: () = assert!(ms(STEP_DOWN) < ms(REFUTE));
const _: () = assert!(ms(SLEEP) < ms(REFUTE));
const _: () = assert!(ms(TRACKER_OUTAGE) < ms(RESYNC));
const _: () = assert!(ms(MIN_HIDDEN_SLEEP) < ms(RESYNC));
