//! The document store of `--store`. Each document is a log of encrypted *records*, which the
//! tracker cannot read.
//!
//! Clients load a log, append a record, erase the document, or replace the log's older records with
//! one *snapshot*. [`easypeers_proto::store`] defines these requests and their answers. The
//! database is an SQLite file or a Redis.
//!
//! A write is answered only when it is on the disk. No thread that serves connections ever waits
//! for the disk. Each request holds a *lease*, which accounts for its memory.
//!
//! This module also deletes the documents that `--store-expire` considers unused, and has the entry
//! points for checking, backing up and restoring a store.

#![cfg_attr(
    not(feature = "sqlite"),
    expect(unused_variables, reason = "only a file has backups")
)]

mod model;
mod quotas;
#[cfg(feature = "redis")]
mod redis;
mod signature;
#[cfg(feature = "sqlite")]
mod sqlite;

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::body::Bytes;
use easypeers_proto::store::{Action, Answer, REQUEST_HEAD, Request, WRITER_LEN, Writer};
use ring::signature::{ED25519, UnparsedPublicKey};
use tokio::time::{sleep, timeout};

use self::model::{
    DOCUMENT_OVERHEAD, Database, Key, Later, Load, Loaded, RECORD_OVERHEAD, REDIS_CLUSTER, Totals,
    Write,
};
use self::quotas::{SiteQuotas, UNMETERED_REQUEST_BYTES, site_of};
use crate::clock::{Clock, unix_s};
use crate::settings::{StoreAddress, StoreSettings};
use crate::telemetry::log_limiter::{LogLimiter, Retention};
use crate::telemetry::metrics::{StoreAction, StoreMetrics};

pub(crate) use self::model::{Failure, Id, Summary};
pub(crate) use self::quotas::Lease;
pub(crate) use self::signature::is_store;

/// A database operation that takes longer than this counts as failed, and the client retries.
const DATABASE_TIMEOUT: Duration = Duration::from_secs(20);

/// How long the tracker waits at startup to learn whether its Redis is a Redis Cluster.
const STARTUP_CHECK_TIMEOUT: Duration = Duration::from_secs(2);

/// How often the size of the store is read. It must be polled, because other trackers may share the
/// database.
const SIZE_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// If reading the size takes longer than this, load balancers should prefer other nodes.
const SLOW_CHECK_THRESHOLD: Duration = Duration::from_secs(2);

/// The longest time between two searches for documents that have expired.
const MAX_EXPIRY_INTERVAL: Duration = Duration::from_secs(600);

/// The most documents that one search for expired ones returns.
const EXPIRY_BATCH_SIZE: usize = 1000;

/// A load updates a document's time of last use at most this often, because the update costs a
/// write.
const MIN_TOUCH_INTERVAL: Duration = Duration::from_secs(3600);

/// A fault is logged at most this often, unless a different fault was logged in between.
const FAULT_LOG_INTERVAL: Duration = Duration::from_secs(60);

#[cfg(not(feature = "sqlite"))]
const NO_SQLITE: &str =
    "this tracker was built without the feature `sqlite`; turn it on, or give the URL of a Redis";

/// Why the store cannot be used. The text gives the cause and what to do, and contains no
/// credentials.
#[derive(Debug, thiserror::Error)]
#[error("--store {address}: {reason}")]
pub struct StoreError {
    address: StoreAddress,
    reason: String,
}

impl StoreError {
    fn new(address: &StoreAddress, reason: String) -> Self {
        let address = address.clone();
        Self { address, reason }
    }
}

/// A client's decoded request to the store.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Order<'a> {
    pub(crate) request: Request<'a>,
    /// Whether the client wants to erase the document. `request` then only identifies the document.
    pub(crate) erases: bool,
}

impl<'a> Order<'a> {
    pub(crate) fn decode(body: &'a [u8]) -> Result<Self, easypeers_proto::store::StoreError> {
        let (request, erases) = match Request::decode_erase(body) {
            Some(request) => (request, true),
            None => (Request::decode(body)?, false),
        };
        Ok(Self { request, erases })
    }

    pub(crate) fn writes(&self) -> bool {
        self.erases || !matches!(self.request.action, Action::Load { .. })
    }
}

/// Answers clients' requests for documents from the database, within the quotas.
#[derive(Debug)]
pub(crate) struct Store {
    database: Box<dyn Database>,
    settings: StoreSettings,
    quotas: Arc<SiteQuotas>,
    metrics: Arc<StoreMetrics>,
    clock: Clock,
    log_limiter: LogLimiter<String>,
    is_answering: AtomicBool,
}

/// Opens the database. An SQLite file is created if it is missing. A Redis is connected later, so
/// the tracker can start while it is down.
fn open(address: &StoreAddress) -> Result<Box<dyn Database>, StoreError> {
    let database = match address {
        #[cfg(feature = "sqlite")]
        StoreAddress::File(path) => sqlite::open(path),
        #[cfg(not(feature = "sqlite"))]
        StoreAddress::File(_) => Err(NO_SQLITE.to_owned()),
        #[cfg(feature = "redis")]
        StoreAddress::Redis(url) => redis::open(url),
        #[cfg(not(feature = "redis"))]
        StoreAddress::Redis(_) => {
            Err("this tracker was built without the feature `redis`".to_owned())
        }
    };
    database.map_err(|reason| StoreError::new(address, reason))
}

/// Checks that a tracker could use the store, and returns warnings for the operator. A file that
/// does not exist is not created.
///
/// # Errors
///
/// The database cannot be reached, read or written.
pub async fn check_store(address: &StoreAddress) -> Result<Vec<String>, StoreError> {
    let checked = match address {
        #[cfg(feature = "sqlite")]
        StoreAddress::File(path) => sqlite::file::check(path),
        #[cfg(not(feature = "sqlite"))]
        StoreAddress::File(_) => Err(NO_SQLITE.to_owned()),
        #[cfg(feature = "redis")]
        StoreAddress::Redis(url) => redis::check(url).await,
        #[cfg(not(feature = "redis"))]
        StoreAddress::Redis(_) => return open(address).map(|_| Vec::new()),
    };
    checked.map_err(|reason| StoreError::new(address, reason))
}

/// For `tracker check-config`. Logs the warnings that opening the store would cause.
pub(crate) async fn check(settings: &StoreSettings) -> Result<(), StoreError> {
    let Some(address) = &settings.store else {
        return Ok(());
    };
    for text in check_store(address).await? {
        tracing::warn!("--store: {text}");
    }
    if let Some(lifetime) = settings.store_expire {
        let (before_s, most) = (expired_before_s(lifetime), EXPIRY_BATCH_SIZE);
        let count = match address {
            #[cfg(feature = "sqlite")]
            StoreAddress::File(path) => sqlite::file::count_unused(path, before_s, most),
            #[cfg(feature = "redis")]
            StoreAddress::Redis(url) => redis::count_unused(url, before_s, most).await,
            #[cfg(not(all(feature = "sqlite", feature = "redis")))]
            _ => None,
        };
        warn_of_expiry(count.unwrap_or(0), lifetime);
    }
    Ok(())
}

/// Tells the operator that `count` documents will be deleted soon after the start.
fn warn_of_expiry(count: usize, lifetime: Duration) {
    let more = match count {
        0 => return,
        EXPIRY_BATCH_SIZE => " or more",
        _ => "",
    };
    tracing::warn!(
        "--store-expire: {count}{more} of the documents are past their time, and will be deleted in {:?}; \
         to keep them, restart with a longer time",
        expiry_interval(lifetime)
    );
}

/// The time between two searches for documents that have expired.
fn expiry_interval(lifetime: Duration) -> Duration {
    (lifetime / 4).min(MAX_EXPIRY_INTERVAL)
}

/// Documents that were last used before this second have expired.
fn expired_before_s(lifetime: Duration) -> u64 {
    unix_s().saturating_sub(lifetime.as_secs() + use_step_s(Some(lifetime)))
}

/// By how many seconds a document's recorded time of last use may lag behind the true one.
fn use_step_s(lifetime: Option<Duration>) -> u64 {
    let step = lifetime.map_or(MIN_TOUCH_INTERVAL, |lifetime| lifetime / 8);
    step.min(MIN_TOUCH_INTERVAL).as_secs()
}

/// Checks at startup that the store is not a Redis Cluster. An unreachable Redis is not an error,
/// because it may come up later.
///
/// # Errors
///
/// The store is a Redis Cluster, which can never work.
pub async fn check_store_kind(address: &StoreAddress) -> Result<(), StoreError> {
    if let StoreAddress::Redis(_) = address
        && let Ok(Err(error)) = timeout(STARTUP_CHECK_TIMEOUT, check_store(address)).await
        && error.reason == REDIS_CLUSTER
    {
        return Err(error);
    }
    Ok(())
}

/// Copies an SQLite store, which may be in use, to a new file. Returns the number of its documents.
///
/// # Errors
///
/// The store is a Redis or is damaged, or the copy exists or cannot be written.
pub fn back_up(address: &StoreAddress, copy: &Path) -> Result<u64, StoreError> {
    let copied = match address {
        #[cfg(feature = "sqlite")]
        StoreAddress::File(path) => sqlite::copy::backup(path, copy),
        #[cfg(not(feature = "sqlite"))]
        StoreAddress::File(_) => Err(NO_SQLITE.to_owned()),
        StoreAddress::Redis(_) => {
            Err("a Redis makes its own backups; use redis-cli --rdb FILE".to_owned())
        }
    };
    copied.map_err(|reason| StoreError::new(address, reason))
}

/// Replaces an SQLite store with a backup. Returns the number of documents in the backup, and the
/// name to which the old store was moved.
///
/// # Errors
///
/// The store is a Redis or is in use, or the backup is not an intact store or cannot be written.
pub fn restore(address: &StoreAddress, copy: &Path) -> Result<(u64, Option<PathBuf>), StoreError> {
    let restored = match address {
        #[cfg(feature = "sqlite")]
        StoreAddress::File(path) => sqlite::copy::restore(path, copy),
        #[cfg(not(feature = "sqlite"))]
        StoreAddress::File(_) => Err(NO_SQLITE.to_owned()),
        StoreAddress::Redis(_) => {
            Err("a Redis restores its own backups; docs/store.md says how".to_owned())
        }
    };
    restored.map_err(|reason| StoreError::new(address, reason))
}

impl Store {
    /// Opens the store, or returns `None` without `--store`.
    pub(crate) fn open(
        settings: &StoreSettings,
        metrics: &Arc<StoreMetrics>,
        clock: Clock,
    ) -> Result<Option<Self>, StoreError> {
        let Some(address) = &settings.store else {
            return Ok(None);
        };
        metrics.limit.set(settings.store_max_size as i64);
        let quotas = SiteQuotas::new(settings.store_max_per_address, settings.store_max_document);
        Ok(Some(Self {
            database: open(address)?,
            settings: settings.clone(),
            quotas: Arc::new(quotas),
            metrics: Arc::clone(metrics),
            clock,
            log_limiter: LogLimiter::new(FAULT_LOG_INTERVAL, Retention::Last),
            is_answering: AtomicBool::new(true),
        }))
    }

    /// Bytes of the longest request that can succeed.
    pub(crate) fn max_request(&self) -> u64 {
        (REQUEST_HEAD + WRITER_LEN) as u64 + self.settings.store_max_document
    }

    /// An empty lease for a new request from this IP address.
    pub(crate) fn lease(&self, client: IpAddr) -> Lease {
        Lease::new(Arc::clone(&self.quotas), site_of(client))
    }

    /// Serves the `order` that was decoded from `body`. The lease is held for as long as the
    /// written record or the loaded answer is in memory.
    pub(crate) async fn serve(
        &self,
        order: Order<'_>,
        body: &Bytes,
        lease: Lease,
    ) -> Result<Bytes, Failure> {
        let Order { request, erases } = order;
        if let Some(writer) = request.writer.filter(|_| order.writes()) {
            check_writer(writer, body.clone()).await?;
        }
        let key = Key::of(&request);
        let write = |record, through| Write {
            key,
            record: body.slice_ref(record),
            tag: rand::random(),
            through,
            erases,
            now_s: unix_s(),
            max_document: self.settings.store_max_document,
            max_store: self.settings.store_max_size,
            // `Self::write` sets this from the client's quota.
            max_growth: 0,
        };
        let (action, answer) = match request.action {
            _ if erases => (
                StoreAction::Erase,
                self.write(write(&[][..], None), lease).await?,
            ),
            Action::Load { after } => (StoreAction::Load, self.load(key, after, lease).await?),
            Action::Append { record } => (
                StoreAction::Append,
                self.write(write(record, None), lease).await?,
            ),
            Action::Compact { through, snapshot } => {
                let write = write(snapshot, Some(through.into()));
                (StoreAction::Compact, self.write(write, lease).await?)
            }
        };
        self.metrics.requests.inc(action);
        Ok(answer)
    }

    /// Loads the records after the mark `after`. If they need more memory than the lease covers,
    /// the database only reports their size, and the load is repeated once the lease has grown.
    async fn load(&self, key: Key, after: [u8; 16], mut lease: Lease) -> Result<Bytes, Failure> {
        let now_s = unix_s();
        let mut load = Load {
            key,
            after: after.into(),
            room: UNMETERED_REQUEST_BYTES,
            now_s,
            fresh_s: now_s.saturating_sub(use_step_s(self.settings.store_expire)),
        };
        loop {
            match self.ask(self.database.load(load)).await? {
                Loaded::Needs(bytes) => {
                    // Leave extra room for records that are appended before the next attempt.
                    load.room = bytes + UNMETERED_REQUEST_BYTES;
                    lease.wait_for(load.room).await?;
                }
                Loaded::Records {
                    length,
                    is_whole,
                    records,
                } => {
                    let records = records
                        .iter()
                        .map(|(place, record)| ((*place).into(), &record[..]));
                    let answer = Answer {
                        is_whole,
                        wants_snapshot: length.wants_snapshot(),
                        records: records.collect(),
                    };
                    return Ok(Leased::bytes(answer.encode(), lease));
                }
            }
        }
    }

    /// Performs a write within the client's daily quota. The largest possible growth of the store
    /// is charged first, and what the write did not use is refunded.
    async fn write(&self, mut write: Write, lease: Lease) -> Result<Bytes, Failure> {
        let (site, start) = (lease.site, self.clock.elapsed());
        let most = write.record.len() as u64 + RECORD_OVERHEAD + DOCUMENT_OVERHEAD;
        let taken = self.quotas.take(site, most, start);
        write.max_growth = taken;
        write.record = Leased::bytes(write.record, lease);
        let written = self.ask(self.database.write(write)).await;
        let growth = written.as_ref().map_or(0, |written| written.growth);
        self.quotas.give_back(site, taken.saturating_sub(growth));
        let answer = Answer {
            wants_snapshot: written?.length.wants_snapshot(),
            ..Answer::default()
        };
        let took = self.clock.elapsed().saturating_sub(start);
        self.metrics.write_duration.observe(took.as_secs_f64());
        Ok(answer.encode().into())
    }

    pub(crate) async fn largest(&self, count: usize) -> Result<Vec<Summary>, Failure> {
        self.ask(self.database.largest(count)).await
    }

    /// Deletes a document. Returns whether it existed.
    pub(crate) async fn delete(&self, id: Id) -> Result<bool, Failure> {
        // The time is far in the future, so the document is deleted however recently it was used.
        self.ask(self.database.delete(id, u64::from(u32::MAX) << 16))
            .await
    }

    /// Restores the records that a document's last snapshot replaced. Returns whether there was a
    /// snapshot to undo.
    pub(crate) async fn undo(&self, id: Id) -> Result<bool, Failure> {
        self.ask(self.database.undo(id)).await
    }

    /// Keeps the metrics current and deletes what has expired. Runs until it is dropped.
    pub(crate) async fn maintain(&self) {
        let measure = async {
            let mut has_counted = false;
            loop {
                // `ask` has already logged any fault.
                let _ = self.ask(self.database.look()).await;
                if let Ok(Totals { documents, bytes }) = self.totals().await {
                    self.metrics.documents.set(documents as i64);
                    self.metrics.bytes.set(bytes as i64);
                    if !std::mem::replace(&mut has_counted, true) {
                        tracing::info!(documents, bytes, "the store is open");
                    }
                }
                self.quotas.sweep(self.clock.elapsed());
                sleep(SIZE_CHECK_INTERVAL).await;
            }
        };
        let expire = async {
            let Some(lifetime) = self.settings.store_expire else {
                return;
            };
            // Pause before the first deletion, so that the operator has time to correct a wrong
            // setting or clock.
            let pause = expiry_interval(lifetime);
            if let Ok((unused, _)) = self.unused(lifetime).await {
                warn_of_expiry(unused.len(), lifetime);
            }
            loop {
                sleep(pause).await;
                let before = self.metrics.expired.get();
                // `ask` has already logged any fault, and the next round tries again.
                let _ = self.expire(lifetime).await;
                if let documents @ 1.. = self.metrics.expired.get() - before {
                    tracing::info!(documents, "deleted by --store-expire");
                }
            }
        };
        tokio::join!(measure, expire);
    }

    /// Whether the database has answered the last periodic check, and has done so promptly.
    pub(crate) fn is_answering(&self) -> bool {
        self.is_answering.load(Ordering::Relaxed)
    }

    /// Asks for the size of the store, and notes whether the database answers.
    async fn totals(&self) -> Result<Totals, Failure> {
        let mut question = std::pin::pin!(self.ask(self.database.totals()));
        let prompt = timeout(SLOW_CHECK_THRESHOLD, &mut question).await;
        self.is_answering
            .store(matches!(prompt, Ok(Ok(_))), Ordering::Relaxed);
        match prompt {
            Ok(totals) => totals,
            Err(_) => question.await,
        }
    }

    /// A batch of documents that have expired, and the second before which they were last used.
    async fn unused(&self, lifetime: Duration) -> Result<(Vec<Id>, u64), Failure> {
        let before_s = expired_before_s(lifetime);
        let unused = self.ask(self.database.unused(before_s, EXPIRY_BATCH_SIZE));
        Ok((unused.await?, before_s))
    }

    async fn expire(&self, lifetime: Duration) -> Result<(), Failure> {
        loop {
            let (unused, before_s) = self.unused(lifetime).await?;
            for id in &unused {
                let is_deleted = self.ask(self.database.delete(*id, before_s)).await?;
                self.metrics.expired.inc_by(is_deleted.into());
            }
            if unused.len() < EXPIRY_BATCH_SIZE {
                return Ok(());
            }
        }
    }

    pub(crate) async fn close(&self) {
        let _ = self.ask(self.database.close()).await;
    }

    /// Waits for the database, and counts and logs its faults.
    async fn ask<T>(&self, question: Later<'_, T>) -> Result<T, Failure> {
        let late = |_| {
            Err(Failure::Fault(format!(
                "no answer within {DATABASE_TIMEOUT:?}"
            )))
        };
        let answer = timeout(DATABASE_TIMEOUT, question)
            .await
            .unwrap_or_else(late);
        if let Some(cause) = answer.as_ref().err().and_then(Failure::cause) {
            self.metrics.faults.inc();
            if self.log_limiter.is_due(self.clock.elapsed(), cause) {
                tracing::error!("--store: {cause}");
            }
        }
        answer
    }
}

/// Verifies that the request was signed with the document's edit key, the private key that only its
/// writers have. This runs on a blocking thread, because hashing megabytes would stall other
/// connections.
async fn check_writer(Writer { key, signature }: Writer, body: Bytes) -> Result<(), Failure> {
    let signed = body.slice(..body.len().saturating_sub(signature.len()));
    let check = move || UnparsedPublicKey::new(&ED25519, key).verify(&signed, &signature);
    let checked = tokio::task::spawn_blocking(check).await;
    (checked.map_err(|_| Failure::Busy)?).map_err(|_| Failure::ReadOnly)
}

/// Bytes that count against a lease until the last copy of them is dropped.
struct Leased<T> {
    bytes: T,
    _lease: Lease,
}

impl<T: AsRef<[u8]> + Send + 'static> Leased<T> {
    fn bytes(bytes: T, lease: Lease) -> Bytes {
        Bytes::from_owner(Self {
            bytes,
            _lease: lease,
        })
    }
}

impl<T: AsRef<[u8]>> AsRef<[u8]> for Leased<T> {
    fn as_ref(&self) -> &[u8] {
        self.bytes.as_ref()
    }
}
