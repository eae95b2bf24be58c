//! The native addon for Node. It passes the calls and the batches of events of `easypeers::binding`
//! between Node's main thread and the peers. `peer/js` builds the public API on it.
//!
//! A *batch* holds several events and results of calls, as JSON text and a list of binary payloads.
//!
//! All peers of the process run in one tokio runtime, on its own threads. Node's main thread blocks
//! only while a new peer binds its sockets, and when the process exits.

mod gate;
mod mailbox;

use std::sync::{Arc, LazyLock, Weak};
use std::time::Duration;

use easypeers::binding::{self, Binding, Entry, Failure, Outcome};
use easypeers::{Allow, SendError};
use futures_util::FutureExt;
use napi::bindgen_prelude::{Either, Function, Uint8Array};
use napi::{Env, Error};
use napi_derive::napi;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use gate::Gate;
use mailbox::{ListenerArguments, Mailbox};

/// The status string of an error becomes its `code` in JavaScript.
type Result<T> = napi::Result<T, &'static str>;

/// The runtime of all peers of the process. Its threads end with the process.
static RUNTIME: LazyLock<std::io::Result<Runtime>> = LazyLock::new(|| {
    let mut builder = Builder::new_multi_thread();
    builder.thread_name("easypeers").enable_all().build()
});

/// How long an exiting process waits for messages that are still being sent.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

/// How long an exiting process then waits for its peers to say goodbye.
const GOODBYE_TIMEOUT: Duration = Duration::from_millis(500);

fn runtime() -> Result<&'static Runtime> {
    let runtime = RUNTIME.as_ref();
    runtime.map_err(|reason| broken(format!("no threads for peers: {reason}")))
}

/// A peer, as JavaScript sees it.
#[napi]
pub struct Peer {
    binding: Binding,
    gate: Arc<Gate>,
    /// The queue to Node's thread. It is dropped once the peer has ended and every call has its
    /// result.
    mailbox: Weak<Mailbox>,
    /// Tracks the sends in progress. Each holds a receiver until it has its result, so `closed`
    /// waits for all of them.
    sends: watch::Sender<()>,
    /// Set between `start_exit` and `finish_exit`: the task that sends the last messages, and the
    /// mailbox, which is kept so that its last entries can be read.
    exit: Option<(JoinHandle<bool>, Option<Arc<Mailbox>>)>,
}

/// The result of `finish_exit`, from which JavaScript warns about lost messages.
#[napi(object, object_from_js = false)]
pub struct Exit {
    /// Whether every broadcast has reached another peer.
    pub is_flushed: bool,
    /// The events and results that Node's thread has not received yet, as the JSON text of a batch.
    pub heads: String,
}

#[napi]
impl Peer {
    /// Joins the room of `topic`. `options` is JSON, and `seed` is the 32-byte secret of the peer's
    /// identity.
    ///
    /// `listener` is called with the JSON text and the payloads of each batch. Set `has_gate` if
    /// the application has an `allow` function. Batches then contain questions, which JavaScript
    /// must answer with `allowed`.
    #[napi(constructor)]
    pub fn new(
        topic: String,
        options: String,
        seed: Uint8Array,
        listener: Function<'_, ListenerArguments, ()>,
        has_gate: bool,
    ) -> Result<Self> {
        let runtime = runtime()?;
        let mailbox = Arc::new(Mailbox::new(&listener).map_err(broken)?);
        let gate = Arc::new(Gate::new(Arc::downgrade(&mailbox)));
        let asked = Arc::clone(&gate);
        let allow = has_gate.then(|| Allow::new(move |address| asked.allows(address)));
        let joined = runtime.block_on(Binding::join(&topic, &options, &seed, allow));
        let (binding, entries) = joined.map_err(error)?;
        runtime.spawn(Arc::clone(&mailbox).forward(entries));
        Ok(Self {
            binding,
            gate,
            mailbox: Arc::downgrade(&mailbox),
            sends: watch::Sender::new(()),
            exit: None,
        })
    }

    /// Carries out a call. A synchronous call returns its result as JSON.
    ///
    /// The result of an asynchronous call arrives later in a batch, tagged with `number`, and this
    /// method returns whether the call sends a message. It does not return a promise, because
    /// creating one in the addon would cost more than sending a message.
    #[napi]
    pub fn call(
        &self,
        number: u32,
        call: String,
        body: Option<Either<String, Uint8Array>>,
    ) -> Result<Either<String, bool>> {
        let body = body.map(|body| match body {
            Either::A(text) => text.into(),
            Either::B(bytes) => bytes.as_ref().into(),
        });
        let runtime = runtime()?;
        let _inside = runtime.enter();
        let (work, under_way) = match self.binding.call(&call, body).map_err(error)? {
            Outcome::Now(value) => return Ok(Either::A(value.to_string())),
            Outcome::Later(work) => (work, None),
            Outcome::Sending(work) => (work, Some(self.sends.subscribe())),
        };
        let is_sending = under_way.is_some();
        let mailbox = self.mailbox.upgrade();
        let mailbox = mailbox.ok_or_else(|| error(SendError::Closed.into()))?;
        let mut work = Box::pin(async move {
            mailbox.add(number, work.await.unwrap_or_else(Entry::from), None);
            drop(under_way);
        });
        // Poll the future once here, to keep the calls in order. Its first poll sends the command
        // to the peer, and spawned tasks would start in any order.
        if work.as_mut().now_or_never().is_none() {
            runtime.spawn(work);
        }
        Ok(Either::B(is_sending))
    }

    /// Passes on the result of the application's `allow` function for this address.
    #[napi]
    pub fn allowed(&self, address: String, is_allowed: bool) -> Result<()> {
        self.gate
            .answer(address.parse().map_err(broken)?, is_allowed);
        Ok(())
    }

    /// The nickname and the colour that are derived from a peer address, as JSON.
    #[napi]
    pub fn nickname_of(address: String) -> Result<String> {
        binding::nickname_of(&address).map_err(error)
    }

    /// A new edit key.
    #[napi]
    #[must_use]
    pub fn new_key() -> String {
        easypeers::Easypeers::new_key()
    }

    /// Passes the entries that Node's thread has not received yet to `listener`. An exiting process
    /// has no event loop, and polls with this while it saves.
    #[napi]
    pub fn poll(&self, env: Env, listener: Function<'_, ListenerArguments, ()>) -> Result<()> {
        let batch = self.mailbox.upgrade().map(|mailbox| mailbox.take());
        let arguments = mailbox::arguments(&env, batch.unwrap_or_default());
        listener.call(arguments.map_err(broken)?).map_err(broken)
    }

    /// Starts to deliver the pending messages and to say goodbye, because the process is exiting.
    #[napi]
    pub fn start_exit(&mut self) -> Result<()> {
        let (peer, sends) = (self.binding.peer().clone(), self.sends.clone());
        let exit = runtime()?.spawn(async move {
            let finish = async {
                sends.closed().await;
                peer.flush().await?;
                peer.depart().await
            };
            let flushed = timeout(FLUSH_TIMEOUT, finish).await;
            // If this times out, the other peers notice that we are gone when their pings get no
            // answer.
            let _ = timeout(GOODBYE_TIMEOUT, peer.leave()).await;
            // A peer that is already closed has flushed its messages while closing.
            matches!(flushed, Ok(Ok(()) | Err(SendError::Closed)))
        });
        self.exit = Some((exit, self.mailbox.upgrade()));
        Ok(())
    }

    /// Blocks until the work of `start_exit` is done.
    #[napi]
    pub fn finish_exit(&mut self) -> Result<Exit> {
        let exit = self.exit.take();
        let (exit, mailbox) = exit.ok_or_else(|| broken("no exit was started"))?;
        let is_flushed = runtime()?.block_on(exit).map_err(broken)?;
        let last = mailbox.map(|mailbox| mailbox.take());
        let (heads, _) = last.unwrap_or_default().finish();
        Ok(Exit { is_flushed, heads })
    }
}

fn error(failure: Failure) -> Error<&'static str> {
    Error::new(failure.code, failure.message)
}

/// The error for a failure of the addon itself, which means that this process cannot run a peer.
fn broken(reason: impl ToString) -> Error<&'static str> {
    Error::new("unsupported", reason.to_string())
}
