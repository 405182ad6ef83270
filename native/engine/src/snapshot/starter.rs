//! Starts instances of a module without grants, and sends them requests.

use std::time::{Duration, Instant};

use host::{CancelToken, Clocks, Deadline, Line, Output, RunState};
use wasmtime::{Store, Val};

use super::SnapshotBounds;
use super::layout::GLOBAL_PREFIX;
use crate::call::{Called, CoreGuest};
use crate::core_pre::CorePre;
use crate::failure::{Failure, stop_failure};
use crate::run::{RunOptions, new_store};

/// Go's runtime asks once for random bytes, to seed the generator that each run gets anew.
const RANDOM_CALLS_OF_RUNTIME: u32 = 1;

/// What can be compared of an answer. Go encodes maps in any order, and log lines tell times.
#[derive(PartialEq, Eq)]
pub(super) struct Answer {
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

pub(super) struct Starter<'a> {
    pub(super) pre: CorePre,
    pub(super) bounds: &'a SnapshotBounds,
    /// A step's literal variables. Never a value from a credential, which a snapshot would keep.
    pub(super) env: &'a [(String, String)],
}

impl Starter<'_> {
    /// Brings an instance to the state that a snapshot would keep.
    pub(super) async fn start(
        &self,
        wall_ahead: Duration,
        warm_up: Option<&[u8]>,
    ) -> Result<Started, String> {
        let options = self.run_options();
        let output = Output::default();
        let clocks = Clocks {
            wall_ahead,
            ..Clocks::default()
        };
        let engine = self.pre.module().engine();
        let mut store = new_store(engine, &options, self.env, output.clone(), clocks);
        let began = Instant::now();
        let guest = within(&options.deadline, async {
            Ok(CoreGuest::start(&mut store, &self.pre).await?)
        })
        .await
        .map_err(|called| {
            let Failure { kind, detail, .. } = called.into_failure(store.data().budget.denials());
            format!("it does not start ({}: {detail})", kind.name())
        })?;
        let mut lines = output.take().0;
        let denials = output.take_denial_reports().denials;
        lines.extend(denials.into_iter().map(Line::from));
        let mut started = Started {
            store,
            guest,
            lines,
            output,
            began,
            timeout: self.bounds.timeout,
            max_response_bytes: self.bounds.max_response_bytes,
        };
        let mut phase = "when it starts";
        if let Some(request) = warm_up {
            started.require_purity(phase)?;
            phase = "during the warm-up";
            let answer = started.answer(request).await;
            answer.ok_or("it fails on the warm-up request")?;
        }
        let deadline = started.new_deadline();
        let collect = started.guest.before_snapshot(&mut started.store);
        within(&deadline, async { Ok(collect.await?) })
            .await
            .map_err(|_| "wasmfn_before_snapshot fails")?;
        drop(started.output.take());
        started.require_purity(phase)?;
        Ok(started)
    }

    /// Whether a run with these granted variables and `/tmp` may use the state of `started`.
    pub(super) async fn resumes(
        &self,
        mut started: Started,
        granted_env: &[(String, String)],
        private_tmp: bool,
    ) -> bool {
        let options = RunOptions {
            private_tmp,
            ..self.run_options()
        };
        let engine = self.pre.module().engine();
        let (output, clocks) = (Output::default(), Clocks::default());
        *started.store.data_mut() =
            new_store(engine, &options, granted_env, output, clocks).into_data();
        let resume = started.guest.resume(&mut started.store);
        let resumed = within(&options.deadline, async { Ok(resume.await?) }).await;
        resumed.unwrap_or(false)
    }

    /// About the size of the module's data segments. 0 if it cannot be instantiated, which a start reports.
    pub(super) async fn static_data_bytes(&self) -> usize {
        const CHUNK_BYTES: usize = 64;
        let mut store = new_store(
            self.pre.module().engine(),
            &self.run_options(),
            &[],
            Output::default(),
            Clocks::default(),
        );
        let deadline = store.data().deadline.clone();
        let instantiate = async { Ok(CoreGuest::instantiate(&mut store, &self.pre).await?) };
        let Ok(guest) = within(&deadline, instantiate).await else {
            return 0;
        };
        let chunks = guest.memory.data(&store).chunks(CHUNK_BYTES);
        chunks.filter(|chunk| *chunk != [0; CHUNK_BYTES]).count() * CHUNK_BYTES
    }

    fn run_options(&self) -> RunOptions {
        RunOptions {
            env: Vec::new(),
            step_env: Vec::new(),
            step_snapshot: None,
            deadline: deadline(self.bounds.timeout),
            memory_limit_bytes: self.bounds.memory_limit_bytes,
            memory_grant: None,
            max_response_bytes: self.bounds.max_response_bytes,
            private_tmp: false,
            may_use_snapshot: false,
            replay: None,
            outlet: None,
        }
    }
}

/// An instance that has started, and maybe answered.
pub(super) struct Started {
    store: Store<RunState>,
    guest: CoreGuest,
    /// What it wrote while it started.
    pub(super) lines: Vec<Line>,
    output: Output,
    pub(super) began: Instant,
    timeout: Duration,
    max_response_bytes: usize,
}

impl Started {
    pub(super) fn memory(&self) -> &[u8] {
        self.guest.memory.data(&self.store)
    }

    pub(super) fn max_memory_pages(&self) -> Option<u64> {
        self.guest.memory.ty(&self.store).maximum()
    }

    /// The mutable globals, by the names of their exports.
    pub(super) fn globals(&mut self) -> Vec<(String, Val)> {
        let exports = self.guest.instance.exports(&mut self.store);
        let globals: Vec<_> = exports
            .filter(|export| export.name().starts_with(GLOBAL_PREFIX))
            .filter_map(|export| Some((export.name().to_owned(), export.into_global()?)))
            .collect();
        globals
            .into_iter()
            .map(|(name, global)| (name, global.get(&mut self.store)))
            .collect()
    }

    /// `None` when it fails.
    pub(super) async fn answer(&mut self, request: &[u8]) -> Option<Answer> {
        let deadline = self.new_deadline();
        let work = self
            .guest
            .answer(&mut self.store, request, self.max_response_bytes);
        let bytes = within(&deadline, work).await.ok()?;
        Some(Answer::new(bytes, &self.output.take().0))
    }

    /// The sample request that the module embeds; empty if it has none.
    pub(super) async fn warm_up_request(&mut self) -> Result<Vec<u8>, String> {
        let deadline = self.new_deadline();
        let read = self.guest.warm_up_request(&mut self.store);
        let request = within(&deadline, async { Ok(read.await?) }).await;
        request.map_err(|called| {
            let lines = self.output.take().0;
            let detail = lines.into_iter().next().map(|line| line.message);
            let detail = detail.unwrap_or_else(|| called.into_failure(0).detail);
            format!("its warm-up request cannot be read: {detail}")
        })
    }

    /// Fails if the state may depend on something that differs between runs.
    fn require_purity(&self, phase: &str) -> Result<(), String> {
        let state = self.store.data();
        if state.asked_servers {
            return Err(format!("it sends an HTTP request {phase}"));
        }
        if state.random_calls > RANDOM_CALLS_OF_RUNTIME {
            return Err(format!(
                "it asks for random bytes {phase}, which differ in each run"
            ));
        }
        // A `sync.Once` may keep the fallback's result, and calls would not report the denial.
        if let Some(denial) = self.output.take_denial_reports().denials.first() {
            return Err(format!("an operation is denied {phase}: {}", denial.reason));
        }
        Ok(())
    }

    fn new_deadline(&mut self) -> Deadline {
        let deadline = deadline(self.timeout);
        self.store.data_mut().deadline = deadline.clone();
        deadline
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
