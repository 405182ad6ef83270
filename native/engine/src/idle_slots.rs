//! Returns the pages that the pool's unused slots keep for their next run.
//!
//! wasmtime has no call for that, and does not let us choose a slot. An empty module therefore
//! borrows all of them, like any run, and their pages are discarded while it owns them.

use tokio::sync::{RwLock, RwLockReadGuard};
use wasm_encoder::{ExportKind, ExportSection, MemorySection, MemoryType};
use wasmtime::{Engine, Instance, Module, Result, Store};

const MEMORY: &str = "memory";

pub(crate) struct IdleSlots {
    /// Has nothing but a memory of zero pages.
    empty: Module,
    slot_bytes: usize,
    /// Shared by runs and exclusive to a release, so that no run finds the pool full because of one.
    pool_use: RwLock<()>,
}

impl IdleSlots {
    pub(crate) fn new(pool: &Engine, slot_bytes: usize) -> Result<Self> {
        let mut module = wasm_encoder::Module::new();
        module.section(MemorySection::new().memory(MemoryType {
            minimum: 0,
            maximum: None,
            memory64: false,
            shared: false,
            page_size_log2: None,
        }));
        module.section(ExportSection::new().export(MEMORY, ExportKind::Memory, 0));
        Ok(Self {
            empty: Module::new(pool, module.finish())?,
            slot_bytes,
            pool_use: RwLock::new(()),
        })
    }

    /// Waits for a release in progress, which takes milliseconds, and prevents the next.
    pub(crate) async fn hold(&self) -> RwLockReadGuard<'_, ()> {
        self.pool_use.read().await
    }

    /// Returns false, and releases nothing, if a run is in progress.
    pub(crate) fn release(&self) -> bool {
        let Ok(_exclusive) = self.pool_use.try_write() else {
            return false;
        };
        let mut store = Store::new(self.empty.engine(), ());
        while let Ok(instance) = Instance::new(&mut store, &self.empty, &[]) {
            if let Some(memory) = instance.get_memory(&mut store, MEMORY) {
                // SAFETY: the slot belongs to this instance, whose memory may grow to `slot_bytes`
                // in place. wasmtime has therefore reset that range to anonymous pages of zeros.
                unsafe { discard(memory.data_ptr(&store), self.slot_bytes) };
            }
        }
        true
    }
}

/// # Safety
///
/// The range must be private, anonymous and all zeros, so that it reads the same afterwards.
#[cfg(target_os = "linux")]
unsafe fn discard(start: *mut u8, bytes: usize) {
    use rustix::mm::{Advice, madvise};

    // SAFETY: guaranteed by the caller.
    let _ = unsafe { madvise(start.cast(), bytes, Advice::LinuxDontNeed) };
}

/// Slots keep pages only on Linux.
#[cfg(not(target_os = "linux"))]
unsafe fn discard(_: *mut u8, _: usize) {}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use futures::FutureExt as _;

    use super::*;
    use crate::config::{EngineConfig, pooling_engine, slot_bytes};

    fn idle_slots() -> IdleSlots {
        let config = EngineConfig {
            stack_limit_bytes: 512 << 10,
            memory_limit_bytes: 1 << 20,
            pool_slots: 2,
            quick_compiles: false,
        };
        IdleSlots::new(&pooling_engine(&config).unwrap(), slot_bytes(&config)).unwrap()
    }

    #[test]
    fn a_release_is_skipped_while_a_run_holds_the_pool() {
        let slots = idle_slots();

        let run = slots.hold().now_or_never().unwrap();
        assert!(!slots.release());

        drop(run);
        assert!(slots.release());
    }

    #[test]
    fn a_release_keeps_the_memory_of_a_live_instance() {
        let slots = idle_slots();
        let mut store = Store::new(slots.empty.engine(), ());
        let instance = Instance::new(&mut store, &slots.empty, &[]).unwrap();
        let memory = instance.get_memory(&mut store, MEMORY).unwrap();
        memory.grow(&mut store, 16).unwrap();
        memory.data_mut(&mut store).fill(7);

        assert!(slots.release());

        assert!(memory.data(&store).iter().all(|byte| *byte == 7));
    }
}
