//! Modules that begin where their start ended. Starting Go's runtime takes longer than most functions
//! do, and each instance starts it anew.
//!
//! Whatever is not certain is an error, and then there is no snapshot: nobody may be able to tell a
//! run that began with one, but by the clock.

mod image;
mod randomness;
mod requests;

use std::time::{Duration, Instant};

use host::{CancelToken, Clocks, Deadline, Line, Output, RunState, printable};
use tokio::runtime::Builder;
use tokio::time::timeout;
use wasmtime::{Engine, InstancePre, Module, Store, Val};
use wasmtime_wizer::{InstanceState, ModuleContext, SnapshotVal, ValType, Wizer};

use crate::call::{Called, CoreGuest};
use crate::failure::{Failure, stop_failure};
use crate::precheck::ModuleKind;
use crate::run::{RunOptions, new_store};
use crate::ticker::Ticker;
pub(crate) use image::Notes;
use randomness::Places;

const START: &str = "_initialize";
/// Go's runtime asks once for random bytes, to seed the generator that each run gets anew.
const RANDOM_CALLS_OF_RUNTIME: u32 = 1;
/// How much later the second start believes to be: what a module derives from the time, by the second
/// or by the day, differs.
const LATER: Duration = Duration::from_secs(40 * 24 * 3_600 + 3_661);

/// What a snapshot may have more than its module: what a server maps for each is no larger than that.
const MAX_ADDED_BYTES: usize = 64 << 20;

/// For all starts and answers together, however slow the machine is. Others wait to be compiled.
const MAX_TIME: Duration = Duration::from_mins(1);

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
    module: Vec<u8>,
}

impl<'a> Snapshotter<'a> {
    /// # Errors
    ///
    /// When the module has state that could not be kept. The text says which.
    pub fn new(module: &'a [u8], kind: ModuleKind) -> Result<Self, String> {
        let mut wizer = Wizer::new();
        wizer.init_func(START);
        let (context, module) = wizer.instrument(module).map_err(text)?;
        Ok(Self {
            kind,
            wizer,
            context,
            module,
        })
    }

    /// The same module, with everything exported that a snapshot needs. It is this one that must be
    /// compiled and run: the snapshot takes over its compiled functions.
    #[must_use]
    pub fn module(&self) -> &[u8] {
        &self.module
    }

    /// Starts the module as a run would, and returns one that begins with that state.
    ///
    /// # Safety
    ///
    /// `artifact` is what `engine` compiled [`Snapshotter::module`] to.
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
    ) -> Result<Vec<u8>, String> {
        // SAFETY: the caller's promise.
        let module = unsafe { Module::deserialize(engine, artifact) }.map_err(text)?;
        let linker = match self.kind {
            ModuleKind::Core => host::core_linker(engine),
            ModuleKind::Inner => host::inner_linker(engine),
            ModuleKind::Component => return Err("it is a component".into()),
        }
        .map_err(text)?;
        let starter = Starter {
            pre: linker.instantiate_pre(&module).map_err(text)?,
            bounds,
        };
        let ticker = Ticker::start(&[engine]).map_err(|error| error.to_string())?;
        let _ticking = ticker.activate();
        let runtime = Builder::new_current_thread()
            .enable_time()
            .build()
            .map_err(|error| error.to_string())?;
        runtime
            .block_on(async { timeout(MAX_TIME, self.take_of(&starter)).await })
            .unwrap_or_else(|_| Err(format!("it takes more than {} s", MAX_TIME.as_secs())))
    }

    /// With what a first request leaves behind (types that were looked up, pools that were filled),
    /// unless that shows in later answers.
    async fn take_of(&self, starter: &Starter<'_>) -> Result<Vec<u8>, String> {
        let [first, second] = requests::neutral_requests();
        let cold = self.freeze(starter, None, &second).await?;
        if cold.answer.is_some()
            && let Ok(warm) = self.freeze(starter, Some(&first), &second).await
            && warm.answer == cold.answer
        {
            return Ok(warm.module);
        }
        Ok(cold.module)
    }

    /// One instance at a time: each takes 4 GiB of address space.
    async fn freeze(
        &self,
        starter: &Starter<'_>,
        warm_up: Option<&[u8]>,
        probe: &[u8],
    ) -> Result<Frozen, String> {
        let mut first = starter.start(Duration::ZERO, warm_up).await?;
        let clock = first.began.elapsed();
        let memory = first.memory().to_vec();
        let snapshot = self
            .wizer
            .snapshot(&self.context, &mut first)
            .await
            .map_err(text)?;
        let answer = first.answer(probe).await;
        drop(first);

        let mut second = starter.start(LATER, warm_up).await?;
        let places = Places::find(&memory, second.memory())?;
        let second_answer = second.answer(probe).await;
        let module = image::finish(&snapshot, &self.module, &Notes { places, clock })?;
        if module.len() > self.module.len() + MAX_ADDED_BYTES {
            return Err(format!(
                "it has more than {} MiB in memory when it has started",
                MAX_ADDED_BYTES >> 20
            ));
        }
        Ok(Frozen {
            module,
            answer: answer.filter(|answer| Some(answer) == second_answer.as_ref()),
        })
    }
}

/// A state that was kept.
struct Frozen {
    module: Vec<u8>,
    /// How it answers the probe; `None` when that is another answer each time.
    answer: Option<Answer>,
}

/// What can be compared of an answer. Go encodes maps in any order, and log lines tell times.
#[derive(PartialEq, Eq)]
struct Answer {
    bytes: Vec<u8>,
    lines: Vec<String>,
}

impl Answer {
    fn new(mut bytes: Vec<u8>, lines: &[Line]) -> Self {
        bytes.sort_unstable();
        let mut lines: Vec<_> = lines
            .iter()
            .map(|Line { message, pairs, .. }| {
                let mut text = format!("{message} {pairs:?}");
                text.retain(|c| !c.is_ascii_digit());
                text
            })
            .collect();
        lines.sort_unstable();
        Self { bytes, lines }
    }
}

struct Starter<'a> {
    pre: InstancePre<RunState>,
    bounds: &'a SnapshotBounds,
}

impl Starter<'_> {
    async fn start(&self, wall_ahead: Duration, warm_up: Option<&[u8]>) -> Result<Started, String> {
        let options = RunOptions {
            env: Vec::new(),
            deadline: deadline(self.bounds.timeout),
            memory_limit_bytes: self.bounds.memory_limit_bytes,
            max_response_bytes: self.bounds.max_response_bytes,
            private_tmp: false,
            may_use_snapshot: false,
            replay: None,
            outlet: None,
        };
        let output = Output::default();
        let clocks = Clocks {
            wall_ahead,
            ..Clocks::default()
        };
        let mut store = new_store(self.pre.module().engine(), &options, output.clone(), clocks);
        let began = Instant::now();
        let guest = within(&options.deadline, async {
            Ok(CoreGuest::start(&mut store, &self.pre).await?)
        })
        .await
        .map_err(|called| {
            let Failure { kind, detail, .. } = called.into_failure(store.data().budget.denials());
            format!("it does not start ({}: {detail})", kind.name())
        })?;
        if !output.take().0.is_empty() {
            return Err("it writes lines when it starts, which each run has to have".into());
        }
        let mut started = Started {
            store,
            guest,
            output,
            began,
            timeout: self.bounds.timeout,
            max_response_bytes: self.bounds.max_response_bytes,
        };
        if let Some(request) = warm_up {
            let answer = started.answer(request).await;
            answer.ok_or("it does not answer a neutral request")?;
        }
        if started.store.data().asked_servers {
            return Err("it asks servers when it starts, which a run may be granted".into());
        }
        if started.store.data().random_calls > RANDOM_CALLS_OF_RUNTIME {
            return Err("it asks for random bytes when it starts, which differ in each run".into());
        }
        Ok(started)
    }
}

/// An instance that has started, and maybe answered.
struct Started {
    store: Store<RunState>,
    guest: CoreGuest,
    output: Output,
    began: Instant,
    timeout: Duration,
    max_response_bytes: usize,
}

impl Started {
    fn memory(&self) -> &[u8] {
        self.guest.memory.data(&self.store)
    }

    /// `None` when it fails.
    async fn answer(&mut self, request: &[u8]) -> Option<Answer> {
        let deadline = deadline(self.timeout);
        self.store.data_mut().deadline = deadline.clone();
        let work = self
            .guest
            .answer(&mut self.store, request, self.max_response_bytes);
        let bytes = within(&deadline, work).await.ok()?;
        Some(Answer::new(bytes, &self.output.take().0))
    }
}

/// Names are those that wizer exported the state by.
impl InstanceState for Started {
    async fn global_get(&mut self, name: &str, _: ValType) -> SnapshotVal {
        let global = self.guest.instance.get_global(&mut self.store, name);
        match global.map(|global| global.get(&mut self.store)) {
            Some(Val::I32(value)) => SnapshotVal::I32(value),
            Some(Val::I64(value)) => SnapshotVal::I64(value),
            Some(Val::F32(value)) => SnapshotVal::F32(value),
            Some(Val::F64(value)) => SnapshotVal::F64(value),
            Some(Val::V128(value)) => SnapshotVal::V128(value.as_u128()),
            _ => unreachable!("wizer refuses modules with other globals"),
        }
    }

    async fn memory_contents(&mut self, name: &str, contents: impl FnOnce(&[u8]) + Send) {
        let memory = self.guest.instance.get_memory(&mut self.store, name);
        contents(memory.map_or(&[], |memory| memory.data(&self.store)));
    }
}

fn deadline(timeout: Duration) -> Deadline {
    let deadline = Deadline::new(timeout, None, CancelToken::default());
    deadline.begin();
    deadline
}

/// Ends with the work, or when its time is up: a guest may wait where no epoch ends it.
async fn within<T>(
    deadline: &Deadline,
    work: impl Future<Output = Result<T, Called>>,
) -> Result<T, Called> {
    tokio::select! {
        biased;
        done = work => done,
        stop = deadline.expired() => Err(Called::Failed(stop_failure(stop))),
    }
}

fn text(error: wasmtime::Error) -> String {
    printable(&format!("{error:#}"), 1_000)
}
