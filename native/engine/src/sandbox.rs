//! The engines, and the thread that ticks their epochs.

use std::sync::Arc;

use wasmtime::component::Linker as ComponentLinker;
use wasmtime::{Engine, Linker, Result};

use host::RunState;

use crate::config::{self, EngineConfig};
use crate::ticker::{ActiveRun, Ticker};

/// Everything runs share: nothing of a guest.
pub struct Sandbox {
    pooled: Option<Allocator>,
    on_demand: Allocator,
    quick: Option<Allocator>,
    ticker: Ticker,
}

/// One engine and what modules are linked to in it.
pub(crate) struct Allocator {
    pub(crate) engine: Engine,
    pub(crate) core: Arc<Linker<RunState>>,
    pub(crate) inner: Arc<Linker<RunState>>,
    pub(crate) component: ComponentLinker<RunState>,
}

impl Allocator {
    fn new(engine: Engine) -> Result<Self> {
        Ok(Self {
            core: Arc::new(host::core_linker(&engine)?),
            inner: Arc::new(host::inner_linker(&engine)?),
            component: host::component_linker(&engine)?,
            engine,
        })
    }
}

impl Sandbox {
    /// Starts the engines. Without room for the pool's address space (`ulimit -v`) every run is
    /// on-demand; [`Sandbox::is_pooled`] tells.
    ///
    /// # Errors
    ///
    /// When wasmtime refuses the settings on this machine.
    pub fn new(config: &EngineConfig) -> Result<Self> {
        let pooled = config::pooling_engine(config).and_then(Allocator::new).ok();
        let on_demand = Allocator::new(config::on_demand_engine(config)?)?;
        let quick = if config.quick_compiles {
            Some(Allocator::new(config::quick_engine(config)?)?)
        } else {
            None
        };
        let others = pooled.iter().chain(&quick).map(|other| &other.engine);
        let engines: Vec<_> = std::iter::once(&on_demand.engine).chain(others).collect();
        let ticker = Ticker::start(&engines)?;
        Ok(Self {
            pooled,
            on_demand,
            quick,
            ticker,
        })
    }

    /// Whether the pool could be reserved.
    #[must_use]
    pub fn is_pooled(&self) -> bool {
        self.pooled.is_some()
    }

    pub(crate) fn pooled(&self) -> Option<&Allocator> {
        self.pooled.as_ref()
    }

    pub(crate) fn on_demand(&self) -> &Allocator {
        &self.on_demand
    }

    /// For code that was compiled quickly; no other runs it, and it runs no other.
    pub(crate) fn quick(&self) -> Option<&Allocator> {
        self.quick.as_ref()
    }

    pub(crate) fn activate(&self) -> ActiveRun {
        self.ticker.activate()
    }
}
