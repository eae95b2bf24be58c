//! The backend of an application with accounts.

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock, OnceLock};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use data_encoding::{BASE64, HEXLOWER};
use easypeers_proto::crypto::key::Key;
use easypeers_proto::crypto::pass::sign;
use serde_json::json;

use crate::{Identity, InfoHash, PeerId, Token};

static ISSUER: LazyLock<Identity> = LazyLock::new(|| Identity::from_seed(&[9; 32]));

/// Passes are short, so that every workload sees renewals.
const PASS_LIFETIME: Duration = Duration::from_secs(120);

#[derive(Default)]
pub(crate) struct Backend {
    pub(crate) calls: AtomicUsize,
    pub(crate) is_down: AtomicBool,
    /// How long the function of [`Self::token`] takes.
    pub(crate) latency_ms: AtomicU64,
    /// From now on, the user "successor" logs in with this peer address.
    pub(crate) handed_on: OnceLock<PeerId>,
    /// Replaces [`PASS_LIFETIME`].
    lifetime: Option<Duration>,
}

fn public_key() -> &'static [u8] {
    &ISSUER.public().as_bytes()[..32]
}

#[expect(
    clippy::disallowed_methods,
    reason = "the tracker judges tokens by the real time"
)]
fn real_time_s() -> f64 {
    let since_1970 = SystemTime::now().duration_since(UNIX_EPOCH);
    since_1970.unwrap().as_secs_f64()
}

impl Backend {
    pub(crate) fn with_lifetime(lifetime: Duration) -> Self {
        Self {
            lifetime: Some(lifetime),
            ..Self::default()
        }
    }

    /// The option with which a peer gets its passes. Unlike `login`, `join` then returns before the
    /// peer's task has run.
    pub(crate) fn token(self: Arc<Self>, topic: &'static str) -> Token {
        let fetch = move |address: String| {
            let backend = Arc::clone(&self);
            async move {
                let latency = Duration::from_millis(backend.latency_ms.load(Ordering::Relaxed));
                tokio::time::sleep(latency).await;
                (backend.pass(topic, address.parse().unwrap())).map_err(str::to_owned)
            }
        };
        Token::new(fetch).for_passes()
    }

    /// A removal that voids the tokens that this user has got so far.
    pub(crate) fn removal(user: &str) -> String {
        let claims = json!({"aud": "easypeers-removal", "iat": real_time_s(), "sub": user});
        sign(&ISSUER, &claims)
    }

    /// Gives a tracker the public key.
    pub(crate) fn configure(settings: &mut tracker::Settings) {
        let key = BASE64.encode(public_key());
        let pem = format!(
            "-----BEGIN PUBLIC KEY-----\nMCowBQYDK2VwAyEA{key}\n-----END PUBLIC KEY-----\n"
        );
        settings.token_secret = pem.parse().ok();
    }

    /// A writer's pass, whose user has the peer address as its id.
    pub(crate) fn pass(&self, topic: &str, address: PeerId) -> Result<String, &'static str> {
        self.calls.fetch_add(1, Ordering::Relaxed);
        if self.is_down.load(Ordering::Relaxed) {
            return Err("the backend is down");
        }
        let real = real_time_s();
        let simulated = crate::simulation::wall_ms().unwrap() as f64 / 1000.0;
        let lifetime = self.lifetime.unwrap_or(PASS_LIFETIME).as_secs_f64();
        let (room, id) = (InfoHash::of_topic(topic).to_string(), address.to_string());
        let user = match self.handed_on.get() == Some(&address) {
            true => "successor",
            false => &id,
        };
        let token = json!({"iat": real, "exp": real + 3000.0, "infohashes": [room], "easypeers": {"user": user, "write": true}});
        let pass = json!({
            "aud": "easypeers-pass", "iat": simulated, "exp": simulated + lifetime,
            "infohash": room, "address": id, "write": true, "user": {"id": user},
        });
        let text = json!({
            "version": 1, "key": Key::edit_text(&[1; 32]), "issuers": [HEXLOWER.encode(public_key())],
            "token": sign(&ISSUER, &token), "pass": sign(&ISSUER, &pass),
        });
        Ok(text.to_string())
    }
}
