//! Which users are in each room, for an application's backend that locks a room or limits its size.
//!
//! Only peers with a user token are listed. A peer has a *seat* from its first announce until it
//! says goodbye with `stopped`. If its connection ends without that, the peer is *away*, as a phone
//! is in a pocket, and keeps its seat for [`AWAY_MS`]. Times are milliseconds on the server's
//! clock.

use std::collections::HashMap;

use easypeers_proto::{InfoHash, PeerId};

use crate::settings::token::accounts::{MAX_LIFETIME_MS, User};

/// How long a peer that is away keeps its seat. For that long it may have a valid pass, with which
/// it can return without asking the backend.
const AWAY_MS: u64 = MAX_LIFETIME_MS;

/// The most peers of one user that are away from one room. A further one replaces the oldest.
const MAX_AWAY_PER_USER: usize = 8;

/// The most peers that are away from all rooms. A further one loses its seat at once. The seats of
/// connected peers are bounded by the limits on connections.
const MAX_AWAY: usize = 100_000;

/// The seats on this node, by room and user id.
#[derive(Debug, Default)]
pub(crate) struct Roster {
    rooms: HashMap<InfoHash, HashMap<String, Vec<Seat>>>,
    /// How many seats are [`Holder::Away`].
    away: usize,
}

#[derive(Debug)]
struct Seat {
    peer: PeerId,
    /// When the peer's token was issued, in milliseconds since 1970. It decides whether a removal
    /// of the user applies to this seat.
    issued_ms: u64,
    holder: Holder,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Holder {
    /// The id of the peer's connection.
    Connected(u64),
    /// The peer has said goodbye at another node, so this connection is probably dead. The seat
    /// ends with it, unless it announces again.
    Leaving(u64),
    Away {
        since_ms: u64,
    },
}

impl Seat {
    const fn is_away(&self) -> bool {
        matches!(self.holder, Holder::Away { .. })
    }
}

impl Roster {
    pub(crate) fn on_announce(&mut self, user: &User, peer: PeerId, connection: u64) {
        self.change(user.room, &user.id, |seats| {
            seats.retain(|seat| seat.peer != peer);
            seats.push(Seat {
                peer,
                issued_ms: user.issued_ms,
                holder: Holder::Connected(connection),
            });
        });
    }

    pub(crate) fn on_goodbye(&mut self, user: &User, peer: PeerId) {
        self.change(user.room, &user.id, |seats| {
            seats.retain(|seat| seat.peer != peer);
        });
    }

    /// Handles a goodbye at another node of the cluster, to which the peer has moved.
    pub(crate) fn on_goodbye_elsewhere(&mut self, room: InfoHash, user: &str, peer: PeerId) {
        self.change(room, user, |seats| {
            seats.retain(|seat| seat.peer != peer || !seat.is_away());
            for seat in seats.iter_mut().filter(|seat| seat.peer == peer) {
                // The peer may have left there and joined here before the news arrived.
                if let Holder::Connected(connection) = seat.holder {
                    seat.holder = Holder::Leaving(connection);
                }
            }
        });
    }

    /// Handles a connection that has lost its peer without a goodbye. Returns `false` if the peer
    /// has lost its seat because too many are away.
    pub(crate) fn on_loss(
        &mut self,
        user: &User,
        peer: PeerId,
        connection: u64,
        now_ms: u64,
    ) -> bool {
        let has_room = self.away < MAX_AWAY;
        self.change(user.room, &user.id, |seats| {
            let own = [Holder::Connected(connection), Holder::Leaving(connection)];
            let is_own = |seat: &Seat| seat.peer == peer && own.contains(&seat.holder);
            let seat = seats.iter().position(is_own).map(|at| seats.remove(at));
            let Some(seat) = seat.filter(|seat| seat.holder == Holder::Connected(connection))
            else {
                return true;
            };
            if has_room {
                let holder = Holder::Away { since_ms: now_ms };
                seats.push(Seat { holder, ..seat });
            }
            if count_away(seats) > MAX_AWAY_PER_USER
                && let Some(oldest) = seats.iter().position(Seat::is_away)
            {
                seats.remove(oldest);
            }
            has_room
        })
    }

    /// The id of each user in the room, and the time at which its latest token was issued.
    pub(crate) fn users(&self, room: InfoHash) -> Vec<(String, u64)> {
        let users = self.rooms.get(&room).into_iter().flatten();
        let latest = |seats: &[Seat]| seats.iter().map(|seat| seat.issued_ms).max();
        users
            .filter_map(|(id, seats)| Some((id.clone(), latest(seats)?)))
            .collect()
    }

    pub(crate) fn expire(&mut self, now_ms: u64) {
        self.rooms.retain(|_, users| {
            users.retain(|_, seats| {
                let before = seats.len();
                seats.retain(|seat| match seat.holder {
                    Holder::Away { since_ms } => now_ms.saturating_sub(since_ms) <= AWAY_MS,
                    _ => true,
                });
                self.away -= before - seats.len();
                !seats.is_empty()
            });
            !users.is_empty()
        });
    }

    /// Changes the seats of one user. It keeps `away` right, and leaves no empty entries.
    fn change<T>(
        &mut self,
        room: InfoHash,
        user: &str,
        work: impl FnOnce(&mut Vec<Seat>) -> T,
    ) -> T {
        let users = self.rooms.entry(room).or_default();
        let (id, mut seats) =
            (users.remove_entry(user)).unwrap_or_else(|| (user.to_owned(), Vec::new()));
        self.away -= count_away(&seats);
        let result = work(&mut seats);
        self.away += count_away(&seats);
        if !seats.is_empty() {
            users.insert(id, seats);
        } else if users.is_empty() {
            self.rooms.remove(&room);
        }
        result
    }
}

fn count_away(seats: &[Seat]) -> usize {
    seats.iter().filter(|seat| seat.is_away()).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROOM: InfoHash = InfoHash::new([0; 20]);
    const PHONE: PeerId = PeerId::new([1; 20]);
    const LAPTOP: PeerId = PeerId::new([2; 20]);

    fn user(id: usize) -> User {
        User {
            id: id.to_string(),
            room: ROOM,
            issued_ms: 5,
            can_write: true,
        }
    }

    #[test]
    fn a_phone_that_is_away_keeps_its_seat_for_an_hour_although_the_laptop_leaves() {
        let (mut roster, anna) = (Roster::default(), user(7));
        roster.on_announce(&anna, PHONE, 1);
        roster.on_announce(&anna, LAPTOP, 2);
        roster.on_loss(&anna, PHONE, 1, 100);
        roster.on_goodbye(&anna, LAPTOP);
        roster.expire(100 + AWAY_MS);
        assert_eq!(roster.users(ROOM), [("7".to_owned(), 5)]);
        roster.expire(101 + AWAY_MS);
        assert_eq!((roster.rooms.len(), roster.away), (0, 0));
    }

    #[test]
    fn the_end_of_an_earlier_connection_changes_nothing() {
        let (mut roster, anna) = (Roster::default(), user(7));
        roster.on_announce(&anna, PHONE, 1);
        roster.on_announce(&anna, PHONE, 2);
        roster.on_loss(&anna, PHONE, 1, 0);
        roster.expire(2 * AWAY_MS);
        assert_eq!(roster.users(ROOM).len(), 1);
        roster.on_goodbye(&anna, PHONE);
        roster.on_loss(&anna, PHONE, 2, 0);
        assert!(roster.rooms.is_empty());
    }

    #[test]
    fn a_goodbye_at_another_node_ends_a_seat_only_with_its_connection() {
        for announces_again in [false, true] {
            let (mut roster, anna) = (Roster::default(), user(7));
            roster.on_announce(&anna, PHONE, 1);
            roster.on_goodbye_elsewhere(ROOM, "7", PHONE);
            assert_eq!(roster.users(ROOM).len(), 1);
            if announces_again {
                roster.on_announce(&anna, PHONE, 1);
            }
            roster.on_loss(&anna, PHONE, 1, 0);
            assert_eq!(roster.users(ROOM).len(), usize::from(announces_again));
        }
    }

    #[test]
    fn the_peers_that_are_away_are_bounded() {
        let mut roster = Roster::default();
        let mut visit = |id, peer| {
            roster.on_announce(&user(id), peer, 1);
            (roster.on_loss(&user(id), peer, 1, 0), roster.away)
        };
        for number in 1..=20 {
            let away = MAX_AWAY_PER_USER.min(number.into());
            assert_eq!(visit(0, PeerId::new([number; 20])), (true, away));
        }
        for id in MAX_AWAY_PER_USER..MAX_AWAY {
            assert_eq!(visit(id, PHONE), (true, id + 1));
        }
        assert_eq!(visit(1, PHONE), (false, MAX_AWAY));
    }
}
