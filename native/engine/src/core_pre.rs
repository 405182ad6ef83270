//! A linked core module, ready to be instantiated.

use std::sync::Arc;

use host::RunState;
use wasmtime::component::{self, Component};
use wasmtime::{Error, Extern, Instance, InstancePre, Linker, Module, Result, Store};

use crate::snapshot::{CODE_EXPORT, MEMORY_EXPORT, STATE_EXPORT, host_module};

/// Like wasmtime's `InstancePre`, which cannot import a memory that differs between stores.
#[derive(Clone)]
pub(crate) enum CorePre {
    Whole(InstancePre<RunState>),
    /// Code that imports its memory from a new instance of `state`.
    Separated {
        code: Module,
        state: Module,
        linker: Arc<Linker<RunState>>,
    },
}

impl CorePre {
    /// Takes the code and its initial state from the component that exports both.
    pub(crate) fn separated(parts: &Component, linker: Arc<Linker<RunState>>) -> Result<Self> {
        let engine = parts.engine();
        let mut store = Store::new(engine, ());
        // This runs no code: the component instantiates neither module.
        let instance = component::Linker::new(engine).instantiate(&mut store, parts)?;
        let mut part = |name| {
            instance
                .get_module(&mut store, name)
                .ok_or_else(|| missing(name))
        };
        Ok(Self::Separated {
            code: part(CODE_EXPORT)?,
            state: part(STATE_EXPORT)?,
            linker,
        })
    }

    /// The module with the functions.
    pub(crate) fn module(&self) -> &Module {
        match self {
            Self::Whole(pre) => pre.module(),
            Self::Separated { code, .. } => code,
        }
    }

    /// The module that defines the memory.
    pub(crate) fn state(&self) -> &Module {
        match self {
            Self::Whole(pre) => pre.module(),
            Self::Separated { state, .. } => state,
        }
    }

    /// The same code with the state of a snapshot. `None` if the code has its own state.
    pub(crate) fn with_state(&self, snapshot: &Self) -> Option<Self> {
        let Self::Separated { code, linker, .. } = self else {
            return None;
        };
        Some(Self::Separated {
            code: code.clone(),
            state: snapshot.state().clone(),
            linker: Arc::clone(linker),
        })
    }

    pub(crate) async fn instantiate(&self, store: &mut Store<RunState>) -> Result<Instance> {
        let (code, state, linker) = match self {
            Self::Whole(pre) => return pre.instantiate_async(store).await,
            Self::Separated {
                code,
                state,
                linker,
            } => (code, state, linker),
        };
        let saved = Instance::new_async(&mut *store, state, &[]).await?;
        let imports = code
            .imports()
            .map(|import| match host_module(import.module()) {
                None => saved
                    .get_export(&mut *store, MEMORY_EXPORT)
                    .ok_or_else(|| missing(MEMORY_EXPORT)),
                Some(module) => linker.get(&mut *store, module, import.name()),
            })
            .collect::<Result<Vec<Extern>>>()?;
        let instance = Instance::new_async(&mut *store, code, &imports).await?;
        // Globals are copied, because each access to an imported one would cost another load.
        for name in state.exports().map(|export| export.name()) {
            let Some(global) = saved.get_global(&mut *store, name) else {
                continue;
            };
            let value = global.get(&mut *store);
            let own = instance.get_global(&mut *store, name);
            own.ok_or_else(|| missing(name))?.set(&mut *store, value)?;
        }
        Ok(instance)
    }
}

fn missing(name: &str) -> Error {
    Error::msg(format!("the compiled module has no export {name}"))
}
