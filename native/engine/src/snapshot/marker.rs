//! Marks Go modules with an export, because compiled code does not keep the `producers` section.

use wasm_encoder::reencode::{Reencode as _, RoundtripReencoder};
use wasm_encoder::{ExportKind, ExportSection, Module};
use wasmparser::{Parser, Payload};

use crate::precheck::names_go_as_its_language;
use crate::sections::raw;

pub(crate) const GO_MARKER: &str = "wasmfn_built_with_go";

/// Whether Go's linker wrote the core module.
#[must_use]
pub fn is_from_go(module: &[u8]) -> bool {
    payloads(module).any(|payload| names_go_as_its_language(&payload))
}

fn payloads(module: &[u8]) -> impl Iterator<Item = Payload<'_>> {
    Parser::new(0).parse_all(module).map_while(Result::ok)
}

/// `None` if the core module was not built with Go, or needs no change.
#[must_use]
pub fn mark_if_go(module: &[u8]) -> Option<Vec<u8>> {
    if !is_from_go(module) {
        return None;
    }
    let mut marked = Module::new();
    for payload in payloads(module) {
        if let Payload::ExportSection(section) = &payload {
            let mut exports = ExportSection::new();
            for export in section.clone() {
                let export = export.ok().filter(|export| export.name != GO_MARKER)?;
                RoundtripReencoder.parse_export(&mut exports, export).ok()?;
            }
            marked.section(exports.export(GO_MARKER, ExportKind::Memory, 0));
        } else if payload.as_section().is_some() {
            marked.section(&raw(module, &payload)?);
        }
    }
    Some(marked.finish())
}
