//! Modules that begin where their start ended. Starting Go's runtime takes longer than most functions
//! do, and each instance starts it anew.
//!
//! Whatever is not certain is an error, and then there is no snapshot: nobody may be able to tell a
//! run that began with one, but by the clock.

mod image;
mod layout;
mod marker;
mod randomness;
mod requests;
mod starter;
mod warm_up;

use std::sync::Arc;
use std::time::Duration;

use host::{Line, printable};
use tokio::runtime::Builder;
use tokio::time::timeout;
use wasmtime::Engine;
use wasmtime::component::Component;
use wasmtime_wizer::{ModuleContext, Wizer};

use crate::core_pre::CorePre;
use crate::module::{CompiledModule, Linked};
use crate::precheck::ModuleKind;
use crate::sandbox::Sandbox;
use crate::ticker::Ticker;
pub(crate) use image::Notes;
use layout::Globals;
pub(crate) use layout::{CODE_EXPORT, MEMORY_EXPORT, STATE_EXPORT, host_module};
pub(crate) use marker::GO_MARKER;
pub use marker::{is_from_go, mark_if_go};
use randomness::Places;
use starter::{Started, Starter};

const START: &str = "_initialize";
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

/// Makes the snapshot of one core module of Go's.
pub struct Snapshotter<'a> {
    kind: ModuleKind,
    wizer: Wizer,
    context: ModuleContext<'a>,
    globals: Globals,
    module_bytes: usize,
}

impl<'a> Snapshotter<'a> {
    /// Also returns the component to compile in place of the module: see [`layout`].
    ///
    /// # Errors
    ///
    /// When the module has state that could not be kept. The text says which.
    pub fn new(module: &'a [u8], kind: ModuleKind) -> Result<(Self, Vec<u8>), String> {
        let mut wizer = Wizer::new();
        wizer.init_func(START);
        let (context, instrumented) = wizer.instrument(module).map_err(text)?;
        let (parts, globals) = layout::separate(&instrumented)
            .zip(Globals::of(&instrumented))
            .ok_or("it has a start function")?;
        let snapshotter = Self {
            kind,
            wizer,
            context,
            globals,
            module_bytes: module.len(),
        };
        Ok((snapshotter, parts))
    }

    /// Starts the module as a run would, and returns its state.
    ///
    /// # Safety
    ///
    /// `artifact` is what `engine` compiled the component from [`Snapshotter::new`] to.
    ///
    /// # Errors
    ///
    /// When it does not start, or its state could not be told apart from another start's. The text
    /// says why.
    pub unsafe fn take(
        self,
        engine: &Engine,
        artifact: &[u8],
        bounds: &SnapshotBounds,
    ) -> Result<Snapshot, String> {
        // SAFETY: the caller's promise.
        let parts = unsafe { Component::deserialize(engine, artifact) }.map_err(text)?;
        let linker = match self.kind {
            ModuleKind::Core => host::core_linker(engine),
            ModuleKind::Inner => host::inner_linker(engine),
            ModuleKind::Component => return Err("it is a component".into()),
        }
        .map_err(text)?;
        let starter = Starter {
            pre: CorePre::separated(&parts, Arc::new(linker)).map_err(text)?,
            bounds,
        };
        let ticker = Ticker::start(&[engine]).map_err(|error| error.to_string())?;
        let _ticking = ticker.activate();
        let runtime = Builder::new_current_thread()
            .enable_time()
            .build()
            .map_err(|error| error.to_string())?;
        runtime.block_on(self.take_of(&starter))
    }

    /// Keeps what a first request leaves behind (types that were looked up, pools that were filled),
    /// unless that shows in later responses.
    async fn take_of(&self, starter: &Starter<'_>) -> Result<Snapshot, String> {
        let cold = within_time(self.freeze(starter, None)).await?;
        let mut has_sample = true;
        let warm = within_time(async {
            let mut started = starter.start(Duration::ZERO, None).await?;
            let sample = started.warm_up_request().await?;
            drop(started);
            has_sample = !sample.is_empty();
            let request = warm_up::verified_request(starter, sample).await?;
            self.freeze(starter, Some(&request)).await
        })
        .await;
        Ok(match warm {
            Ok(module) => Snapshot {
                module,
                warm_up_skipped: None,
            },
            Err(reason) => Snapshot {
                module: cold,
                warm_up_skipped: has_sample.then_some(reason),
            },
        })
    }

    /// One instance at a time: each takes 4 GiB of address space.
    async fn freeze(
        &self,
        starter: &Starter<'_>,
        warm_up: Option<&[u8]>,
    ) -> Result<Vec<u8>, String> {
        let mut first = starter.start(Duration::ZERO, warm_up).await?;
        let state = State::of(&first);
        let snapshot = self
            .wizer
            .snapshot(&self.context, &mut first)
            .await
            .map_err(text)?;
        drop(first);

        let notes = state.into_notes(&starter.start(LATER, warm_up).await?)?;
        require_size(snapshot.len().saturating_sub(self.module_bytes))?;
        layout::snapshot_state(&snapshot, &self.globals, &notes.to_name())
            .ok_or_else(|| "its state cannot be encoded".to_owned())
    }
}

/// The state of a module after its initialization.
pub struct Snapshot {
    /// A core module with the memory and the globals, and no code.
    pub module: Vec<u8>,
    /// Why the module's own warm-up request was not used.
    pub warm_up_skipped: Option<String>,
}

/// What is read from a first start.
struct State {
    memory: Vec<u8>,
    clock: Duration,
    lines: Vec<Line>,
}

impl State {
    fn of(started: &Started) -> Self {
        Self {
            memory: started.memory().to_vec(),
            clock: started.began.elapsed(),
            lines: started.lines.clone(),
        }
    }

    fn into_notes(self, second_start: &Started) -> Result<Notes, String> {
        let places = Places::find(&self.memory, second_start.memory())?;
        Notes::new(places, self.clock, self.lines)
    }
}

impl Sandbox {
    /// Starts a Go module twice to find out why a server would run it without a snapshot. `None` if it
    /// would have one, or is no Go module.
    pub async fn why_no_snapshot(
        &self,
        module: &CompiledModule,
        bounds: &SnapshotBounds,
        has_env_or_tmp: bool,
    ) -> Option<String> {
        let Some(Linked::Core(pre)) = module.linked().filter(|_| module.is_go()) else {
            return None;
        };
        let _ticking = self.activate();
        let starter = Starter {
            pre: pre.clone(),
            bounds,
        };
        let check = async {
            let state = State::of(&starter.start(Duration::ZERO, None).await?);
            // An estimate: the module's static data is at most its initial memory.
            let in_use = state.memory.chunks(64).filter(|chunk| *chunk != [0; 64]);
            let initial = pre.state().resources_required().max_initial_memory_size;
            let initial_bytes = usize::try_from(initial.unwrap_or(0) << 16).unwrap_or(0);
            require_size((in_use.count() * 64).saturating_sub(initial_bytes))?;
            let mut second = starter.start(LATER, None).await?;
            state.into_notes(&second)?;
            if has_env_or_tmp && !second.resumes().await {
                return Err("it is granted environment variables or /tmp, and does not opt in to a snapshot with them".to_owned());
            }
            Ok(())
        };
        check.await.err()
    }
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
