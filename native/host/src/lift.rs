//! What a core module hands over by the canonical ABI, read as wasmtime reads it from a component: the
//! same bounds, in the same order, with the same sentences.

use wasmtime::component::Val;
use wasmtime::{Result, Trap, bail};

/// Reads values from a guest's memory, and counts what they take on the host.
pub struct Lift<'a> {
    memory: &'a [u8],
    /// Bytes that may still be copied; [`wasmtime::Store::hostcall_fuel`] at the start.
    fuel: usize,
}

impl<'a> Lift<'a> {
    #[must_use]
    pub fn new(memory: &'a [u8], fuel: usize) -> Self {
        Self { memory, fuel }
    }

    /// A `list<u8>`.
    ///
    /// # Errors
    ///
    /// Outside memory, or too much.
    pub fn bytes(&mut self, ptr: u32, len: u32) -> Result<&'a [u8]> {
        let Some(bytes) = self.get(ptr, len as usize) else {
            bail!("list pointer/length out of bounds of memory");
        };
        self.spend(bytes.len())?;
        Ok(bytes)
    }

    /// A `string` in UTF-8.
    ///
    /// # Errors
    ///
    /// Outside memory, too much, or no UTF-8.
    pub fn string(&mut self, ptr: u32, len: u32) -> Result<&'a str> {
        let Some(bytes) = self.get(ptr, len as usize) else {
            bail!("string pointer/length out of bounds of memory");
        };
        self.spend(bytes.len())?;
        Ok(std::str::from_utf8(bytes)?)
    }

    /// A `list<tuple<string, string>>`, of which the first `kept` pairs are kept.
    ///
    /// # Errors
    ///
    /// As for its strings.
    pub fn pairs(&mut self, ptr: u32, len: u32, kept: usize) -> Result<Vec<(String, String)>> {
        const PAIR_BYTES: usize = 16;
        let place = (len as usize)
            .checked_mul(PAIR_BYTES)
            .and_then(|bytes| self.get(ptr, bytes));
        let Some(place) = place else {
            bail!("list pointer/length out of bounds of memory");
        };
        self.spend((len as usize).saturating_mul(size_of::<Val>()))?;
        if !ptr.is_multiple_of(4) {
            bail!("list pointer is not aligned");
        }
        let mut pairs = Vec::new();
        for pair in place.as_chunks::<PAIR_BYTES>().0 {
            self.spend(2 * size_of::<Val>())?;
            let [key, key_len, value, value_len] = words(pair);
            let key = self.string(key, key_len)?;
            let value = self.string(value, value_len)?;
            if pairs.len() < kept {
                pairs.push((key.to_owned(), value.to_owned()));
            }
        }
        Ok(pairs)
    }

    fn get(&self, ptr: u32, bytes: usize) -> Option<&'a [u8]> {
        let start = ptr as usize;
        self.memory.get(start..start.checked_add(bytes)?)
    }

    fn spend(&mut self, bytes: usize) -> Result<()> {
        let Some(left) = self.fuel.checked_sub(bytes) else {
            bail!(Trap::HostcallFuelExhausted);
        };
        self.fuel = left;
        Ok(())
    }
}

fn words(pair: &[u8; 16]) -> [u32; 4] {
    let word = |at: usize| u32::from_le_bytes([pair[at], pair[at + 1], pair[at + 2], pair[at + 3]]);
    [word(0), word(4), word(8), word(12)]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_within_memory_and_fuel() {
        let mut memory = vec![0; 64];
        memory[40..44].copy_from_slice("grü".as_bytes());
        memory[44..46].copy_from_slice(b"\xff\xff");
        let lift = |fuel| Lift::new(&memory, fuel);
        let refusal = |result: Result<&str>| result.unwrap_err().to_string();

        assert_eq!(lift(4).string(40, 4).unwrap(), "grü");
        assert_eq!(lift(0).string(64, 0).unwrap(), "");
        assert_eq!(lift(4).bytes(60, 4).unwrap(), [0; 4]);
        assert!(refusal(lift(3).string(40, 4)).contains("too much data"));
        assert!(refusal(lift(99).string(44, 2)).contains("utf-8"));
        for (ptr, len) in [(63, 2), (u32::MAX, u32::MAX), (65, 0)] {
            assert!(refusal(lift(99).string(ptr, len)).contains("out of bounds"));
            assert!(lift(99).bytes(ptr, len).is_err());
        }
    }

    #[test]
    fn reads_pairs_and_keeps_the_first() {
        let mut memory = vec![0; 64];
        for (at, word) in [32_u32, 1, 33, 2, 32, 0, 34, 1].iter().enumerate() {
            memory[4 * at..4 * at + 4].copy_from_slice(&word.to_le_bytes());
        }
        memory[32..35].copy_from_slice(b"abc");
        let owned = |key: &str, value: &str| (key.to_owned(), value.to_owned());
        let lift = || Lift::new(&memory, 10_000);

        assert_eq!(
            lift().pairs(0, 2, 9).unwrap(),
            [owned("a", "bc"), owned("", "c")]
        );
        assert_eq!(lift().pairs(0, 2, 1).unwrap(), [owned("a", "bc")]);
        assert!(lift().pairs(1, 1, 9).is_err(), "not aligned");
        assert!(lift().pairs(56, 1, 9).is_err(), "outside memory");
        assert!(Lift::new(&memory, 100).pairs(0, 2, 9).is_err(), "too much");
        assert!(lift().pairs(0, u32::MAX, 9).is_err(), "overflows");
    }
}
