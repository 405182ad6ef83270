//! The optional exports of a core module. One that is missing, or has another type, is skipped.

use host::RunState;
use wasmtime::{Result, Store, TypedFunc, WasmParams, WasmResults};

use crate::call::CoreGuest;

pub(crate) const RESUME: &str = "wasmfn_resume";

impl CoreGuest {
    /// Tells the guest its run's memory limit. Returns whether it wants to know.
    pub(crate) async fn set_memory_limit(
        &self,
        store: &mut Store<RunState>,
        limit_bytes: usize,
    ) -> Result<bool> {
        let Some(hook) = self.hook::<u64, ()>(store, "wasmfn_set_memory_limit") else {
            return Ok(false);
        };
        hook.call_async(store, limit_bytes as u64).await?;
        Ok(true)
    }

    /// Lets a guest that was restored from a snapshot read its environment. Returns whether it can
    /// handle an environment or a `/tmp` that its start did not see.
    pub(crate) async fn resume(&self, store: &mut Store<RunState>) -> Result<bool> {
        match self.hook::<(), u32>(store, RESUME) {
            Some(hook) => Ok(hook.call_async(store, ()).await? == 1),
            None => Ok(false),
        }
    }

    /// Lets the guest collect garbage.
    pub(crate) async fn before_snapshot(&self, store: &mut Store<RunState>) -> Result<()> {
        match self.hook::<(), ()>(store, "wasmfn_before_snapshot") {
            Some(hook) => hook.call_async(store, ()).await,
            None => Ok(()),
        }
    }

    /// The sample request that the module embeds; empty if it has none.
    pub(crate) async fn warm_up_request(&self, store: &mut Store<RunState>) -> Result<Vec<u8>> {
        let Some(hook) = self.hook::<(), u64>(store, "wasmfn_warm_up_request") else {
            return Ok(Vec::new());
        };
        let packed = hook.call_async(&mut *store, ()).await?;
        let (at, length) = ((packed >> 32) as usize, (packed & 0xffff_ffff) as usize);
        match self.memory.data(&*store).get(at..at + length) {
            Some(request) => Ok(host::unmetered(|| request.to_vec())),
            None => wasmtime::bail!("wasmfn_warm_up_request returned a range outside its memory"),
        }
    }

    fn hook<Params: WasmParams, Results: WasmResults>(
        &self,
        store: &mut Store<RunState>,
        name: &str,
    ) -> Option<TypedFunc<Params, Results>> {
        self.instance.get_func(&mut *store, name)?.typed(store).ok()
    }
}
