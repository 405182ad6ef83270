//! How a guest is called, by each ABI.

use host::{Lift, RunState, unmetered};
use wasmtime::component::InstancePre as ComponentPre;
use wasmtime::{Error, Instance, Memory, Result as Traps, Store, TypedFunc, bail};

use crate::core_pre::CorePre;
use crate::failure::{BeforeCall, Failure, FailureKind};
use crate::unmetered::Unmetered;

/// Why a call has no answer.
pub(crate) enum Called {
    Error(Error),
    Failed(Failure),
}

impl From<Error> for Called {
    fn from(error: Error) -> Self {
        Self::Error(error)
    }
}

impl Called {
    /// `memory_denials` as for [`Failure::classify`].
    pub(crate) fn into_failure(self, memory_denials: u32) -> Failure {
        match self {
            Self::Error(error) => Failure::classify(&error, memory_denials),
            Self::Failed(failure) => failure,
        }
    }
}

fn bad_response(detail: &str) -> Called {
    Called::Failed(Failure::new(FailureKind::Response, detail))
}

/// An instance of a core module that has started.
pub(crate) struct CoreGuest {
    pub(crate) instance: Instance,
    pub(crate) memory: Memory,
    calls: Calls,
}

/// The functions by which a core module is called.
enum Calls {
    V1(CallsV1),
    /// The module inside a component.
    V2(CallsV2),
}

impl CoreGuest {
    /// Skips `_initialize`, for a snapshot.
    pub(crate) async fn instantiate(
        store: &mut Store<RunState>,
        pre: &CorePre,
    ) -> Result<Self, Error> {
        let instance = pre
            .instantiate(store)
            .await
            .map_err(|error| BeforeCall::Instantiation.name_in(error))?;
        Self::find(store, instance)
    }

    pub(crate) async fn start(store: &mut Store<RunState>, pre: &CorePre) -> Result<Self, Error> {
        let guest = Self::instantiate(store, pre).await?;
        let initialize = guest
            .instance
            .get_typed_func::<(), ()>(&mut *store, "_initialize");
        if let Ok(initialize) = initialize {
            initialize
                .call_async(&mut *store, ())
                .await
                .map_err(|error| BeforeCall::Initialize.name_in(error))?;
        }
        Ok(guest)
    }

    fn find(store: &mut Store<RunState>, instance: Instance) -> Result<Self, Error> {
        let memory = instance
            .get_memory(&mut *store, "memory")
            .ok_or_else(|| Error::msg("the module exports no memory"))?;
        // The pre-check runs no module inside a component that has such an export.
        let calls = if instance.get_func(&mut *store, "wasmfn_run").is_some() {
            Calls::V1(CallsV1::find(store, &instance)?)
        } else {
            Calls::V2(CallsV2::find(store, &instance)?)
        };
        Ok(Self {
            instance,
            memory,
            calls,
        })
    }

    pub(crate) async fn answer(
        &self,
        store: &mut Store<RunState>,
        request: &[u8],
        max_response_bytes: usize,
    ) -> Result<Vec<u8>, Called> {
        match &self.calls {
            Calls::V1(calls) => {
                calls
                    .answer(store, self.memory, request, max_response_bytes)
                    .await
            }
            Calls::V2(calls) => {
                let answer = calls.answer(store, self.memory, request).await?;
                judge(answer, max_response_bytes)
            }
        }
    }
}

struct CallsV1 {
    alloc: TypedFunc<i32, i32>,
    run: TypedFunc<(i32, i32), i64>,
}

impl CallsV1 {
    fn find(store: &mut Store<RunState>, instance: &Instance) -> Result<Self, Error> {
        Ok(Self {
            alloc: instance.get_typed_func(&mut *store, "wasmfn_alloc")?,
            run: instance.get_typed_func(&mut *store, "wasmfn_run")?,
        })
    }

    async fn answer(
        &self,
        store: &mut Store<RunState>,
        memory: Memory,
        request: &[u8],
        max_response_bytes: usize,
    ) -> Result<Vec<u8>, Called> {
        let Ok(len) = i32::try_from(request.len()) else {
            return Err(bad_response(&format!(
                "a request of {} bytes is larger than a module's memory",
                request.len()
            )));
        };
        let ptr = self.alloc.call_async(&mut *store, len).await?;
        let at = ptr.cast_unsigned() as usize;
        if memory.write(&mut *store, at, request).is_err() {
            return Err(bad_response(&format!(
                "wasmfn_alloc({len}) returned {at}, expected a place inside the module's memory of {} bytes",
                memory.data_size(&*store)
            )));
        }
        let packed = self
            .run
            .call_async(&mut *store, (ptr, len))
            .await?
            .cast_unsigned();
        let (at, len) = ((packed >> 32) as usize, (packed & 0xffff_ffff) as usize);
        if len > max_response_bytes {
            return Err(too_large(len, max_response_bytes));
        }
        match memory.data(&*store).get(at..at + len) {
            Some(answer) => Ok(unmetered(|| answer.to_vec())),
            None => Err(bad_response(&format!(
                "wasmfn_run returned {len} bytes at {at}, expected a place inside the module's memory of {} bytes",
                memory.data_size(&*store)
            ))),
        }
    }
}

/// By the canonical ABI. What the guest does wrong is told as wasmtime tells it of a component.
struct CallsV2 {
    realloc: TypedFunc<(u32, u32, u32, u32), u32>,
    run: TypedFunc<(u32, u32), u32>,
}

impl CallsV2 {
    fn find(store: &mut Store<RunState>, instance: &Instance) -> Result<Self, Error> {
        Ok(Self {
            realloc: instance.get_typed_func(&mut *store, "cabi_realloc")?,
            run: instance.get_typed_func(&mut *store, "run")?,
        })
    }

    async fn answer(
        &self,
        store: &mut Store<RunState>,
        memory: Memory,
        request: &[u8],
    ) -> Traps<Result<Vec<u8>, String>> {
        let len = u32::try_from(request.len())?;
        let ptr = self.realloc.call_async(&mut *store, (0, 0, 1, len)).await?;
        if memory.write(&mut *store, ptr as usize, request).is_err() {
            bail!("realloc return: beyond end of memory");
        }
        let result = self.run.call_async(&mut *store, (ptr, len)).await?;
        unmetered(|| lift_result(memory.data(&*store), store.hostcall_fuel(), result))
    }
}

/// Reads a `result<list<u8>, string>`.
fn lift_result(memory: &[u8], fuel: usize, result: u32) -> Traps<Result<Vec<u8>, String>> {
    if !result.is_multiple_of(4) {
        bail!("return pointer not aligned");
    }
    let place = memory.get(result as usize..);
    let Some(&[tag, _, _, _, p0, p1, p2, p3, l0, l1, l2, l3]) =
        place.and_then(|place| place.first_chunk())
    else {
        bail!("pointer out of bounds of memory");
    };
    let ptr = u32::from_le_bytes([p0, p1, p2, p3]);
    let len = u32::from_le_bytes([l0, l1, l2, l3]);
    let mut lift = Lift::new(memory, fuel);
    match tag {
        0 => Ok(Ok(lift.bytes(ptr, len)?.to_vec())),
        1 => Ok(Err(lift.string(ptr, len)?.to_owned())),
        _ => bail!("invalid expected discriminant"),
    }
}

fn too_large(bytes: usize, limit_bytes: usize) -> Called {
    Called::Failed(Failure::new(
        FailureKind::TooLarge,
        &format!("the response has {bytes} bytes, expected at most {limit_bytes}"),
    ))
}

/// What ABI v2 answers, as the caller gets it.
fn judge(answer: Result<Vec<u8>, String>, max_response_bytes: usize) -> Result<Vec<u8>, Called> {
    match answer {
        Ok(answer) if answer.len() > max_response_bytes => {
            Err(too_large(answer.len(), max_response_bytes))
        }
        Ok(answer) => Ok(answer),
        Err(text) => Err(Called::Failed(Failure::of_guest(&text))),
    }
}

pub(crate) async fn call_component(
    store: &mut Store<RunState>,
    pre: &ComponentPre<RunState>,
    request: &[u8],
    max_response_bytes: usize,
) -> Result<Vec<u8>, Called> {
    let instance = pre.instantiate_async(&mut *store).await?;
    let run = instance
        .get_typed_func::<(Vec<u8>,), (Unmetered<Result<Vec<u8>, String>>,)>(&mut *store, "run")?;
    // The caller, not the guest, chose its size.
    let request = unmetered(|| request.to_vec());
    // The whole call is what the deadline wraps: a timer inside the closure could starve.
    let (Unmetered(answer),) = store
        .run_concurrent(async |accessor| run.call_concurrent(accessor, (request,)).await)
        .await??;
    judge(answer, max_response_bytes)
}
