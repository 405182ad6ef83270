//! One memory budget for a whole run.

use std::fmt;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::task::Poll;

use async_trait::async_trait;
use wasmtime::{CallHook, ResourceLimiterAsync, Result};

use crate::cancel::CancelToken;
use crate::grant::MemoryGrant;
use crate::heap::metered;

/// A table element is a pointer on the host.
const TABLE_ELEMENT_BYTES: usize = 8;
/// Core instances, tables and memories of one run; real toolchains stay under a quarter of it.
/// Instantiating one has no epoch check.
const MAX_OBJECTS: usize = 100;
/// Host memory that any run may use beyond its limit, for its instances, handles and output. The
/// instance of a 77 MB Go guest takes 1.5 MB.
const BASE_ALLOWANCE_BYTES: usize = 2 << 20;
/// What a run with an egress grant may use in addition: the largest request and the largest response.
pub const EGRESS_ALLOWANCE_BYTES: usize = 8 << 20;

/// Calls into the guest whose stacks are not charged: the run itself, and the guest's allocator.
const UNCHARGED_CALLS: usize = 2;

/// Counts every linear memory and table of a run against one limit, and the files of its private
/// `/tmp` with them. Host allocations may use the rest of the limit plus an allowance, so a guest
/// that fills its memory can still call the host.
///
/// wasmtime asks per memory and per table, so a component with a hundred memories would get a
/// hundred times a per-memory limit.
pub struct MemoryBudget {
    held: Arc<HeldMemory>,
    denials: u32,
    /// Calls into the guest that have not returned.
    calls: usize,
}

/// What a run holds of its limit, in bytes.
pub struct HeldMemory {
    limit: usize,
    /// The limit plus the allowance: the bound on `used` and `host` together.
    total_limit: usize,
    used: AtomicUsize,
    peak: AtomicUsize,
    /// Allocated by the host, in Rust or in Node, on the run's behalf.
    host: AtomicUsize,
    host_peak: AtomicUsize,
    /// Set for good when a check fails.
    exceeded: CancelToken,
    /// `None` = run memory is unbounded.
    grant: Option<Arc<MemoryGrant>>,
}

/// Host allocations have exceeded the run's budget. The text has no sizes, which depend on timing.
#[derive(Clone, Copy, Debug)]
pub struct OverBudget;

impl fmt::Display for OverBudget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(
            "host memory for its HTTP requests, responses, streams and handles counts against the limit",
        )
    }
}

impl std::error::Error for OverBudget {}

impl HeldMemory {
    pub(crate) fn limit_bytes(&self) -> usize {
        self.limit
    }

    /// Whether the limit allows that many bytes more. Then they are taken.
    pub(crate) fn take(&self, bytes: usize) -> bool {
        let left_by_host = self.total_limit.saturating_sub(self.host_bytes());
        let more = |used: usize| {
            let total = used.checked_add(bytes)?;
            (total <= self.limit.min(left_by_host)).then_some(total)
        };
        let taken = self.used.try_update(Relaxed, Relaxed, more);
        if let Ok(used) = taken {
            self.peak.fetch_max(used + bytes, Relaxed);
        }
        taken.is_ok()
    }

    pub(crate) fn give_back(&self, bytes: usize) {
        self.used.fetch_sub(bytes, Relaxed);
    }

    /// The allocator calls this, so it must not allocate.
    pub(crate) fn add_host(&self, bytes: usize) {
        let host = self.host.fetch_add(bytes, Relaxed).saturating_add(bytes);
        if host > self.host_peak.load(Relaxed) {
            self.host_peak.fetch_max(host, Relaxed);
        }
    }

    /// Includes the total size of `/tmp` in the peak of host memory, because its pages are on the
    /// host's heap too. They are charged with [`Self::take`].
    pub(crate) fn record_tmp_size(&self, bytes: usize) {
        self.host_peak
            .fetch_max(self.host_bytes().saturating_add(bytes), Relaxed);
    }

    pub(crate) fn remove_host(&self, bytes: usize) {
        self.host.fetch_sub(bytes, Relaxed);
    }

    pub(crate) fn host_bytes(&self) -> usize {
        self.host.load(Relaxed)
    }

    /// The run memory that the run needs. Its slot covers the base allowance.
    pub(crate) fn needed_bytes(&self) -> usize {
        let total = self.used.load(Relaxed).saturating_add(self.host_bytes());
        total.saturating_sub(BASE_ALLOWANCE_BYTES)
    }

    pub(crate) async fn wait_for_grant(&self) {
        if let Some(grant) = &self.grant {
            grant.wait_for(self.needed_bytes()).await;
        }
    }

    /// The most that the guest's memories, tables and `/tmp` held at once.
    #[must_use]
    pub fn peak_bytes(&self) -> usize {
        self.peak.load(Relaxed)
    }

    /// The most host memory that the run held at once, including `/tmp`.
    #[must_use]
    pub fn peak_host_bytes(&self) -> usize {
        self.host_peak.load(Relaxed)
    }

    /// # Errors
    ///
    /// When the run is over its budget, or was at an earlier check.
    pub fn check(&self) -> Result<(), OverBudget> {
        if self.used.load(Relaxed).saturating_add(self.host_bytes()) > self.total_limit {
            self.exceeded.cancel();
        }
        if self.exceeded.is_cancelled() {
            return Err(OverBudget);
        }
        Ok(())
    }

    /// Awaits a call of the guest, and charges its heap allocations to the run.
    ///
    /// # Errors
    ///
    /// As soon as a check fails on any thread, even if the guest is waiting in a host call.
    pub async fn enforce<F: Future>(self: &Arc<Self>, call: F) -> Result<F::Output, OverBudget> {
        let mut call = pin!(metered(self, call));
        let mut exceeded = pin!(self.exceeded.cancelled());
        poll_fn(|cx| {
            let output = call.as_mut().poll(cx);
            self.check()?;
            if output.is_pending() && exceeded.as_mut().poll(cx).is_ready() {
                return Poll::Ready(Err(OverBudget));
            }
            output.map(Ok)
        })
        .await
    }
}

impl MemoryBudget {
    /// For a run without an egress grant.
    #[must_use]
    pub fn new(limit_bytes: usize) -> Self {
        Self::for_run(limit_bytes, false, None)
    }

    pub(crate) fn for_run(
        limit_bytes: usize,
        has_egress: bool,
        grant: Option<Arc<MemoryGrant>>,
    ) -> Self {
        let egress_bytes = if has_egress {
            EGRESS_ALLOWANCE_BYTES
        } else {
            0
        };
        Self::with_allowance(limit_bytes, BASE_ALLOWANCE_BYTES + egress_bytes, grant)
    }

    fn with_allowance(
        limit_bytes: usize,
        allowance_bytes: usize,
        grant: Option<Arc<MemoryGrant>>,
    ) -> Self {
        Self {
            held: Arc::new(HeldMemory {
                limit: limit_bytes,
                total_limit: limit_bytes.saturating_add(allowance_bytes),
                used: AtomicUsize::new(0),
                peak: AtomicUsize::new(0),
                host: AtomicUsize::new(0),
                host_peak: AtomicUsize::new(0),
                exceeded: CancelToken::default(),
                grant,
            }),
            denials: 0,
            calls: 0,
        }
    }

    /// Checks the budget whenever the guest is about to continue. Each async task of a component
    /// has a stack of its own outside the heap, so concurrent calls are charged `stack_bytes` each.
    ///
    /// # Errors
    ///
    /// As for [`HeldMemory::check`].
    pub fn on_transition(&mut self, hook: CallHook, stack_bytes: usize) -> Result<(), OverBudget> {
        match hook {
            CallHook::CallingWasm => {
                self.calls += 1;
                if self.calls > UNCHARGED_CALLS {
                    self.held.add_host(stack_bytes);
                }
                self.held.check()
            }
            CallHook::ReturningFromWasm => {
                if self.calls > UNCHARGED_CALLS {
                    self.held.remove_host(stack_bytes);
                }
                self.calls = self.calls.saturating_sub(1);
                Ok(())
            }
            CallHook::ReturningFromHost => self.held.check(),
            CallHook::CallingHost => Ok(()),
        }
    }

    /// Whether the run's grant covers what it holds.
    pub(crate) fn is_granted(&self) -> bool {
        let held = &self.held;
        let grant = held.grant.as_ref();
        grant.is_none_or(|grant| grant.covers(held.needed_bytes()))
    }

    /// For what else takes memory from the same limit.
    #[must_use]
    pub fn held(&self) -> Arc<HeldMemory> {
        Arc::clone(&self.held)
    }

    /// Growths that were refused.
    #[must_use]
    pub fn denials(&self) -> u32 {
        self.denials
    }

    /// The most the run held at once.
    #[must_use]
    pub fn peak_bytes(&self) -> usize {
        self.held.peak_bytes()
    }

    /// Refuses growth only beyond the run's own limit. Below it, waits for a larger grant.
    async fn grow(&mut self, current_bytes: usize, desired_bytes: usize) -> bool {
        let fits = self.held.take(desired_bytes.saturating_sub(current_bytes));
        if fits {
            self.held.wait_for_grant().await;
        } else {
            self.denials = self.denials.saturating_add(1);
        }
        fits
    }
}

#[async_trait]
impl ResourceLimiterAsync for MemoryBudget {
    async fn memory_growing(
        &mut self,
        current: usize,
        desired: usize,
        maximum: Option<usize>,
    ) -> Result<bool> {
        // Past its own maximum the growth fails anyway; charging it would leak budget.
        if maximum.is_some_and(|maximum| desired > maximum) {
            return Ok(false);
        }
        Ok(self.grow(current, desired).await)
    }

    async fn table_growing(
        &mut self,
        current: usize,
        desired: usize,
        maximum: Option<usize>,
    ) -> Result<bool> {
        if maximum.is_some_and(|maximum| desired > maximum) {
            return Ok(false);
        }
        Ok(self
            .grow(
                current.saturating_mul(TABLE_ELEMENT_BYTES),
                desired.saturating_mul(TABLE_ELEMENT_BYTES),
            )
            .await)
    }

    fn instances(&self) -> usize {
        MAX_OBJECTS
    }

    fn tables(&self) -> usize {
        MAX_OBJECTS
    }

    fn memories(&self) -> usize {
        MAX_OBJECTS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn counts_all_memories_and_tables_together() {
        let mut budget = MemoryBudget::new(300_000);

        assert!(budget.memory_growing(0, 131_072, None).await.unwrap());
        assert!(budget.memory_growing(0, 131_072, None).await.unwrap());
        assert!(!budget.memory_growing(131_072, 196_608, None).await.unwrap());
        assert!(budget.table_growing(0, 4_000, None).await.unwrap());
        assert!(!budget.table_growing(4_000, 8_000, None).await.unwrap());
        assert_eq!(budget.denials(), 2);
        assert_eq!(budget.peak_bytes(), 2 * 131_072 + 32_000);
    }

    #[tokio::test]
    async fn charges_nothing_for_growth_past_the_maximum() {
        let mut budget = MemoryBudget::new(200_000);

        assert!(
            !budget
                .memory_growing(0, 131_072, Some(65_536))
                .await
                .unwrap()
        );
        assert!(budget.memory_growing(0, 196_608, None).await.unwrap());
        assert_eq!(budget.denials(), 0);
    }

    #[tokio::test]
    async fn shares_the_limit_and_the_allowance_between_guest_and_host() {
        let mut budget = MemoryBudget::with_allowance(1_000, 100, None);
        let held = budget.held();

        held.add_host(600);
        assert!(!budget.memory_growing(0, 501, None).await.unwrap());
        held.remove_host(500);
        assert!(budget.memory_growing(0, 1_000, None).await.unwrap());
        assert!(held.check().is_ok());

        held.add_host(1);
        assert!(held.check().is_err());
        held.remove_host(101);
        assert!(held.check().is_err(), "a failed check is final");
    }

    #[tokio::test]
    async fn survives_sizes_that_overflow() {
        let mut budget = MemoryBudget::new(usize::MAX);

        assert!(budget.table_growing(0, usize::MAX, None).await.unwrap());
        assert!(!budget.memory_growing(0, usize::MAX, None).await.unwrap());
    }
}
