//! Reads the sections of a binary that is about to be rewritten.

use std::ops::Range;

use wasm_encoder::RawSection;
use wasmparser::{
    Chunk, ComponentAlias, ComponentExternalKind, ComponentOuterAliasKind, Parser, Payload,
};

/// The sections of a component or core module, without those of anything nested in it.
pub(crate) fn sections_of(wasm: &[u8]) -> Option<Vec<Payload<'_>>> {
    let mut parser = Parser::new(0);
    let mut sections = Vec::new();
    let mut at = 0;
    loop {
        let Chunk::Parsed { consumed, payload } = parser.parse(wasm.get(at..)?, true).ok()? else {
            return None;
        };
        at += consumed;
        match &payload {
            Payload::Version { .. } | Payload::CodeSectionEntry(_) => continue,
            Payload::End(_) => return Some(sections),
            Payload::ModuleSection {
                unchecked_range, ..
            }
            | Payload::ComponentSection {
                unchecked_range, ..
            } => at = usize::try_from(unchecked_range.end).ok()?,
            _ => {}
        }
        sections.push(payload);
    }
}

/// The bytes of a range that the parser reports. `None` if it is out of bounds.
#[must_use]
pub fn bytes_in<'a>(wasm: &'a [u8], range: &Range<u64>) -> Option<&'a [u8]> {
    wasm.get(usize::try_from(range.start).ok()?..usize::try_from(range.end).ok()?)
}

/// A section of `wasm`, to be copied unchanged.
pub(crate) fn raw<'a>(wasm: &'a [u8], section: &Payload<'_>) -> Option<RawSection<'a>> {
    let (id, range) = section.as_section()?;
    let data = bytes_in(wasm, &range)?;
    Some(RawSection { id, data })
}

/// As [`sections_of`], for a component whose core modules can be renumbered. `None` when it declares a core
/// type, or aliases or exports a core module, at any depth.
pub(crate) fn renumberable_sections_of(component: &[u8]) -> Option<Vec<Payload<'_>>> {
    for payload in Parser::new(0).parse_all(component) {
        match payload.ok()? {
            Payload::CoreTypeSection(_) => return None,
            Payload::ComponentAliasSection(section) => {
                for alias in section {
                    if matches!(
                        alias.ok()?,
                        ComponentAlias::InstanceExport {
                            kind: ComponentExternalKind::Module,
                            ..
                        } | ComponentAlias::Outer {
                            kind: ComponentOuterAliasKind::CoreModule,
                            ..
                        }
                    ) {
                        return None;
                    }
                }
            }
            Payload::ComponentExportSection(section) => {
                for export in section {
                    if export.ok()?.kind == ComponentExternalKind::Module {
                        return None;
                    }
                }
            }
            _ => {}
        }
    }
    sections_of(component)
}
