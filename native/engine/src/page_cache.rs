//! Keeps cached files that runs do not need out of the container's working set.
//!
//! The kernel moves a page to its active list on the second read, and a kubelet counts that list.
//! Runs need only a small part of an artifact, and none of the module's file.

use std::fs::File;
use std::ops::Range;

/// Moves the cached pages of `file` to the inactive list, except those that are mapped. They stay
/// cached, so that no run has to wait for the disk. Failures are harmless, and ignored.
#[cfg(target_os = "linux")]
pub(crate) fn deactivate(file: &File, size_bytes: u64) {
    use rustix::mm::{Advice, MapFlags, ProtFlags, madvise, mmap, munmap};

    /// The advice applies only to mapped pages, which count against the address-space limit.
    const WINDOW_BYTES: usize = 4 << 20;

    let flags = MapFlags::SHARED | MapFlags::POPULATE;
    for offset in (0..size_bytes).step_by(WINDOW_BYTES) {
        // SAFETY: the mapping is new, and is removed without being accessed.
        unsafe {
            let anywhere = std::ptr::null_mut();
            let Ok(window) = mmap(anywhere, WINDOW_BYTES, ProtFlags::READ, flags, file, offset)
            else {
                return;
            };
            let _ = madvise(window, WINDOW_BYTES, Advice::LinuxCold);
            let _ = munmap(window, WINDOW_BYTES);
        }
    }
}

/// The same for the pages that only this mapping has.
#[cfg(target_os = "linux")]
pub(crate) fn deactivate_mapped(mapping: Range<*const u8>) {
    use rustix::mm::{Advice, madvise};

    let bytes = mapping.end.addr() - mapping.start.addr();
    // SAFETY: this advice changes no content, and the kernel checks the range.
    let _ = unsafe { madvise(mapping.start.cast_mut().cast(), bytes, Advice::LinuxCold) };
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn deactivate_mapped(_: Range<*const u8>) {}

#[cfg(not(target_os = "linux"))]
pub(crate) fn deactivate(_: &File, _: u64) {}
