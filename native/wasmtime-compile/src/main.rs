//! Checks or compiles one module under its own limits. Started by the function for each, with an
//! empty environment: it holds no secret, and a bomb costs the server nothing but the answer.
//!
//! Prints one line of JSON: `{"ok":true,"kind":…}`, or `{"ok":false,"code":…,"message":…}` with code
//! `invalid` (the module), `changed` (its file), `write` (the artifact) or `io` (anything else). A check
//! adds `codeBytes`, any [`large_functions`], and `fromGo` for a Go module. A compile
//! adds `spared` if it used the spare path.
//! When a snapshot is asked for, a second line follows: `{"snapshot":true}`, or
//! `{"snapshot":false,"reason":…}`. What is compiled for other machines is packed, and both lines have
//! `code` with the digest and size that it had before. A compile with the [`incremental`] cache adds
//! `incremental` to the first line. A job that only takes a snapshot prints both lines too.
//!
//! With `unzstd` as its first argument it decompresses an image layer instead; see [`unzstd`].

mod artifact;
mod branch_hints;
mod incremental;
mod jump_threading;
mod large_functions;
mod limits;
#[cfg(test)]
mod random;
mod unzstd;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::thread::{Builder, park};
use std::time::Duration;

use artifact::{Code, Purpose};
use engine::{
    CpuLevel, MAX_BODY_BYTES, ModuleKind, SnapshotBounds, SourceError, inner_module, is_from_go,
    link_statically, mark_if_go, precheck, prepare_for_snapshots, read_module, take_snapshot,
    without_post_return,
};
use incremental::{IncrementalCache, IncrementalReport, IncrementalTask};
use large_functions::{LargeFunctions, large_functions};
use rayon::ThreadPoolBuilder;
use serde::{Deserialize, Serialize};
use wasmtime::component::Component;
use wasmtime::{CacheStore, Engine};

/// What to do, as JSON in the only argument. Sizes in bytes, times in seconds.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Job {
    task: Task,
    module_path: PathBuf,
    digest: String,
    size_bytes: u64,
    stack_limit_bytes: usize,
    cpu_limit_seconds: u64,
    address_space_bytes: u64,
    /// The job's share of the memory budget; `None` = only the address space is limited.
    memory_bytes: Option<u64>,
    /// At most; it makes do with fewer.
    threads: usize,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
enum Task {
    /// Runs the structural pre-check.
    Check { memory_limit_bytes: u64 },
    /// Compiles a module that was checked.
    Compile(CompileTask),
    /// Takes a snapshot of a module that is compiled already: `module_path` is its artifact, which the
    /// server has verified and keeps open.
    Snapshot(StepSnapshotTask),
    /// Unpacks code that was compiled elsewhere: `module_path` is the packed file, digest and size are
    /// those of the code.
    Unpack {
        kind: String,
        /// Must not exist.
        artifact_path: PathBuf,
    },
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct CompileTask {
    kind: String,
    /// Must not exist.
    artifact_path: PathBuf,
    /// For when that cannot be written, in a directory that must not exist: nobody else has put anything
    /// there.
    spare_path: Option<PathBuf>,
    /// Whether the code is to be made quickly, and not to be quick.
    quick: bool,
    /// The kind of processors that it is for, to be packed; `None` = this one.
    cpu: Option<String>,
    /// To take one as well, which is written beside the artifact, under its name and [`SNAPSHOT_SUFFIX`].
    snapshot: Option<SnapshotTask>,
    /// `None` = compile every function.
    incremental: Option<IncrementalTask>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct StepSnapshotTask {
    kind: String,
    /// As `artifact_path` and `spare_path` of a compile.
    snapshot_path: PathBuf,
    spare_path: PathBuf,
    bounds: SnapshotTask,
    /// The names and values of the step's variables.
    env: Vec<(String, String)>,
}

/// The bounds of a run.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct SnapshotTask {
    timeout_ms: u64,
    memory_limit_bytes: usize,
    max_response_bytes: usize,
}

const SNAPSHOT_SUFFIX: &str = ".snapshot";

#[derive(Serialize)]
#[serde(untagged, rename_all_fields = "camelCase")]
enum Outcome {
    Checked {
        ok: bool,
        kind: &'static str,
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        from_go: bool,
        code_bytes: u64,
        #[serde(skip_serializing_if = "Option::is_none")]
        large_functions: Option<LargeFunctions>,
    },
    Done {
        ok: bool,
        kind: &'static str,
        #[serde(skip_serializing_if = "Option::is_none")]
        spared: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        code: Option<Code>,
        #[serde(skip_serializing_if = "Option::is_none")]
        incremental: Option<IncrementalReport>,
    },
    Refused {
        ok: bool,
        code: &'static str,
        message: String,
    },
    Snapshot {
        snapshot: bool,
        #[serde(skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        warm_up_skipped: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        code: Option<Code>,
    },
}

struct Refusal {
    code: &'static str,
    message: String,
}

fn main() -> ExitCode {
    let mut arguments = std::env::args().skip(1);
    if arguments.next().as_deref() == Some("unzstd") {
        return unzstd::main(arguments.next());
    }
    let Err(Refusal { code, message }) = job().and_then(|job| perform(&job)) else {
        return ExitCode::SUCCESS;
    };
    say(&Outcome::Refused {
        ok: false,
        code,
        message,
    });
    ExitCode::from(2)
}

fn say(outcome: &Outcome) {
    match serde_json::to_string(outcome) {
        Ok(line) => println!("{line}"),
        Err(error) => eprintln!("wasmtime-compile: {error}"),
    }
}

fn job() -> Result<Job, Refusal> {
    let mut arguments = std::env::args().skip(1);
    let (Some(argument), None) = (arguments.next(), arguments.next()) else {
        return Err(usage("expected one argument: the job as JSON"));
    };
    serde_json::from_str(&argument).map_err(|error| usage(&error.to_string()))
}

fn usage(reason: &str) -> Refusal {
    Refusal {
        code: "io",
        message: format!("wasmtime-compile is started by function-wasm: {reason}"),
    }
}

fn perform(job: &Job) -> Result<(), Refusal> {
    let runs_the_module = match &job.task {
        Task::Compile(task) => task.snapshot.is_some(),
        Task::Snapshot(_) => true,
        Task::Check { .. } | Task::Unpack { .. } => false,
    };
    limits::apply(
        job.cpu_limit_seconds,
        job.address_space_bytes,
        runs_the_module,
    )
    .and_then(|()| job.memory_bytes.map_or(Ok(()), limits::limit_memory))
    .map_err(|error| io("cannot limit the compiler", &error))?;
    match &job.task {
        Task::Check { memory_limit_bytes } => check(job, &module_of(job)?, *memory_limit_bytes),
        Task::Compile(task) => {
            let module = module_of(job)?;
            in_threads(job.threads, || compile(job, task, module))
        }
        Task::Snapshot(task) => in_threads(1, || snapshot_for_step(job, task)),
        Task::Unpack {
            artifact_path,
            kind,
        } => unpack(job, kind, artifact_path),
    }
}

fn module_of(job: &Job) -> Result<Vec<u8>, Refusal> {
    read_module(&job.module_path, &job.digest, job.size_bytes).map_err(|error| {
        let (code, message) = match error {
            SourceError::Changed(message) => ("changed", message),
            SourceError::Io(message) => ("io", message),
        };
        Refusal { code, message }
    })
}

fn unpack(job: &Job, kind: &str, artifact_path: &Path) -> Result<(), Refusal> {
    let kind = ModuleKind::from_name(kind).ok_or_else(|| usage("unknown kind"))?;
    artifact::unpack(&job.module_path, artifact_path, &job.digest, job.size_bytes)?;
    say_done(kind);
    Ok(())
}

fn say_done(kind: ModuleKind) {
    say(&Outcome::Done {
        ok: true,
        kind: kind.name(),
        spared: None,
        code: None,
        incremental: None,
    });
}

fn check(job: &Job, module: &[u8], memory_limit_bytes: u64) -> Result<(), Refusal> {
    let engine = artifact::engine(job.stack_limit_bytes, Purpose::Here, None)
        .map_err(|error| io("cannot start the compiler", &error))?;
    let checked = precheck(module, &engine, memory_limit_bytes).map_err(|error| Refusal {
        code: error.code(),
        message: oversized_function(module).unwrap_or_else(|| error.message().to_owned()),
    })?;
    say(&Outcome::Checked {
        ok: true,
        kind: checked.kind.name(),
        from_go: checked.is_from_go,
        code_bytes: checked.code_bytes,
        large_functions: large_functions(module),
    });
    Ok(())
}

/// The pre-check refuses such a function before it has read its name.
fn oversized_function(module: &[u8]) -> Option<String> {
    let LargeFunctions { name, sizes } = large_functions(module)?;
    let size = sizes.first().filter(|&&size| size > MAX_BODY_BYTES)?;
    Some(format!(
        "too many bytes in one function: got {size}, expected at most {MAX_BODY_BYTES}: split the function {name:?}, or remove the dependency that contains it"
    ))
}

/// The artifact can be used from the moment it is told.
fn compile(job: &Job, task: &CompileTask, module: Vec<u8>) -> Result<(), Refusal> {
    let kind = ModuleKind::from_name(&task.kind).ok_or_else(|| usage("unknown kind"))?;
    let purpose = purpose_of(task)?;
    let cache = task
        .incremental
        .as_ref()
        .map(|task| Arc::new(IncrementalCache::open(task)));
    let functions = cache
        .clone()
        .filter(|_| !task.quick)
        .map(|cache| cache as Arc<dyn CacheStore>);
    let engine = artifact::engine(job.stack_limit_bytes, purpose, functions)
        .map_err(|error| io("cannot start the compiler", &error))?;
    let module = rewritten(module, kind, task.quick, &engine)?;
    // Also when no snapshot is asked for: one that is taken later must fit this code.
    let prepared = if !task.quick && kind != ModuleKind::Component && is_from_go(&module) {
        prepare_for_snapshots(&module)
    } else {
        Err("it is not an optimized Go module".to_owned())
    };
    let split = cache
        .as_ref()
        .filter(|_| task.quick && kind == ModuleKind::Component)
        .and_then(|cache| cache.compile_split(&module, &engine));
    let (compiled, can_snapshot) = match (prepared, split) {
        (Ok(parts), _) => {
            // The compile needs the most memory, and no longer needs this copy.
            drop(module);
            let compiled = artifact::compile(&parts, &engine, ModuleKind::Component)?;
            (compiled, Ok(()))
        }
        (Err(reason), Some(compiled)) => (compiled, Err(reason)),
        (Err(reason), None) => (artifact::compile(&module, &engine, kind)?, Err(reason)),
    };
    let is_packed = matches!(purpose, Purpose::Elsewhere(_));
    let (spared, code) = if is_packed {
        (None, Some(artifact::pack(&compiled, &task.artifact_path)?))
    } else {
        let spare_path = task.spare_path.as_deref();
        // On a full disk, the artifact takes precedence over the incremental cache.
        let is_stored = cache.as_ref().is_some_and(|cache| {
            artifact::store(&compiled, &task.artifact_path, None)
                .inspect_err(|_| cache.abandon_output())
                .is_ok()
        });
        if is_stored {
            (None, None)
        } else {
            let spared = artifact::store(&compiled, &task.artifact_path, spare_path)?;
            (spared, None)
        }
    };
    let written_path = match (&spared, &task.spare_path) {
        (Some(_), Some(spare_path)) => spare_path,
        _ => &task.artifact_path,
    };
    say(&Outcome::Done {
        ok: true,
        kind: kind.name(),
        spared,
        code,
        incremental: cache.map(|cache| cache.finish()),
    });
    let Some(bounds) = &task.snapshot else {
        return Ok(());
    };
    limits::return_memory();
    let taken = can_snapshot.and_then(|()| {
        // SAFETY: it was compiled above, in that engine.
        let load = |engine: &Engine| unsafe { Component::deserialize(engine, compiled) };
        let (snapshot, warm_up_skipped) = snapshot(job, &engine, kind, bounds, &[], load)?;
        let mut path = written_path.clone().into_os_string();
        path.push(SNAPSHOT_SUFFIX);
        let code = if is_packed {
            artifact::pack(&snapshot, path.as_ref()).map(Some)
        } else {
            artifact::store(&snapshot, path.as_ref(), None).map(|_| None)
        };
        Ok((code.map_err(|refusal| refusal.message)?, warm_up_skipped))
    });
    say_snapshot(taken);
    Ok(())
}

fn snapshot_for_step(job: &Job, task: &StepSnapshotTask) -> Result<(), Refusal> {
    let kind = ModuleKind::from_name(&task.kind).ok_or_else(|| usage("unknown kind"))?;
    let engine = artifact::engine(job.stack_limit_bytes, Purpose::Here, None)
        .map_err(|error| io("cannot start the compiler", &error))?;
    say_done(kind);
    // SAFETY: the server runs the code in this very file, after it has authenticated it.
    let load = |engine: &Engine| unsafe { Component::deserialize_file(engine, &job.module_path) };
    let taken = snapshot(job, &engine, kind, &task.bounds, &task.env, load);
    say_snapshot(taken.and_then(|(snapshot, warm_up_skipped)| {
        artifact::store(&snapshot, &task.snapshot_path, Some(&task.spare_path))
            .map_err(|refusal| refusal.message)?;
        Ok((None, warm_up_skipped))
    }));
    Ok(())
}

/// Returns the compiled snapshot of the code that `load` returns, and why its warm-up was skipped.
fn snapshot(
    job: &Job,
    engine: &Engine,
    kind: ModuleKind,
    bounds: &SnapshotTask,
    env: &[(String, String)],
    load: impl FnOnce(&Engine) -> wasmtime::Result<Component>,
) -> Result<(Vec<u8>, Option<String>), String> {
    let bounds = SnapshotBounds {
        timeout: Duration::from_millis(bounds.timeout_ms),
        memory_limit_bytes: bounds.memory_limit_bytes,
        max_response_bytes: bounds.max_response_bytes,
    };
    let mut snapshot = limits::with_room_for_an_instance(job.address_space_bytes, || {
        let parts = load(engine).map_err(|error| format!("{error:#}"))?;
        take_snapshot(&parts, kind, &bounds, env)
    })?;
    snapshot.module.shrink_to_fit();
    limits::return_memory();
    let module_bytes = usize::try_from(job.size_bytes).unwrap_or_default();
    let compiled = artifact::compile_snapshot(&snapshot.module, module_bytes, engine)
        .map_err(|refusal| refusal.message)?;
    Ok((compiled, snapshot.warm_up_skipped))
}

fn say_snapshot(taken: Result<(Option<Code>, Option<String>), String>) {
    let ((code, warm_up_skipped), reason) = match taken {
        Ok(taken) => (taken, None),
        Err(reason) => ((None, None), Some(reason)),
    };
    say(&Outcome::Snapshot {
        snapshot: reason.is_none(),
        reason,
        warm_up_skipped,
        code,
    });
}

/// The module as it is compiled. Each step frees its input.
fn rewritten(
    module: Vec<u8>,
    kind: ModuleKind,
    is_quick: bool,
    engine: &Engine,
) -> Result<Vec<u8>, Refusal> {
    let step =
        |module: Vec<u8>, rewrite: fn(&[u8]) -> Option<Vec<u8>>| rewrite(&module).unwrap_or(module);
    let core = match kind {
        ModuleKind::Component => {
            let component = step(module, without_post_return);
            let linked = (!is_quick)
                .then(|| link_statically(&component, engine.get_wasm_features()))
                .flatten();
            return Ok(linked.unwrap_or(component));
        }
        ModuleKind::Core => module,
        ModuleKind::Inner => {
            let inner = inner_module(&module, engine.get_wasm_features())
                .ok_or_else(|| usage("the component has no module to be run by itself"))?;
            let core = inner.bytes.to_vec();
            drop(module);
            core
        }
    };
    let mut core = step(core, mark_if_go);
    if !is_quick {
        core = step(core, jump_threading::thread_jumps);
        if is_from_go(&core) {
            let hints = branch_hints::branch_hints(&core).unwrap_or_default();
            core = [core, hints].concat();
        }
    }
    limits::return_memory();
    Ok(core)
}

fn purpose_of(task: &CompileTask) -> Result<Purpose, Refusal> {
    let Some(cpu) = &task.cpu else {
        return Ok(if task.quick {
            Purpose::Soon
        } else {
            Purpose::Here
        });
    };
    CpuLevel::from_name(cpu)
        .filter(|level| level.is_of_this_architecture())
        .map(Purpose::Elsewhere)
        .ok_or_else(|| usage("unknown kind of processor"))
}

/// Does the work in this thread, with as many others to help as the system lets us have. wasmtime's own
/// pool ends the program when it is refused one.
fn in_threads<T: Send>(most: usize, work: impl FnOnce() -> T + Send) -> T {
    let pool = ThreadPoolBuilder::new()
        .num_threads(1 + free_threads(most.saturating_sub(1)))
        .use_current_thread()
        .build();
    match pool {
        Ok(pool) => pool.install(work),
        Err(_) => work(),
    }
}

/// How many threads there can be besides this one. Asked for first: a pool that could not have all of its
/// own cannot be made again.
fn free_threads(most: usize) -> usize {
    let threads: Vec<_> = (0..most)
        .map_while(|_| Builder::new().spawn(park).ok())
        .collect();
    let count = threads.len();
    for thread in threads {
        thread.thread().unpark();
        // A thread that does nothing does not panic.
        let _ = thread.join();
    }
    count
}

fn io(what: &str, error: &dyn std::fmt::Display) -> Refusal {
    Refusal {
        code: "io",
        message: format!("{what}: {error}"),
    }
}
