//! Rooms whose members have only the WebSocket fallback, so that all they do passes through the
//! cluster.
//!
//! Members send two messages a second, and one member of each room keeps saving. Visitors come and
//! go.

use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use e2e::{until, within};
use easypeers::{Allow, Easypeers, Event, IceServers, Options, PeerId, SharedState, Transport};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::cluster::BALANCER;

const ROOM_SIZES: [usize; 4] = [1, 2, 3, 3];
const MESSAGE_INTERVAL: Duration = Duration::from_millis(500);
const VISITOR_INTERVAL: Duration = Duration::from_secs(4);

/// In the figures, a visitor that has not met the members by then has not found its room.
const VISITOR_JOIN_TIMEOUT: Duration = Duration::from_secs(30);

/// What has happened in all rooms.
#[derive(Default)]
struct Record {
    /// How many messages each member has sent.
    sent: HashMap<PeerId, u32>,
    /// For each receiver and sender, which messages have arrived, and when the last one did.
    received: HashMap<(PeerId, PeerId), (HashSet<u32>, Instant)>,
    /// For each room, how many writes are saved.
    saved: [u32; ROOM_SIZES.len()],
    /// Whatever must never happen.
    faults: Vec<String>,
    longest_pause: Duration,
    longest_save: Duration,
    longest_load: Duration,
    visitors: usize,
    lost_visitors: usize,
}

#[derive(Default)]
struct Shared {
    record: Mutex<Record>,
    is_ending: AtomicBool,
}

impl Shared {
    fn record(&self) -> MutexGuard<'_, Record> {
        self.record.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn goes_on(&self) -> bool {
        !self.is_ending.load(Ordering::Relaxed)
    }
}

pub(super) struct Rooms {
    shared: Arc<Shared>,
    members: Vec<Vec<Easypeers>>,
    /// The senders end by themselves once the run is ending.
    senders: JoinSet<()>,
    listeners: JoinSet<()>,
}

fn options() -> Options {
    let mut options = Options::default();
    options.trackers = vec![format!("ws://{BALANCER}").parse().unwrap()];
    options.ice_servers = IceServers::Only(Vec::new());
    options.transports = vec![Transport::WebSocket];
    options
}

async fn join(room: usize, options: Options) -> Easypeers {
    let topic = format!("room {room}");
    Box::pin(Easypeers::join(&topic, options)).await.unwrap()
}

async fn meets(peer: &Easypeers, others: &[PeerId]) {
    let knows = |other: &PeerId| peer.members().iter().any(|member| member.address == *other);
    while !(others.iter()).all(|other| *other == peer.address() || knows(other)) {
        sleep(Duration::from_millis(50)).await;
    }
}

fn addresses(peers: &[Easypeers]) -> Vec<PeerId> {
    peers.iter().map(Easypeers::address).collect()
}

impl Rooms {
    pub(super) async fn start() -> Self {
        let shared = Arc::<Shared>::default();
        let (mut senders, mut listeners) = (JoinSet::new(), JoinSet::new());
        let mut members = Vec::new();
        for (room, size) in ROOM_SIZES.into_iter().enumerate() {
            let mut peers = Vec::new();
            for _ in 0..size {
                peers.push(join(room, options()).await);
            }
            members.push(peers);
        }
        for peers in &members {
            for peer in peers {
                within("the members meet", meets(peer, &addresses(peers))).await;
                listen(&mut listeners, &shared, peer, addresses(peers));
            }
        }
        for (room, peers) in members.iter().enumerate() {
            // The member of a room of one has nobody who must get its messages.
            for peer in peers.iter().filter(|_| peers.len() > 1) {
                senders.spawn(talk(Arc::clone(&shared), peer.clone()));
            }
            senders.spawn(save(Arc::clone(&shared), room, peers[0].clone()));
        }
        let rooms = members.iter().map(|peers| addresses(peers)).collect();
        senders.spawn(send_visitors(Arc::clone(&shared), rooms));
        Self {
            shared,
            members,
            senders,
            listeners,
        }
    }

    /// Waits until every message so far has arrived, and every room has saved a new write.
    pub(super) async fn go_on(&self) {
        let saved = self.shared.record().saved;
        self.deliver().await;
        until("every room saves", || async {
            // The next write may have begun before this call.
            let now = self.shared.record().saved;
            now.iter()
                .zip(saved)
                .all(|(now, before)| *now >= before + 2)
        })
        .await;
    }

    async fn deliver(&self) {
        let sent = self.shared.record().sent.clone();
        for room in self.members.iter().map(|peers| addresses(peers)) {
            let pairs = room
                .iter()
                .flat_map(|to| room.iter().map(move |from| (*to, *from)));
            for (to, from) in pairs.filter(|(to, from)| to != from) {
                until("every message has arrived", || async {
                    let record = self.shared.record();
                    assert_eq!(record.faults, [""; 0]);
                    let received = record.received.get(&(to, from));
                    let has = |number| received.is_some_and(|(all, _)| all.contains(&number));
                    (0..sent.get(&from).copied().unwrap_or(0)).all(has)
                })
                .await;
            }
        }
    }

    /// Checks that a newcomer to each room meets its members.
    pub(super) async fn are_found(&self) {
        let visits = self.members.iter().enumerate().map(async |(room, peers)| {
            let visitor = join(room, options()).await;
            within(
                "a visitor finds its room",
                meets(&visitor, &addresses(peers)),
            )
            .await;
            visitor.close().await;
        });
        futures_util::future::join_all(visits).await;
    }

    /// Checks that nothing was lost and nobody has left. Returns the figures.
    pub(super) async fn end(mut self) -> String {
        self.shared.is_ending.store(true, Ordering::Relaxed);
        while let Some(ended) = within("the users stop", self.senders.join_next()).await {
            ended.unwrap();
        }
        self.deliver().await;
        self.listeners.shutdown().await;
        for room in 0..ROOM_SIZES.len() {
            // Without links, it has only what the store has.
            let mut options = options();
            options.allow = Some(Allow::new(|_| false));
            let reader = join(room, options).await;
            load(&self.shared, room, &reader).await;
            reader.close().await;
        }
        let record = self.shared.record();
        assert_eq!(record.faults, [""; 0]);
        format!(
            "longest pause {:.1?}, save {:.1?}, load {:.1?}; {} of {} visitors did not find their room",
            record.longest_pause,
            record.longest_save,
            record.longest_load,
            record.lost_visitors,
            record.visitors
        )
    }
}

/// Notes the messages that a member gets, and whether one of the `residents` leaves.
fn listen(tasks: &mut JoinSet<()>, shared: &Arc<Shared>, peer: &Easypeers, residents: Vec<PeerId>) {
    let began = Instant::now();
    let (me, mut events, for_events) = (peer.address(), peer.events(), Arc::clone(shared));
    tasks.spawn(async move {
        while let Some(event) = events.next().await {
            if matches!(
                event,
                Event::Connect(_) | Event::Disconnect(_) | Event::State(_)
            ) {
                println!("{:.1?} {:.6} {event:?}", began.elapsed(), me.to_string());
            }
            if matches!(event, Event::Leave(member) if residents.contains(&member.address)) {
                for_events
                    .record()
                    .faults
                    .push(format!("{me} saw a member leave"));
            }
        }
    });
    let (shared, (_, mut messages)) = (Arc::clone(shared), peer.channel::<u32>("chat").unwrap());
    tasks.spawn(async move {
        while let Some(message) = messages.next().await {
            let (message, now, mut record) = (message.unwrap(), Instant::now(), shared.record());
            let received = record.received.entry((me, message.from));
            let (all, last) = received.or_insert_with(|| (HashSet::new(), now));
            // A message that is fetched after a gap may be late, but never comes twice.
            let (is_new, pause) = (all.insert(message.value), now - *last);
            *last = now;
            record.longest_pause = record.longest_pause.max(pause);
            if !is_new {
                record
                    .faults
                    .push(format!("{me} got message {} twice", message.value));
            }
        }
    });
}

async fn talk(shared: Arc<Shared>, peer: Easypeers) {
    let chat = peer.channel_sender::<u32>("chat").unwrap();
    for number in (0..).take_while(|_| shared.goes_on()) {
        if let Err(error) = chat.send(&number).await {
            let fault = format!(
                "{} could not send message {number}: {error}",
                peer.address()
            );
            shared.record().faults.push(fault);
        }
        shared.record().sent.insert(peer.address(), number + 1);
        sleep(MESSAGE_INTERVAL).await;
    }
}

async fn save(shared: Arc<Shared>, room: usize, peer: Easypeers) {
    let state = peer.state("board").unwrap();
    let kept = state.keep().unwrap();
    state.loaded().await.unwrap();
    for number in (0..).take_while(|_| shared.goes_on()) {
        let began = Instant::now();
        state.set(&format!("{number}"), &number).unwrap();
        kept.saved().await.unwrap();
        let mut record = shared.record();
        record.saved[room] = number + 1;
        record.longest_save = record.longest_save.max(began.elapsed());
    }
}

/// Loads a room's document, and checks that it has every write that was saved before.
async fn load(shared: &Shared, room: usize, peer: &Easypeers) {
    let (saved, began) = (shared.record().saved[room], Instant::now());
    let state: SharedState = peer.state("board").unwrap();
    let kept = state.keep().unwrap();
    within("the document loads", kept.loaded()).await.unwrap();
    let is_lost = |number: &u32| state.get(&format!("{number}")).unwrap() != Some(*number);
    let lost: Vec<_> = (0..saved).filter(is_lost).collect();
    let mut record = shared.record();
    record.longest_load = record.longest_load.max(began.elapsed());
    if !lost.is_empty() {
        record
            .faults
            .push(format!("room {room} has lost the writes {lost:?}"));
    }
}

async fn send_visitors(shared: Arc<Shared>, rooms: Vec<Vec<PeerId>>) {
    let mut visits = JoinSet::new();
    let rooms = rooms.into_iter().enumerate().cycle();
    for (room, residents) in rooms.take_while(|_| shared.goes_on()) {
        let shared = Arc::clone(&shared);
        visits.spawn(async move {
            let visitor = join(room, options()).await;
            let meeting = timeout(VISITOR_JOIN_TIMEOUT, meets(&visitor, &residents));
            let (met, ()) = tokio::join!(meeting, load(&shared, room, &visitor));
            visitor.close().await;
            let mut record = shared.record();
            record.visitors += 1;
            record.lost_visitors += usize::from(met.is_err());
        });
        sleep(VISITOR_INTERVAL).await;
    }
    visits.join_all().await;
}
