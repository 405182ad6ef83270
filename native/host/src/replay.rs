//! What makes a run repeatable, for commands that compare answers. No run of a server has it.

use std::time::Duration;

use chacha20::ChaCha8Rng;
use chacha20::rand_core::SeedableRng as _;
use wasmtime_wasi::{HostWallClock, WasiCtxBuilder};

/// The time of day and the random numbers of a run. The monotonic clock goes on: guests sleep by it.
#[derive(Clone, Copy, Debug)]
pub struct Replay {
    /// Since 1970. It stands still, so that it does not matter how often a guest asks.
    pub time: Duration,
    pub seed: u32,
}

/// Each has numbers of its own: what a guest draws from one does not move another.
#[derive(Clone, Copy)]
enum Stream {
    Secure,
    Insecure,
    Snapshot,
}

impl Replay {
    /// For the generators that a guest has seeded before its snapshot was taken.
    #[must_use]
    pub fn snapshot_random(self) -> ChaCha8Rng {
        self.random(Stream::Snapshot)
    }

    pub(crate) fn apply(self, wasi: &mut WasiCtxBuilder) {
        wasi.wall_clock(self)
            .secure_random(self.random(Stream::Secure))
            .insecure_random(self.random(Stream::Insecure))
            .insecure_random_seed(self.seed.into());
    }

    fn random(self, stream: Stream) -> ChaCha8Rng {
        ChaCha8Rng::seed_from_u64((stream as u64) << 32 | u64::from(self.seed))
    }
}

impl HostWallClock for Replay {
    fn resolution(&self) -> Duration {
        Duration::from_millis(1)
    }

    fn now(&self) -> Duration {
        self.time
    }
}
