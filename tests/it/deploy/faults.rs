//! Two nodes behind the shipped Caddyfile suffer a fault while rooms talk and save through them.
//!
//! In every test, no message and no saved write is lost, and nobody leaves. Each also prints how
//! long users waited, which `tests/bench/faults.sh` collects. They need root, and Debian's `caddy`,
//! `redis-server`, `iproute2` and `nftables`.

mod cluster;
mod probes;
mod rooms;

use std::process::Command;
use std::time::Duration;

use rustix::process::Signal;
use tokio::time::Instant;

use self::cluster::Cluster;
use self::probes::Probes;
use self::rooms::Rooms;
use crate::hosts::namespace::Host;

/// Set in the copy of the test program that runs inside a network namespace.
const IN_NAMESPACE_VARIABLE: &str = "FAULTS_INSIDE";

/// A fault that lasts is held for at least so many seconds. The default is longer than a silent
/// member stays in its room.
const MIN_FAULT_SECONDS: (&str, u64) = ("FAULT_SECONDS", 16);

/// A cluster with its users.
struct Run {
    cluster: Cluster,
    rooms: Rooms,
    probes: Probes,
}

impl Run {
    /// Waits until every kind of use has succeeded again.
    async fn works(&self) {
        self.rooms.go_on().await;
        self.probes.succeed().await;
    }

    /// Lets a fault last, and checks that the cluster works in spite of it.
    async fn endures(&self) {
        hold().await;
        self.works().await;
        self.rooms.are_found().await;
    }
}

async fn hold() {
    let seconds = std::env::var(MIN_FAULT_SECONDS.0)
        .map_or(MIN_FAULT_SECONDS.1, |text| text.parse().unwrap());
    tokio::time::sleep(Duration::from_secs(seconds)).await;
}

/// Runs the test of this `name` again in a namespace of its own, where `fault` happens. Returns how
/// many probes were refused.
fn run(name: &str, fault: impl AsyncFnOnce(&mut Run)) -> Option<usize> {
    if std::env::var_os(IN_NAMESPACE_VARIABLE).is_none() {
        let mut test = Command::new(std::env::current_exe().unwrap());
        let name = format!("deploy::faults::{name}");
        test.args([&name, "--exact", "--ignored", "--nocapture"]);
        let host = Host::new()?;
        let mut inside = host.enter(&test);
        let kept =
            std::env::vars().filter(|(name, _)| name == "PATH" || name == MIN_FAULT_SECONDS.0);
        let output = inside
            .envs(kept)
            .env(IN_NAMESPACE_VARIABLE, "1")
            .output()
            .unwrap();
        let text = [output.stdout, output.stderr].concat();
        let text = String::from_utf8_lossy(&text);
        println!("{text}");
        assert!(output.status.success() && text.contains("1 passed"));
        return None;
    }
    let scenario = async {
        let cluster = Cluster::start().await;
        let rooms = Rooms::start().await;
        let mut run = Run {
            cluster,
            rooms,
            probes: Probes::start(),
        };
        run.works().await;
        let began = Instant::now();
        fault(&mut run).await;
        run.cluster.is_whole().await;
        run.works().await;
        let (refused, probes) = run.probes.end(began);
        let rooms = run.rooms.end().await;
        println!("figures: {name}: {rooms}; {probes}");
        refused
    };
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    let runtime = runtime.worker_threads(2).enable_all().build().unwrap();
    Some(runtime.block_on(Box::pin(scenario)))
}

#[test]
#[ignore = "needs root and Debian's caddy"]
fn a_node_is_frozen() {
    run("a_node_is_frozen", async |run| {
        run.cluster.signal(0, Signal::STOP);
        run.endures().await;
        run.cluster.signal(0, Signal::CONT);
    });
}

#[test]
#[ignore = "needs root and Debian's caddy"]
fn the_nodes_restart_in_turn() {
    let refused = run("the_nodes_restart_in_turn", async |run| {
        for node in [0, 1] {
            run.cluster.signal(node, Signal::TERM);
            run.cluster.replace(node).await;
        }
    });
    assert_eq!(refused.unwrap_or(0), 0, "requests were refused");
}

/// The tests that run only with `--full`.
mod full {
    use super::cluster::{CLUSTER_PORT, STORE_PORT};
    use super::*;

    #[test]
    #[ignore = "needs root and Debian's caddy"]
    fn nothing_fails() {
        let refused = run("full::nothing_fails", async |run| run.endures().await);
        assert_eq!(refused.unwrap_or(0), 0, "requests were refused");
    }

    #[test]
    #[ignore = "needs root and Debian's caddy"]
    fn both_nodes_are_replaced_at_once() {
        run("full::both_nodes_are_replaced_at_once", async |run| {
            for node in [0, 1] {
                run.cluster.signal(node, Signal::TERM);
            }
            for node in [0, 1] {
                run.cluster.replace(node).await;
            }
        });
    }

    #[test]
    #[ignore = "needs root and Debian's caddy"]
    fn a_node_is_killed() {
        run("full::a_node_is_killed", async |run| {
            run.cluster.signal(0, Signal::KILL);
            run.endures().await;
            run.cluster.replace(0).await;
        });
    }

    #[test]
    #[ignore = "needs root and Debian's caddy"]
    fn a_node_is_unplugged() {
        run("full::a_node_is_unplugged", async |run| {
            run.cluster.drop_packets(0, "meta l4proto tcp");
            run.endures().await;
            run.cluster.pass_packets();
        });
    }

    #[test]
    #[ignore = "needs root and Debian's caddy"]
    fn a_node_loses_both_redis_servers() {
        run("full::a_node_loses_both_redis_servers", async |run| {
            run.cluster.cut_off(0, &[CLUSTER_PORT, STORE_PORT]);
            run.endures().await;
            // Visitors go to the other node, and could not find a room that had stayed here.
            run.cluster.has_no_clients(0).await;
            run.cluster.pass_packets();
        });
    }

    #[test]
    #[ignore = "needs root and Debian's caddy"]
    fn a_node_loses_the_store() {
        run("full::a_node_loses_the_store", async |run| {
            run.cluster.cut_off(0, &[STORE_PORT]);
            run.endures().await;
            run.cluster.pass_packets();
        });
    }

    #[test]
    #[ignore = "needs root and Debian's caddy"]
    fn the_redis_of_the_cluster_is_killed() {
        run("full::the_redis_of_the_cluster_is_killed", async |run| {
            run.cluster.kill_redis(CLUSTER_PORT);
            hold().await;
            run.works().await;
            run.cluster.start_redis(CLUSTER_PORT).await;
        });
    }

    #[test]
    #[ignore = "needs root and Debian's caddy"]
    fn the_redis_of_the_cluster_is_cut_off() {
        run("full::the_redis_of_the_cluster_is_cut_off", async |run| {
            for node in [0, 1] {
                run.cluster.cut_off(node, &[CLUSTER_PORT]);
            }
            hold().await;
            run.works().await;
            run.cluster.pass_packets();
        });
    }

    #[test]
    #[ignore = "needs root and Debian's caddy"]
    fn the_redis_of_the_store_is_killed_for_5_s() {
        run(
            "full::the_redis_of_the_store_is_killed_for_5_s",
            async |run| {
                run.cluster.kill_redis(STORE_PORT);
                tokio::time::sleep(Duration::from_secs(5)).await;
                run.cluster.start_redis(STORE_PORT).await;
            },
        );
    }

    #[test]
    #[ignore = "needs root and Debian's caddy"]
    fn the_balancer_restarts() {
        run("full::the_balancer_restarts", async |run| {
            run.cluster.restart_balancer().await;
        });
    }
}
