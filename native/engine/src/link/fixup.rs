//! `wit-component`'s fixup modules, which put functions in tables once all other modules exist.
//!
//! A host function that uses the guest's memory exists only after the linked instance, so a separate module
//! must put it in its table. The other element segments move into the linked module.

use wasm_encoder::reencode::{Reencode as _, RoundtripReencoder};
use wasm_encoder::{ConstExpr, ElementSection, Elements, ImportSection, Module};
use wasmparser::{Element, ElementItems, ElementKind, Import, Operator, Payload, TypeRef};

use super::items::{Item, Kind, PerKind, next};
use super::module::TableFill;
use crate::sections::raw;

pub(super) struct Fixup {
    /// The segments that have only the linked module's own functions.
    pub(super) fills: Vec<TableFill>,
    /// A module with the other segments.
    pub(super) module: Module,
    /// The imports of that module. The n-th is named `""` `"n"`.
    pub(super) imports: Vec<Item>,
}

type Imported = (TypeRef, Item);

struct Segment {
    table: Imported,
    offset: i32,
    functions: Vec<Imported>,
}

/// `None` if instantiating the module does more than put imported functions in imported tables.
pub(super) fn split_fixup(
    bytes: &[u8],
    sections: &[Payload<'_>],
    imports: &[(Import<'_>, Item)],
) -> Option<Fixup> {
    let mut imported = PerKind::<Vec<Imported>>::default();
    for (import, item) in imports {
        imported[item.kind()].push((import.ty, *item));
    }
    let mut module = Module::new();
    let mut segments = Vec::new();
    for section in sections {
        match section {
            Payload::TypeSection(_) => {
                module.section(&raw(bytes, section)?);
            }
            Payload::ElementSection(elements) => {
                for element in elements.clone() {
                    segments.push(read_segment(element.ok()?, &imported)?);
                }
            }
            // Without a start function or exports, nothing calls the module's own code.
            Payload::ImportSection(_)
            | Payload::FunctionSection(_)
            | Payload::CodeSectionStart { .. }
            | Payload::CustomSection(_) => {}
            _ => return None,
        }
    }
    let (moved, kept): (Vec<_>, Vec<_>) = segments.into_iter().partition(|segment| {
        let is_defined = |(_, item): &Imported| matches!(item, Item::Defined(..));
        segment.functions.iter().all(is_defined)
    });
    let imports = append_segments(&kept, &mut module)?;
    let fills = moved.into_iter().map(|segment| TableFill {
        table: segment.table.1,
        offset: segment.offset,
        functions: segment.functions.iter().map(|(_, item)| *item).collect(),
    });
    Some(Fixup {
        fills: fills.collect(),
        module,
        imports,
    })
}

/// `None` unless the segment puts imported functions at a constant offset of an imported table.
fn read_segment(element: Element<'_>, imported: &PerKind<Vec<Imported>>) -> Option<Segment> {
    let get = |kind: Kind, index: u32| imported[kind].get(index as usize).copied();
    let ElementKind::Active {
        table_index,
        offset_expr,
    } = element.kind
    else {
        return None;
    };
    let ElementItems::Functions(functions) = element.items else {
        return None;
    };
    let mut operators = offset_expr.get_operators_reader();
    let (Operator::I32Const { value }, Operator::End) =
        (operators.read().ok()?, operators.read().ok()?)
    else {
        return None;
    };
    Some(Segment {
        table: get(Kind::Table, table_index.unwrap_or(0))?,
        offset: value,
        functions: functions
            .into_iter()
            .map(|index| get(Kind::Function, index.ok()?))
            .collect::<Option<_>>()?,
    })
}

/// Writes the segments with the imports that they need, and returns those.
fn append_segments(segments: &[Segment], module: &mut Module) -> Option<Vec<Item>> {
    let mut items = Vec::new();
    let mut imports = ImportSection::new();
    let mut counts = PerKind::<u32>::default();
    let mut import = |(ty, item): Imported| {
        let ty = RoundtripReencoder.entity_type(ty).ok()?;
        imports.import("", &items.len().to_string(), ty);
        items.push(item);
        Some(next(&mut counts[item.kind()]))
    };
    let mut elements = ElementSection::new();
    for segment in segments {
        let table = import(segment.table)?;
        let functions = segment.functions.iter().map(|function| import(*function));
        let functions = Elements::Functions(functions.collect::<Option<Vec<_>>>()?.into());
        let offset = ConstExpr::i32_const(segment.offset);
        elements.active(Some(table), &offset, functions);
    }
    module.section(&imports).section(&elements);
    Some(items)
}
