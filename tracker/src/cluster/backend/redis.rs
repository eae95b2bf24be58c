//! Keeps a cluster's shared state in Redis, and carries the messages between its trackers. Valkey,
//! KeyDB and Dragonfly work too, and Sentinels may name the master.
//!
//! This implements the traits `Engine` and `Relay`, whose methods `cluster::model` documents.
//!
//! | key | what |
//! | --- | --- |
//! | `ep:nodes` | set of node ids, 16 hexadecimal digits |
//! | `ep:node:<id>` | a node's status; gone when the node is |
//! | `ep:s:<20 raw bytes>` | a swarm: hash of 8 raw bytes of node id to counts |
//! | `ep:n:<id>` | a node's channel |
//! | `ep:fallback` | 8 raw bytes, the name by which peers know the cluster |
//! | `ep:fallback:<id>` | where a node takes the fallback links of other nodes |
//! | `ep:removals` | stream of the removals of users |
//!
//! A node has two connections, one for commands and one for its subscription. So the replies to
//! commands never wait behind incoming frames.
//!
//! A *frame* is a message from one node to another, published on the receiver's channel.
//!
//! A *removal* revokes a user's tokens. Values that are malformed or too large are skipped and
//! counted as *foreign*, because another program may have written them.

pub(crate) mod endpoint;
mod info;
pub(crate) mod refusals;
mod removals;
mod tls_files;
mod trial;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use easypeers_proto::InfoHash;
use easypeers_proto::cluster::{Counts, NodeId, NodeStatus};
use futures_util::StreamExt;
use redis::aio::{MultiplexedConnection, PubSubSink};
use redis::{
    AsyncConnectionConfig, ErrorKind, Pipeline, RedisError, RedisResult, ServerErrorKind, Value,
};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::cluster::backend::redis::endpoint::{
    CONNECT_TIMEOUT, RedisEndpoint, bounded, connecting,
};
use crate::cluster::model::{
    Deliver, Engine, Entries, Exchanged, FallbackView, Heartbeat, Later, LogEntry, LogId, LogPage,
    Losses, MAX_NODES, NO_REMOVALS, Refusal, Relay, RelayError, Write,
};
use crate::settings::cluster_address::ClusterAddressError;

/// The timeout for a reply. A Redis that needs longer counts as unreachable.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

/// The most writes or reads in one pipeline. Longer ones would keep Redis busy for too long.
const MAX_PIPELINE_COMMANDS: usize = 1000;

/// We do not read a hash or set that takes more memory than this in Redis. One with `MAX_NODES`
/// entries takes a third of it.
const MAX_VALUE_BYTES: i64 = 256 << 10;

/// How many entries `MEMORY USAGE` samples, which takes Redis a millisecond. This many entries
/// exceed `MAX_VALUE_BYTES` even if they are empty, so every value within that limit is measured in
/// full.
const MAX_MEASURED_ENTRIES: usize = 16_384;

/// How many bytes of a node's status are read. It is one more than a status has, so that we notice
/// a value that is too long.
const STATUS_BYTES: usize = 26;

/// How many bytes of `ep:fallback:<id>` are read. A valid value has about a hundred.
const FALLBACK_ENTRY_BYTES: usize = 512;

/// Parses the URL of a Redis, without connecting to it.
pub(crate) fn engine(url: &str) -> Result<Arc<dyn Engine>, ClusterAddressError> {
    let endpoint = RedisEndpoint::parse(url)?;
    Ok(Arc::new(Redis { endpoint }))
}

#[derive(Debug)]
struct Redis {
    endpoint: RedisEndpoint,
}

impl Engine for Redis {
    fn connect(&self, node: NodeId, deliver: Deliver) -> Later<'_, Arc<dyn Relay>> {
        Box::pin(async move {
            let client = self.endpoint.client().await?;
            let config = AsyncConnectionConfig::new()
                .set_connection_timeout(Some(CONNECT_TIMEOUT))
                .set_response_timeout(Some(RESPONSE_TIMEOUT));
            let commands = client.get_multiplexed_async_connection_with_config(&config);
            let commands = connecting(&client, commands).await?;
            let listening = connecting(&client, client.get_async_pubsub()).await?;
            let (mut sink, mut frames) = listening.split();
            bounded("subscribing", sink.subscribe(channel(node))).await?;
            let has_info = info::check_policy(commands.clone()).await?;
            let lost = CancellationToken::new();
            let reader = tokio::spawn({
                let lost = lost.clone();
                async move {
                    while let Some(frame) = frames.next().await {
                        deliver(frame.get_payload_bytes());
                    }
                    lost.cancel();
                }
            });
            let relay: Arc<dyn Relay> = Arc::new(Connected {
                node,
                commands,
                lost,
                reader,
                measures: AtomicBool::new(true),
                has_info,
                needs_trial: AtomicBool::new(true),
                _sink: sink,
            });
            Ok(relay)
        })
    }
}

fn channel(node: NodeId) -> String {
    format!("ep:n:{node}")
}

fn node_key(node: NodeId) -> String {
    format!("ep:node:{node}")
}

fn swarm_key(info_hash: &InfoHash) -> [u8; 25] {
    let mut key = *b"ep:s:--------------------";
    key[5..].copy_from_slice(info_hash.as_bytes());
    key
}

/// The two connections of one node.
struct Connected {
    node: NodeId,
    commands: MultiplexedConnection,
    /// Cancelled when the subscription ends.
    lost: CancellationToken,
    /// The task that delivers incoming frames.
    reader: JoinHandle<()>,
    /// Whether to check the size of values before reading them. It becomes false when the server
    /// refuses `MEMORY USAGE`, which some hosted ones lack.
    measures: AtomicBool,
    /// False if the server refuses `INFO`.
    has_info: bool,
    /// Whether the next heartbeat tries every command that a node needs.
    ///
    /// That happens on a new connection, and for as long as the server refuses any command. So a
    /// refusal keeps being reported until it is fixed, even if its command is rarely used.
    needs_trial: AtomicBool,
    /// Dropping this would end the subscription.
    _sink: PubSubSink,
}

impl fmt::Debug for Connected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connected")
            .field("node", &self.node)
            .finish_non_exhaustive()
    }
}

impl Drop for Connected {
    fn drop(&mut self) {
        self.reader.abort();
    }
}

type Answers = Vec<RedisResult<Value>>;

impl Connected {
    /// Runs a pipeline, and returns one result for each command. A refused command does not fail
    /// the others.
    ///
    /// A refusal makes the next heartbeat try all commands. See `needs_trial`.
    async fn ask(&self, pipeline: &mut Pipeline) -> Result<Answers, RelayError> {
        if pipeline.is_empty() {
            return Ok(Vec::new());
        }
        let mut commands = self.commands.clone();
        let answers: Answers = pipeline.ignore_errors().query_async(&mut commands).await?;
        if !refusals::of_cluster(pipeline, &answers).is_empty() {
            self.needs_trial.store(true, Ordering::Relaxed);
        }
        Ok(answers)
    }

    /// Whether the value of each key is small enough to be read. Other programs can write to the
    /// same Redis, and their values must not fill our memory.
    async fn are_small(&self, keys: &[&[u8]]) -> Result<Vec<bool>, RelayError> {
        if !self.measures.load(Ordering::Relaxed) {
            return Ok(vec![true; keys.len()]);
        }
        let mut pipeline = redis::pipe();
        for key in keys {
            let usage = pipeline.cmd("MEMORY").arg("USAGE").arg(key);
            usage.arg("SAMPLES").arg(MAX_MEASURED_ENTRIES);
        }
        let sizes = self.ask(&mut pipeline).await?.into_iter();
        let small = sizes.map(|size| match size {
            Ok(Value::Int(size)) => Ok(size <= MAX_VALUE_BYTES),
            // There is no such key.
            Ok(_) => Ok(true),
            // The command is unknown or forbidden. Temporary errors have other codes, such as
            // LOADING.
            Err(error) if matches!(error.code(), Some("ERR" | "NOPERM")) => {
                if self.measures.swap(false, Ordering::Relaxed) {
                    tracing::warn!(
                        %error,
                        "the Redis refuses MEMORY USAGE, so values under ep: are read whatever their size"
                    );
                }
                Ok(true)
            }
            Err(error) => Err(error.into()),
        });
        small.collect()
    }
}

/// Whether the server refuses a write because it is a replica. The node must then reconnect to find
/// the master.
fn is_copy(error: &RedisError) -> bool {
    error.kind() == ErrorKind::Server(ServerErrorKind::ReadOnly)
}

/// The error for a refused command that the node cannot work without. It ends the connection.
fn refused(command: &str, error: &RedisError) -> RelayError {
    RelayError(format!("the Redis {}", refusals::explain(command, error)))
}

impl Relay for Connected {
    fn heartbeat(&self, status: NodeStatus, ttl: Duration) -> Later<'_, Heartbeat> {
        Box::pin(async move {
            let (key, ttl) = (node_key(self.node), ttl.as_millis() as u64);
            let mut pipeline = redis::pipe();
            // A Redis without free memory refuses to set the key again, but still extends its
            // lifetime.
            pipeline.cmd("PEXPIRE").arg(&key).arg(ttl);
            pipeline
                .cmd("SET")
                .arg(&key)
                .arg(&status.encode()[..])
                .arg("PX")
                .arg(ttl);
            pipeline
                .cmd("SADD")
                .arg("ep:nodes")
                .arg(self.node.to_string());
            pipeline.cmd("TIME");
            if self.has_info {
                info::ask_for_totals(&mut pipeline);
            }
            let answers = self.ask(&mut pipeline).await?;
            let [prolonged, set, _, time, totals @ ..] = &answers[..] else {
                return Err(RelayError("an answer is missing".into()));
            };
            if let Err(error) = set
                && is_copy(error)
            {
                return Err(refused("set", error));
            }
            let time = time.as_ref().map_err(|error| refused("time", error))?;
            let mut refusals = refusals::of_cluster(&pipeline, &answers);
            if self.needs_trial.swap(false, Ordering::Relaxed) {
                refusals.extend(trial::run(self).await?);
            }
            // PEXPIRE returns 1 if the status from the previous heartbeat still existed.
            let lease_was_valid = matches!(prolonged, Ok(Value::Int(1)));
            let (now_s, _): (u64, u64) = redis::from_redis_value(time.clone())
                .map_err(|_| RelayError("no time of day".into()))?;
            Ok(Heartbeat {
                lease_was_valid,
                stored: lease_was_valid || set.is_ok(),
                now_s,
                losses: Losses {
                    refusals,
                    totals: info::totals(totals),
                },
            })
        })
    }

    fn nodes(&self) -> Later<'_, (Vec<(NodeId, NodeStatus)>, usize)> {
        Box::pin(async move {
            // A list that is too large or unreadable counts as no nodes and one foreign value.
            if self.are_small(&[b"ep:nodes"]).await? != [true] {
                return Ok((Vec::new(), 1));
            }
            let mut pipeline = redis::pipe();
            pipeline.cmd("SRANDMEMBER").arg("ep:nodes").arg(MAX_NODES);
            let answers = self.ask(&mut pipeline).await?;
            let Some(Ok(Value::Array(members))) = answers.into_iter().next() else {
                return Ok((Vec::new(), 1));
            };
            let named = members.len();
            let listed: Vec<NodeId> = members
                .into_iter()
                .filter_map(|m| text(&m)?.parse().ok())
                .collect();
            let mut foreign = named - listed.len();
            if listed.is_empty() {
                return Ok((Vec::new(), foreign));
            }
            let mut pipeline = redis::pipe();
            for node in &listed {
                let status = pipeline.cmd("GETRANGE").arg(node_key(*node));
                status.arg(0).arg(STATUS_BYTES - 1);
            }
            let answers = self.ask(&mut pipeline).await?;
            if !refusals::of_cluster(&pipeline, &answers).is_empty() {
                // Nodes whose status cannot be read must not be taken off the list.
                return Ok((Vec::new(), foreign));
            }
            let (mut nodes, mut gone) = (Vec::new(), Vec::new());
            for (node, answer) in listed.into_iter().zip(answers) {
                // GETRANGE returns an empty string for a key that has expired.
                let status = answer.as_ref().ok().and_then(bytes);
                let status = status.filter(|status| !status.is_empty());
                match status.map(NodeStatus::decode) {
                    Some(Ok(status)) => nodes.push((node, status)),
                    Some(Err(_)) => foreign += 1,
                    None => gone.push(node.to_string()),
                }
            }
            if !gone.is_empty() {
                let mut pipeline = redis::pipe();
                pipeline.cmd("SREM").arg("ep:nodes").arg(gone);
                self.ask(&mut pipeline).await?;
            }
            Ok((nodes, foreign))
        })
    }

    fn exchange<'a>(
        &'a self,
        writes: &'a [Write],
        reads: &'a [InfoHash],
        keep: Duration,
    ) -> Later<'a, Exchanged> {
        Box::pin(async move {
            let mut exchanged = Exchanged::default();
            for (chunk, writes) in writes.chunks(MAX_PIPELINE_COMMANDS).enumerate() {
                let mut pipeline = written(writes, keep);
                let answers = self.ask(&mut pipeline).await?;
                exchanged
                    .losses
                    .refusals
                    .extend(refusals::of_cluster(&pipeline, &answers));
                for (place, answer) in answers.chunks(2).enumerate() {
                    match &answer[0] {
                        Err(error) if is_copy(error) => return Err(refused("hset", error)),
                        Err(_) => exchanged
                            .refused
                            .push(chunk * MAX_PIPELINE_COMMANDS + place),
                        Ok(_) => {}
                    }
                }
            }
            for reads in reads.chunks(MAX_PIPELINE_COMMANDS) {
                let keys: Vec<_> = reads.iter().map(swarm_key).collect();
                let keys: Vec<&[u8]> = keys.iter().map(|key| &key[..]).collect();
                let are_small = self.are_small(&keys).await?;
                let mut pipeline = redis::pipe();
                for (key, _) in keys.iter().zip(&are_small).filter(|(_, small)| **small) {
                    pipeline.cmd("HGETALL").arg(key);
                }
                // INFO comes after the reads, so that it counts every eviction that has affected
                // them.
                if self.has_info {
                    info::ask_for_totals(&mut pipeline);
                }
                let answers = self.ask(&mut pipeline).await?;
                exchanged
                    .losses
                    .refusals
                    .extend(refusals::of_cluster(&pipeline, &answers));
                let mut answers = answers.into_iter();
                for is_small in are_small {
                    let answer = if is_small { answers.next() } else { None };
                    let view = answer
                        .and_then(Result::ok)
                        .and_then(|value| entries(&value, &mut exchanged.foreign));
                    exchanged.foreign += usize::from(view.is_none());
                    exchanged.views.push(view);
                }
                exchanged.losses.totals = info::totals(answers.as_slice());
            }
            Ok(exchanged)
        })
    }

    fn publish<'a>(&'a self, frames: &'a [(NodeId, Arc<[u8]>)]) -> Later<'a, Vec<usize>> {
        Box::pin(async move {
            let mut pipeline = redis::pipe();
            for (node, bytes) in frames {
                pipeline.cmd("PUBLISH").arg(channel(*node)).arg(&bytes[..]);
            }
            let answers = self.ask(&mut pipeline).await?;
            let receivers = answers.into_iter().map(|answer| match answer {
                Ok(Value::Int(count)) => Ok(usize::try_from(count).unwrap_or(0)),
                Err(error) => Err(refused("publish", &error)),
                _ => Err(RelayError("no number of receivers".into())),
            });
            receivers.collect()
        })
    }

    fn share_fallback<'a>(
        &'a self,
        name: [u8; 8],
        entry: Option<&'a str>,
        others: &'a [NodeId],
        ttl: Duration,
    ) -> Later<'a, FallbackView> {
        Box::pin(async move {
            let key = |node: NodeId| format!("ep:fallback:{node}");
            let mut pipeline = redis::pipe();
            pipeline
                .cmd("SET")
                .arg("ep:fallback")
                .arg(&name[..])
                .arg("NX");
            pipeline.cmd("GETRANGE").arg("ep:fallback").arg(0).arg(7);
            for node in others {
                let read = pipeline.cmd("GETRANGE").arg(key(*node));
                read.arg(0).arg(FALLBACK_ENTRY_BYTES - 1);
            }
            if let Some(entry) = entry {
                let (key, ttl) = (key(self.node), ttl.as_millis() as u64);
                // As with the status, a Redis without free memory still extends the lifetime.
                pipeline.cmd("PEXPIRE").arg(&key).arg(ttl);
                pipeline.cmd("SET").arg(&key).arg(entry).arg("PX").arg(ttl);
            }
            let answers = self.ask(&mut pipeline).await?;
            // After the reply to SET come the cluster's name, and one entry for each of `others`.
            let mut values = (answers.iter().skip(1)).map(|answer| bytes(answer.as_ref().ok()?));
            let name = values
                .next()
                .flatten()
                .and_then(|name| name.try_into().ok());
            let entries = others.iter().zip(values);
            let entries = entries.filter_map(|(node, entry)| Some((*node, entry?.to_vec())));
            let entries = entries.collect();
            Ok(FallbackView { name, entries })
        })
    }

    fn read_removals(&self, from: LogId) -> Later<'_, LogPage> {
        Box::pin(removals::read(self.commands.clone(), from))
    }

    fn append_removals<'a>(&'a self, entries: &'a [LogEntry], oldest_ms: u64) -> Later<'a, ()> {
        Box::pin(removals::append(self.commands.clone(), entries, oldest_ms))
    }

    fn try_commands(&self, has_accounts: bool) -> Later<'_, Vec<Refusal>> {
        Box::pin(async move {
            self.are_small(&[b"ep:nodes"]).await?;
            if has_accounts && let Err(error) = removals::try_commands(self.commands.clone()).await
            {
                tracing::warn!(%error, "{NO_REMOVALS}");
            }
            trial::run(self).await
        })
    }

    fn leave(&self) -> Later<'_, ()> {
        Box::pin(async move {
            let mut pipeline = redis::pipe();
            pipeline.cmd("DEL").arg(node_key(self.node));
            pipeline
                .cmd("SREM")
                .arg("ep:nodes")
                .arg(self.node.to_string());
            self.ask(&mut pipeline).await?;
            Ok(())
        })
    }

    fn lost(&self) -> Later<'_, ()> {
        Box::pin(async move {
            self.lost.cancelled().await;
            Err(RelayError("the subscription ended".into()))
        })
    }
}

/// Builds a pipeline with two commands for each write: HSET or HDEL, and then PEXPIRE.
fn written(writes: &[Write], keep: Duration) -> Pipeline {
    let mut pipeline = redis::pipe();
    for write in writes {
        let (key, field) = (swarm_key(&write.info_hash), write.node.to_bytes());
        match write.counts {
            Some(counts) => {
                let counts = counts.encode();
                pipeline
                    .cmd("HSET")
                    .arg(&key[..])
                    .arg(&field[..])
                    .arg(&counts[..]);
            }
            None => {
                pipeline.cmd("HDEL").arg(&key[..]).arg(&field[..]);
            }
        }
        pipeline
            .cmd("PEXPIRE")
            .arg(&key[..])
            .arg(keep.as_millis() as u64);
    }
    pipeline
}

fn bytes(value: &Value) -> Option<&[u8]> {
    match value {
        Value::BulkString(bytes) => Some(bytes),
        _ => None,
    }
}

fn text(value: &Value) -> Option<&str> {
    str::from_utf8(bytes(value)?).ok()
}

/// Decodes the hash of a swarm, and adds the number of invalid fields to `foreign`. Returns `None`
/// if the value is not a hash.
fn entries(value: &Value, foreign: &mut usize) -> Option<Entries> {
    let pairs: Vec<(&Value, &Value)> = match value {
        Value::Array(items) => items
            .as_chunks()
            .0
            .iter()
            .map(|[field, value]| (field, value))
            .collect(),
        Value::Map(pairs) => pairs.iter().map(|(field, value)| (field, value)).collect(),
        _ => return None,
    };
    let named = pairs.len();
    let read = |(field, value): (&Value, &Value)| {
        let node = NodeId::from_bytes(bytes(field)?)?;
        Some((node, Counts::decode(bytes(value)?).ok()?))
    };
    let entries: Entries = pairs.into_iter().filter_map(read).take(MAX_NODES).collect();
    *foreign += named - entries.len();
    Some(entries)
}
