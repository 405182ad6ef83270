//! Makes glibc and V8 return unused memory to the system. With another C library, nothing happens.

use napi_derive::napi;

/// Returns the allocator's free pages to the system.
#[napi(catch_unwind)]
pub fn trim_memory() {
    system::trim();
}

/// Fixes the allocator's `M_TRIM_THRESHOLD` and `M_MMAP_THRESHOLD`.
#[napi(catch_unwind)]
pub fn tune_allocator(trim_threshold_bytes: i32, mmap_threshold_bytes: i32) {
    system::set_thresholds(trim_threshold_bytes, mmap_threshold_bytes);
}

/// Starts an incremental garbage collection that also shrinks the heap. Returns false if it cannot.
#[napi(catch_unwind)]
#[must_use]
pub fn start_shrinking_heap() -> bool {
    system::notify_memory_pressure()
}

#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod system {
    use std::ffi::{CStr, c_char, c_void};
    use std::mem::transmute;

    const M_TRIM_THRESHOLD: i32 = -1;
    const M_MMAP_THRESHOLD: i32 = -3;
    const RTLD_DEFAULT: *mut c_void = std::ptr::null_mut();

    // Node-API lacks these methods of `v8::Isolate`, but Node exports them for C++ addons.
    const GET_CURRENT: &CStr = c"_ZN2v87Isolate10GetCurrentEv";
    const NOTIFY: &CStr = c"_ZN2v87Isolate26MemoryPressureNotificationENS_19MemoryPressureLevelE";
    const MODERATE_PRESSURE: i32 = 1;

    type GetCurrent = unsafe extern "C" fn() -> *mut c_void;
    type Notify = unsafe extern "C" fn(isolate: *mut c_void, level: i32);

    unsafe extern "C" {
        safe fn malloc_trim(keep_bytes: usize) -> i32;
        safe fn mallopt(parameter: i32, value: i32) -> i32;
        fn dlsym(handle: *mut c_void, name: *const c_char) -> *mut c_void;
    }

    pub fn trim() {
        malloc_trim(0);
    }

    pub fn set_thresholds(trim_bytes: i32, mmap_bytes: i32) {
        mallopt(M_TRIM_THRESHOLD, trim_bytes);
        mallopt(M_MMAP_THRESHOLD, mmap_bytes);
    }

    pub fn notify_memory_pressure() -> bool {
        // SAFETY: a mangled name includes the parameter types, so a changed method is not found.
        // JavaScript calls this, so the thread has a current isolate.
        unsafe {
            let get_current = dlsym(RTLD_DEFAULT, GET_CURRENT.as_ptr());
            let notify = dlsym(RTLD_DEFAULT, NOTIFY.as_ptr());
            if get_current.is_null() || notify.is_null() {
                return false;
            }
            let isolate = transmute::<*mut c_void, GetCurrent>(get_current)();
            transmute::<*mut c_void, Notify>(notify)(isolate, MODERATE_PRESSURE);
        }
        true
    }
}

#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
mod system {
    pub fn trim() {}

    pub fn set_thresholds(_: i32, _: i32) {}

    pub fn notify_memory_pressure() -> bool {
        false
    }
}
