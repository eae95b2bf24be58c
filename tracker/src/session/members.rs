//! Keeps the [`Roster`] of this node, and collects the users of a room from the other nodes.
//!
//! In a cluster, each node knows only its own clients. The node that is asked for a list asks all
//! other nodes over the bus. It returns no list unless each of them has replied, because a backend
//! would lock the missing users out.

use std::collections::{HashMap, HashSet};
use std::sync::Mutex;
use std::time::Duration;

use easypeers_proto::InfoHash;
use easypeers_proto::cluster::NodeId;
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::cluster::signal::Signal;
use crate::cluster::state::{Node, lock};
use crate::core::roster::Roster;

/// How long the other nodes have to reply.
const REPLY_TIMEOUT: Duration = Duration::from_secs(2);

/// The users of one room at one node, as [`Roster::users`] returns them.
type Users = Vec<(String, u64)>;

/// Takes the replies to one question, each with the node that has sent it.
type Replies = mpsc::Sender<(NodeId, Users)>;

#[derive(Debug, Default)]
pub(crate) struct Members {
    pub(crate) roster: Mutex<Roster>,
    /// The questions that wait for other nodes, by their numbers. Each belongs to an open HTTP
    /// request, so the limits on connections bound them.
    questions: Mutex<HashMap<[u8; 8], Replies>>,
}

/// Forgets a question, even if its request is cancelled.
struct Question<'a> {
    members: &'a Members,
    number: [u8; 8],
}

impl Drop for Question<'_> {
    fn drop(&mut self) {
        lock(&self.members.questions).remove(&self.number);
    }
}

impl Members {
    /// Returns the room's users at all other nodes, or `None` if some may be missing.
    pub(super) async fn ask_others(&self, node: &Node, room: InfoHash) -> Option<Users> {
        if !node.knows_all_nodes() {
            return None;
        }
        let (others, number) = (node.listeners(), rand::random());
        let (sender, mut replies) = mpsc::channel(others.len().max(1));
        lock(&self.questions).insert(number, sender);
        let _question = Question {
            members: self,
            number,
        };
        node.signal(&others, Signal::WhoIsIn(number, room));
        let (mut silent, mut users) = (HashSet::<_>::from_iter(others), Vec::new());
        let all_replies = async {
            while !silent.is_empty()
                && let Some((from, more)) = replies.recv().await
            {
                silent.remove(&from);
                users.extend(more);
            }
        };
        let _ = timeout(REPLY_TIMEOUT, all_replies).await;
        // A node that has turned out to be dead has no clients.
        let is_complete = node.listeners().iter().all(|other| !silent.contains(other));
        is_complete.then_some(users)
    }

    pub(crate) fn on_question(&self, node: &Node, from: NodeId, number: [u8; 8], room: InfoHash) {
        let users = lock(&self.roster).users(room);
        if let Ok(users) = serde_json::to_string(&users) {
            node.signal(&[from], Signal::Users(number, &users));
        }
    }

    /// Returns `false` if the reply is malformed.
    pub(crate) fn on_reply(&self, from: NodeId, number: [u8; 8], users: &str) -> bool {
        let Ok(users) = serde_json::from_str(users) else {
            return false;
        };
        if let Some(replies) = lock(&self.questions).get(&number) {
            // The queue has room for one reply of each node.
            let _ = replies.try_send((from, users));
        }
        true
    }
}
