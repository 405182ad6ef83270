//! The store data of one run.

use std::sync::Arc;

use wasmtime::component::ResourceTable;
use wasmtime_wasi::p1::WasiP1Ctx;
use wasmtime_wasi::{WasiCtxBuilder, WasiCtxView, WasiView};
use wasmtime_wasi_http::{WasiHttpCtx, WasiHttpCtxView, WasiHttpView};

use crate::clocks::Clocks;
use crate::deadline::Deadline;
use crate::egress::{Egress, Outlet};
use crate::egress_failures::EgressFailures;
use crate::files::{Descriptors, Files};
use crate::grant::MemoryGrant;
use crate::limiter::MemoryBudget;
use crate::output::{Output, Source};
use crate::replay::Replay;

/// Host objects (streams, pollables, fields…) a guest may hold at once.
const MAX_RESOURCES: usize = 10_000;
/// Random bytes a guest may ask for in one call.
const MAX_RANDOM_BYTES: u64 = 1 << 20;
/// In-memory size of one `wasi:http` fields object.
const MAX_HTTP_FIELDS_BYTES: usize = 128 << 10;

/// What a run is given.
pub struct RunConfig<'a> {
    /// Names and values of the environment, all of it.
    pub env: &'a [(String, String)],
    pub memory_limit_bytes: usize,
    /// `None` = the run never waits for memory.
    pub memory_grant: Option<Arc<MemoryGrant>>,
    /// Whether it has a `/tmp` of its own, which takes from that limit.
    pub private_tmp: bool,
    pub deadline: Deadline,
    pub output: Output,
    pub clocks: Clocks,
    /// `None` = the host's time, and numbers that nobody can foresee.
    pub replay: Option<Replay>,
    /// Its way to servers; `None` = it has none.
    pub outlet: Option<Arc<dyn Outlet>>,
}

/// The data of one store. Made for one run and dropped with it; nothing of it is shared but the
/// captured output.
pub struct RunState {
    wasi: WasiP1Ctx,
    http: WasiHttpCtx,
    pub(crate) egress: Egress,
    /// `None` without a private `/tmp`.
    pub(crate) files: Option<Files>,
    pub(crate) descriptors: Descriptors,
    /// `wasmfn.http` has re-entered the guest.
    pub(crate) writing_reply: bool,
    /// The guest has called `wasmfn.http`.
    pub asked_servers: bool,
    /// How often the guest has asked for random bytes, through preview 1.
    pub random_calls: u32,
    pub budget: MemoryBudget,
    pub deadline: Deadline,
    pub output: Output,
}

impl RunState {
    /// A state with nothing granted but `env` and `/tmp`: argv is `["function"]`, no sockets.
    #[must_use]
    pub fn new(config: RunConfig<'_>) -> Self {
        let mut builder = WasiCtxBuilder::new();
        builder
            // Go's klog reads os.Args[0].
            .args(&["function"])
            .envs(config.env)
            .stdout(config.output.stream(Source::Stdout))
            .stderr(config.output.stream(Source::Stderr))
            .monotonic_clock(config.clocks.monotonic())
            .wall_clock(config.clocks.wall())
            .max_random_size(MAX_RANDOM_BYTES)
            .allow_tcp(false)
            .allow_udp(false)
            .allow_ip_name_lookup(false)
            .socket_addr_check(|_, _| Box::pin(async { false }));
        if let Some(replay) = config.replay {
            replay.apply(&mut builder);
        }
        let mut wasi = builder.build_p1();
        wasi.ctx().table.set_max_capacity(MAX_RESOURCES);
        let mut http = WasiHttpCtx::new();
        http.set_field_size_limit(MAX_HTTP_FIELDS_BYTES);
        let has_egress = config.outlet.is_some();
        let budget =
            MemoryBudget::for_run(config.memory_limit_bytes, has_egress, config.memory_grant);
        let files = config.private_tmp.then(|| Files::with_tmp(&budget));
        Self {
            wasi,
            http,
            egress: Egress {
                outlet: config.outlet,
                credit: config.deadline.credit(),
                memory: budget.held(),
                failures: EgressFailures::default(),
            },
            asked_servers: false,
            random_calls: 0,
            descriptors: Descriptors::new(files.as_ref()),
            files,
            writing_reply: false,
            budget,
            deadline: config.deadline,
            output: config.output,
        }
    }

    /// A handle that outlives the store.
    #[must_use]
    pub fn egress_failures(&self) -> EgressFailures {
        self.egress.failures.clone()
    }

    /// The first limit of the private `/tmp` that the guest reached.
    #[must_use]
    pub fn tmp_denial(&self) -> Option<&'static str> {
        self.files.as_ref()?.denial()
    }

    pub(crate) fn p1(&mut self) -> &mut WasiP1Ctx {
        &mut self.wasi
    }
}

impl WasiView for RunState {
    fn ctx(&mut self) -> WasiCtxView<'_> {
        self.wasi.ctx()
    }
}

impl WasiHttpView for RunState {
    fn http(&mut self) -> WasiHttpCtxView<'_> {
        let table: &mut ResourceTable = self.wasi.ctx().table;
        WasiHttpCtxView {
            hooks: &mut self.egress,
            table,
            ctx: &mut self.http,
        }
    }
}
