//! Moves the memories, data segments and globals of core modules into one module that exports them.

use wasm_encoder::reencode::{Reencode as _, RoundtripReencoder};
use wasm_encoder::{
    ConstExpr, DataSection, EntityType, ExportKind, ExportSection, GlobalSection, GlobalType,
    ImportSection, MemorySection, MemoryType, Module, ModuleType,
};
use wasmparser::{DataKind, Operator, Payload, TypeRef};

use super::STATE_IMPORT;
use crate::sections::{raw, sections_of};

/// The state module under construction.
pub(super) struct State {
    /// The minimum size of a memory as the code sees it. The real size differs between versions.
    declared_pages: u64,
    module_type: ModuleType,
    memories: MemorySection,
    globals: GlobalSection,
    exports: ExportSection,
    data: DataSection,
}

impl State {
    pub(super) fn new(declared_pages: u64) -> Self {
        Self {
            declared_pages,
            module_type: ModuleType::new(),
            memories: MemorySection::new(),
            globals: GlobalSection::new(),
            exports: ExportSection::new(),
            data: DataSection::new(),
        }
    }

    pub(super) fn has_memory(&self) -> bool {
        !self.memories.is_empty()
    }

    pub(super) fn module_type(&self) -> &ModuleType {
        &self.module_type
    }

    /// Takes over the state of `module`, and returns a module that imports it. The new imports come last, so
    /// every index keeps its value. `None` when there is nothing to take.
    pub(super) fn extract(&mut self, module: &[u8]) -> Option<Vec<u8>> {
        let sections = sections_of(module)?;
        let memory = movable_memory(&sections);
        let globals = movable_globals(&sections);
        if memory.is_none() && globals.is_none() {
            return None;
        }
        let mut imports = ImportSection::new();
        for section in &sections {
            if let Payload::ImportSection(section) = section {
                RoundtripReencoder
                    .parse_import_section(&mut imports, section.clone())
                    .ok()?;
            }
        }
        if let Some(memory) = &memory {
            self.add_memory(memory, &mut imports);
        }
        for (ty, value) in globals.iter().flatten() {
            let index = self.globals.len();
            self.globals.global(*ty, value);
            self.export(ExportKind::Global, index, (*ty).into(), &mut imports);
        }

        let mut rewritten = Module::new();
        let mut imports = Some(imports);
        for section in &sections {
            let is_dropped = match section {
                Payload::ImportSection(_) => true,
                Payload::MemorySection(_)
                | Payload::DataSection(_)
                | Payload::DataCountSection { .. } => memory.is_some(),
                Payload::GlobalSection(_) => globals.is_some(),
                // Backtraces use the names.
                Payload::CustomSection(custom) => custom.name() != "name",
                _ => false,
            };
            // Imports follow the types and precede everything else.
            if !matches!(section, Payload::TypeSection(_) | Payload::CustomSection(_))
                && let Some(imports) = imports.take()
            {
                rewritten.section(&imports);
            }
            if !is_dropped {
                rewritten.section(&raw(module, section)?);
            }
        }
        Some(rewritten.finish())
    }

    pub(super) fn into_module(self) -> Vec<u8> {
        let mut module = Module::new();
        module
            .section(&self.memories)
            .section(&self.globals)
            .section(&self.exports)
            .section(&self.data);
        module.finish()
    }

    fn add_memory(&mut self, memory: &Memory<'_>, imports: &mut ImportSection) {
        let index = self.memories.len();
        self.memories.memory(memory.ty);
        for (offset, bytes) in &memory.segments {
            self.data.active(index, offset, bytes.iter().copied());
        }
        let declared = MemoryType {
            minimum: memory.ty.minimum.min(self.declared_pages),
            ..memory.ty
        };
        self.export(ExportKind::Memory, index, declared.into(), imports);
    }

    fn export(
        &mut self,
        kind: ExportKind,
        index: u32,
        ty: EntityType,
        imports: &mut ImportSection,
    ) {
        let name = self.exports.len().to_string();
        self.exports.export(&name, kind, index);
        self.module_type.export(&name, ty);
        imports.import(STATE_IMPORT, &name, ty);
    }
}

struct Memory<'a> {
    ty: MemoryType,
    segments: Vec<(ConstExpr, &'a [u8])>,
}

/// The module's only memory, if the module defines it and all its segments are active at constant offsets.
fn movable_memory<'a>(sections: &[Payload<'a>]) -> Option<Memory<'a>> {
    let mut ty = None;
    let mut segments = Vec::new();
    for section in sections {
        match section {
            Payload::ImportSection(imports) => {
                for import in imports.clone().into_imports() {
                    if matches!(import.ok()?.ty, TypeRef::Memory(_)) {
                        return None;
                    }
                }
            }
            Payload::MemorySection(memories) if memories.count() == 1 => {
                let memory = memories.clone().into_iter().next()?.ok()?;
                ty = Some(RoundtripReencoder.memory_type(memory).ok()?);
            }
            Payload::DataSection(data) => {
                for segment in data.clone() {
                    let segment = segment.ok()?;
                    let DataKind::Active {
                        memory_index: 0,
                        offset_expr,
                    } = segment.kind
                    else {
                        return None;
                    };
                    segments.push((number(&offset_expr)?, segment.data));
                }
            }
            _ => {}
        }
    }
    Some(Memory { ty: ty?, segments })
}

/// All globals that the module defines, if any is mutable and all have constant values.
fn movable_globals(sections: &[Payload<'_>]) -> Option<Vec<(GlobalType, ConstExpr)>> {
    let mut globals = Vec::new();
    for section in sections {
        let Payload::GlobalSection(section) = section else {
            continue;
        };
        for global in section.clone() {
            let global = global.ok()?;
            let ty = RoundtripReencoder.global_type(global.ty).ok()?;
            globals.push((ty, number(&global.init_expr)?));
        }
    }
    globals.iter().any(|(ty, _)| ty.mutable).then_some(globals)
}

/// `None` unless the expression is a single numeric constant, which means the same in any module.
fn number(expression: &wasmparser::ConstExpr<'_>) -> Option<ConstExpr> {
    let mut operators = expression.get_operators_reader();
    let is_number = matches!(
        operators.read().ok()?,
        Operator::I32Const { .. }
            | Operator::I64Const { .. }
            | Operator::F32Const { .. }
            | Operator::F64Const { .. }
    );
    if !is_number || !matches!(operators.read().ok()?, Operator::End) {
        return None;
    }
    RoundtripReencoder.const_expr(expression.clone()).ok()
}
