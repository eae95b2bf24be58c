//! Checks that Redis allows the commands that a tracker in a cluster needs, including those that it
//! sends only rarely. The module `removals` checks the commands for streams.
//!
//! The keys have the forms of real ones, so that an ACL treats them alike, but they belong to a
//! node and a swarm that do not exist. No key is created unless Redis has shown that it lets us
//! remove keys.

use easypeers_proto::InfoHash;
use easypeers_proto::cluster::NodeId;

use super::{Connected, channel, node_key, refusals, swarm_key};
use crate::cluster::model::{Refusal, RelayError};

/// Tries the commands, and returns the refused ones. SADD and HSET create keys, so they are tried
/// only if a key can be removed again.
pub(super) async fn run(redis: &Connected) -> Result<Vec<Refusal>, RelayError> {
    let nobody = NodeId::new(rand::random());
    let (node, swarm) = (node_key(nobody), swarm_key(&InfoHash::new(rand::random())));
    let swarm = &swarm[..];

    let mut harmless = redis::pipe();
    harmless.cmd("DEL").arg(&node);
    harmless.cmd("PEXPIRE").arg((swarm, 0));
    harmless.cmd("SET").arg((&node, "", "XX"));
    harmless.cmd("GETRANGE").arg((&node, 0, 0));
    harmless.cmd("SRANDMEMBER").arg(&node);
    harmless.cmd("SREM").arg(("ep:nodes", nobody.to_string()));
    harmless.cmd("HGETALL").arg(swarm);
    harmless.cmd("HDEL").arg((swarm, ""));
    harmless.cmd("PUBLISH").arg((channel(nobody), ""));
    harmless.cmd("TIME");
    let answers = redis.ask(&mut harmless).await?;
    let mut refused = refusals::of_cluster(&harmless, &answers);

    // Either of the first two commands can remove a key.
    if answers.iter().take(2).any(Result::is_ok) {
        let mut creating = redis::pipe();
        creating.cmd("SADD").arg((&node, ""));
        creating.cmd("HSET").arg((swarm, "", ""));
        for key in [node.as_bytes(), swarm] {
            creating.cmd("DEL").arg(key).cmd("PEXPIRE").arg((key, 0));
        }
        let answers = redis.ask(&mut creating).await?;
        for refusal in refusals::of_cluster(&creating, &answers) {
            if !refused.contains(&refusal) {
                refused.push(refusal);
            }
        }
    }
    Ok(refused)
}
