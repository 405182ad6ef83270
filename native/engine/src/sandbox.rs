//! The engines, and the thread that ticks their epochs.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use tokio::sync::RwLockReadGuard;
use wasmtime::component::Linker as ComponentLinker;
use wasmtime::{Engine, Linker, Result};

use host::RunState;

use crate::config::{self, EngineConfig};
use crate::idle_slots::IdleSlots;
use crate::module::CompiledModule;
use crate::ticker::{ActiveRun, Ticker};

/// Everything runs share: nothing of a guest.
pub struct Sandbox {
    pooled: Option<Allocator>,
    idle_slots: Option<IdleSlots>,
    on_demand: Allocator,
    quick: Option<Allocator>,
    ticker: Ticker,
    modules: Mutex<Vec<Weak<CompiledModule>>>,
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
        let idle_slots = pooled
            .as_ref()
            .map(|pool| IdleSlots::new(&pool.engine, config::slot_bytes(config)))
            .transpose()?;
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
            idle_slots,
            on_demand,
            quick,
            ticker,
            modules: Mutex::default(),
        })
    }

    /// Whether the pool could be reserved.
    #[must_use]
    pub fn is_pooled(&self) -> bool {
        self.pooled.is_some()
    }

    /// Includes a module in [`Sandbox::release_memory`] for as long as it is loaded.
    pub fn track(&self, module: CompiledModule) -> Arc<CompiledModule> {
        let module = Arc::new(module);
        let mut modules = self.modules();
        modules.retain(|other| other.strong_count() > 0);
        modules.push(Arc::downgrade(&module));
        module
    }

    /// Releases the pool's slots, and the page cache that modules needed only until they had a
    /// snapshot. Does nothing while a run is in progress.
    pub fn release_memory(&self) {
        // Slots go first, because they keep the modules' initial memory mapped.
        if !self.idle_slots.as_ref().is_none_or(IdleSlots::release) {
            return;
        }
        let modules = self.modules().clone();
        for module in modules.iter().filter_map(Weak::upgrade) {
            module.deactivate_startup_pages();
        }
    }

    fn modules(&self) -> MutexGuard<'_, Vec<Weak<CompiledModule>>> {
        self.modules.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A run holds this while it may use the pool.
    pub(crate) async fn hold_slots(&self) -> Option<RwLockReadGuard<'_, ()>> {
        Some(self.idle_slots.as_ref()?.hold().await)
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
