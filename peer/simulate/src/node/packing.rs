//! Which frames of one peer share a packet: those of one moment, and those that are held together.

use easypeers_core::mesh::{LinkId, Pace};
use easypeers_core::message::Class;

use crate::packet::Packet;
use crate::time::{Time, from_duration};

/// A frame that waits for others.
pub(crate) type Frame = (LinkId, Packet, Class);

/// What waits in one direction.
#[derive(Debug, Default)]
struct Held {
    frames: Vec<Frame>,
    due: Option<Time>,
    released: Time,
}

#[derive(Debug, Default)]
pub(crate) struct Packing {
    held: [Held; 2],
    /// For each connection and direction, when its last packet was.
    last: Vec<((u32, bool), Time)>,
}

impl Packing {
    pub(crate) fn hold(&mut self, frame: Frame, pace: Pace) {
        let held = &mut self.held[usize::from(pace.is_upward)];
        let due = held.released + from_duration(pace.gap);
        held.due = Some(held.due.map_or(due, |other| other.min(due)));
        held.frames.push(frame);
    }

    pub(crate) fn deadline(&self) -> Time {
        let dues = self.held.iter().filter_map(|held| held.due);
        dues.min().unwrap_or(Time::MAX)
    }

    /// The frames that are due.
    pub(crate) fn release(&mut self, now: Time) -> Vec<Frame> {
        let mut frames = Vec::new();
        for held in &mut self.held {
            if held.due.take_if(|due| *due <= now).is_some() {
                held.released = now;
                frames.append(&mut held.frames);
            }
        }
        frames
    }

    /// The frames that an urgent one along one of these links takes with it.
    pub(crate) fn take(&mut self, links: &[LinkId]) -> Vec<Frame> {
        let held = self.held.iter_mut().map(|held| &mut held.frames);
        held.flat_map(|frames| frames.extract_if(.., |(link, ..)| links.contains(link)))
            .collect()
    }

    /// Whether a frame begins a new packet. Frames with the same `time` share one.
    pub(crate) fn is_new(&mut self, conn: u32, is_sent: bool, time: Time) -> bool {
        let key = (conn, is_sent);
        match self.last.iter_mut().find(|(other, _)| *other == key) {
            Some((_, last)) => std::mem::replace(last, time) != time,
            None => {
                self.last.push((key, time));
                true
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use easypeers_proto::wire::frame::Graft;

    use super::*;
    use crate::time::to_duration;

    #[test]
    fn the_first_frames_leave_at_once_and_later_ones_after_the_gap_or_with_an_urgent_one() {
        let mut packing = Packing::default();
        let frame = |link| (LinkId(link), Packet::Frame(Graft.into()), Class::Own);
        let pace = Pace {
            gap: to_duration(20),
            is_upward: false,
        };
        packing.hold(frame(1), pace);
        assert_eq!(packing.release(100).len(), 1);
        for link in [1, 2, 2] {
            packing.hold(frame(link), pace);
        }
        assert!(packing.release(119).is_empty());
        assert_eq!(packing.take(&[LinkId(2)]).len(), 2);
        assert_eq!(packing.deadline(), 120);
        assert_eq!(packing.release(120).len(), 1);
    }
}
