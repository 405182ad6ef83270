//! Separates a core module's code from its state, so that a snapshot needs no code of its own.
//!
//! The code imports its memory from a state module: either the one with the initial data, or a snapshot.
//! The code and the initial state are compiled as one component that exports both, because wasmtime maps
//! one compiled object per file.
//!
//! Wasmtime validates all parts and checks the import, so the sandbox does not depend on this rewrite.

use std::ops::Range;

use wasm_encoder::reencode::{Reencode as _, RoundtripReencoder};
use wasm_encoder::{
    Component, ComponentExportKind, ComponentExportSection, ConstExpr, DataSection, ExportKind,
    ExportSection, GlobalSection, GlobalType, Ieee32, Ieee64, ImportSection, MemorySection,
    MemoryType, Module, ModuleSection, ValType,
};
use wasmparser::{DataKind, Payload};
use wasmtime::Val;

use crate::sections::{raw, sections_of};
use crate::split::STATE_IMPORT;

/// The exports of the component.
pub(crate) const CODE_EXPORT: &str = "code";
pub(crate) const STATE_EXPORT: &str = "state";
/// The export of a state module.
pub(crate) const MEMORY_EXPORT: &str = "memory";
/// Wizer exports every mutable global under this prefix.
pub(super) const GLOBAL_PREFIX: &str = "__wizer_global_";
const WASM_PAGE_BYTES: usize = 64 << 10;
/// A snapshot omits blocks of this size that hold only zeros.
const BLOCK_BYTES: usize = 4 << 10;

/// Returns the component. `None` if the module has a start function, which every instance of the code
/// would run again.
pub(super) fn separate(module: &[u8]) -> Option<Vec<u8>> {
    let sections = sections_of(module)?;
    let mut exports = ComponentExportSection::new();
    exports.export(CODE_EXPORT, ComponentExportKind::Module, 0, None);
    exports.export(STATE_EXPORT, ComponentExportKind::Module, 1, None);
    let mut component = Component::new();
    component.section(&ModuleSection(&code_of(module, &sections)?));
    let state = initial_state(module, &sections)?;
    component.section(&ModuleSection(&state)).section(&exports);
    Some(component.finish())
}

/// Returns the state module of a snapshot. It exports its globals under the same names as the code, and its
/// memory also as `notes`.
///
/// Wizer's own encoder needs the original module, which a server with precompiled code does not have.
pub(super) fn snapshot_state(
    memory: &[u8],
    max_pages: Option<u64>,
    globals: &[(String, Val)],
    notes: &str,
) -> Option<Vec<u8>> {
    let mut memories = MemorySection::new();
    memories.memory(MemoryType {
        minimum: (memory.len() / WASM_PAGE_BYTES) as u64,
        maximum: max_pages,
        memory64: false,
        shared: false,
        page_size_log2: None,
    });
    let mut values = GlobalSection::new();
    let mut exports = ExportSection::new();
    for (name, value) in globals {
        let (val_type, constant) = constant_of(value)?;
        let ty = GlobalType {
            val_type,
            mutable: true,
            shared: false,
        };
        exports.export(name, ExportKind::Global, values.len());
        values.global(ty, &constant);
    }
    exports.export(notes, ExportKind::Memory, 0);
    exports.export(MEMORY_EXPORT, ExportKind::Memory, 0);
    let mut data = DataSection::new();
    for range in data_ranges(memory) {
        let offset = ConstExpr::i32_const(u32::try_from(range.start).ok()?.cast_signed());
        data.active(0, &offset, memory[range].iter().copied());
    }
    let mut state = Module::new();
    state.section(&memories).section(&values);
    state.section(&exports).section(&data);
    Some(state.finish())
}

/// How much of a memory its snapshot holds.
pub(super) fn data_bytes(memory: &[u8]) -> usize {
    data_ranges(memory).iter().map(Range::len).sum()
}

fn data_ranges(memory: &[u8]) -> Vec<Range<usize>> {
    let mut ranges: Vec<Range<usize>> = Vec::new();
    for (index, block) in memory.chunks(BLOCK_BYTES).enumerate() {
        if block == [0; BLOCK_BYTES] {
            continue;
        }
        let start = index * BLOCK_BYTES;
        match ranges.last_mut() {
            Some(last) if last.end == start => last.end += block.len(),
            _ => ranges.push(start..start + block.len()),
        }
    }
    ranges
}

fn constant_of(value: &Val) -> Option<(ValType, ConstExpr)> {
    Some(match *value {
        Val::I32(value) => (ValType::I32, ConstExpr::i32_const(value)),
        Val::I64(value) => (ValType::I64, ConstExpr::i64_const(value)),
        Val::F32(bits) => (ValType::F32, ConstExpr::f32_const(Ieee32::new(bits))),
        Val::F64(bits) => (ValType::F64, ConstExpr::f64_const(Ieee64::new(bits))),
        Val::V128(value) => (
            ValType::V128,
            ConstExpr::v128_const(value.as_u128().cast_signed()),
        ),
        _ => return None,
    })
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

/// Keeps the memory and its data.
fn initial_state(module: &[u8], sections: &[Payload<'_>]) -> Option<Module> {
    let mut state = Module::new();
    let mut data = DataSection::new();
    for section in sections {
        match section {
            Payload::MemorySection(_) => {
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
    let mut exports = ExportSection::new();
    exports.export(MEMORY_EXPORT, ExportKind::Memory, 0);
    state.section(&exports).section(&data);
    Some(state)
}
