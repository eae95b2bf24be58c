//! Replaces `bridge.rs` in a build without the feature `compat`, which adds connections to peers of
//! the older library Easypeers 1.
//!
//! This `V1Bridge` has the same methods as the real one, so the driver needs no `cfg` attributes.
//! It is an uninhabited type: `start` returns `None`, and the other methods can never be called.
#![expect(
    clippy::needless_pass_by_ref_mut,
    reason = "the signatures are those of the real bridge"
)]

use std::convert::Infallible;
use std::future::Pending;
use std::sync::Arc;

use easypeers_core::mesh::LinkId;
use easypeers_core::message::Signed;
use easypeers_core::session::Credentials;
use easypeers_proto::{MessageId, PeerId};

use crate::driver::action::Action;
use crate::driver::command::Reply;
use crate::model::{Data, Options, Receipt, SendError};
use crate::rt::Clock;

#[derive(Debug)]
pub(in crate::driver) struct Done;

#[derive(Debug)]
pub(in crate::driver) struct Waiting {
    pub(in crate::driver) data: Data,
    pub(in crate::driver) reply: Reply<Result<Receipt, SendError>>,
}

#[derive(Debug)]
pub(in crate::driver) struct V1Bridge(Infallible);

/// Always `false`, because this build has no option that enables compatibility mode.
pub(in crate::driver) const fn is_wanted(_options: &Options) -> bool {
    false
}

pub(in crate::driver) const fn address(_options: &Options) -> Option<PeerId> {
    None
}

impl V1Bridge {
    pub(in crate::driver) const fn start(
        _credentials: &Arc<Credentials>,
        _clock: Clock,
    ) -> Option<Self> {
        None
    }

    pub(in crate::driver) fn next(&mut self) -> Pending<Option<Done>> {
        match self.0 {}
    }

    pub(in crate::driver) fn finish(self) -> Pending<Vec<Action>> {
        match self.0 {}
    }

    pub(in crate::driver) fn duplicates(&self) -> u64 {
        match self.0 {}
    }

    pub(in crate::driver) fn forget_link(&mut self, _link: LinkId) {
        match self.0 {}
    }

    pub(in crate::driver) fn on_message(
        &mut self,
        _link: LinkId,
        _payload: Vec<u8>,
    ) -> Option<Action> {
        match self.0 {}
    }

    pub(in crate::driver) fn on_done(
        &mut self,
        _done: Done,
        _v1_links: &[(LinkId, PeerId)],
        _knows: impl Fn(&MessageId) -> bool,
    ) -> Vec<Action> {
        match self.0 {}
    }

    pub(in crate::driver) fn on_bridged(
        &mut self,
        _signed: &Signed,
        _hops: u8,
        _v1_links: &[(LinkId, PeerId)],
    ) -> Vec<Action> {
        match self.0 {}
    }

    pub(in crate::driver) fn bridge(
        &self,
        _signed: &Signed,
        _v1_links: &[(LinkId, PeerId)],
    ) -> Option<Action> {
        match self.0 {}
    }

    pub(in crate::driver) fn take_waiting(&mut self, _to: PeerId) -> Vec<Waiting> {
        match self.0 {}
    }

    pub(in crate::driver) fn send_direct(
        &mut self,
        _link: LinkId,
        _to: PeerId,
        _data: Data,
        _reply: Reply<Result<Receipt, SendError>>,
    ) -> Vec<Action> {
        match self.0 {}
    }
}
