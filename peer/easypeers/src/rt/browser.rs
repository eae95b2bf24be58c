//! Tasks, timers and clocks in a browser tab or worker, built on microtasks, `setTimeout` and
//! `performance.now()`. One poll of a task is called a *turn*.
//!
//! The timers of a hidden tab fire only once a second, and those of a frozen tab only when it is
//! shown again. After a sleep, callers must therefore read the clock, because more time may have
//! passed than they asked for.

use std::cell::{Cell, RefCell};
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::time::Duration;

use easypeers_core::map::Map;
use easypeers_core::time::Now;
use js_sys::Date;
use tokio::sync::oneshot;
use wasm_bindgen::prelude::*;

#[wasm_bindgen]
extern "C" {
    #[wasm_bindgen(js_name = setTimeout)]
    fn set_timeout(callback: &Closure<dyn FnMut()>, milliseconds: i32) -> JsValue;
    #[wasm_bindgen(js_name = clearTimeout)]
    fn clear_timeout(timer: &JsValue);
    #[wasm_bindgen(js_namespace = performance, js_name = now)]
    fn read_clock() -> f64;

    type Document;
    #[wasm_bindgen(thread_local_v2, js_name = document)]
    static DOCUMENT: Option<Document>;
    #[wasm_bindgen(method, getter)]
    fn hidden(this: &Document) -> bool;

    type MessageChannel;
    type MessagePort;
    #[wasm_bindgen(constructor)]
    fn new() -> MessageChannel;
    #[wasm_bindgen(method, getter)]
    fn port1(this: &MessageChannel) -> MessagePort;
    #[wasm_bindgen(method, getter)]
    fn port2(this: &MessageChannel) -> MessagePort;
    #[wasm_bindgen(method, setter)]
    fn set_onmessage(this: &MessagePort, callback: &Closure<dyn FnMut()>);
    #[wasm_bindgen(method, js_name = postMessage)]
    fn post_message(this: &MessagePort, message: u8);
}

/// Stands for `Send` in native builds. In a browser every type has it, because there is only one
/// thread.
pub(crate) trait MaybeSend {}
impl<T> MaybeSend for T {}

/// A boxed future with this output.
pub(crate) type Boxed<T> = Pin<Box<dyn Future<Output = T>>>;

/// Runs a future as a task. Nothing ever aborts it.
pub(crate) fn spawn(future: impl Future<Output = ()> + MaybeSend + 'static) {
    spawn_boxed(Box::pin(future));
}

/// Starts the tasks of a peer. It needs no state, because a browser tab has only one event loop.
#[derive(Debug, Clone)]
pub(crate) struct Spawner;

impl Spawner {
    pub(crate) const fn current() -> Self {
        Self
    }

    pub(crate) fn spawn(&self, future: impl Future<Output = ()> + MaybeSend + 'static) {
        spawn(future);
    }
}

/// Spawns a task whose polls cache the clocks, and set the shared timer once at their end.
fn spawn_boxed(mut future: Boxed<()>) {
    wasm_bindgen_futures::spawn_local(poll_fn(move |context| {
        TURN.set(Some(Turn::default()));
        let polled = future.as_mut().poll(context);
        SLEEPS.with_borrow_mut(Sleeps::set_timer);
        TURN.set(None);
        polled
    }));
}

/// The readings of the monotonic clock and the wall clock, cached for the current turn.
///
/// Each reading is a call into JavaScript, and handling one message needs a dozen readings.
#[derive(Clone, Copy, Default)]
struct Turn([Option<f64>; 2]);

thread_local! {
    static TURN: Cell<Option<Turn>> = const { Cell::new(None) };
}

/// Reads a clock at most once in a turn, and every time outside of one. `clock` is its index in
/// `Turn`: 0 for the monotonic clock and 1 for the wall clock.
fn once_a_turn(clock: usize, read: fn() -> f64) -> f64 {
    let Some(mut turn) = TURN.get() else {
        return read();
    };
    let time = *turn.0[clock].get_or_insert_with(read);
    TURN.set(Some(turn));
    time
}

fn performance_now() -> f64 {
    once_a_turn(0, read_clock)
}

/// Identifies a sleep: when it ends, in whole milliseconds of `performance.now()`, and a unique
/// serial number.
type Key = (u64, u64);

/// The longest delay that `setTimeout` supports, in milliseconds.
const MAX_TIMER_DELAY_MS: u64 = i32::MAX as u64;

/// A timer that no sleep needs any more is cleared only once it is due within this many
/// milliseconds.
const TIMER_CLEANUP_DELAY_MS: u64 = 100;

/// The pending sleeps, which all share one `setTimeout` timer.
///
/// Each message starts a sleep, and most are dropped long before they end. Setting and clearing a
/// timer for each would cost as much as handling the message.
struct Sleeps {
    /// Dropping a sender ends its sleep.
    waiting: Map<Key, oneshot::Sender<()>>,
    count: u64,
    /// When the browser's timer fires, and its id. No pending sleep ends before that time.
    timer: Option<(u64, JsValue)>,
    on_timer: Closure<dyn FnMut()>,
}

thread_local! {
    static SLEEPS: RefCell<Sleeps> = RefCell::new(Sleeps {
        waiting: Map::default(),
        count: 0,
        timer: None,
        on_timer: Closure::new(on_timer),
    });
}

impl Sleeps {
    /// Sets the browser's timer for the earliest sleep.
    ///
    /// A timer that is set too early is left alone, which saves calls into JavaScript. It is
    /// replaced only when it is about to wake the tab needlessly.
    fn set_timer(&mut self) {
        let Some(&(due, _)) = self.waiting.keys().next() else {
            return;
        };
        let now = || performance_now() as u64;
        match &self.timer {
            Some((set, _))
                if *set == due || (*set < due && *set > now() + TIMER_CLEANUP_DELAY_MS) =>
            {
                return;
            }
            Some((_, id)) => clear_timeout(id),
            None => {}
        }
        let now = now();
        let due = due.min(now + MAX_TIMER_DELAY_MS);
        let id = set_timeout(&self.on_timer, due.saturating_sub(now) as i32);
        self.timer = Some((due, id));
    }
}

/// Ends the sleeps that are due, and sets the timer for the next one.
fn on_timer() {
    let ended = SLEEPS.with_borrow_mut(|sleeps| {
        let now = performance_now();
        let set = sleeps.timer.take().map_or(0, |(set, _)| set);
        // The timer may fire a little before `performance.now()` says so, or much later.
        let ended = sleeps.waiting.take_before(&(set.max(now as u64) + 1, 0));
        sleeps.set_timer();
        ended
    });
    drop(ended);
}

/// The pending sleeps of zero duration, which only yield to the event loop.
///
/// They end when a message that we post to ourselves arrives. Unlike a timer, that happens right
/// after the current task, even in a hidden tab.
struct Yields {
    /// Dropping a sender ends its sleep.
    waiting: Vec<oneshot::Sender<()>>,
    port: MessagePort,
    _listener: (MessagePort, Closure<dyn FnMut()>),
}

thread_local! {
    static YIELDS: RefCell<Yields> = RefCell::new({
        let channel = MessageChannel::new();
        let on_message = Closure::new(|| {
            drop(YIELDS.with_borrow_mut(|yields| std::mem::take(&mut yields.waiting)));
        });
        channel.port1().set_onmessage(&on_message);
        Yields {
            waiting: Vec::new(),
            port: channel.port2(),
            _listener: (channel.port1(), on_message),
        }
    });
}

#[wasm_bindgen]
extern "C" {
    #[wasm_bindgen(js_namespace = console, js_name = warn)]
    fn console_warn(text: &str);
}

/// Writes a warning to the console, unless it is the same as the last one.
pub(crate) fn warn_once(text: String) {
    thread_local! {
        static LAST: RefCell<String> = const { RefCell::new(String::new()) };
    }
    LAST.with_borrow_mut(|last| {
        if *last != text {
            console_warn(&format!("easypeers: {text}"));
            *last = text;
        }
    });
}

/// Whether the tab is hidden, in which case timers may fire much too late.
pub(crate) fn is_throttled() -> bool {
    DOCUMENT.with(|document| document.as_ref().is_some_and(Document::hidden))
}

/// A guard that unregisters a sleep when it is dropped. It leaves the browser's timer as it is.
struct Sleeping(Key);

impl Drop for Sleeping {
    fn drop(&mut self) {
        SLEEPS.with_borrow_mut(|sleeps| sleeps.waiting.remove(&self.0));
    }
}

/// Waits for `time`. Even with a zero duration, it yields to the browser's event loop.
pub(crate) async fn sleep(time: Duration) {
    let (end, ended) = oneshot::channel();
    if time.is_zero() {
        YIELDS.with_borrow_mut(|yields| {
            if yields.waiting.is_empty() {
                yields.port.post_message(0);
            }
            yields.waiting.push(end);
        });
        let _ = ended.await;
        return;
    }
    // Round up, because the caller would have to wait again if the timer fired early. The cast
    // saturates.
    let due = (performance_now() + time.as_secs_f64() * 1000.0).ceil() as u64;
    let _sleeping = SLEEPS.with_borrow_mut(|sleeps| {
        sleeps.count += 1;
        sleeps.waiting.insert((due, sleeps.count), end);
        // Inside a task, `spawn_boxed` sets the timer once at the end of the turn.
        if TURN.get().is_none() {
            sleeps.set_timer();
        }
        Sleeping((due, sleeps.count))
    });
    let _ = ended.await;
}

/// A monotonic clock that starts at 0, and the wall clock.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Clock {
    start: f64,
    started_ms: u64,
    /// A correction that is added to the wall clock if the device's clock is known to be wrong.
    pub(crate) offset_ms: i64,
}

impl Clock {
    pub(crate) fn start() -> Self {
        Self {
            start: performance_now(),
            started_ms: wall_ms(),
            offset_ms: 0,
        }
    }

    /// Time since the start.
    pub(crate) fn now(&self) -> Duration {
        Duration::from_secs_f64(((performance_now() - self.start) / 1000.0).max(0.0))
    }

    /// Milliseconds since 1970. Not derived from the other clock: `performance.now()` may stop
    /// while a laptop sleeps, and the wall clock may be corrected while the page is open.
    pub(crate) fn wall_ms(&self) -> u64 {
        wall_ms().saturating_add_signed(self.offset_ms)
    }

    /// The current time of the monotonic clock and of the wall clock.
    pub(crate) fn both(&self) -> Now {
        Now {
            mono: self.now(),
            wall_ms: self.wall_ms(),
        }
    }

    /// Milliseconds since 1970 at the start.
    pub(crate) const fn started_ms(&self) -> u64 {
        self.started_ms.saturating_add_signed(self.offset_ms)
    }
}

fn wall_ms() -> u64 {
    // Saturates: a date before 1970 is 0.
    once_a_turn(1, Date::now) as u64
}

/// Runs long, blocking work. A browser has no other thread for it, so this first yields to the
/// event loop, and then blocks the tab until the work is done.
pub(crate) async fn blocking<T: 'static>(work: impl FnOnce() -> T + 'static) -> T {
    sleep(Duration::ZERO).await;
    work()
}
