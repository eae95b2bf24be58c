//! Sets up a `Membership`, the state of a peer while it is in one room. It creates the protocol
//! core, the other parts of the driver, and the queues between them.

use std::sync::Arc;
use std::time::Duration;

use easypeers_core::mesh::{self, Delivered};
use easypeers_core::peer::{self, Ed25519, Peer};
use easypeers_core::session::Credentials;
#[cfg(target_family = "wasm")]
use easypeers_core::topology::BROWSER_FLIP_INTERVAL;
use tokio::sync::mpsc;

use super::surroundings::Io;
use super::timers::ALLOW_RECHECK_INTERVAL;
use super::{Inbox, Membership};
use crate::driver::account::Account;
use crate::driver::calls::Calls;
use crate::driver::dialer::Dialer;
use crate::driver::handlers::Handlers;
use crate::driver::ice_list::IceList;
use crate::driver::link_table::LinkTable;
use crate::driver::report::Report;
use crate::driver::successors::Successors;
use crate::driver::v1_bridge::V1Bridge;
use crate::event_queue::EventSender;
use crate::link::Transport;
use crate::model::{DEFAULT_MAX_PEERS, Options, Shared, View};
use crate::rt;
use crate::tracker::Trackers;

/// How many events from links (connections to other peers) are queued for the event loop. Beyond
/// that, the links' tasks wait, which applies backpressure to the other peers.
const MAX_QUEUED_LINK_EVENTS: usize = 256;

/// How many results of the dialer's tasks are queued for the event loop.
const MAX_QUEUED_JOBS: usize = 64;

/// The average time between two flips that a member starts. A *flip* swaps neighbours among four
/// members and makes two new links, which keeps the mesh random.
///
/// A native peer takes part in twelve flips an hour, at a negligible cost. A browser may run on a
/// battery, so it takes part in only two an hour, which the simulator shows to be enough.
#[cfg(not(target_family = "wasm"))]
const FLIP_INTERVAL: Duration = Duration::from_secs(1200);
#[cfg(target_family = "wasm")]
const FLIP_INTERVAL: Duration = BROWSER_FLIP_INTERVAL;

/// The inputs of `Membership::join`.
#[derive(Debug)]
pub(in crate::driver) struct Setup<'a> {
    pub(in crate::driver) options: &'a Options,
    pub(in crate::driver) max_peers: Option<usize>,
    /// The time between two announces to the trackers.
    pub(in crate::driver) timeout: Duration,
    pub(in crate::driver) use_trackers: bool,
    /// A number that tells this room's shared documents from those of the peer's earlier rooms.
    pub(in crate::driver) generation: u64,
    /// The messages that the application has already received in an earlier membership of this
    /// room, which must not be delivered again.
    pub(in crate::driver) delivered: Delivered,
    pub(in crate::driver) credentials: Arc<Credentials>,
    pub(in crate::driver) transport: Arc<Transport>,
    pub(in crate::driver) view: Arc<std::sync::RwLock<View>>,
    pub(in crate::driver) events: EventSender,
    pub(in crate::driver) shared: Shared,
    /// The source of passes (signed permissions from the application's backend), if the room
    /// requires them.
    pub(in crate::driver) account: Option<Account>,
}

impl Membership {
    /// Builds the membership, and starts to connect to the trackers. The caller then calls `run`.
    pub(in crate::driver) fn join(setup: Setup<'_>) -> Self {
        let Setup {
            options,
            max_peers,
            timeout,
            use_trackers,
            generation,
            delivered,
            credentials,
            transport,
            view,
            events,
            shared,
            account,
        } = setup;
        let clock = shared.states.start_clock();
        let (chosen, max_peers) = (max_peers, max_peers.unwrap_or(DEFAULT_MAX_PEERS));
        let me = credentials.address;
        let identity = &credentials.identity;
        let (mut trackers, tracker_events) = Trackers::spawn(
            &options.trackers,
            options.token.as_ref(),
            credentials.info_hash,
            me,
            timeout,
        );
        trackers.use_them(use_trackers);
        let (jobs, job_results) = mpsc::channel(MAX_QUEUED_JOBS);
        // Only one large broadcast is split into pieces at a time.
        let (pieces, cut) = mpsc::channel(1);
        let (from_links, link_events) = mpsc::channel(MAX_QUEUED_LINK_EVENTS);
        let (handlers, handled) = Handlers::new(me);
        let mut dialer = Dialer::new(transport, Arc::clone(&credentials), jobs);
        dialer.choose_transports(options);
        let (successors, news) = Successors::new(dialer.direct());
        let about = shared.lock().about.clone();
        let settings = peer::Settings {
            mesh: mesh::Settings {
                me,
                keys: *identity.public(),
                started_ms: clock.started_ms(),
                max_peers,
                rate: options.limits.author,
                history: options.history,
                flip_interval: FLIP_INTERVAL,
                seed: u64::from_ne_bytes(rt::random()),
            },
            has_password: credentials.secret.is_password(),
            identity: Arc::clone(identity),
            topic: credentials.info_hash,
            name: &about.name,
            profile: &about.profile,
            documents: shared.states.documents.clone(),
            generation,
            crypto: Box::new(Ed25519),
            seed: rt::random(),
        };
        let has_secret = options.password.is_some() || shared.states.lock().key.is_some();
        let mut membership = Self {
            clock,
            peer: Peer::new(clock.both(), settings, &delivered),
            io: Io {
                links: LinkTable::new(Arc::clone(&credentials), options, from_links),
                shared,
                report: Report::new(clock, &options.trackers, (max_peers, timeout), view, events)
                    .with_secret(has_secret),
            },
            trackers,
            dialer,
            successors,
            max_peers: chosen,
            calls: Calls::default(),
            handlers,
            pieces,
            ice_list: IceList::new(options),
            v1: V1Bridge::start(&credentials, clock),
            accepts_bridged: options.accept_bridged,
            recheck_at: options
                .allow
                .is_some()
                .then(|| clock.now() + ALLOW_RECHECK_INTERVAL),
            is_host: false,
            handed_over: None,
            account,
            fetching: None,
            credentials,
            inbox: Inbox {
                links: link_events,
                jobs: job_results,
                successors: news,
                trackers: tracker_events,
                pieces: cut,
                handled,
            },
        };
        membership
            .peer
            .set_hosting(options.can_host, options.host_timeout);
        if membership.account.is_some() {
            membership.peer.require_passes();
            membership.on_pass_news();
        }
        membership.dialer.look_for_ice_servers(options);
        membership.tell_count();
        membership.write_view();
        membership
    }
}
