//! The addon: the sandbox as JavaScript sees it. Thin on purpose; what a value means is said in
//! `src/engine/native.ts`, in the same order.
//!
//! Every synchronous export catches panics: without that, one aborts the process.

mod egress;
mod error;
mod live;
pub mod memory;
mod promise;
mod report;
mod request_hash;
mod threads;

use std::os::fd::AsRawFd as _;
use std::panic::AssertUnwindSafe;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use engine::{
    ArtifactKey, CancelToken, CompiledModule, CpuLevel, Deadline, EngineConfig, MemoryGrant,
    MeteredAllocator, ModuleKind, Report, RunOptions, Sandbox, SnapshotBounds, Trust,
};
use futures::FutureExt as _;
use napi::bindgen_prelude::{FnArgs, Function, Object, Uint8Array};
use napi::threadsafe_function::{ThreadsafeFunction, ThreadsafeFunctionCallMode};
use napi::{Env, Error, Status};
use napi_derive::napi;
use tokio::runtime::{Builder, Runtime};

use crate::egress::{Answer, AskArguments, Question, Questions};
use crate::error::{EngineError, EngineResult};
use crate::live::{LiveRun, LiveRuns};
use crate::report::{Completion, Response, RunReport};
use crate::request_hash::RequestHashes;

#[global_allocator]
static ALLOCATOR: MeteredAllocator = MeteredAllocator;

/// Threads for file work: hashing, verifying, mapping.
const BLOCKING_THREADS: usize = 4;

unsafe extern "C" {
    /// Ends the process and nothing else: `exit` waits for threads, too.
    safe fn _exit(code: i32) -> !;
}

/// Host memory that a run with an egress grant may use beyond its limit.
#[napi(catch_unwind)]
#[must_use]
pub fn egress_allowance_bytes() -> f64 {
    report::as_number(engine::EGRESS_ALLOWANCE_BYTES as u64)
}

/// Ends the process after that time, whatever its threads wait for.
#[napi(catch_unwind)]
pub fn exit_within(milliseconds: u32, code: i32) -> napi::Result<()> {
    std::thread::Builder::new().spawn(move || {
        std::thread::sleep(Duration::from_millis(milliseconds.into()));
        _exit(code);
    })?;
    Ok(())
}

/// `EngineSettings` of native.ts.
#[napi(object)]
pub struct EngineSettings {
    pub engine_workers: u32,
    pub stack_limit_bytes: f64,
    pub memory_limit_bytes: f64,
    pub pool_slots: u32,
    pub quick_compiles: bool,
    pub artifact_key: Uint8Array,
    pub trust_cache_dir: bool,
    pub max_response_bytes: f64,
}

/// `ArtifactRef` of native.ts.
#[napi(object)]
pub struct ArtifactRef {
    pub file_path: String,
    pub digest: String,
}

/// `CopiedArtifact` of native.ts.
#[napi(object)]
pub struct CopiedArtifact {
    pub reason: String,
    pub size_bytes: f64,
}

/// `OpenArtifact` of native.ts.
#[napi(object)]
pub struct OpenArtifact {
    pub fd: i32,
    pub kind: String,
    pub size_bytes: f64,
}

/// `EnvVariable` of `src/ports.ts`.
#[napi(object)]
pub struct EnvVariable {
    pub name: String,
    pub value: String,
}

/// `Replay` of `src/ports.ts`.
#[napi(object)]
pub struct Replay {
    pub at_unix_ms: i64,
    pub seed: u32,
}

/// `StartSettings` of native.ts.
#[napi(object)]
pub struct StartSettings {
    pub timeout_ms: f64,
    pub memory_limit_bytes: f64,
    pub step_env: Vec<EnvVariable>,
}

impl StartSettings {
    fn bounds(&self, max_response_bytes: usize) -> SnapshotBounds {
        SnapshotBounds {
            timeout: millis(self.timeout_ms),
            memory_limit_bytes: bytes(self.memory_limit_bytes),
            max_response_bytes,
        }
    }
}

type DoneArguments = FnArgs<(u32, Response, Option<RunReport>, f64, f64, f64)>;
/// One callback for all runs: a promise for each would cost more than a tiny guest. Weak, so that
/// it does not keep the process alive.
type Done = ThreadsafeFunction<Completion, (), DoneArguments, Status, false, true>;

type GrowArguments = FnArgs<(u32, f64)>;
/// Asks for a larger memory grant: the run, and the bytes that it needs in total.
type Grow = ThreadsafeFunction<(u32, f64), (), GrowArguments, Status, false, true>;

/// The engine and the threads it runs on.
#[napi]
pub struct NativeEngine {
    /// `None` once closed.
    open: Option<Open>,
    key: ArtifactKey,
    trust: Trust,
    max_response_bytes: usize,
    compatibility_hash: String,
    pooled: bool,
}

struct Open {
    sandbox: Arc<Sandbox>,
    runtime: Runtime,
    live: LiveRuns,
    done: Arc<Done>,
    grow: Arc<Grow>,
    questions: Questions,
}

/// A compiled module; freed when JavaScript disposes of it and the last run has ended.
#[napi]
pub struct NativeModule {
    module: Option<Arc<CompiledModule>>,
    metadata_bytes: usize,
}

#[napi]
impl NativeModule {
    #[napi(getter, catch_unwind)]
    pub fn abi(&self) -> napi::Result<u32> {
        Ok(self.get()?.abi())
    }

    #[napi(getter, catch_unwind)]
    pub fn pooled(&self) -> napi::Result<bool> {
        Ok(self.get()?.is_pooled())
    }

    #[napi(getter, catch_unwind)]
    pub fn is_go(&self) -> napi::Result<bool> {
        Ok(self.get()?.is_go())
    }

    #[napi(getter, catch_unwind)]
    #[must_use]
    pub fn metadata_bytes(&self) -> f64 {
        report::as_number(self.metadata_bytes as u64)
    }

    #[napi(getter, catch_unwind)]
    pub fn copied(&self) -> napi::Result<Option<CopiedArtifact>> {
        Ok(self.get()?.copied().map(|copied| CopiedArtifact {
            reason: copied.reason.to_owned(),
            size_bytes: report::as_number(copied.size_bytes),
        }))
    }

    /// The artifact, if snapshots can be taken from it. It is open until the module is disposed of.
    #[napi(getter, catch_unwind)]
    pub fn snapshot_source(&self) -> napi::Result<Option<OpenArtifact>> {
        let Some((file, kind)) = self.get()?.snapshot_source() else {
            return Ok(None);
        };
        Ok(Some(OpenArtifact {
            fd: file.as_raw_fd(),
            kind: kind.name().to_owned(),
            size_bytes: report::as_number(file.metadata()?.len()),
        }))
    }

    /// From now on runs may begin with `snapshot`.
    #[napi(catch_unwind)]
    pub fn use_snapshot(&self, snapshot: &NativeModule) -> napi::Result<()> {
        self.get()?
            .use_snapshot(Arc::clone(snapshot.get()?))
            .map_err(|error| Error::from_reason(EngineError::from(error).to_string()))
    }

    /// Idempotent.
    #[napi(catch_unwind)]
    pub fn dispose(&mut self) {
        self.module = None;
    }

    fn get(&self) -> napi::Result<&Arc<CompiledModule>> {
        self.module
            .as_ref()
            .ok_or_else(|| Error::from_reason("the module was disposed of"))
    }
}

/// `CpuCode` of native.ts.
#[napi(object)]
pub struct CpuCode {
    pub cpu: String,
    pub compatibility_hash: String,
    pub runs_here: bool,
}

/// What code for other machines of this architecture is like, the quickest first.
#[napi(catch_unwind)]
pub fn published_code(stack_limit_bytes: f64) -> napi::Result<Vec<CpuCode>> {
    CpuLevel::ALL
        .into_iter()
        .filter(|level| level.is_of_this_architecture())
        .map(|level| {
            let compatibility_hash =
                engine::compatibility_hash(bytes(stack_limit_bytes), Some(level))
                    .map_err(|error| Error::from_reason(format!("{error:#}")))?;
            Ok(CpuCode {
                cpu: level.name().to_owned(),
                compatibility_hash,
                runs_here: level.runs_here(),
            })
        })
        .collect()
}

/// The version that machine code depends on.
#[napi(catch_unwind)]
#[must_use]
pub fn wasmtime_version() -> String {
    engine::WASMTIME_VERSION.to_owned()
}

#[napi]
impl NativeEngine {
    #[napi(constructor, catch_unwind)]
    pub fn new(
        settings: EngineSettings,
        #[napi(ts_arg_type = "RunDone")] done: Function<'_, DoneArguments, ()>,
        #[napi(ts_arg_type = "RunAsk")] ask: Function<'_, AskArguments, ()>,
        #[napi(ts_arg_type = "RunGrows")] grow: Function<'_, GrowArguments, ()>,
    ) -> napi::Result<Self> {
        let failed = |error: &dyn std::fmt::Display| {
            Error::from_reason(format!("cannot start the sandbox: {error:#}"))
        };
        let stack_limit_bytes = bytes(settings.stack_limit_bytes);
        let workers = settings.engine_workers.max(1) as usize;
        threads::probe(workers + BLOCKING_THREADS).map_err(|error| {
            failed(&format_args!(
                "{workers} worker threads (--engine-workers): {error}"
            ))
        })?;
        let runtime = Builder::new_multi_thread()
            .worker_threads(workers)
            .max_blocking_threads(BLOCKING_THREADS)
            .thread_name("wasm-worker")
            .enable_time()
            .build()
            .map_err(|error| failed(&error))?;
        let sandbox = Sandbox::new(&EngineConfig {
            stack_limit_bytes,
            memory_limit_bytes: bytes(settings.memory_limit_bytes),
            pool_slots: settings.pool_slots,
            quick_compiles: settings.quick_compiles,
        })
        .map_err(|error| failed(&error))?;
        let done: Done = done
            .build_threadsafe_function::<Completion>()
            .weak::<true>()
            .build_callback(|call| Ok(FnArgs::from(call.value.into_arguments())))?;
        let ask = ask
            .build_threadsafe_function::<Question>()
            .weak::<true>()
            .build_callback(|call| Ok(FnArgs::from(call.value.into_arguments())))?;
        let grow: Grow = grow
            .build_threadsafe_function::<(u32, f64)>()
            .weak::<true>()
            .build_callback(|call| Ok(FnArgs::from(call.value)))?;
        let compatibility_hash =
            engine::compatibility_hash(stack_limit_bytes, None).map_err(|error| failed(&error))?;
        Ok(Self {
            pooled: sandbox.is_pooled(),
            open: Some(Open {
                sandbox: Arc::new(sandbox),
                runtime,
                live: LiveRuns::default(),
                done: Arc::new(done),
                grow: Arc::new(grow),
                questions: Questions::new(ask),
            }),
            max_response_bytes: bytes(settings.max_response_bytes),
            key: ArtifactKey::new(settings.artifact_key.to_vec()),
            trust: if settings.trust_cache_dir {
                Trust::Directory
            } else {
                Trust::Key
            },
            compatibility_hash,
        })
    }

    #[napi(getter, catch_unwind)]
    #[must_use]
    pub fn compatibility_hash(&self) -> String {
        self.compatibility_hash.clone()
    }

    #[napi(getter, catch_unwind)]
    #[must_use]
    pub fn pooled(&self) -> bool {
        self.pooled
    }

    /// Returns the allocator's free memory and the pool's to the system, on a thread that runs no
    /// modules.
    #[napi(ts_return_type = "Promise<null>", catch_unwind)]
    pub fn release_memory<'env>(&self, env: &'env Env) -> napi::Result<Object<'env>> {
        let open = self.open()?;
        let sandbox = Arc::clone(&open.sandbox);
        let work = blocking(move || {
            sandbox.release_memory();
            memory::trim_memory();
            Ok(())
        });
        promise::settle(env, &open.runtime, work)
    }

    /// Authenticates what the compiler wrote to `written_path` and moves it into place.
    #[napi(ts_return_type = "Promise<null>", catch_unwind)]
    pub fn seal<'env>(
        &self,
        env: &'env Env,
        written_path: String,
        kind: String,
        artifact: ArtifactRef,
    ) -> napi::Result<Object<'env>> {
        let key = self.key.clone();
        promise::settle(env, &self.open()?.runtime, async move {
            blocking(move || {
                let kind = ModuleKind::from_name(&kind)
                    .ok_or_else(|| EngineError::internal(&format!("unknown kind {kind}")))?;
                let (written, path) = (
                    PathBuf::from(written_path),
                    PathBuf::from(artifact.file_path),
                );
                Ok(engine::seal(&written, &path, &key, kind, &artifact.digest)?)
            })
            .await
        })
    }

    /// Verifies and maps an artifact.
    #[napi(ts_return_type = "Promise<NativeModule>", catch_unwind)]
    pub fn load<'env>(&self, env: &'env Env, artifact: ArtifactRef) -> napi::Result<Object<'env>> {
        let Open {
            sandbox, runtime, ..
        } = self.open()?;
        let (sandbox, key, trust) = (Arc::clone(sandbox), self.key.clone(), self.trust);
        promise::settle(env, runtime, async move {
            blocking(move || {
                let path = PathBuf::from(artifact.file_path);
                let (module, metadata_bytes) = engine::measured(|| {
                    CompiledModule::load(&sandbox, &path, &key, trust, &artifact.digest)
                });
                Ok(NativeModule {
                    module: Some(sandbox.track(module?)),
                    metadata_bytes,
                })
            })
            .await
        })
    }

    /// Why a server would run a Go module without a snapshot.
    #[napi(ts_return_type = "Promise<string | null>", catch_unwind)]
    pub fn why_no_snapshot<'env>(
        &self,
        env: &'env Env,
        module: &NativeModule,
        start: StartSettings,
        granted_env: Vec<EnvVariable>,
        private_tmp: bool,
    ) -> napi::Result<Object<'env>> {
        let Open {
            sandbox, runtime, ..
        } = self.open()?;
        let (sandbox, module) = (Arc::clone(sandbox), Arc::clone(module.get()?));
        let bounds = start.bounds(self.max_response_bytes);
        let (step_env, granted_env) = (pairs(start.step_env), pairs(granted_env));
        promise::settle(env, runtime, async move {
            Ok(sandbox
                .why_no_snapshot(&module, &bounds, &step_env, &granted_env, private_tmp)
                .await)
        })
    }

    /// Why a server would discard a Go module's warm-up request.
    #[napi(ts_return_type = "Promise<string | null>", catch_unwind)]
    pub fn why_no_warm_up<'env>(
        &self,
        env: &'env Env,
        module: &NativeModule,
        start: StartSettings,
        request: Option<&[u8]>,
    ) -> napi::Result<Object<'env>> {
        let Open {
            sandbox, runtime, ..
        } = self.open()?;
        let (sandbox, module) = (Arc::clone(sandbox), Arc::clone(module.get()?));
        let bounds = start.bounds(self.max_response_bytes);
        let request = request.map(<[u8]>::to_vec);
        promise::settle(env, runtime, async move {
            Ok(sandbox
                .why_no_warm_up(&module, &bounds, &pairs(start.step_env), request)
                .await)
        })
    }

    /// Whether a Go module has only the built-in warm-up.
    #[napi(ts_return_type = "Promise<boolean>", catch_unwind)]
    pub fn lacks_warm_up_request<'env>(
        &self,
        env: &'env Env,
        module: &NativeModule,
        start: StartSettings,
    ) -> napi::Result<Object<'env>> {
        let open = self.open()?;
        let (sandbox, module) = (Arc::clone(&open.sandbox), Arc::clone(module.get()?));
        let bounds = start.bounds(self.max_response_bytes);
        promise::settle(env, &open.runtime, async move {
            Ok(sandbox
                .lacks_warm_up_request(&module, &bounds, &pairs(start.step_env))
                .await)
        })
    }

    /// Hashes a request on the calling thread.
    #[napi(catch_unwind)]
    #[must_use]
    pub fn hash_request(&self, request: &[u8], context: String) -> Option<RequestHashes> {
        RequestHashes::of(request, &context)
    }

    /// Hashes a copy of a request on a thread that runs no modules.
    #[napi(ts_return_type = "Promise<RequestHashes | null>", catch_unwind)]
    pub fn hash_request_async<'env>(
        &self,
        env: &'env Env,
        request: &[u8],
        context: String,
    ) -> napi::Result<Object<'env>> {
        let request = request.to_vec();
        let work = blocking(move || Ok(RequestHashes::of(&request, &context)));
        promise::settle(env, &self.open()?.runtime, work)
    }

    /// Starts a run under a number that no other run under way has. Whatever happens in the sandbox,
    /// `done` is called with it once; `deadline_in_ms` may be infinite.
    ///
    /// This is the one place that decides where a run is first polled: on a worker.
    #[napi(catch_unwind)]
    // An object made for every run would cost more than its arguments one by one.
    #[allow(clippy::too_many_arguments)]
    pub fn run(
        &self,
        id: u32,
        module: &NativeModule,
        request: &[u8],
        timeout_ms: f64,
        deadline_in_ms: f64,
        memory_limit_bytes: f64,
        env: Vec<EnvVariable>,
        may_use_snapshot: bool,
        has_egress: bool,
        private_tmp: bool,
        replay: Option<Replay>,
        granted_bytes: f64,
        group: String,
        family: String,
        step_env: Vec<EnvVariable>,
        step_snapshot: Option<&NativeModule>,
    ) -> napi::Result<()> {
        let module = Arc::clone(module.get()?);
        let step_snapshot = step_snapshot.map(NativeModule::get).transpose()?.cloned();
        let Open {
            sandbox,
            runtime,
            live,
            done,
            grow,
            questions,
        } = self.open()?;
        let (sandbox, live, done) = (Arc::clone(sandbox), live.clone(), Arc::clone(done));
        // Copied once, here: JavaScript may write to its buffer while the guest runs.
        let request = request.to_vec();
        let cancel = CancelToken::default();
        let request_deadline = deadline_in_ms
            .is_finite()
            .then(|| Instant::now() + millis(deadline_in_ms));
        let deadline = Deadline::new(millis(timeout_ms), request_deadline, cancel.clone());
        let memory_grant = granted_bytes.is_finite().then(|| {
            let grow = Arc::clone(grow);
            let ask = move |needed: usize| {
                let needed = report::as_number(needed as u64);
                let _ = grow.call((id, needed), ThreadsafeFunctionCallMode::NonBlocking);
            };
            Arc::new(MemoryGrant::new(
                bytes(granted_bytes),
                deadline.credit(),
                ask,
            ))
        });
        let cpu_share = live.cpu_share_of(&group, &family, runtime.metrics().num_workers());
        live.add(
            id,
            LiveRun {
                cancel,
                deadline: deadline.clone(),
                memory_grant: memory_grant.clone(),
                group,
                family,
                cpu_share: cpu_share.clone(),
            },
        );
        let options = RunOptions {
            env: pairs(env),
            step_env: pairs(step_env),
            step_snapshot,
            deadline,
            memory_limit_bytes: bytes(memory_limit_bytes),
            memory_grant,
            max_response_bytes: self.max_response_bytes,
            private_tmp,
            may_use_snapshot,
            replay: replay.map(|Replay { at_unix_ms, seed }| engine::Replay {
                time: Duration::from_millis(at_unix_ms.try_into().unwrap_or(0)),
                seed,
            }),
            outlet: has_egress.then(|| questions.outlet_of(id)),
        };
        runtime.spawn(async move {
            let run = pin!(sandbox.run(&module, &request, &options));
            let report = AssertUnwindSafe(cpu_share.run(&options.deadline, run))
                .catch_unwind()
                .await
                .unwrap_or_else(|_| Report::fault("the sandbox panicked"));
            live.remove(id);
            let grant = options.memory_grant.as_deref();
            let needed_bytes = grant.map_or(0, MemoryGrant::peak_bytes);
            let _ = done.call(
                Completion {
                    id,
                    report,
                    needed_bytes,
                },
                ThreadsafeFunctionCallMode::NonBlocking,
            );
        });
        Ok(())
    }

    /// Ends a run at its next epoch; nothing happens when it has ended.
    #[napi(catch_unwind)]
    pub fn cancel(&self, id: u32) {
        if let Some(open) = &self.open {
            open.live.cancel(id);
        }
    }

    /// Lets a run use that many bytes in total, which may be infinite.
    #[napi(catch_unwind)]
    pub fn grant_memory(&self, id: u32, granted_bytes: f64) {
        if let Some(open) = &self.open {
            open.live.grant_memory(id, bytes(granted_bytes));
        }
    }

    /// Answers what a run asked by that number.
    #[napi(catch_unwind)]
    pub fn answer(&self, number: u32, answer: Answer) {
        if let Some(open) = &self.open {
            open.questions.answer(number, answer);
        }
    }

    /// Asks for the body of that request, whose size arrives through `ask`.
    #[napi(catch_unwind)]
    pub fn request_body(&self, number: u32) {
        if let Some(open) = &self.open {
            open.questions.request_body(number);
        }
    }

    /// Moves the body of that request into `target`. Returns false if its run has ended.
    #[napi(catch_unwind)]
    pub fn take_body(&self, number: u32, mut target: Uint8Array) -> bool {
        // SAFETY: the buffer is not shared, and no JavaScript runs during this call.
        let target = unsafe { target.as_mut() };
        self.open
            .as_ref()
            .is_some_and(|open| open.questions.take_body(number, target))
    }

    /// Charges memory that JavaScript allocates for that request to its run, until it is answered.
    #[napi(catch_unwind)]
    #[must_use]
    pub fn charge(&self, number: u32, bytes: u32) -> Option<f64> {
        let needed = self
            .open
            .as_ref()?
            .questions
            .charge(number, bytes as usize)?;
        Some(report::as_number(needed as u64))
    }

    /// Milliseconds a run may still go on; negative once it is overdue, infinite once it has ended.
    #[napi(catch_unwind)]
    #[must_use]
    pub fn remaining_ms(&self, id: u32) -> f64 {
        self.open
            .as_ref()
            .map_or(f64::INFINITY, |open| open.live.remaining_ms(id))
    }

    /// Ends the threads and frees the pool once the last module is gone; what still runs is dropped
    /// at its next epoch.
    #[napi(catch_unwind)]
    pub fn close(&mut self) {
        if let Some(open) = self.open.take() {
            open.runtime.shutdown_background();
        }
    }

    fn open(&self) -> napi::Result<&Open> {
        self.open
            .as_ref()
            .ok_or_else(|| Error::from_reason("the sandbox is closed"))
    }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> EngineResult<T> + Send + 'static,
) -> EngineResult<T> {
    match tokio::task::spawn_blocking(work).await {
        Ok(done) => done,
        Err(error) => Err(EngineError::internal(&format!(
            "a file task failed: {error}"
        ))),
    }
}

fn pairs(env: Vec<EnvVariable>) -> Vec<(String, String)> {
    let pair = |EnvVariable { name, value }| (name, value);
    env.into_iter().map(pair).collect()
}

/// JavaScript counts in doubles; negative and NaN become 0, and no size here exceeds 2^53.
#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
fn bytes(count: f64) -> usize {
    count as usize
}

fn millis(ms: f64) -> Duration {
    // A year: what is longer is as good as none, and cannot overflow an instant.
    Duration::from_secs_f64(ms.clamp(0.0, 3.2e10) / 1_000.0)
}
