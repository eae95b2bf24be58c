//! Invented authors use up the allowance for strangers. An honest author's first message must
//! still spread, even if it has to be fetched.

use std::time::Duration;

use super::{Member, SECOND, arrival, delivered, edited, position, positions};
use crate::broadcast::Output;

/// A member whose first neighbour has just used up the allowance for strangers without backing.
fn flooded() -> Member {
    let mut member = Member::new(4, 18);
    member.run(60 * SECOND);
    for author in 1..1000 {
        let junk = member.message(author, 1, 1);
        member.handle(arrival(member.links[0], &junk));
        member.run(Duration::from_micros(100));
    }
    member
}

#[test]
fn a_neighbours_own_message_is_fetched_while_authors_are_invented() {
    let mut member = flooded();
    let link = member.links[1];
    let peer = member.neighbors.up_peer(link).unwrap();
    let epoch = member.neighbors.get(link).unwrap().said().epoch;
    let said = edited(member.message(0, epoch, 1), |message| message.origin = peer);
    assert_eq!(delivered(&member.catch_up(link, &[said], SECOND)), 1);
}

#[test]
fn a_first_message_that_is_fetched_late_is_flooded_while_authors_are_invented() {
    let mut member = flooded();
    let [liar, one, other, last] = member.links[..] else {
        panic!()
    };
    let said = member.message(0, 1, 1);
    member.run(3 * SECOND);
    for link in [one, other] {
        member.handle(positions(link, vec![position(said.log.unwrap(), 1)], false));
    }
    let outputs = member.catch_up(liar, &[said], 8 * SECOND).into_iter();
    let pushed = outputs.filter_map(|output| match output {
        Output::SendGossip { links, .. } => Some(links),
        _ => None,
    });
    assert_eq!(pushed.collect::<Vec<_>>(), [[last]]);
}
