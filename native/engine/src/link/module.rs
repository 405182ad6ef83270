//! Merges core modules whose imports are resolved into one module.

use std::collections::{HashMap, HashSet};
use std::ops::Range;

use wasm_encoder::reencode::{self, Reencode, utils};
use wasm_encoder::{
    CodeSection, ConstExpr, DataCountSection, DataSection, ElementSection, Elements, EntityType,
    ExportSection, FunctionSection, GlobalSection, ImportSection, MemorySection, Module, NameMap,
    NameSection, TableSection, TypeSection,
};
use wasmparser::{
    BinaryReader, CodeSectionReader, ElementKind, Import, KnownCustom, Name, NameSectionReader,
    Operator, Payload, TypeRef,
};

use super::items::{Item, Kind, PerKind, next};
use crate::sections::bytes_in;

/// The linked module under construction.
#[derive(Default)]
pub(super) struct LinkedModule<'a> {
    parts: Vec<Part<'a>>,
    /// The canonical functions that it imports, with their type indices.
    imports: Vec<(Item, u32)>,
    import_indices: HashMap<Item, u32>,
    exports: Vec<Item>,
    definitions: PerKind<u32>,
    types: u32,
    elements: u32,
    data: u32,
    /// Element segments that follow those of all parts.
    fills: Vec<TableFill>,
    /// The tables that its element segments fill.
    pub(super) filled_tables: HashSet<Item>,
    /// Whether a part fills a table of another one, as a shared library does.
    pub(super) has_shared_library: bool,
}

/// An element segment with functions of the linked module.
pub(super) struct TableFill {
    pub(super) table: Item,
    pub(super) offset: i32,
    pub(super) functions: Vec<Item>,
}

/// One of the original modules, and the location of its items in the linked module.
#[derive(Default)]
struct Part<'a> {
    bytes: &'a [u8],
    sections: Vec<Payload<'a>>,
    items: PerKind<Vec<Item>>,
    imported_functions: usize,
    types: Range<u32>,
    elements: Range<u32>,
    data: Range<u32>,
}

impl<'a> LinkedModule<'a> {
    /// Adds a module, and returns its exports. `None` for a module with a start function or tags, and
    /// after [`Self::fill_tables`] has added segments, which the module could overwrite.
    pub(super) fn add(
        &mut self,
        bytes: &'a [u8],
        sections: Vec<Payload<'a>>,
        imports: &[(Import<'a>, Item)],
    ) -> Option<HashMap<&'a str, Item>> {
        self.fills.is_empty().then_some(())?;
        let mut part = Part::default();
        for (import, item) in imports {
            part.items.push(*item);
            if let (TypeRef::Func(ty), Item::Canonical { .. }) = (import.ty, item) {
                let index = u32::try_from(self.imports.len()).ok()?;
                if *self.import_indices.entry(*item).or_insert(index) == index {
                    self.imports.push((*item, self.types.checked_add(ty)?));
                }
            }
        }
        part.imported_functions = part.items[Kind::Function].len();
        let imported_tables = part.items[Kind::Table].len();
        let mut exports = HashMap::new();
        for section in &sections {
            match section {
                Payload::TypeSection(types) => part.types = claim(&mut self.types, types.count())?,
                Payload::FunctionSection(all) => {
                    self.define(&mut part, Kind::Function, all.count());
                }
                Payload::TableSection(all) => self.define(&mut part, Kind::Table, all.count()),
                Payload::MemorySection(all) => self.define(&mut part, Kind::Memory, all.count()),
                Payload::GlobalSection(all) => self.define(&mut part, Kind::Global, all.count()),
                Payload::ExportSection(all) => {
                    for export in all.clone() {
                        let export = export.ok()?;
                        let item = part.items.get(Kind::of_export(export.kind)?, export.index);
                        exports.insert(export.name, item?);
                    }
                }
                Payload::ElementSection(all) => {
                    part.elements = claim(&mut self.elements, all.count())?;
                    for element in all.clone() {
                        if let ElementKind::Active { table_index, .. } = element.ok()?.kind {
                            let table = table_index.unwrap_or(0);
                            self.has_shared_library |= (table as usize) < imported_tables;
                            self.filled_tables
                                .insert(part.items.get(Kind::Table, table)?);
                        }
                    }
                }
                Payload::DataSection(data) => part.data = claim(&mut self.data, data.count())?,
                Payload::StartSection { .. } | Payload::TagSection(_) => return None,
                _ => {}
            }
        }
        self.parts.push(Part {
            bytes,
            sections,
            ..part
        });
        Some(exports)
    }

    pub(super) fn fill_tables(&mut self, fills: Vec<TableFill>) {
        self.filled_tables
            .extend(fills.iter().map(|fill| fill.table));
        self.fills.extend(fills);
    }

    /// Its imports, in order. The n-th is named `""` `"n"`.
    pub(super) fn imports(&self) -> impl ExactSizeIterator<Item = Item> {
        self.imports.iter().map(|(item, _)| *item)
    }

    /// Exports an item, and returns the export's name.
    pub(super) fn export(&mut self, item: Item) -> String {
        self.exports.push(item);
        (self.exports.len() - 1).to_string()
    }

    pub(super) fn encode(&self) -> Option<Module> {
        let mut merged = Sections::default();
        let mut constants = Vec::new();
        for part in &self.parts {
            let mut renumbering = Renumbering {
                linked: self,
                part,
                constants: &mut constants,
            };
            for section in &part.sections {
                renumbering.append(section, &mut merged).ok()?;
            }
        }
        for fill in &self.fills {
            let functions = fill.functions.iter().map(|item| self.index(*item));
            merged.elements.active(
                Some(self.index(fill.table)?),
                &ConstExpr::i32_const(fill.offset),
                Elements::Functions(functions.collect::<Option<Vec<_>>>()?.into()),
            );
        }
        let mut imports = ImportSection::new();
        for (index, (_, ty)) in self.imports.iter().enumerate() {
            imports.import("", &index.to_string(), EntityType::Function(*ty));
        }
        let mut exports = ExportSection::new();
        for (index, item) in self.exports.iter().enumerate() {
            exports.export(&index.to_string(), item.kind().into(), self.index(*item)?);
        }
        let mut names = NameSection::new();
        names.functions(&merged.names);
        let mut module = Module::new();
        module
            .section(&merged.types)
            .section(&imports)
            .section(&merged.functions)
            .section(&merged.tables)
            .section(&merged.memories)
            .section(&merged.globals)
            .section(&exports)
            .section(&merged.elements)
            .section(&DataCountSection { count: self.data })
            .section(&merged.code)
            .section(&merged.data)
            .section(&names);
        Some(module)
    }

    /// The pre-check has bounded `count`.
    fn define(&mut self, part: &mut Part<'a>, kind: Kind, count: u32) {
        for _ in 0..count {
            let index = next(&mut self.definitions[kind]);
            part.items.push(Item::Defined(kind, index));
        }
    }

    fn index(&self, item: Item) -> Option<u32> {
        match item {
            Item::Defined(Kind::Function, index) => {
                index.checked_add(u32::try_from(self.imports.len()).ok()?)
            }
            Item::Defined(_, index) => Some(index),
            Item::Canonical { .. } => self.import_indices.get(&item).copied(),
        }
    }
}

/// Reserves the next `count` indices.
fn claim(used: &mut u32, count: u32) -> Option<Range<u32>> {
    let start = *used;
    *used = start.checked_add(count)?;
    Some(start..*used)
}

#[derive(Default)]
struct Sections {
    types: TypeSection,
    functions: FunctionSection,
    tables: TableSection,
    memories: MemorySection,
    globals: GlobalSection,
    elements: ElementSection,
    code: CodeSection,
    data: DataSection,
    names: NameMap,
}

/// The user error is an index that is out of range.
type Renumbered<T> = Result<T, reencode::Error<()>>;

/// Translates the indices of one part.
struct Renumbering<'l, 'a> {
    linked: &'l LinkedModule<'a>,
    part: &'l Part<'a>,
    /// The initial values of the linked module's globals, where [`Self::evaluate`] knows them.
    constants: &'l mut Vec<Option<i32>>,
}

impl Renumbering<'_, '_> {
    fn append(&mut self, section: &Payload<'_>, to: &mut Sections) -> Renumbered<()> {
        match section {
            Payload::TypeSection(all) => self.parse_type_section(&mut to.types, all.clone()),
            Payload::FunctionSection(all) => {
                self.parse_function_section(&mut to.functions, all.clone())
            }
            Payload::TableSection(all) => self.parse_table_section(&mut to.tables, all.clone()),
            Payload::MemorySection(all) => self.parse_memory_section(&mut to.memories, all.clone()),
            Payload::GlobalSection(all) => all.clone().into_iter().try_for_each(|global| {
                let global = global?;
                self.constants.push(self.evaluate(&global.init_expr));
                self.parse_global(&mut to.globals, global)
            }),
            Payload::ElementSection(all) => {
                self.parse_element_section(&mut to.elements, all.clone())
            }
            Payload::CodeSectionStart {
                unchecked_range: range,
                ..
            } => {
                let bytes = found(bytes_in(self.part.bytes, range))?;
                let bodies = CodeSectionReader::new(BinaryReader::new(bytes, range.start))?;
                self.parse_code_section(&mut to.code, bodies)
            }
            Payload::DataSection(all) => self.parse_data_section(&mut to.data, all.clone()),
            Payload::CustomSection(custom) => {
                if let KnownCustom::Name(names) = custom.as_known() {
                    self.append_names(names, &mut to.names);
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Keeps function names for backtraces. A malformed name section is not an error.
    fn append_names(&mut self, names: NameSectionReader<'_>, to: &mut NameMap) {
        for subsection in names.map_while(Result::ok) {
            let Name::Function(functions) = subsection else {
                continue;
            };
            for function in functions.into_iter().map_while(Result::ok) {
                if function.index as usize >= self.part.imported_functions
                    && let Ok(index) = self.function_index(function.index)
                {
                    to.append(index, function.name);
                }
            }
        }
    }

    /// Evaluates a sum of literals and globals, such as `__memory_base + 16`.
    fn evaluate(&self, expression: &wasmparser::ConstExpr<'_>) -> Option<i32> {
        let mut sum = 0_i32;
        for operator in expression.get_operators_reader() {
            sum = sum.wrapping_add(match operator.ok()? {
                Operator::I32Const { value } => value,
                Operator::GlobalGet { global_index } => {
                    let index = self.index(Kind::Global, global_index).ok()?;
                    (*self.constants.get(index as usize)?)?
                }
                Operator::I32Add | Operator::End => 0,
                _ => return None,
            });
        }
        Some(sum)
    }

    fn index(&self, kind: Kind, index: u32) -> Renumbered<u32> {
        let item = self.part.items.get(kind, index);
        found(item.and_then(|item| self.linked.index(item)))
    }
}

fn found<T>(value: Option<T>) -> Renumbered<T> {
    value.ok_or(reencode::Error::UserError(()))
}

impl Reencode for Renumbering<'_, '_> {
    type Error = ();

    fn function_index(&mut self, index: u32) -> Renumbered<u32> {
        self.index(Kind::Function, index)
    }

    fn table_index(&mut self, index: u32) -> Renumbered<u32> {
        self.index(Kind::Table, index)
    }

    fn memory_index(&mut self, index: u32) -> Renumbered<u32> {
        self.index(Kind::Memory, index)
    }

    fn global_index(&mut self, index: u32) -> Renumbered<u32> {
        self.index(Kind::Global, index)
    }

    fn type_index(&mut self, index: u32) -> Renumbered<u32> {
        found(self.part.types.clone().nth(index as usize))
    }

    fn element_index(&mut self, index: u32) -> Renumbered<u32> {
        found(self.part.elements.clone().nth(index as usize))
    }

    fn data_index(&mut self, index: u32) -> Renumbered<u32> {
        found(self.part.data.clone().nth(index as usize))
    }

    /// A constant expression may read only imported globals, and wasmtime fills a table lazily only from
    /// segments with a literal offset.
    fn const_expr(&mut self, expression: wasmparser::ConstExpr<'_>) -> Renumbered<ConstExpr> {
        match self.evaluate(&expression) {
            Some(value) => Ok(ConstExpr::i32_const(value)),
            None => utils::const_expr(self, expression),
        }
    }
}
