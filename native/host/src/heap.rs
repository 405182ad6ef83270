//! Attributes heap allocations to the run that makes them.
//!
//! Most host functions are wasmtime's, and they move a guest's data between handles, channels and
//! tasks. Metering in the allocator covers all of them, including those of a later version.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::future::poll_fn;
use std::pin::pin;
use std::ptr;
use std::sync::Arc;

use crate::limiter::{HeldMemory, MemoryBudget};

/// Null, or a pointer from [`Arc::as_ptr`].
type Owner = *const HeldMemory;

/// Room for the owner in front of each block, at malloc's alignment.
const HEADER_BYTES: usize = 16;

thread_local! {
    /// The run that this thread allocates for.
    static CURRENT: Cell<Owner> = const { Cell::new(ptr::null()) };
}

/// The system allocator, with the owning run recorded in front of each block. A block is credited
/// to its owner on whichever thread frees it.
///
/// An allocation never fails for the budget, because that would abort the process. The run is
/// stopped when the host call returns: see [`HeldMemory::check`].
pub struct MeteredAllocator;

// SAFETY: every block is a `System` block of the layout from `with_header`, and the caller gets the
// part after the header, which has the size and alignment that it asked for.
unsafe impl GlobalAlloc for MeteredAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        with_header(layout).map_or(ptr::null_mut(), |outer| {
            // SAFETY: `outer` is not empty, and is the layout of the block.
            unsafe { adopt(System.alloc(outer), outer) }
        })
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        with_header(layout).map_or(ptr::null_mut(), |outer| {
            // SAFETY: as in `alloc`.
            unsafe { adopt(System.alloc_zeroed(outer), outer) }
        })
    }

    unsafe fn dealloc(&self, data: *mut u8, layout: Layout) {
        // SAFETY: `data` came from `adopt`, so `with_header` has succeeded for this layout.
        unsafe {
            let outer = with_header(layout).unwrap_unchecked();
            let (block, owner) = header_of(data, outer);
            System.dealloc(block, outer);
            credit(owner, outer.size());
        }
    }

    unsafe fn realloc(&self, data: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        let resized = Layout::from_size_align(new_size, layout.align()).ok();
        let Some(resized) = resized.and_then(with_header) else {
            return ptr::null_mut();
        };
        // SAFETY: as in `dealloc`. Both layouts have the same alignment, and so the same header.
        unsafe {
            let outer = with_header(layout).unwrap_unchecked();
            let (block, owner) = header_of(data, outer);
            let block = System.realloc(block, outer, resized.size());
            if !block.is_null() {
                credit(owner, outer.size());
            }
            adopt(block, resized)
        }
    }
}

/// The header is as long as the result's alignment.
fn with_header(layout: Layout) -> Option<Layout> {
    let header = layout.align().max(HEADER_BYTES);
    Layout::from_size_align(layout.size().checked_add(header)?, header).ok()
}

/// Charges `block` to the current run, and returns the part after its header.
///
/// # Safety
///
/// `block` is null or a live block of `outer`.
unsafe fn adopt(block: *mut u8, outer: Layout) -> *mut u8 {
    if block.is_null() {
        return block;
    }
    let owner = current();
    // SAFETY: `with_owner` keeps the current owner alive, and the header has room for a pointer.
    unsafe {
        if let Some(memory) = owner.as_ref() {
            Arc::increment_strong_count(owner);
            memory.add_host(outer.size());
        }
        block.cast::<Owner>().write_unaligned(owner);
        block.add(outer.align())
    }
}

/// # Safety
///
/// `adopt` returned `data` for a block of `outer` that is still live.
unsafe fn header_of(data: *mut u8, outer: Layout) -> (*mut u8, Owner) {
    // SAFETY: the inverse of `adopt`.
    unsafe {
        let block = data.sub(outer.align());
        (block, block.cast::<Owner>().read_unaligned())
    }
}

/// # Safety
///
/// `owner` is from the header of a block, and is credited once for that block.
unsafe fn credit(owner: Owner, bytes: usize) {
    if !owner.is_null() {
        // SAFETY: this takes over the reference that `adopt` added.
        unsafe { Arc::from_raw(owner) }.remove_host(bytes);
    }
}

// A fiber can resume on another thread, so no caller may cache the address of the thread-local.
#[inline(never)]
fn current() -> Owner {
    CURRENT.get()
}

#[inline(never)]
fn replace_current(owner: Owner) -> Owner {
    CURRENT.replace(owner)
}

/// `work` must not suspend a fiber that it did not resume itself.
fn with_owner<T>(owner: Option<&Arc<HeldMemory>>, work: impl FnOnce() -> T) -> T {
    struct Restore(Owner);
    impl Drop for Restore {
        fn drop(&mut self) {
            replace_current(self.0);
        }
    }
    let _restore = Restore(replace_current(owner.map_or(ptr::null(), Arc::as_ptr)));
    work()
}

/// Awaits `future`, and charges what it allocates to `memory`.
pub(crate) async fn metered<F: Future>(memory: &Arc<HeldMemory>, future: F) -> F::Output {
    let mut future = pin!(future);
    poll_fn(|cx| with_owner(Some(memory), || future.as_mut().poll(cx))).await
}

/// Returns the result of `work`, and the bytes that it allocated on this thread and has not freed.
/// `work` must not call the guest.
pub fn measured<T>(work: impl FnOnce() -> T) -> (T, usize) {
    let memory = MemoryBudget::new(0).held();
    let result = with_owner(Some(&memory), work);
    (result, memory.host_bytes())
}

/// Charges the allocations of `work` to no run: for memory that is counted or bounded elsewhere.
/// `work` must not call the guest.
pub fn unmetered<T>(work: impl FnOnce() -> T) -> T {
    with_owner(None, work)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[global_allocator]
    static ALLOCATOR: MeteredAllocator = MeteredAllocator;

    #[test]
    fn credits_the_owner_when_another_thread_frees_a_block() {
        let memory = MemoryBudget::new(0).held();

        let block = with_owner(Some(&memory), || vec![0_u8; 1_000]);
        assert_eq!(memory.host_bytes(), 1_000 + HEADER_BYTES);

        std::thread::spawn(|| drop(block)).join().unwrap();
        assert_eq!(memory.host_bytes(), 0);
        assert_eq!(Arc::strong_count(&memory), 1);
    }

    #[test]
    fn charges_a_resized_block_to_the_run_that_resizes_it() {
        let (first, second) = (MemoryBudget::new(0).held(), MemoryBudget::new(0).held());
        let mut block = with_owner(Some(&first), || vec![7_u8; 100]);

        with_owner(Some(&second), || block.reserve_exact(900));

        assert_eq!(block, [7; 100]);
        assert_eq!(first.host_bytes(), 0);
        assert_eq!(second.host_bytes(), 1_000 + HEADER_BYTES);
    }

    #[test]
    fn measures_only_what_is_kept() {
        let (_kept, bytes) = measured(|| {
            drop(std::hint::black_box(vec![0_u8; 5_000]));
            std::hint::black_box(vec![0_u8; 1_000])
        });

        assert_eq!(bytes, 1_000 + HEADER_BYTES);
    }

    #[test]
    fn keeps_large_alignments() {
        #[derive(Clone)]
        #[repr(align(256))]
        struct Aligned(u8);
        let memory = MemoryBudget::new(0).held();

        let mut blocks = with_owner(Some(&memory), || vec![Aligned(7)]);
        with_owner(Some(&memory), || blocks.reserve_exact(9));

        assert!(blocks.as_ptr().is_aligned());
        assert_eq!(blocks[0].0, 7);
        assert_eq!(memory.host_bytes(), 11 * 256);
    }

    #[test]
    fn skips_unmetered_work_and_resumes_afterwards() {
        let memory = MemoryBudget::new(0).held();

        let _blocks = with_owner(Some(&memory), || {
            (unmetered(|| vec![0_u8; 1_000]), vec![0_u8; 10])
        });

        assert_eq!(memory.host_bytes(), 10 + HEADER_BYTES);
    }
}
