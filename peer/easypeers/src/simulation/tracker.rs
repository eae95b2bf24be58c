//! A minimal tracker for the simulated network. A test can restart it, and make it attack the
//! traffic that it relays.
//!
//! It introduces peers to each other, and stores documents. It also offers the *WebSocket
//! fallback*: it joins two WebSockets that present the same name into a link, and forwards the
//! encrypted *records* between them.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};

use easypeers_proto::crypto::noise::{Cipher, Handshake, prologue};
use easypeers_proto::tracker::client::{ClientMessage, Event};
use easypeers_proto::tracker::fallback::{self, Notice};
use easypeers_proto::tracker::server::ServerMessage;
use easypeers_proto::tracker::starting;
use easypeers_proto::{InfoHash, PeerId};
use futures_util::stream::{SplitSink, SplitStream};
use futures_util::{FutureExt, SinkExt, StreamExt};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, DuplexStream};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::handshake::server::Request;
use tokio_tungstenite::{WebSocketStream, accept_hdr_async};

use super::host::{Host, Line};
use super::store::{Store, read_body};

type Socket = WebSocketStream<BufReader<DuplexStream>>;

/// What the tracker does to the links that it carries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Attack {
    /// `FlipBit`, `Replay` and `Drop` alter only the next large record.
    FlipBit,
    Replay,
    Drop,
    /// The tracker acts as a man in the middle. It runs its own handshake with each end, and
    /// forwards the plaintext.
    SwapKeys,
    /// The tracker joins sockets whose names differ.
    WrongPair,
}

#[derive(Default)]
struct State {
    /// The members of each room, with the queue of messages to each member's WebSocket.
    rooms: HashMap<InfoHash, Vec<(PeerId, mpsc::Sender<String>)>>,
    /// The first ends of links, by name. Each waits to be handed the socket of the other end.
    waiting: HashMap<[u8; 16], oneshot::Sender<Socket>>,
    attack: Option<Attack>,
    has_no_fallback: bool,
    /// A notice to send to the receiver of the next record.
    notice: Option<Notice>,
    pairs: usize,
    /// The start of each record that the tracker has relayed, as far as it could decrypt it. Tests
    /// search this for plaintext.
    seen: Vec<u8>,
    store: Arc<Mutex<Store>>,
    is_down: watch::Sender<bool>,
    restarted: Option<Instant>,
}

/// A handle to a simulated tracker, which also adds hosts to its network.
#[derive(Clone)]
pub(crate) struct Tracker {
    state: Arc<Mutex<State>>,
    pub(super) connections: mpsc::Sender<DuplexStream>,
}

impl Tracker {
    pub(crate) fn start() -> Self {
        let (connections, mut accepted) = mpsc::channel(64);
        let state = Arc::default();
        let tracker = Self { state, connections };
        let server = tracker.clone();
        tokio::spawn(async move {
            while let Some(stream) = accepted.recv().await {
                let (server, mut is_down) = (server.clone(), server.state().is_down.subscribe());
                tokio::spawn(async move {
                    tokio::select! {
                        biased;
                        _ = is_down.wait_for(|is_down| *is_down) => {}
                        _ = Box::pin(server.serve(stream)) => {}
                    }
                });
            }
        });
        tracker
    }

    /// Starts a second tracker that has the same store, but knows none of this one's peers.
    pub(super) fn twin(&self) -> Self {
        let twin = Self::start();
        twin.state().store = Arc::clone(&self.state().store);
        twin
    }

    /// Adds a host to the network.
    pub(crate) fn host(&self, line: Line) -> Host {
        Host::new(line, self.connections.clone())
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    /// Stops or restarts the tracker. Stopping ends all connections, and only the store survives a
    /// restart.
    pub(crate) fn set_down(&self, is_down: bool) {
        let mut state = self.state();
        if state.is_down.send_replace(is_down) {
            state.rooms = HashMap::new();
            state.restarted = Some(Instant::now());
        }
    }

    pub(crate) fn set_store_down(&self, is_down: bool) {
        self.state().store.lock().unwrap().is_down = is_down;
    }

    pub(crate) fn set_attack(&self, attack: Option<Attack>) {
        self.state().attack = attack;
    }

    /// Makes the tracker behave like one that does not support the WebSocket fallback.
    pub(crate) fn switch_fallback_off(&self) {
        self.state().has_no_fallback = true;
    }

    pub(crate) fn notify(&self, notice: Notice) {
        self.state().notice = Some(notice);
    }

    /// How many pairs of sockets the tracker has joined into links.
    pub(crate) fn pairs(&self) -> usize {
        self.state().pairs
    }

    pub(crate) fn has_seen(&self, text: &str) -> bool {
        (self.state().seen.windows(text.len())).any(|bytes| bytes == text.as_bytes())
    }

    /// Serves one connection, which is a request to the store, a peer's connection for announces,
    /// or one end of a link.
    async fn serve(self, stream: DuplexStream) -> Option<()> {
        let mut stream = BufReader::new(stream);
        if stream.fill_buf().await.ok()?.starts_with(b"POST") {
            let body = read_body(&mut stream).await?;
            let response = self.state().store.lock().unwrap().respond(&body);
            return stream.write_all(&response).await.ok();
        }
        let mut query = String::new();
        let note_query = |request: &Request, response| {
            query.push_str(request.uri().query().unwrap_or_default());
            Ok(response)
        };
        let mut socket = accept_hdr_async(stream, note_query).await.ok()?;
        let Some(link) = fallback::parse_query(&query) else {
            return self.signal(socket).await;
        };
        let (info_hash, name) = link.ok()?;
        let (sender, partner) = oneshot::channel();
        {
            let mut state = self.state();
            state.waiting.retain(|_, waiting| !waiting.is_closed());
            let wanted = match state.attack {
                Some(Attack::WrongPair) => {
                    state.waiting.keys().copied().find(|other| *other != name)
                }
                _ => Some(name),
            };
            if let Some(first) = wanted.and_then(|name| state.waiting.remove(&name)) {
                return first.send(socket).ok();
            }
            state.waiting.insert(name, sender);
        }
        let partner = tokio::select! {
            biased;
            partner = partner => partner.ok()?,
            _ = socket.next() => return None,
        };
        Box::pin(self.splice([socket, partner], &prologue(&info_hash, &name))).await
    }

    async fn signal(&self, mut socket: Socket) -> Option<()> {
        let (sender, mut outgoing) = mpsc::channel(256);
        loop {
            tokio::select! {
                biased;
                text = outgoing.recv() => socket.send(Message::text(text?)).await.ok()?,
                message = socket.next() => if let Message::Text(text) = message?.ok()? {
                    self.on_text(&text, &sender);
                },
            }
        }
    }

    /// Replies to an announce and passes each of its offers to another member, or passes an answer
    /// to the peer that made the offer.
    fn on_text(&self, text: &str, client: &mpsc::Sender<String>) {
        let json = |message: &ServerMessage<'_>| {
            let mut json = Vec::new();
            message.write_json(&mut json);
            json
        };
        let send =
            |to: &mpsc::Sender<String>, json| drop(to.try_send(String::from_utf8(json).unwrap()));
        let mut state = self.state();
        match ClientMessage::decode(text).unwrap() {
            ClientMessage::Announce(announce) => {
                let (info_hash, peer_id) = (announce.info_hash, announce.peer_id);
                let members = state.rooms.entry(info_hash).or_default();
                members.retain(|(id, socket)| *id != peer_id && !socket.is_closed());
                let others = members.clone();
                if announce.event != Event::Stopped {
                    members.push((peer_id, client.clone()));
                }
                let mut reply = json(&ServerMessage::Announced {
                    info_hash,
                    interval: 120,
                    complete: 0,
                    incomplete: members.len() as u32,
                });
                if fallback::is_asked(text) && !state.has_no_fallback {
                    fallback::tell(&mut reply, [7; 8]);
                }
                let uptime_ms = state.restarted.map(|at| at.elapsed().as_millis() as u64);
                let left = uptime_ms.map(|uptime| starting::MILLISECONDS.saturating_sub(uptime));
                if let Some(left @ 1..) = left.filter(|_| starting::is_asked(text)) {
                    starting::tell(&mut reply, left);
                }
                send(client, reply);
                for (offer, (_, other)) in announce.offers.iter().zip(&others) {
                    let offer = ServerMessage::Offer {
                        info_hash,
                        peer_id,
                        offer_id: offer.offer_id,
                        offer: offer.offer.into(),
                    };
                    send(other, json(&offer));
                }
            }
            ClientMessage::Answer(answer) => {
                let message = ServerMessage::Answer {
                    info_hash: answer.info_hash,
                    peer_id: answer.peer_id,
                    offer_id: answer.offer_id,
                    answer: answer.answer.into(),
                };
                let members = state.rooms.get(&answer.info_hash).into_iter().flatten();
                for (_, offerer) in members.filter(|member| member.0 == answer.to_peer_id) {
                    send(offerer, json(&message));
                }
            }
            ClientMessage::Scrape(_) => {}
        }
    }

    /// Joins two sockets into a link, and relays records until one ends. For `Attack::SwapKeys`, it
    /// first runs a handshake with each end, which needs the link's `prologue`.
    async fn splice(&self, mut sockets: [Socket; 2], prologue: &[u8]) -> Option<()> {
        self.state().pairs += 1;
        for socket in &mut sockets {
            let paired = Message::text(Notice::Paired.as_str());
            socket.send(paired).await.ok()?;
        }
        let (mut there, mut back) = (None, None);
        if self.state().attack == Some(Attack::SwapKeys) {
            let [first, second] = &mut sockets;
            let (greeting, is_swapped) = tokio::select! {
                biased;
                greeting = first.next() => (greeting, false),
                greeting = second.next() => (greeting, true),
            };
            sockets.rotate_left(is_swapped.into());
            let greeting = greeting?.ok()?.into_data();
            let (response, offerer) = Handshake::new(prologue, [1; 32]).respond(&greeting).ok()?;
            sockets[0].send(Message::binary(response)).await.ok()?;
            let handshake = Handshake::new(prologue, [2; 32]);
            let greeting = Message::binary(handshake.greeting().to_vec());
            sockets[1].send(greeting).await.ok()?;
            let response = sockets[1].next().await?.ok()?.into_data();
            let answerer = handshake.finish(&response).ok()?;
            there = Some((offerer.receiving, answerer.sending));
            back = Some((answerer.receiving, offerer.sending));
        }
        let [(to_first, from_first), (to_second, from_second)] = sockets.map(StreamExt::split);
        tokio::select! {
            biased;
            ended = self.forward(from_first, to_second, there).boxed() => ended,
            ended = self.forward(from_second, to_first, back).boxed() => ended,
        }
    }

    /// Relays records in one direction, and applies the pending attack and notice. A man in the
    /// middle has `ciphers`, with which it decrypts each record and encrypts it again.
    async fn forward(
        &self,
        mut from: SplitStream<Socket>,
        mut to: SplitSink<Socket, Message>,
        mut ciphers: Option<(Cipher, Cipher)>,
    ) -> Option<()> {
        loop {
            let Message::Binary(record) = from.next().await?.ok()? else {
                return None;
            };
            let mut record = record.to_vec();
            if let Some((receiving, _)) = &mut ciphers {
                record = receiving.decrypt(&record).unwrap();
            }
            let (attack, notice) = {
                let mut state = self.state();
                if cfg!(test) {
                    state.seen.extend(record.iter().take(2048));
                }
                let is_once =
                    |attack: &mut Attack| !matches!(attack, Attack::SwapKeys | Attack::WrongPair);
                let attack = state
                    .attack
                    .take_if(|attack| record.len() > 1000 && is_once(attack));
                (attack, state.notice.take())
            };
            if let Some((_, sending)) = &mut ciphers {
                record = sending.encrypt(&record).unwrap();
            }
            match attack {
                Some(Attack::FlipBit) => record[500] ^= 1,
                Some(Attack::Replay) => to.send(Message::binary(record.clone())).await.ok()?,
                Some(Attack::Drop) => continue,
                _ => {}
            }
            if let Some(notice) = notice {
                to.send(Message::text(notice.as_str())).await.ok()?;
            }
            to.send(Message::binary(record)).await.ok()?;
        }
    }
}
