//! A mesh that is fed with random inputs.

use std::time::Instant;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::*;

/// Feeds a mesh with random inputs. Returns how many there were.
fn run_random(seed: u64, length: usize) -> u64 {
    let mut bytes = vec![0; length];
    StdRng::seed_from_u64(seed).fill(&mut bytes[..]);
    run_mesh(&bytes)
}

#[test]
fn any_inputs_keep_the_tables_of_a_mesh_bounded() {
    for seed in 0..12 {
        println!("seed {seed}");
        run_random(seed, 60_000);
    }
}

/// Feeds meshes as many random inputs as `STEPS` says, and is run by hand. Each mesh lives for
/// about 100,000 steps.
#[test]
#[ignore = "takes as long as STEPS says"]
#[expect(clippy::disallowed_methods, reason = "measures its own speed")]
fn any_number_of_inputs_keeps_the_tables_of_a_mesh_bounded() {
    let number = |name, default| match std::env::var(name) {
        Ok(text) => text.parse().unwrap(),
        Err(_) => default,
    };
    let (wanted, first) = (number("STEPS", 1_000_000), number("SEED", 1));
    let (start, mut steps, mut said) = (Instant::now(), 0, 0);
    for seed in first.. {
        // Shown if it fails: SEED repeats it.
        println!("seed {seed}");
        steps += run_random(seed, 1 << 20);
        if steps >= wanted || steps >= said + 10_000_000 {
            said = steps;
            let rate = steps as f64 / start.elapsed().as_secs_f64();
            println!("{steps} steps, {rate:.0} a second");
        }
        if steps >= wanted {
            return;
        }
    }
}

/// What a fuzzer has found.
#[test]
fn earlier_findings_stay_mended() {
    let found = [&b"\x00\x00\x00\x00\x0b\x9c\x3f\x9c\x9c\x9c\x1c\x00\x00\x10\xdc\x9c\x9c\x41\x3a\x00\x10\x5c\x9c\xec\x9c\x41\x3a\xba\x9a\xc9\xff\x9c\x9c\x9c\xcc\x8c\x9c\x21\xfb"[..]];
    for bytes in found {
        run_mesh(bytes);
    }
}

#[test]
fn every_kind_of_frame_is_fed() {
    let mut bytes = vec![0; 20_000];
    StdRng::seed_from_u64(1).fill(&mut bytes[..]);
    let mut choices = Choices::new(&bytes);
    let now = super::super::clocks(Duration::ZERO);
    let mut kinds = std::collections::BTreeSet::new();
    while !choices.is_empty() {
        kinds.insert(choices.frame(now).kind());
        kinds.insert(choices.other_frame(now).kind());
    }
    for kind in 0..=255 {
        // AUTH, GOODBYE, GOSSIP and CHUNK never reach the mesh as frames. Neither do those about
        // extra links, the progress of direct messages, and members.
        let elsewhere = matches!(kind, 0x01 | 0x02 | 0x20 | 0x27 | 0x38 | 0x39 | 0x60..);
        let known = Frame::max_len(kind).is_some();
        assert!(!known || elsewhere || kinds.contains(&kind), "{kind:02x}");
    }
}
