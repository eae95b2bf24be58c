//! The faults that the random tests inject into members, the tracker, the store and the backend.

use std::time::Duration;

use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};

use super::room::Room;
use super::tally::Tally;
use crate::peer::world::{SECOND, STEP, TOPIC, Tracker};

impl Room {
    /// A writer adds a key, which starts with 0 in the swarm of the topic and with 1 in the other.
    /// It also raises the tally, however stale its copy is.
    fn write(&mut self, at: usize) {
        if !self.members[at].is_viewer {
            let is_home = self.is_home(at);
            let key = format!("{} {at} {}", u8::from(!is_home), self.world.now.as_millis());
            self.world.set(at, &key, "1");
            if is_home {
                self.written.push((at, key));
                self.world.raise(at, Tally::KEY);
            }
        }
    }

    /// Suspends the member's machine. Its connections die without either end being notified.
    pub(super) fn suspend(&mut self, at: usize) {
        self.world.sleep(at);
        self.world.isolate(at, false, false);
        self.world.lose_tracker(at);
    }

    /// Unless the machine is suspended, only the process stops.
    pub(super) fn sleep(&mut self, at: usize, time: Duration, is_suspended: bool) {
        match is_suspended {
            true => self.suspend(at),
            false => self.world.sleep(at),
        }
        self.run(time);
        self.world
            .wake(at, if is_suspended { time } else { Duration::ZERO });
    }

    /// Suspends the member `first`, and after `time` all others. Hours later, they wake one by one.
    fn night(&mut self, first: usize, time: Duration) {
        let mut all = self.world.awake();
        self.suspend(first);
        self.run(time);
        all.iter().for_each(|at| self.suspend(*at));
        let night = 3600 * SECOND * self.world.rng.random_range(1..12);
        self.world.run(night);
        all.shuffle(&mut self.world.rng);
        for &at in &all {
            let is_suspended = self.world.rng.random();
            self.world
                .wake(at, if is_suspended { night } else { Duration::ZERO });
            self.write(at);
            let pause = SECOND * *[0, 0, 1, 3, 15].choose(&mut self.world.rng).unwrap();
            self.run(pause);
        }
    }

    /// Stops a member without notifying its neighbours.
    pub(super) fn crash(&mut self, at: usize) {
        self.world.isolate(at, false, false);
        self.world.crash(at);
    }

    /// `noticed` says whether the member itself, and whether its neighbours, see the links end.
    pub(super) fn go_offline(&mut self, at: usize, time: Duration, noticed: (bool, bool)) {
        self.world.isolate(at, noticed.0, noticed.1);
        self.world.nodes[at].is_online = false;
        self.run(time);
        self.world.nodes[at].is_online = true;
    }

    /// The member saves what it has, and says goodbye.
    pub(super) fn close(&mut self, at: usize) {
        let seen = self.world.board(at);
        let documents = self.world.nodes[at].documents.clone();
        let begun = documents.lock().keeper(0).map(|keeper| {
            keeper.attempt(true);
            keeper.progress.begun
        });
        while (documents.lock().keeper(0))
            .is_some_and(|keeper| Some(keeper.progress.ended) <= begun)
        {
            self.run(STEP);
        }
        let is_clean =
            (documents.lock().keeper(0)).is_some_and(|keeper| keeper.progress.trouble.is_none());
        if is_clean && self.is_home(at) && !self.members[at].is_viewer {
            self.saved.extend(seen.into_keys());
        }
        self.world.leave(at);
        self.after_goodbye();
    }

    fn after_goodbye(&mut self) {
        self.run(STEP);
        self.members
            .iter_mut()
            .for_each(|member| member.linked = None);
    }

    /// The member visits another swarm and returns. It writes immediately after each switch.
    pub(super) fn wander(&mut self, at: usize, time: Duration) {
        let is_viewer = self.members[at].is_viewer;
        for (topic, key) in [("elsewhere", "1 moved"), (TOPIC, "0 back")] {
            self.world.change_swarm(at, topic, |world| {
                if !is_viewer {
                    world.set(at, key, "1");
                }
            });
            self.members[at].running.clear();
            self.members[at].seen = 0;
            self.tally.forget_member(at);
            // It returns with empty states, so it has witnessed the earlier counts no more than a
            // newcomer has.
            (self.written_in.values_mut()).for_each(|part| part.retain(|member| *member != at));
            self.after_goodbye();
            self.run(time / 2);
        }
    }

    fn restart_tracker(&mut self, time: Duration, is_restored: bool) {
        let (backup, kept) = (self.world.store.records.clone(), self.stored());
        self.run(3 * SECOND);
        self.tracker().started = None;
        self.run(time);
        if is_restored {
            self.world.store.records = backup;
            self.tally.forget_store();
            self.saved.retain(|key| kept.contains(key));
        }
        self.tracker().started = Some(self.world.now);
    }

    /// The backend removes the member's user, and admits it again later.
    fn remove_for(&mut self, at: usize, time: Duration) {
        let mut told = self.world.awake();
        self.world.remove(at);
        let removed = self.world.now;
        self.run(time);
        told.retain(|member| {
            self.world.nodes[*member]
                .client
                .since
                .is_some_and(|since| since <= removed)
        });
        for other in told {
            let (peer, address) = (&self.world.nodes[other].peer, self.world.nodes[at].me);
            let is_linked = peer
                .mesh()
                .neighbors()
                .any(|neighbor| neighbor.peer == address);
            assert!(
                other != at && peer.members().get(address).is_none() && !is_linked,
                "{other} still has {at}"
            );
        }
        self.write(at);
        self.world.backend().denied.clear();
    }

    /// The backend replaces its key in the manual's three steps, or at once because it has leaked.
    fn rotate_key(&mut self, has_leaked: bool) {
        let (new, lifetime) = (
            self.world.backend().signer + 1,
            self.world.backend().lifetime,
        );
        let pause = if has_leaked { Duration::ZERO } else { lifetime };
        for former_user in 100..110 {
            self.world.remove(former_user);
        }
        self.run(SECOND);
        self.world.backend().keys.push(new);
        self.run(pause);
        self.world.backend().signer = new;
        self.run(pause);
        self.world.backend().keys = vec![new];
        if has_leaked {
            // The tracker refuses the tokens of the old key.
            for at in self.world.awake() {
                self.world.act(at, |peer, _| peer.renew_pass());
            }
            self.run(SECOND);
        }
    }

    /// For a while, somebody else is logged in where this member runs.
    fn change_user(&mut self, at: usize, time: Duration) {
        // The first pass decides who a member is, so a newcomer must have it before the change.
        self.until(|room| room.world.nodes[at].documents.lock().user.is_some());
        self.world.nodes[at].account.user = 200;
        self.run(time);
        for node in &self.world.nodes {
            let user = node.peer.members().user(self.world.nodes[at].me);
            assert!(
                user.is_none_or(|user| user.id() == at.to_string()),
                "{user:?}"
            );
        }
        self.world.nodes[at].account.user = at;
    }

    /// Members keep asking for numbers while every host resigns.
    fn pass_the_role_on(&mut self) {
        for step in 0..40 {
            for at in self.world.awake() {
                if self.world.rng.random_bool(0.3) {
                    self.ask(at);
                }
                if step % 10 == 5 && self.world.is_host(at) {
                    self.resign(at);
                }
            }
            self.run(STEP);
        }
    }

    pub(super) fn mishap(&mut self) {
        let (awake, rng) = (self.world.awake(), &mut self.world.rng);
        let (at, coins): (_, (bool, bool)) = (*awake.choose(rng).unwrap(), rng.random());
        let time = SECOND * *[1, 3, 7, 15, 30].choose(rng).unwrap();
        let kind = rng.random_range(0..if self.world.backend.is_some() { 19 } else { 12 });
        let now = self.world.now;
        println!("{now:?}: mishap {kind} for {at} of {awake:?}, {coins:?}, {time:?}");
        let may_go = (awake.iter()).any(|other| *other != at && !self.members[*other].is_viewer);
        self.write(at);
        match kind {
            0 | 1 => self.sleep(at, time, coins.0),
            2 if may_go => self.crash(at),
            3 if may_go => self.close(at),
            4 | 5 => self.go_offline(at, time, coins),
            6 => self.wander(at, time),
            7 => self.restart_tracker(time, coins.0),
            8 => {
                self.world.store.is_full = true;
                self.run(time);
                self.world.store.is_full = false;
            }
            9 => self.night(at, time),
            10 => self.pass_the_role_on(),
            12 | 13 => {
                self.world.backend().is_down = true;
                self.run(2 * time);
                self.world.backend().is_down = false;
            }
            14..17 => self.remove_for(at, time),
            17 => self.rotate_key(coins.0),
            18 => self.change_user(at, 2 * time),
            _ if awake.len() < 6 => drop(self.add(coins.0)),
            _ => {}
        }
        self.write(*self.world.awake().first().unwrap());
        let pause = SECOND * self.world.rng.random_range(0..16);
        self.run(pause);
    }
}

#[test]
fn a_newcomer_keeps_the_user_of_its_first_pass() {
    let lifetime = 40 * SECOND;
    let mut room = Room::with_passes(1, 1, false, lifetime, Tracker::default());
    let newcomer = room.add(false);
    assert!(room.world.nodes[newcomer].documents.lock().user.is_none());
    // A pass is renewed after half of its lifetime, so the newcomer is offered one for the other
    // user.
    room.change_user(newcomer, lifetime * 3 / 4);
    let node = &room.world.nodes[newcomer];
    assert!(node.account.calls > 1);
    let user = room.world.nodes[0].peer.members().user(node.me).unwrap();
    assert_eq!(user.id(), newcomer.to_string());
}
