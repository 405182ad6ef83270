//! A compiled module, linked and ready to be instantiated.

use std::fs::File;
use std::os::fd::AsRawFd as _;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Once, OnceLock};

use host::{RunState, printable};
use wasmtime::component::{Component, InstancePre as ComponentPre};
use wasmtime::{Engine, Module, Precompiled, Result};

use crate::artifact::{self, Artifact, ArtifactKey, Trust};
use crate::core_pre::CorePre;
use crate::failure::LoadError;
use crate::page_cache;
use crate::precheck::ModuleKind;
use crate::sandbox::{Allocator, Sandbox};
use crate::snapshot::{GO_MARKER, Notes};
use crate::split::{STATE_IMPORT, read_state};

/// Where the system names this process's open files.
const OPEN_FILES: &str = if cfg!(target_os = "linux") {
    "/proc/self/fd"
} else {
    "/dev/fd"
};

/// A module mapped from its artifact. Freed when the last run that uses it has ended.
pub struct CompiledModule {
    pub(crate) kind: ModuleKind,
    /// `None` when the module does not fit a slot of the pool.
    pooled: Option<Linked>,
    on_demand: OnceLock<Result<Linked, String>>,
    /// Kept open, so that the on-demand variant is mapped from the very file that was verified.
    artifact: File,
    copied: Option<Copied>,
    snapshot: OnceLock<Snapshot>,
    has_run_from_snapshot: AtomicBool,
    deactivation: Once,
}

/// The state of a module after its initialization.
pub(crate) struct Snapshot {
    state: Arc<CompiledModule>,
    /// The module's code with this state. `None` unless both fit the pool.
    pooled: Option<Linked>,
    pub(crate) notes: Notes,
}

/// Says that a module takes memory for its machine code, because it cannot be mapped from the disk.
#[derive(Clone, Copy, Debug)]
pub struct Copied {
    pub reason: &'static str,
    pub size_bytes: u64,
}

/// A module whose imports were resolved in one of the engines.
#[derive(Clone)]
pub(crate) enum Linked {
    /// Of either ABI.
    Core(CorePre),
    Component(ComponentPre<RunState>),
}

impl Linked {
    fn with_state(&self, snapshot: &Self) -> Option<Self> {
        match (self, snapshot) {
            (Self::Core(code), Self::Core(state)) => code.with_state(state).map(Self::Core),
            _ => None,
        }
    }
}

impl CompiledModule {
    /// Verifies and maps the artifact at `path`.
    ///
    /// # Errors
    ///
    /// [`LoadError::Absent`] and [`LoadError::Stale`] when it must be compiled,
    /// [`LoadError::Invalid`] when it imports something with another type than the host's,
    /// [`LoadError::Io`] when it cannot be read, [`LoadError::Unmappable`] when that did not help.
    pub fn load(
        sandbox: &Sandbox,
        path: &Path,
        key: &ArtifactKey,
        trust: Trust,
        digest: &str,
    ) -> Result<Self, LoadError> {
        let Artifact { file, kind, copied } = artifact::open(path, key, trust, digest)?;
        let pooled = match sandbox.pooled() {
            Some(pooled) => match map(&pooled.engine, &file, kind) {
                Ok(mapped) => Some(mapped.link(pooled, kind)?),
                // Wrong for this pool or wrong altogether: the on-demand engine tells which.
                Err(_) => None,
            },
            None => None,
        };
        let module = Self {
            kind,
            pooled,
            on_demand: OnceLock::new(),
            copied: copied.map(|reason| Copied {
                reason,
                size_bytes: file.metadata().map_or(0, |metadata| metadata.len()),
            }),
            artifact: file,
            snapshot: OnceLock::new(),
            has_run_from_snapshot: AtomicBool::new(false),
            deactivation: Once::new(),
        };
        if module.pooled.is_none() {
            let map_into = |allocator: &Allocator| map(&allocator.engine, &module.artifact, kind);
            let (allocator, mapped) = match (map_into(sandbox.on_demand()), sandbox.quick()) {
                (Err(_), Some(quick)) => (quick, map_into(quick)),
                (mapped, _) => (sandbox.on_demand(), mapped),
            };
            let mapped = mapped.map_err(|error| {
                LoadError::Unmappable(format!("the artifact does not load: {}", text(&error)))
            })?;
            // Nobody else has the cell yet.
            let _ = module.on_demand.set(Ok(mapped.link(allocator, kind)?));
        }
        Ok(module)
    }

    /// The variant to run first.
    pub(crate) fn pooled<'a>(&'a self, snapshot: Option<&'a Snapshot>) -> Option<&'a Linked> {
        snapshot
            .map_or(&self.pooled, |snapshot| &snapshot.pooled)
            .as_ref()
    }

    /// The variant for a module that does not fit the pool, or a moment when the pool is full.
    pub(crate) fn on_demand(
        &self,
        sandbox: &Sandbox,
        snapshot: Option<&Snapshot>,
    ) -> Result<Linked, String> {
        let linked = self.on_demand.get_or_init(|| {
            let on_demand = sandbox.on_demand();
            let mapped =
                map(&on_demand.engine, &self.artifact, self.kind).map_err(|error| text(&error))?;
            mapped
                .link(on_demand, self.kind)
                .map_err(|error| error.message().to_owned())
        });
        let Some(snapshot) = snapshot else {
            return linked.clone();
        };
        linked
            .as_ref()?
            .with_state(&snapshot.state.on_demand(sandbox, None)?)
            .ok_or_else(|| "the snapshot does not fit the module".to_owned())
    }

    /// From now on runs may begin with `state`, a snapshot of this module. Baseline code ignores it.
    ///
    /// # Errors
    ///
    /// [`LoadError::Stale`] when it is no snapshot.
    pub fn use_snapshot(&self, state: Arc<Self>) -> Result<(), LoadError> {
        if let Some(snapshot) = self.with_state(state)? {
            // Whoever came first has the same.
            let _ = self.snapshot.set(snapshot);
        }
        Ok(())
    }

    /// Pairs the code with `state`, a snapshot of this module. `None` for baseline code.
    pub(crate) fn with_state(&self, state: Arc<Self>) -> Result<Option<Snapshot>, LoadError> {
        let notes = state
            .notes()
            .ok_or_else(|| LoadError::Stale("the artifact is not that of a snapshot".to_owned()))?;
        if !self.is_separated() {
            return Ok(None);
        }
        let pooled = self.pooled.as_ref().zip(state.pooled.as_ref());
        let pooled = pooled.and_then(|(code, state)| code.with_state(state));
        Ok(Some(Snapshot {
            state,
            pooled,
            notes,
        }))
    }

    /// The verified artifact and its kind, if snapshots can be taken from it.
    #[must_use]
    pub fn snapshot_source(&self) -> Option<(&File, ModuleKind)> {
        self.is_separated().then_some((&self.artifact, self.kind))
    }

    fn is_separated(&self) -> bool {
        matches!(self.linked(), Some(Linked::Core(CorePre::Separated { .. })))
    }

    pub(crate) fn snapshot(&self) -> Option<&Snapshot> {
        self.snapshot.get()
    }

    pub(crate) fn mark_run_from_snapshot(&self) {
        self.has_run_from_snapshot.store(true, Ordering::Relaxed);
    }

    /// Runs that start from a snapshot need neither the initial memory nor the initializers' code.
    /// The kernel reactivates the pages that they do need.
    pub(crate) fn deactivate_startup_pages(&self) {
        if !self.has_run_from_snapshot.load(Ordering::Relaxed) {
            return;
        }
        self.deactivation.call_once(|| {
            let size_bytes = self.artifact.metadata().map_or(0, |file| file.len());
            page_cache::deactivate(&self.artifact, size_bytes);
            if let Some(Linked::Core(pre)) = self.linked() {
                page_cache::deactivate_mapped(pre.module().image_range());
            }
        });
    }

    /// Whichever variant is loaded.
    pub(crate) fn linked(&self) -> Option<&Linked> {
        self.pooled
            .as_ref()
            .or_else(|| self.on_demand.get()?.as_ref().ok())
    }

    /// Whether it is a core module with this export.
    pub(crate) fn exports(&self, name: &str) -> bool {
        matches!(self.linked(), Some(Linked::Core(pre)) if pre.module().get_export_index(name).is_some())
    }

    /// Whether it is a core module that was built with Go.
    #[must_use]
    pub fn is_go(&self) -> bool {
        self.exports(GO_MARKER)
    }

    /// What a snapshot tells by the names of its exports.
    fn notes(&self) -> Option<Notes> {
        match self.linked()? {
            Linked::Core(pre) => pre
                .module()
                .exports()
                .find_map(|export| Notes::from_name(export.name())),
            Linked::Component(_) => None,
        }
    }

    /// 1 for a core module, 2 for a component, whichever part of it is run.
    #[must_use]
    pub fn abi(&self) -> u32 {
        match self.kind {
            ModuleKind::Core => 1,
            ModuleKind::Component | ModuleKind::Inner => 2,
        }
    }

    /// `None` when its machine code is mapped from the disk.
    #[must_use]
    pub fn copied(&self) -> Option<Copied> {
        self.copied
    }

    /// Whether runs take their memory from the pool.
    #[must_use]
    pub fn is_pooled(&self) -> bool {
        self.pooled.is_some()
    }
}

enum Mapped {
    Core(Module),
    /// The code and the initial state of a core module that can have a snapshot.
    Separated(Component),
    Component(Component),
    /// The code of a [split](crate::split) component, and its state.
    Split(Component, Module),
}

impl Mapped {
    fn link(&self, allocator: &Allocator, kind: ModuleKind) -> Result<Linked, LoadError> {
        let core = match kind {
            ModuleKind::Inner => &allocator.inner,
            _ => &allocator.core,
        };
        let linked = match self {
            Self::Core(module) => core
                .instantiate_pre(module)
                .map(CorePre::Whole)
                .map(Linked::Core),
            Self::Separated(parts) => CorePre::separated(parts, Arc::clone(core)).map(Linked::Core),
            Self::Component(component) => allocator
                .component
                .instantiate_pre(component)
                .map(Linked::Component),
            Self::Split(code, state) => {
                let mut linker = allocator.component.clone();
                let defined = linker.root().module(STATE_IMPORT, state);
                defined
                    .and_then(|()| linker.instantiate_pre(code))
                    .map(Linked::Component)
            }
        };
        linked.map_err(|error| {
            LoadError::Invalid(format!(
                "its imports do not fit this runtime: {}",
                text(&error)
            ))
        })
    }
}

fn map(engine: &Engine, artifact: &File, kind: ModuleKind) -> Result<Mapped> {
    // wasmtime opens components by path only; this path is the verified file itself.
    let path = format!("{OPEN_FILES}/{}", artifact.as_raw_fd());
    let is_core = kind != ModuleKind::Component;
    let compiled_as = || Engine::detect_precompiled_file(&path).ok().flatten();
    if is_core && compiled_as() != Some(Precompiled::Component) {
        // SAFETY: the artifact was written by our own compiler: its MAC verified, or the
        // operator vouches for the directory. Only we may write to the file.
        let module = unsafe { Module::deserialize_open_file(engine, artifact.try_clone()?) }?;
        module.initialize_copy_on_write_image()?;
        return Ok(Mapped::Core(module));
    }
    // SAFETY: as above.
    let component = unsafe { Component::deserialize_file(engine, path) }?;
    component.initialize_copy_on_write_image()?;
    if is_core {
        return Ok(Mapped::Separated(component));
    }
    let size = artifact.metadata()?.len();
    let length = size.saturating_sub(artifact::TRAILER_BYTES as u64);
    let Some(state) = read_state(artifact, length)? else {
        return Ok(Mapped::Component(component));
    };
    // SAFETY: as above.
    let state = unsafe { Module::deserialize(engine, state) }?;
    state.initialize_copy_on_write_image()?;
    Ok(Mapped::Split(component, state))
}

fn text(error: &wasmtime::Error) -> String {
    printable(&format!("{error:#}"), 1_000)
}
