//! Modules that begin where their start ended. Starting Go's runtime takes longer than most functions
//! do, and each instance starts it anew.
//!
//! Whatever is not certain is an error, and then there is no snapshot: nobody may be able to tell a
//! run that began with one, but by the clock.

mod diagnosis;
mod image;
mod layout;
mod marker;
mod randomness;
mod requests;
mod starter;
mod warm_up;

use std::sync::Arc;
use std::time::Duration;

use host::printable;
use tokio::runtime::Builder;
use tokio::time::timeout;
use wasmtime::component::Component;
use wasmtime_wizer::Wizer;

use crate::core_pre::CorePre;
use crate::precheck::ModuleKind;
use crate::ticker::Ticker;
pub(crate) use image::Notes;
pub(crate) use layout::{CODE_EXPORT, MEMORY_EXPORT, STATE_EXPORT, host_module};
pub(crate) use marker::GO_MARKER;
pub use marker::{is_from_go, mark_if_go};
use randomness::Places;
use starter::{Started, Starter};

/// How much later the second start believes to be: what a module derives from the time, by the second
/// or by the day, differs.
const LATER: Duration = Duration::from_secs(40 * 24 * 3_600 + 3_661);

/// What a snapshot may have more than its module: what a server maps for each is no larger than that.
const MAX_ADDED_BYTES: usize = 64 << 20;

/// For the snapshot, and again for its warm-up, however slow the machine is. Others wait to be compiled.
const MAX_TIME: Duration = Duration::from_secs(30);

/// The bounds of each start, those of a run.
pub struct SnapshotBounds {
    pub timeout: Duration,
    pub memory_limit_bytes: usize,
    pub max_response_bytes: usize,
}

/// Returns the component to compile in place of a core module of Go's, so that it can have snapshots: see
/// [`layout`].
///
/// # Errors
///
/// When the module has state that could not be kept. The text says which.
pub fn prepare_for_snapshots(module: &[u8]) -> Result<Vec<u8>, String> {
    let (_, instrumented) = Wizer::new().instrument(module).map_err(text)?;
    layout::separate(&instrumented).ok_or_else(|| "it has a start function".to_owned())
}

/// Starts a module with `env` as a run would, and returns its state. `parts` is the compiled component from
/// [`prepare_for_snapshots`].
///
/// # Errors
///
/// When it does not start, or its state could not be told apart from another start's. The text says why.
pub fn take_snapshot(
    parts: &Component,
    kind: ModuleKind,
    bounds: &SnapshotBounds,
    env: &[(String, String)],
) -> Result<Snapshot, String> {
    let engine = parts.engine();
    let linker = match kind {
        ModuleKind::Core => host::core_linker(engine),
        ModuleKind::Inner => host::inner_linker(engine),
        ModuleKind::Component => return Err("it is a component".into()),
    }
    .map_err(text)?;
    let starter = Starter {
        pre: CorePre::separated(parts, Arc::new(linker)).map_err(text)?,
        bounds,
        env,
    };
    let ticker = Ticker::start(&[engine]).map_err(|error| error.to_string())?;
    let _ticking = ticker.activate();
    let runtime = Builder::new_current_thread()
        .enable_time()
        .build()
        .map_err(|error| error.to_string())?;
    runtime.block_on(warm_or_cold(&starter))
}

/// Keeps what a first request leaves behind (types that were looked up, pools that were filled), unless
/// that shows in later responses.
async fn warm_or_cold(starter: &Starter<'_>) -> Result<Snapshot, String> {
    let mut has_sample = true;
    let warm = within_time(async {
        let mut started = starter.start(Duration::ZERO, None).await?;
        let sample = started.warm_up_request().await?;
        drop(started);
        has_sample = !sample.is_empty();
        let request = warm_up::verified_request(starter, sample).await?;
        freeze(starter, Some(&request)).await
    })
    .await;
    Ok(match warm {
        Ok(module) => Snapshot {
            module,
            warm_up_skipped: None,
        },
        Err(reason) => Snapshot {
            module: within_time(freeze(starter, None)).await?,
            warm_up_skipped: has_sample.then_some(reason),
        },
    })
}

async fn freeze(starter: &Starter<'_>, warm_up: Option<&[u8]>) -> Result<Vec<u8>, String> {
    let (mut started, notes) = start_for_snapshot(starter, warm_up).await?;
    let globals = started.globals();
    layout::snapshot_state(
        started.memory(),
        started.max_memory_pages(),
        &globals,
        &notes.to_name(),
    )
    .ok_or_else(|| "its state cannot be encoded".to_owned())
}

/// Returns an instance whose state may be kept. One instance at a time: each takes 4 GiB of address space,
/// and a small pod has little memory for the compiler.
async fn start_for_snapshot(
    starter: &Starter<'_>,
    warm_up: Option<&[u8]>,
) -> Result<(Started, Notes), String> {
    let static_bytes = starter.static_data_bytes().await;
    let other_start = Places::excerpt(starter.start(LATER, warm_up).await?.memory())?;
    let started = starter.start(Duration::ZERO, warm_up).await?;
    let clock = started.began.elapsed();
    let places = Places::find(started.memory(), &other_start)?;
    let notes = Notes::new(places, clock, started.lines.clone())?;
    require_size(layout::data_bytes(started.memory()).saturating_sub(static_bytes))?;
    Ok((started, notes))
}

/// The state of a module after its initialization.
pub struct Snapshot {
    /// A core module with the memory and the globals, and no code.
    pub module: Vec<u8>,
    /// Why the module's own warm-up request was not used.
    pub warm_up_skipped: Option<String>,
}

fn require_size(added_bytes: usize) -> Result<(), String> {
    if added_bytes > MAX_ADDED_BYTES {
        return Err(format!(
            "it has more than {} MiB in memory when it has started",
            MAX_ADDED_BYTES >> 20
        ));
    }
    Ok(())
}

async fn within_time<T>(work: impl Future<Output = Result<T, String>>) -> Result<T, String> {
    let late = |_| Err(format!("it takes more than {} s", MAX_TIME.as_secs()));
    timeout(MAX_TIME, work).await.unwrap_or_else(late)
}

fn text(error: wasmtime::Error) -> String {
    printable(&format!("{error:#}"), 1_000)
}
