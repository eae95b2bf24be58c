//! The backend of an application with accounts.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

use data_encoding::{BASE64, HEXLOWER};
use easypeers_proto::crypto::key::Key;
use easypeers_proto::crypto::pass::sign;
use serde_json::json;

use crate::rt::Clock;
use crate::{Identity, InfoHash, PeerId};

static ISSUER: LazyLock<Identity> = LazyLock::new(|| Identity::from_seed(&[9; 32]));

/// Passes are short, so that every workload sees renewals.
const PASS_LIFETIME_S: f64 = 120.0;

#[derive(Default)]
pub(super) struct Backend {
    pub(super) calls: AtomicUsize,
    pub(super) is_down: AtomicBool,
}

fn public_key() -> &'static [u8] {
    &ISSUER.public().as_bytes()[..32]
}

impl Backend {
    /// Gives a tracker the public key.
    pub(super) fn configure(settings: &mut tracker::Settings) {
        let key = BASE64.encode(public_key());
        let pem = format!(
            "-----BEGIN PUBLIC KEY-----\nMCowBQYDK2VwAyEA{key}\n-----END PUBLIC KEY-----\n"
        );
        settings.token_secret = pem.parse().ok();
    }

    /// A writer's pass, whose user has the peer address as its id.
    #[expect(
        clippy::disallowed_methods,
        reason = "the tracker judges tokens by the real time"
    )]
    pub(super) fn pass(&self, topic: &str, address: PeerId) -> Result<String, &'static str> {
        self.calls.fetch_add(1, Ordering::Relaxed);
        if self.is_down.load(Ordering::Relaxed) {
            return Err("the backend is down");
        }
        let real = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap()
            .as_secs_f64();
        let simulated = Clock::start().wall_ms() as f64 / 1000.0;
        let (room, id) = (InfoHash::of_topic(topic).to_string(), address.to_string());
        let token = json!({"iat": real, "exp": real + 3000.0, "infohashes": [room], "easypeers": {"user": id, "write": true}});
        let pass = json!({
            "aud": "easypeers-pass", "iat": simulated, "exp": simulated + PASS_LIFETIME_S,
            "infohash": room, "address": id, "write": true, "user": {"id": id},
        });
        let text = json!({
            "version": 1, "key": Key::edit_text(&[1; 32]), "issuers": [HEXLOWER.encode(public_key())],
            "token": sign(&ISSUER, &token), "pass": sign(&ISSUER, &pass),
        });
        Ok(text.to_string())
    }
}
