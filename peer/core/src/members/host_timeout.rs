//! Remembers the timeout of the host, which shortens the time that it has to refute a report.

use easypeers_proto::PeerId;
use easypeers_proto::wire::frame::HostTimeout;

use super::{Members, Output};
use crate::mesh::LinkId;

impl Members {
    /// Stores the timeout until its member's rank changes. Returns `false` unless that member is the first candidate.
    pub(crate) fn note_host_timeout(&mut self, frame: HostTimeout) -> bool {
        let is_known = (self.list.get(frame.host))
            .is_some_and(|it| it.host_timeout_ms == Some(frame.timeout_ms as u32));
        let is_host = is_known || self.candidates().min().is_some_and(|it| it.1 == frame.host);
        if let Some(entry) = self.list.get_mut(frame.host).filter(|_| is_host) {
            entry.host_timeout_ms = Some(frame.timeout_ms as u32);
        }
        is_host
    }

    pub(crate) fn has_host_timeout(&self, address: PeerId) -> bool {
        (self.list.get(address)).is_some_and(|it| it.host_timeout_ms.is_some())
    }

    /// Sends a member's timeout ahead of a report about it, since only its neighbours get its heartbeats.
    pub(super) fn forward_host_timeout(&mut self, from: Option<LinkId>, address: PeerId) {
        let Some(timeout_ms) = self.list.get(address).and_then(|it| it.host_timeout_ms) else {
            return;
        };
        for (id, _) in self.links.iter().filter(|(id, _)| Some(**id) != from) {
            let frame = HostTimeout::new(address, timeout_ms.into());
            self.out.push_back(Output::Send(*id, frame.into()));
        }
    }
}
