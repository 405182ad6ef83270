//! What the compiler may use, set by itself before it reads the module.

use std::sync::OnceLock;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Only a little below the server, whose workers may fill every core. Beside one of them, a compiler
/// thread gets two fifths of the core.
const NICENESS: i32 = 2;
/// Makes the out-of-memory killer choose the compiler before the server, whose score a kubelet sets to
/// up to 999. Since Kubernetes 1.28 on cgroup v2, it then kills the whole container anyway, unless the
/// node sets `singleProcessOOMKill`. [`limit_memory`] is what protects the server.
#[cfg(target_os = "linux")]
const OOM_SCORE: &str = "1000";
/// Between the signal that says that the CPU time is over and the one that nothing survives. That
/// one would look like the out-of-memory killer's.
const CPU_GRACE_SECONDS: u64 = 5;
/// An instance of a module reserves 4 GiB and uses what a run may use.
const INSTANCE_ADDRESS_SPACE_BYTES: u64 = 8 << 30;
/// A compiled module holds its memory as well, and several times while it is made.
const SNAPSHOT_ADDRESS_SPACE_BYTES: u64 = 512 << 20;
/// Address space that holds no private memory: the program and its libraries.
const UNUSED_ADDRESS_SPACE_BYTES: u64 = 64 << 20;

/// The address space limit that stands in for the memory limit, if the kernel does not enforce that.
static ADDRESS_SPACE_CEILING: OnceLock<u64> = OnceLock::new();

/// Limits CPU time, address space and priority, and dies with the parent. Priorities are best effort:
/// a container may not let us change them.
///
/// `runs_the_module` = [`with_room_for_an_instance`] will be called.
///
/// # Errors
///
/// When a limit cannot be set; the compile must not go on without it.
pub(crate) fn apply(
    cpu_seconds: u64,
    address_space_bytes: u64,
    runs_the_module: bool,
) -> Result<(), String> {
    #[cfg(target_os = "linux")]
    {
        rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))
            .map_err(|error| format!("its end with the server's: {error}"))?;
        let _ = std::fs::write("/proc/self/oom_score_adj", OOM_SCORE);
    }
    let _ = rustix::process::nice(NICENESS);
    limit(Resource::Cpu, cpu_seconds, cpu_seconds + CPU_GRACE_SECONDS)
        .map_err(|error| format!("CPU time (ulimit -t) to {cpu_seconds} s: {error}"))?;
    let reserve = if runs_the_module {
        INSTANCE_ADDRESS_SPACE_BYTES
    } else {
        0
    };
    let inherited = getrlimit(Resource::As).maximum.unwrap_or(u64::MAX);
    let most = (address_space_bytes + reserve)
        .min(inherited)
        .max(address_space_bytes);
    let limited = limit(Resource::As, address_space_bytes, most);
    required_on_linux(std::env::consts::OS, limited).map_err(|error| {
        let mebibytes = address_space_bytes >> 20;
        format!("address space (ulimit -v) to {mebibytes} MiB: {error}")
    })?;
    // A core dump of the compiler would hold the module.
    limit(Resource::Core, 0, 0).map_err(|error| format!("core dumps (ulimit -c) to none: {error}"))
}

/// Limits private writable memory: the heap, thread stacks and an instance's linear memory. Unlike the
/// address space, this excludes reservations and mapped files. Only Linux applies it to `mmap`. gVisor
/// does not, so there the address space is limited instead.
pub(crate) fn limit_memory(bytes: u64) -> Result<(), String> {
    if !cfg!(target_os = "linux") {
        return Ok(());
    }
    limit(Resource::Data, bytes, bytes)
        .map_err(|error| format!("memory (ulimit -d) to {} MiB: {error}", bytes >> 20))?;
    if !can_allocate(bytes) {
        return Ok(());
    }
    // Each further arena would reserve 64 MiB that the other threads cannot use.
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    mallopt(M_ARENA_MAX, 1);
    let ceiling = *ADDRESS_SPACE_CEILING.get_or_init(|| bytes + UNUSED_ADDRESS_SPACE_BYTES);
    let Rlimit { current, maximum } = getrlimit(Resource::As);
    let current = current.unwrap_or(u64::MAX).min(ceiling);
    limit(Resource::As, current, maximum.unwrap_or(u64::MAX)).map_err(|error| {
        format!(
            "address space (ulimit -v) to {} MiB: {error}",
            current >> 20
        )
    })
}

/// Tries an allocation. Its pages are never touched, so it uses no memory.
fn can_allocate(bytes: u64) -> bool {
    let mut block = Vec::<u8>::new();
    let reserved = block.try_reserve_exact(usize::try_from(bytes).unwrap_or(usize::MAX));
    std::hint::black_box(&block);
    reserved.is_ok()
}

/// Does what takes an instance's address space on top of `address_space_bytes`. Afterwards there is as much
/// as before, and what a snapshot takes.
pub(crate) fn with_room_for_an_instance<T>(
    address_space_bytes: u64,
    work: impl FnOnce() -> T,
) -> T {
    let most = getrlimit(Resource::As).maximum;
    let set = |current| {
        // When it fails, so does the work, which says more.
        let _ = setrlimit(
            Resource::As,
            Rlimit {
                current,
                maximum: most,
            },
        );
    };
    set(most);
    let done = work();
    let ceiling = ADDRESS_SPACE_CEILING.get().copied().unwrap_or(u64::MAX);
    set(Some(
        ceiling.min(address_space_bytes + SNAPSHOT_ADDRESS_SPACE_BYTES),
    ));
    done
}

/// Gives the system what was freed: what is done next has a peak of its own.
pub(crate) fn return_memory() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    malloc_trim(0);
}

#[cfg(all(target_os = "linux", target_env = "gnu"))]
const M_ARENA_MAX: i32 = -8;

#[cfg(all(target_os = "linux", target_env = "gnu"))]
unsafe extern "C" {
    safe fn mallopt(parameter: i32, value: i32) -> i32;
    safe fn malloc_trim(keep_bytes: usize) -> i32;
}

/// macOS rejects an address space limit below the process's virtual size, which starts at hundreds of GiB.
fn required_on_linux(os: &str, limited: rustix::io::Result<()>) -> rustix::io::Result<()> {
    if os == "linux" { limited } else { Ok(()) }
}

fn limit(resource: Resource, soft: u64, hard: u64) -> rustix::io::Result<()> {
    let limit = Rlimit {
        current: Some(soft),
        maximum: Some(hard),
    };
    setrlimit(resource, limit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rejected_address_space_limit_is_fatal_only_on_linux() {
        let rejected = Err(rustix::io::Errno::INVAL);

        assert_eq!(required_on_linux("linux", rejected), rejected);
        assert_eq!(required_on_linux("macos", rejected), Ok(()));
    }
}
