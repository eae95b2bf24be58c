//! Verifies the records and the reports that a neighbour sends, applies those that are new, and
//! forwards them.
//!
//! A *record* is a member's signed entry in the member list, and its *incarnation* is a version
//! number. A *report* says that a member's link has broken, and the member *refutes* it by signing
//! a newer record. Records arrive either as *news*, which we forward, or in the *reply* to our
//! *index*, with which we ask a neighbour for the records that we lack.
//!
//! A *goodbye* is a record which says that its member has left. A neighbour that sends an outdated
//! record or report is sent a correction. Goodbyes, and the return of members after a partition,
//! also request a *roll call*, in which every member has to show that it is still there.

use std::sync::Arc;

use easypeers_proto::PeerId;
use easypeers_proto::crypto::record::Record;
use easypeers_proto::wire::frame::{self, Report};

use super::{Members, Output, rank};
use crate::liveness::Status;
use crate::mesh::LinkId;
use crate::passes::Verdict;
use crate::time::Mono;

impl Members {
    /// Handles a MEMBERS frame, which is either news or a part of the reply to our index.
    ///
    /// A forged record ends the handling of the frame, and its sender is penalised.
    pub(super) fn on_members(
        &mut self,
        now: Mono,
        from: LinkId,
        frame: frame::Members,
        verify: impl Fn(&Record) -> bool,
    ) {
        if let Some(link) = self
            .links
            .get_mut(&from)
            .filter(|_| !frame.is_news && !frame.are_former)
        {
            link.on_reply(&frame.records);
        }
        for record in frame.records {
            // If we superseded our former record, ours would tie with the goodbye that followed it.
            let is_wanted = match frame.are_former {
                true => {
                    record.address() != self.own.address()
                        || record.user_mark() != self.own.user_mark()
                }
                false => self.should_verify(now, from, &record),
            };
            if !is_wanted {
                continue;
            }
            let key = self.key.as_ref().filter(|_| record.has_proof());
            if !key.map_or_else(
                || verify(&record),
                |key| record.verify_writer(&self.topic, key),
            ) {
                return self.out.push_back(Output::BrokenRule(from));
            }
            if record.address() == self.own.address() && !frame.are_former {
                // Our identity signed this record before a restart. Our next record has to be
                // newer.
                self.supersede(record.incarnation());
                continue;
            }
            match self.check_pass(&record) {
                Verdict::Valid => {}
                Verdict::Void => {
                    self.out.push_back(Output::VoidPass);
                    continue;
                }
                Verdict::Forged => return self.out.push_back(Output::BrokenRule(from)),
            }
            if frame.are_former {
                self.former.on_introduced(now, &record);
                self.out.push_back(Output::Former);
                continue;
            }
            if !self.list.make_room(now, &record, &mut self.out) {
                continue;
            }
            let known = self.list.get(record.address());
            match known {
                None => self.exodus.on_join(),
                Some(known) if known.record.user_mark() != record.user_mark() => {
                    self.former.keep(now, &known.record);
                }
                Some(_) => {}
            }
            // Joins are not urgent, and may wait for a larger batch. The record with which a
            // newcomer takes its rank counts as a join too.
            let is_join = known.is_none_or(|entry| {
                entry.status() == Status::Alive && rank::of(&entry.record).is_none()
            });
            // A refutation is forwarded even if it arrives in a reply. When it arrives again as
            // news, we drop it as a duplicate, so it would otherwise spread no further.
            let is_refutation =
                known.is_some_and(|entry| matches!(entry.status(), Status::Suspect | Status::Gone));
            // A member that has already entered the room, but that we do not list, may have been on
            // the other side of a partition.
            let may_be_from_partition = self.entering.is_in
                && known.is_none_or(|entry| !entry.is_listed())
                && rank::of(&record).is_some();
            if known.is_some() && self.is_lost(record.address()) && !record.has_left() {
                self.on_lost_member_back();
            }
            self.list.put(now, &record, &mut self.out);
            self.batches.on_record(now);
            if record.has_left() {
                self.out.push_back(Output::Goodbye(record.address()));
                self.roll_call.request();
                self.exodus.on_goodbye(now);
                for link in self.links.values_mut() {
                    link.is_leaving |= link.peer == record.address();
                }
            }
            // If this reply comes from the other side of a partition, its members are unknown to
            // our whole side, so they are forwarded as news.
            let is_reunion = may_be_from_partition
                && self.links.get(&from).is_some_and(|link| link.reply_is_news);
            if frame.is_news || is_refutation || is_reunion {
                self.batches.is_urgent |= !is_join || record.has_left();
                self.queue_news(Some(from), |link| link.queue_record(&record));
            } else {
                self.forward_to_dependants(from, &record);
            }
            if let Some(link) = self.links.get_mut(&from) {
                link.index_sent_at.take_if(|_| !frame.is_news);
                // During a burst of joins, a member often links to us before its record arrives as
                // news, so an unknown neighbour is no sign of a partition.
                link.may_be_from_partition |= may_be_from_partition
                    && link.peer == record.address()
                    && !self.batches.is_in_burst();
            }
            while let Some((link, report)) = self.take_early_report(record.address()) {
                self.on_report(now, link, report);
            }
        }
        for report in frame.lost {
            self.on_report(now, from, report);
        }
        if frame.is_removal_notice {
            self.out.push_back(Output::TakenForCrashed);
        }
    }

    /// A lost member is back. If any have missed a roll call, a partition has probably healed.
    /// This allows them to be fetched again, and requests a roll call to check them.
    fn on_lost_member_back(&mut self) {
        if !self.list.forget_absent() {
            return;
        }
        self.roll_call.request();
        self.links
            .values_mut()
            .for_each(|link| link.index_sent_at = None);
    }

    /// Takes a report about this member that arrived before its record. Also returns its link.
    fn take_early_report(&mut self, address: PeerId) -> Option<(LinkId, Report)> {
        let mut links = self.links.iter_mut();
        links.find_map(|(id, link)| Some((*id, link.take_early_report(address)?)))
    }

    /// Handles a neighbour's report. If it is about our own latest record, we refute it.
    fn on_report(&mut self, now: Mono, from: LinkId, report: Report) {
        let (address, incarnation) = (report.member, report.incarnation);
        if address == self.own.address() {
            if incarnation == self.own.incarnation() {
                self.supersede(incarnation);
                self.out.push_back(Output::Reported);
            }
            return;
        }
        let Some(link) = self.links.get_mut(&from) else {
            return;
        };
        let Some(entry) = self.list.get(address) else {
            return link.keep_early_report(report);
        };
        if entry.status() != Status::Alive || !link.may_report(now) {
            return;
        }
        if incarnation < entry.record.incarnation() {
            // The member would not refute a report about an old record, so the neighbour needs the
            // record that it has missed.
            link.queue_record(&entry.record);
            self.batches.is_urgent = true;
        } else {
            self.report(now, Some(from), address, incarnation);
        }
    }

    /// Whether a record is new, may fit on the list, and is within the link's rate limit for
    /// signature checks. If the record shows that the neighbour is out of date, this also queues a
    /// correction.
    fn should_verify(&mut self, now: Mono, from: LinkId, record: &Record) -> bool {
        let (address, incarnation) = (record.address(), record.incarnation());
        let Some(link) = self.links.get_mut(&from) else {
            return false;
        };
        link.unqueue_up_to(record);
        // A member that is still delivering its last messages may link to us after its goodbye has
        // arrived.
        link.is_leaving |= address == link.peer && record.has_left();
        let is_new = match self.list.get(address) {
            _ if address == self.own.address() => incarnation > self.own.incarnation(),
            Some(known) if incarnation <= known.record.incarnation() => {
                if address == link.peer && incarnation < known.record.incarnation() {
                    // The neighbour has restarted. We send it its earlier record, so that it can
                    // sign a newer one.
                    link.records.push(Arc::clone(&known.record));
                    self.batches.is_urgent = true;
                } else if !record.has_left()
                    && (known.status() == Status::Gone
                        || (known.status() == Status::Absent && address == link.peer))
                {
                    // The neighbour still lists a member that we have removed, so we send it that
                    // member's goodbye or a report.
                    self.batches.is_urgent = true;
                    if known.record.has_left() {
                        link.records.push(Arc::clone(&known.record));
                    } else {
                        link.lost.push(Report::about(record));
                        link.is_removed |= known.life.is_hinted() && address == link.peer;
                    }
                }
                false
            }
            Some(known) if known.is_listed() => true,
            // After a short visit, a member's goodbye may arrive before its first record, or
            // instead of it.
            known if record.has_left() => known.is_none() && !self.list.is_full(),
            _ => {
                self.is_partial |= self.list.is_full();
                !self.list.is_full() || record.has_proof()
            }
        };
        // The queues stay bounded, however many outdated records a neighbour sends.
        link.records.truncate(frame::MAX_MEMBERS);
        link.lost.truncate(frame::MAX_MEMBERS);
        is_new && link.may_verify(now)
    }
}
