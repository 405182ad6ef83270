//! The memory check at each transition between the guest and the host.

use std::pin::Pin;
use std::task::{Context, Poll};

use wasmtime::{CallHook, CallHookHandler, Result, StoreHookState};

use crate::state::RunState;

/// Before the guest continues, fails a run that is over its limit, and pauses one whose host memory has
/// outgrown its grant.
pub struct MemoryHook {
    /// The stack size of one call into the guest.
    pub stack_bytes: usize,
}

// Written without `async_trait`, which would allocate a future for every host call.
impl CallHookHandler<RunState> for MemoryHook {
    fn handle_call_event<'hook, 'store, 'future>(
        &'hook self,
        mut store: StoreHookState<'store, RunState>,
        hook: CallHook,
    ) -> Pin<Box<dyn Future<Output = Result<()>> + Send + 'future>>
    where
        'hook: 'future,
        'store: 'future,
    {
        let budget = &mut store.data_mut().budget;
        if let Err(error) = budget.on_transition(hook, self.stack_bytes) {
            return Box::pin(async move { Err(error.into()) });
        }
        if hook.entering_host() || budget.is_granted() {
            return Box::pin(Continue);
        }
        let held = budget.held();
        Box::pin(async move {
            held.wait_for_grant().await;
            Ok(())
        })
    }
}

/// A ready future without a size, so that boxing it allocates nothing.
struct Continue;

impl Future for Continue {
    type Output = Result<()>;

    fn poll(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Self::Output> {
        Poll::Ready(Ok(()))
    }
}
