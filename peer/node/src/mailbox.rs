//! The queue that carries a peer's events and the results of its calls to Node's main thread.
//!
//! The first entry wakes that thread, which then takes all entries that have gathered as one
//! *batch*.
//!
//! Nothing is dropped here. Events are limited in number and size, and further events wait in the
//! peer's own queue. Results need no limit, because there is one for each call that the peer has
//! accepted.

use std::sync::{Arc, Mutex, PoisonError};

use easypeers::MAX_MESSAGE;
use easypeers::binding::{Batch, Entries, Entry};
use napi::bindgen_prelude::{Buffer, BufferSlice, FnArgs, Function};
use napi::threadsafe_function::{
    ThreadsafeCallContext, ThreadsafeFunction, ThreadsafeFunctionCallMode,
};
use napi::{Env, Result, Status};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The most bytes of messages that wait for Node's thread. It equals the size of the largest
/// message.
const MAX_BYTES_IN_FLIGHT: usize = MAX_MESSAGE;

/// The most events that wait for Node's thread. This covers a few seconds, so a program may compute
/// for that long without losing events.
const MAX_EVENTS_IN_FLIGHT: usize = 4096;

/// The arguments of the JavaScript listener: the JSON text of a batch, and its payloads.
pub(crate) type ListenerArguments = FnArgs<(String, Vec<Buffer>)>;

/// The batch that is being gathered, and the permits with which its events count towards the
/// limits.
type Waiting = Mutex<(Batch, Vec<OwnedSemaphorePermit>)>;

/// The queue of one peer.
///
/// It holds the JavaScript listener, which refers to the peer's object. That object must therefore
/// not own the mailbox, or the two would form a reference cycle.
pub(crate) struct Mailbox {
    waiting: Arc<Waiting>,
    /// Calls the listener on Node's thread. It is weak, so it does not keep the Node process
    /// running.
    wake: ThreadsafeFunction<(), (), ListenerArguments, Status, false, true>,
}

impl Mailbox {
    pub(crate) fn new(listener: &Function<'_, ListenerArguments, ()>) -> Result<Self> {
        let waiting = Arc::<Waiting>::default();
        let taken = Arc::clone(&waiting);
        let wake = listener
            .build_threadsafe_function()
            .weak::<true>()
            .build_callback(move |call: ThreadsafeCallContext<()>| {
                arguments(&call.env, take(&taken))
            })?;
        Ok(Self { waiting, wake })
    }

    /// Adds an entry. `number` identifies the call whose result it is, or is 0 for an event.
    /// Returns whether Node's thread is still running.
    ///
    /// `room` is the entry's share of the limits, which is released when the batch is taken.
    pub(crate) fn add(
        &self,
        number: u32,
        entry: Entry,
        room: Option<OwnedSemaphorePermit>,
    ) -> bool {
        let mut waiting = self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        let is_first = waiting.0.is_empty();
        waiting.0.push(number, entry);
        waiting.1.extend(room);
        drop(waiting);
        if is_first {
            self.wake.call((), ThreadsafeFunctionCallMode::NonBlocking);
        }
        !self.wake.aborted()
    }

    /// Takes the entries that Node's thread has not received yet.
    pub(crate) fn take(&self) -> Batch {
        take(&self.waiting)
    }

    /// Moves the peer's events into the mailbox, until the peer or Node's thread ends.
    pub(crate) async fn forward(self: Arc<Self>, mut entries: Entries) {
        let room = Arc::new(Semaphore::new(MAX_BYTES_IN_FLIGHT));
        while let Some(entry) = entries.next().await {
            let bytes = entry.size();
            // One semaphore enforces both limits, because each event takes a minimum share of the
            // bytes.
            let share = bytes.clamp(
                MAX_BYTES_IN_FLIGHT / MAX_EVENTS_IN_FLIGHT,
                MAX_BYTES_IN_FLIGHT,
            ) as u32;
            let permit = Arc::clone(&room).acquire_many_owned(share).await.ok();
            if !self.add(0, entry, permit) {
                return;
            }
        }
        self.add(0, Entry::end(), None);
    }
}

/// Copies a batch into values of JavaScript.
pub(crate) fn arguments(env: &Env, batch: Batch) -> Result<ListenerArguments> {
    let (heads, bodies) = batch.finish();
    let bodies = bodies
        .iter()
        .map(|body| BufferSlice::copy_from(env, body.as_bytes())?.into_buffer(env));
    Ok((heads, bodies.collect::<Result<_>>()?).into())
}

fn take(waiting: &Waiting) -> Batch {
    std::mem::take(&mut *waiting.lock().unwrap_or_else(PoisonError::into_inner)).0
}
