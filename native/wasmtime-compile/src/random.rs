//! Seeded input for property tests. `PROPERTY_RUNS` and `PROPERTY_SEED` turn them into a fuzz run.

/// xorshift64.
pub(crate) struct Random(pub(crate) u64);

impl Random {
    pub(crate) fn below(&mut self, bound: u32) -> u32 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 >> 32) as u32 % bound
    }

    pub(crate) fn small(&mut self) -> i32 {
        self.below(12).cast_signed() - 1
    }

    /// Replaces one byte with a control opcode or a small number.
    pub(crate) fn corrupt(&mut self, module: &[u8]) -> Vec<u8> {
        let mut corrupted = module.to_vec();
        let at = self.below(u32::MAX) as usize % corrupted.len();
        corrupted[at] = self.below(20).to_le_bytes()[0];
        corrupted
    }
}

pub(crate) fn generate<T>(case: impl Fn(&mut Random) -> T) -> impl Iterator<Item = T> {
    let mut random = Random(setting("PROPERTY_SEED", 1).wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1);
    (0..setting("PROPERTY_RUNS", 50)).map(move |_| case(&mut random))
}

fn setting(name: &str, default: u64) -> u64 {
    let value = std::env::var(name).ok();
    value.and_then(|text| text.parse().ok()).unwrap_or(default)
}
