//! Starts instances of a module without grants, and sends them requests.

use std::time::{Duration, Instant};

use host::{CancelToken, Clocks, Deadline, Line, Output, RunState};
use wasmtime::{Store, Val};
use wasmtime_wizer::{InstanceState, SnapshotVal, ValType};

use super::SnapshotBounds;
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
}

impl Starter<'_> {
    /// Brings an instance to the state that a snapshot would keep.
    pub(super) async fn start(
        &self,
        wall_ahead: Duration,
        warm_up: Option<&[u8]>,
    ) -> Result<Started, String> {
        let options = RunOptions {
            env: Vec::new(),
            deadline: deadline(self.bounds.timeout),
            memory_limit_bytes: self.bounds.memory_limit_bytes,
            memory_grant: None,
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
        let mut started = Started {
            store,
            guest,
            lines: output.take().0,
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

    /// Whether a run with an environment or a `/tmp` may use this state.
    pub(super) async fn resumes(&mut self) -> bool {
        let deadline = self.new_deadline();
        let resume = self.guest.resume(&mut self.store);
        let resumed = within(&deadline, async { Ok(resume.await?) }).await;
        resumed.unwrap_or(false)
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
        Ok(())
    }

    fn new_deadline(&mut self) -> Deadline {
        let deadline = deadline(self.timeout);
        self.store.data_mut().deadline = deadline.clone();
        deadline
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
