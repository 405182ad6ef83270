//! Host memory that is charged to a run before it is allocated, or that Node allocates.

use std::sync::Arc;

use crate::heap::unmetered;
use crate::limiter::{HeldMemory, OverBudget};

/// Bytes that count against a run until this is dropped.
pub struct Charge {
    memory: Arc<HeldMemory>,
    bytes: usize,
}

impl Charge {
    pub(crate) fn new(memory: &Arc<HeldMemory>) -> Self {
        Self {
            memory: Arc::clone(memory),
            bytes: 0,
        }
    }

    /// # Errors
    ///
    /// When the bytes do not fit the budget, which fails the run.
    pub fn add(&mut self, bytes: usize) -> Result<(), OverBudget> {
        self.bytes += bytes;
        self.memory.add_host(bytes);
        self.memory.check()
    }

    /// The run memory that the run needs, with this charge.
    #[must_use]
    pub fn needed_bytes(&self) -> usize {
        self.memory.needed_bytes()
    }

    /// Takes over the bytes of another charge of the same run.
    pub fn merge(&mut self, mut other: Self) {
        self.bytes += std::mem::take(&mut other.bytes);
    }

    /// Releases the bytes, and charges a copy of `bytes` in their place.
    ///
    /// # Errors
    ///
    /// As for [`Charge::add`].
    pub fn replace_with_copy(self, bytes: &[u8]) -> Result<ChargedBytes, OverBudget> {
        let mut copy = ChargedBytes::new(&self.memory);
        drop(self);
        copy.append(bytes)?;
        Ok(copy)
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.memory.remove_host(self.bytes);
    }
}

/// An HTTP body. Its charge is separate from its allocation, so that the charge does not depend on
/// when JavaScript collects a buffer.
pub struct ChargedBytes {
    bytes: Vec<u8>,
    charge: Charge,
}

impl ChargedBytes {
    pub(crate) fn new(memory: &Arc<HeldMemory>) -> Self {
        Self {
            bytes: Vec::new(),
            charge: Charge::new(memory),
        }
    }

    /// Charges bytes that were allocated in [`unmetered`].
    pub(crate) fn from_unmetered(
        memory: &Arc<HeldMemory>,
        bytes: Vec<u8>,
    ) -> Result<Self, OverBudget> {
        let mut charge = Charge::new(memory);
        charge.add(bytes.capacity())?;
        Ok(Self { bytes, charge })
    }

    pub(crate) fn append(&mut self, more: &[u8]) -> Result<(), OverBudget> {
        let (len, capacity) = (self.bytes.len(), self.bytes.capacity());
        let needed = len + more.len();
        if needed > capacity {
            // Powers of two, so that a body within its size limit is charged no more than that limit.
            let wanted = if len == 0 {
                needed
            } else {
                needed.next_power_of_two()
            };
            self.charge.add(wanted - capacity)?;
            unmetered(|| self.bytes.reserve_exact(wanted - len));
        }
        self.bytes.extend_from_slice(more);
        Ok(())
    }

    #[must_use]
    pub fn into_parts(self) -> (Vec<u8>, Charge) {
        (self.bytes, self.charge)
    }
}

impl AsRef<[u8]> for ChargedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}
