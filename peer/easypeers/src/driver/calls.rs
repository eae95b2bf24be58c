//! Matches the results of asynchronous calls to the callers that wait for them.
//!
//! The protocol core (`easypeers_core`) identifies each pending broadcast, flush, direct message or
//! request by a `Call` number. This module stores the reply channel for each number, and converts
//! the core's result to the types of the public API.

use std::collections::HashMap;

use easypeers_core::direct::Outcome;
use easypeers_core::peer::{Answer, Call, Failure};
use easypeers_proto::{MessageId, PeerId};

use super::command::Reply;
use super::handlers::read_response;
use crate::model::{AppError, Receipt, RequestError, SendError, Value};

/// The reason that is reported when channel messages cannot be sent because no neighbour supports
/// them.
pub(super) const NO_CHANNELS: &str = "all neighbours run Easypeers 1, which has no channels";

/// The reply channel of one waiting caller, by the kind of its call. `Resign` is the host's call to
/// hand its role to another member.
#[derive(Debug)]
pub(super) enum Caller {
    Broadcast(Reply<Result<MessageId, SendError>>),
    Flush(Reply<Result<(), SendError>>),
    Direct(Reply<Result<Receipt, SendError>>),
    Request(Reply<Result<(PeerId, Value), RequestError>>),
    Resign(Reply<Result<(), AppError>>),
}

/// The waiting callers. Their number is bounded by the limits of the core's queues.
#[derive(Debug, Default)]
pub(super) struct Calls {
    /// The last `Call` number that was assigned.
    last: u64,
    /// Whether we have logged a failed broadcast, and no broadcast has succeeded since. This
    /// prevents a flood of warnings.
    has_warned: bool,
    waiting: HashMap<u64, Caller>,
}

impl Calls {
    pub(super) fn add(&mut self, caller: Caller) -> Call {
        self.last += 1;
        self.waiting.insert(self.last, caller);
        Call(self.last)
    }

    /// Passes a result to its caller, which may have stopped waiting. `unlinked` is the error text
    /// to use if the call has failed because this peer has no connection to any other peer.
    pub(super) fn answer(&mut self, call: Call, result: Result<Answer, Failure>, unlinked: &str) {
        let Some(caller) = self.waiting.remove(&call.0) else {
            return;
        };
        match (caller, result) {
            (Caller::Broadcast(reply), Ok(Answer::Sent(id))) => {
                self.has_warned = false;
                let _ = reply.send(Ok(id));
            }
            (Caller::Flush(reply), Ok(_)) => drop(reply.send(Ok(()))),
            (Caller::Direct(reply), Ok(Answer::Receipt(outcome))) => {
                drop(reply.send(Ok(receipt(outcome))))
            }
            (Caller::Request(reply), Ok(Answer::Response(from, item))) => {
                drop(reply.send(read_response(from, &item).map(|value| (from, value))));
            }
            (Caller::Resign(reply), result) => {
                drop(reply.send(result.map(drop).map_err(unanswered)))
            }
            (Caller::Broadcast(reply), Err(why)) => {
                // The caller of `try_send` does not wait for the result, so a log line is the only
                // way to report the failure.
                if let Err(Err(error)) = reply.send(Err(unsent(why, unlinked)))
                    && !std::mem::replace(&mut self.has_warned, true)
                {
                    tracing::warn!("queued messages were not sent: {error}");
                }
            }
            (Caller::Flush(reply), Err(why)) => drop(reply.send(Err(unsent(why, unlinked)))),
            (Caller::Direct(reply), Err(why)) => drop(reply.send(Err(unsent(why, unlinked)))),
            (Caller::Request(reply), Err(why)) => drop(reply.send(Err(unanswered(why).into()))),
            (caller, answer) => tracing::error!(?caller, ?answer, "an answer of the wrong kind"),
        }
    }
}

const fn receipt(outcome: Outcome) -> Receipt {
    match outcome {
        Outcome::Delivered { hops, rtt } => Receipt::Delivered {
            hops: hops as u32,
            rtt,
        },
        Outcome::Unreachable => Receipt::Unreachable,
        _ => Receipt::Timeout,
    }
}

/// Converts the failure of a broadcast, flush or direct message. Any failure without a variant of
/// its own becomes `NotConnected`, by default with the text `unlinked`.
fn unsent(why: Failure, unlinked: &str) -> SendError {
    let reason = match why {
        Failure::TooFast => return SendError::TooFast,
        Failure::Busy => return SendError::Busy,
        Failure::TooLong(bytes) => return SendError::TooLong(bytes),
        Failure::NotReceived(ids) => return SendError::NotReceived(ids),
        Failure::NoChannels => NO_CHANNELS,
        Failure::Ended => "this peer left the swarm",
        _ => unlinked,
    };
    SendError::NotConnected(reason.to_owned())
}

/// Converts the failure of a request or of `resign`.
fn unanswered(why: Failure) -> AppError {
    match why {
        Failure::Timeout | Failure::Cancelled => AppError::Timeout,
        Failure::NoHost => AppError::NoHost,
        Failure::Left => AppError::Left,
        Failure::Unreachable => AppError::Unreachable,
        Failure::TooManyRequests => AppError::TooManyRequests,
        Failure::NotHost => AppError::NotHost,
        Failure::Alone => AppError::Alone,
        other => unsent(other, "").into(),
    }
}
