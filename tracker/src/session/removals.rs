//! Enforces removals of users, and forwards them to clients.
//!
//! A *removal* is a signed statement from an application's backend that a user may no longer be in
//! one room, or in any room. It voids the user's earlier tokens. The tracker closes that user's
//! connections, and sends the removal to the other clients of the room, so that they drop the user
//! too.
//!
//! A new removal is added to a table, and only wakes the connections' tasks. Each task reads the
//! table as fast as its own socket drains, so neither a full table nor a burst of removals can
//! overflow a connection's send queue, its outbox.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll};

use easypeers_proto::InfoHash;
use easypeers_proto::tracker::extensions::write_removals;
use easypeers_proto::tracker::refusal::USER_REMOVED;
use tokio::sync::watch;

use crate::clock::{Clock, unix_ms};
use crate::cluster::state::lock;
use crate::core::removals::{Fit, Table};
use crate::session::connection::Connection;
use crate::settings::Settings;
use crate::settings::token::Grant;
use crate::settings::token::accounts::{MAX_REMOVAL_BYTES, Removal, User};
use crate::telemetry::metrics::{ClosedBy, Metrics, UserRefused};

/// A message takes no further removal once it has this many bytes, so it stays below 16 KiB.
const MAX_BATCH_BYTES: usize = 16_000 - MAX_REMOVAL_BYTES;

/// This tracker's table of removals, with the connections that are told of new ones.
#[derive(Debug)]
pub(crate) struct Removals {
    table: Mutex<Table>,
    /// The connections that have a user token, by room and connection id.
    listeners: Mutex<HashMap<InfoHash, HashMap<u64, Arc<Connection>>>>,
    /// Signals each new removal to the WebSocket fallback, which closes the links of removed users.
    pub(crate) changes: watch::Sender<()>,
    /// [`MAX_BATCH_BYTES`], or less if that would leave no room for responses in an outbox.
    batch: usize,
    metrics: Arc<Metrics>,
    clock: Clock,
}

impl Removals {
    pub(super) fn new(settings: &Settings, metrics: Arc<Metrics>, clock: Clock) -> Self {
        let mut table = Table::default();
        // Removals from before the start are unknown, so older tokens are refused. A cluster keeps
        // removals in Redis, so there this lasts only until they have been read.
        match settings.cluster_url {
            Some(_) => table.cut_off_ms = Some(unix_ms()),
            None => table.on_loss(unix_ms()),
        }
        Self {
            table: Mutex::new(table),
            listeners: Mutex::default(),
            changes: watch::Sender::new(()),
            batch: MAX_BATCH_BYTES.min(settings.max_outbox / 4),
            metrics,
            clock,
        }
    }

    pub(crate) fn table(&self) -> MutexGuard<'_, Table> {
        lock(&self.table)
    }

    /// Refuses a user token that a removal has voided, or that is so old that this tracker may have
    /// missed its removal. The error is a text for the client.
    pub(crate) fn admit(&self, grant: &Grant) -> Result<(), &'static str> {
        let Some(user) = grant.user() else {
            return Ok(());
        };
        let (table, refused) = (self.table(), &self.metrics.user_tokens_refused);
        if table.voiding(user).is_some() {
            refused.inc(UserRefused::Removed);
            Err(USER_REMOVED)
        } else if table.doubts(user, unix_ms()) {
            refused.inc(UserRefused::Stale);
            Err(
                "this access token is too old, because the tracker has restarted or lost its Redis; \
                 fetch a new pass, and if that is refused too, check the backend's clock",
            )
        } else {
            Ok(())
        }
    }

    /// Accepts a removal on a tracker that has no cluster, unless the table is full.
    pub(crate) fn post(&self, removal: Removal) -> Fit {
        let mut table = self.table();
        let (fit, room) = (table.fit(&removal), removal.room);
        if fit == Fit::New && table.insert(removal, unix_ms()) {
            drop(table);
            self.wake(room);
        }
        fit
    }

    /// Wakes the connections that a new removal may concern. A `room` of `None` means every room.
    pub(super) fn wake(&self, room: Option<InfoHash>) {
        let listeners = lock(&self.listeners);
        let wake = |room: &HashMap<_, Arc<Connection>>| {
            room.values().for_each(|listener| listener.wake_owner())
        };
        match room {
            Some(room) => listeners.get(&room).into_iter().for_each(wake),
            None => listeners.values().for_each(wake),
        }
        self.changes.send_replace(());
    }

    /// Subscribes a connection, so that its task is woken by new removals for its user's room.
    pub(super) fn listen(&self, connection: &Arc<Connection>, user: &User) {
        let mut listeners = lock(&self.listeners);
        let room = listeners.entry(user.room).or_default();
        room.insert(connection.id(), Arc::clone(connection));
    }

    pub(super) fn forget(&self, connection: &Connection, user: &User) {
        let mut listeners = lock(&self.listeners);
        let room = listeners.entry(user.room).or_default();
        room.remove(&connection.id());
        if room.is_empty() {
            listeners.remove(&user.room);
        }
    }

    /// Returns the next batch of removals for a client, but only once its outbox is empty. `told`
    /// is the number of the last table entry that the client has got, and is advanced.
    ///
    /// If the client's own user has been removed, it returns that removal at once, and requests
    /// that the connection be closed.
    pub(super) fn poll_message(
        &self,
        connection: &Connection,
        user: &User,
        told: &mut u64,
        cx: &mut Context<'_>,
    ) -> Option<String> {
        let has_room = matches!(connection.poll_flush(cx, self.clock), Poll::Ready(Ok(())));
        let table = self.table();
        let (mut texts, mut bytes) = (Vec::new(), 0);
        if let Some(removal) = table.voiding(user) {
            texts.push(removal.text.as_str());
            connection.request_close(ClosedBy::Token);
        } else if has_room {
            while let Some((number, removal)) = table.after(*told, user.room) {
                if bytes > self.batch {
                    cx.waker().wake_by_ref();
                    break;
                }
                texts.push(removal.text.as_str());
                *told = number;
                bytes += removal.text.len() + 1;
            }
        }
        (!texts.is_empty()).then(|| write_removals(&texts))
    }
}
