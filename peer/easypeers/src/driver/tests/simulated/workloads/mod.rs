//! The busiest honest uses that we know of, with default settings and the real tracker.
//!
//! Each requires that nothing is lost, that no living member is reported as gone, that a room has
//! one host, and that no counter of a refusal or a dropped message moves in the peers or the
//! tracker.
//!
//! The expensive ones are smaller or shorter unless the environment has `WORKLOADS=full`.

mod accounts;
pub(super) mod backend;
mod budget;
mod documents;
mod fallback;
mod rescue;
mod visitors;

use std::collections::HashSet;

use futures_util::future::join_all;

use self::backend::Backend;
use super::*;
use crate::simulation::RealTracker;
use crate::{PeerId, Stats};

fn size<T>(usual: T, full: T) -> T {
    match std::env::var("WORKLOADS").as_deref() {
        Ok("full") => full,
        _ => usual,
    }
}

/// What the members of a room have reported.
#[derive(Default)]
struct Reports {
    /// The members that have closed their peer, and so may be reported as gone.
    closed: HashSet<PeerId>,
    hosts: HashSet<PeerId>,
    faults: Vec<String>,
}

/// One room, whose members are all watched.
struct Room<'a> {
    tracker: &'a RealTracker,
    topic: String,
    udp: Udp,
    password: Option<String>,
    backend: Option<Arc<Backend>>,
    reports: Arc<Mutex<Reports>>,
}

/// A member of a [`Room`].
struct Person {
    host: Host,
    peer: Easypeers,
}

impl<'a> Room<'a> {
    fn new(tracker: &'a RealTracker, topic: &str, udp: Udp) -> Self {
        Self {
            tracker,
            topic: topic.to_owned(),
            udp,
            password: None,
            backend: None,
            reports: Arc::default(),
        }
    }

    fn with_accounts(mut self, has_accounts: bool) -> Self {
        self.backend = has_accounts.then(Arc::default);
        self
    }

    async fn join(&self) -> Person {
        self.join_with(Line::default(), |_| {}).await
    }

    async fn join_with(&self, line: Line, change: impl FnOnce(&mut Options)) -> Person {
        self.join_on(self.tracker.host(line), change).await
    }

    async fn join_on(&self, host: Host, change: impl FnOnce(&mut Options)) -> Person {
        host.set_udp(self.udp);
        let builder = Easypeers::topic(&self.topic).tracker(&host.tracker_url());
        let builder = builder.options(|options| options.bind = vec![Ipv4Addr::LOCALHOST.into()]);
        let builder = builder.options(|options| options.password.clone_from(&self.password));
        let builder = builder.options(change);
        let peer = match self.backend.clone() {
            Some(backend) => {
                let pass =
                    move |topic: String, address| std::future::ready(backend.pass(&topic, address));
                Box::pin(builder.login(pass)).await.unwrap()
            }
            None => builder.join().await.unwrap(),
        };
        let (mut events, me) = (peer.events(), peer.address());
        let reports = Arc::clone(&self.reports);
        tokio::spawn(async move {
            while let Some(event) = events.next().await {
                let mut reports = reports.lock().unwrap();
                match event {
                    _ if reports.closed.contains(&me) => {}
                    Event::Leave(member) if !reports.closed.contains(&member.address) => {
                        reports.faults.push("a false leave".to_owned());
                    }
                    Event::Lagged(_) => reports.faults.push("lost messages".to_owned()),
                    Event::Host(host) => drop(reports.hosts.insert(host)),
                    _ => {}
                }
            }
        });
        Person { host, peer }
    }

    /// The first person opens the room, and the others join at an even pace within `time`. Returns
    /// when each of them knows all the others.
    async fn fill(&self, count: u32, time: Duration) -> Vec<Person> {
        let mut people = vec![self.join().await];
        people[0].peer.joined().await.unwrap();
        for _ in 1..count {
            people.push(self.join().await);
            sleep(time / count).await;
        }
        know_each_other(&people).await;
        until("the host", || {
            people.iter().all(|person| person.peer.host().is_some())
        })
        .await;
        self.assert_whole(&people);
        people
    }

    async fn close(&self, person: &Person) {
        (self.reports.lock().unwrap().closed).insert(person.peer.address());
        person.peer.close().await;
        self.note(&person.peer.stats());
    }

    fn note(&self, stats: &Stats) {
        let counters = [
            ("rejected", stats.rejected),
            ("dropped", stats.dropped),
            ("frames_over_budget", stats.frames_over_budget),
        ];
        let moved = counters.iter().chain(&stats.links_refused);
        let moved = moved.filter(|(_, count)| *count > 0);
        let faults = moved.map(|(name, _)| format!("the counter {name}"));
        self.reports.lock().unwrap().faults.extend(faults);
    }

    /// Asserts that nobody has reported a fault, and that the first of `people` was always the
    /// host.
    #[track_caller]
    fn assert_whole(&self, people: &[Person]) {
        let (reports, host) = (self.reports.lock().unwrap(), people[0].peer.address());
        let mut faults = std::collections::BTreeMap::new();
        for fault in &reports.faults {
            *faults.entry(fault).or_insert(0) += 1;
        }
        let hosts = reports.hosts.len();
        assert!(
            faults.is_empty() && hosts <= 1,
            "{hosts} hosts, and {faults:?}"
        );
        for person in people {
            assert_eq!(person.peer.host(), Some(host));
            assert_eq!(person.peer.members().len(), people.len() - 1);
        }
    }

    /// Asserts all that a workload requires of the peers. `people` are those that have stayed.
    #[track_caller]
    fn assert_undisturbed(&self, people: &[Person]) {
        people
            .iter()
            .for_each(|person| self.note(&person.peer.stats()));
        self.assert_whole(people);
    }
}

async fn know_each_other(people: &[Person]) {
    for person in people {
        let knows_all = || person.peer.members().len() == people.len() - 1;
        until("the member list", knows_all).await;
    }
}

/// Asserts that the tracker has refused, dropped and slowed down nothing.
async fn assert_no_limit_was_met(tracker: &RealTracker) {
    const TROUBLE_METRIC_WORDS: [&str; 10] = [
        "refused",
        "rejected",
        "dropped",
        "throttled",
        "timeouts",
        "faults",
        "limit\"",
        "\"slow\"",
        "\"buffered\"",
        "\"protocol\"",
    ];
    let mut metrics = tracker.metrics().await;
    assert!(metrics.iter().any(|(name, _)| name.contains("refused")));
    metrics.retain(|(name, value)| {
        *value > 0.0 && TROUBLE_METRIC_WORDS.iter().any(|word| name.contains(word))
    });
    // No limit causes these. The first members of a room make more offers than there are others to
    // take them, and an answer may be on its way to somebody who is just leaving.
    metrics.retain(|(name, _)| !name.contains("no_receiver") && !name.contains("receiver_gone"));
    assert_eq!(metrics, []);
}

/// Counts the messages that each of these people receives on a channel.
struct Tally(Vec<Arc<Mutex<usize>>>);

impl Tally {
    fn new(people: &[Person], channel: &str) -> Self {
        let counts = people.iter().map(|person| {
            let (_, mut messages) = person.peer.channel::<crate::Value>(channel).unwrap();
            let count = Arc::new(Mutex::new(0));
            let counted = Arc::clone(&count);
            tokio::spawn(async move {
                while let Some(message) = messages.next().await {
                    message.unwrap();
                    *counted.lock().unwrap() += 1;
                }
            });
            count
        });
        Self(counts.collect())
    }

    fn total(&self) -> usize {
        self.0.iter().map(|count| *count.lock().unwrap()).sum()
    }
}

/// Runs `count` futures, which start one `pause` after another.
async fn paced<F: Future>(count: u32, pause: Duration, start: impl Fn(u32) -> F) -> Vec<F::Output> {
    let start = &start;
    join_all((0..count).map(|number| async move {
        sleep(pause * number).await;
        Box::pin(start(number)).await
    }))
    .await
}
