//! Separates a core module's code from its state, so that a snapshot needs no code of its own.
//!
//! The code imports its memory from a state module: either the one with the initial data, or a snapshot.
//! The code and the initial state are compiled as one component that exports both, because wasmtime maps
//! one compiled object per file.
//!
//! Wasmtime validates all parts and checks the import, so the sandbox does not depend on this rewrite.

use wasm_encoder::reencode::{Reencode as _, RoundtripReencoder};
use wasm_encoder::{
    Component, ComponentExportKind, ComponentExportSection, DataSection, ExportKind, ExportSection,
    ImportSection, Module, ModuleSection,
};
use wasmparser::{DataKind, ExternalKind, Payload};

use crate::sections::{raw, sections_of};
use crate::split::STATE_IMPORT;

/// The exports of the component.
pub(crate) const CODE_EXPORT: &str = "code";
pub(crate) const STATE_EXPORT: &str = "state";
/// The export of a state module.
pub(crate) const MEMORY_EXPORT: &str = "memory";
/// Wizer exports every mutable global under this prefix.
const GLOBAL_PREFIX: &str = "__wizer_global_";

/// Returns the component. `None` if the module has a start function, which every instance of the code
/// would run again.
pub(super) fn separate(module: &[u8]) -> Option<Vec<u8>> {
    let sections = sections_of(module)?;
    let mut exports = ComponentExportSection::new();
    exports.export(CODE_EXPORT, ComponentExportKind::Module, 0, None);
    exports.export(STATE_EXPORT, ComponentExportKind::Module, 1, None);
    let mut component = Component::new();
    component.section(&ModuleSection(&code_of(module, &sections)?));
    let state = state_of(module, &sections, ExportSection::new())?;
    component.section(&ModuleSection(&state)).section(&exports);
    Some(component.finish())
}

/// Returns the state module of what Wizer wrote. It exports its globals under the same names as the code,
/// and its memory also as `notes`.
pub(super) fn snapshot_state(snapshot: &[u8], globals: &Globals, notes: &str) -> Option<Vec<u8>> {
    let mut exports = globals.0.clone();
    exports.export(notes, ExportKind::Memory, 0);
    state_of(snapshot, &sections_of(snapshot)?, exports).map(Module::finish)
}

/// The exports of a module's mutable globals.
pub(super) struct Globals(ExportSection);

impl Globals {
    pub(super) fn of(instrumented: &[u8]) -> Option<Self> {
        let mut globals = ExportSection::new();
        for section in sections_of(instrumented)? {
            let Payload::ExportSection(exports) = section else {
                continue;
            };
            for export in exports {
                let export = export.ok()?;
                if export.kind == ExternalKind::Global && export.name.starts_with(GLOBAL_PREFIX) {
                    globals.export(export.name, ExportKind::Global, export.index);
                }
            }
        }
        Some(Self(globals))
    }
}

fn code_of(module: &[u8], sections: &[Payload<'_>]) -> Option<Module> {
    let mut code = Module::new();
    let mut refers_to_segments = false;
    for section in sections {
        match section {
            Payload::StartSection { .. } => return None,
            Payload::TypeSection(_) => {
                code.section(&raw(module, section)?);
                code.section(&imports_with_memory(sections)?);
            }
            Payload::DataSection(segments) if refers_to_segments => {
                // After instantiation, an active segment behaves like an empty passive one.
                let mut data = DataSection::new();
                for segment in segments.clone() {
                    let segment = segment.ok()?;
                    match segment.kind {
                        DataKind::Passive => data.passive(segment.data.iter().copied()),
                        DataKind::Active { .. } => data.passive([]),
                    };
                }
                code.section(&data);
            }
            Payload::ImportSection(_) | Payload::MemorySection(_) | Payload::DataSection(_) => {}
            _ => {
                refers_to_segments |= matches!(section, Payload::DataCountSection { .. });
                code.section(&raw(module, section)?);
            }
        }
    }
    Some(code)
}

/// The original module name of an import of the code. `None` for the memory.
pub(crate) fn host_module(numbered: &str) -> Option<&str> {
    Some(numbered.split_once(' ')?.1)
}

/// Numbers the module names, because Go imports some functions twice, which a component does not allow.
/// The pre-check allows only one memory, so that keeps its index.
fn imports_with_memory(sections: &[Payload<'_>]) -> Option<ImportSection> {
    let mut imports = ImportSection::new();
    for section in sections {
        match section {
            Payload::ImportSection(section) => {
                for import in section.clone().into_imports() {
                    let import = import.ok()?;
                    let module = format!("{} {}", imports.len(), import.module);
                    let ty = RoundtripReencoder.entity_type(import.ty).ok()?;
                    imports.import(&module, import.name, ty);
                }
            }
            Payload::MemorySection(memories) => {
                let memory = memories.clone().into_iter().next()?.ok()?;
                let memory = RoundtripReencoder.memory_type(memory).ok()?;
                imports.import(STATE_IMPORT, MEMORY_EXPORT, memory);
            }
            _ => {}
        }
    }
    Some(imports)
}

/// Keeps the memory and its data. Without `exports`, nothing needs the globals.
fn state_of(module: &[u8], sections: &[Payload<'_>], mut exports: ExportSection) -> Option<Module> {
    let mut state = Module::new();
    let mut data = DataSection::new();
    for section in sections {
        match section {
            Payload::GlobalSection(_) if exports.is_empty() => {}
            Payload::MemorySection(_) | Payload::GlobalSection(_) => {
                state.section(&raw(module, section)?);
            }
            Payload::DataSection(segments) => {
                for segment in segments.clone() {
                    let segment = segment.ok()?;
                    if let DataKind::Active { .. } = segment.kind {
                        RoundtripReencoder.parse_data(&mut data, segment).ok()?;
                    }
                }
            }
            _ => {}
        }
    }
    exports.export(MEMORY_EXPORT, ExportKind::Memory, 0);
    state.section(&exports).section(&data);
    Some(state)
}
