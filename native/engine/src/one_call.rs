//! Components as they are compiled here. An instance answers once and is thrown away, so nobody needs
//! what `post-return` frees, and programs of componentize-js that use `fetch` trap in it.

use wasm_encoder::reencode::{ReencodeComponent, RoundtripReencoder};
use wasm_encoder::{CanonicalFunctionSection, ComponentSection as _};
use wasmparser::{
    CanonicalFunction, CanonicalOption, Chunk, ComponentCanonicalSectionReader, Parser, Payload,
};

/// The same component without its functions' `post-return`. `None` when it cannot be read.
#[must_use]
pub fn without_post_return(component: &[u8]) -> Option<Vec<u8>> {
    let mut parser = Parser::new(0);
    let mut written = Vec::with_capacity(component.len());
    let mut copied = 0;
    let mut at = 0;
    loop {
        let rest = component.get(at..)?;
        let Chunk::Parsed { consumed, payload } = parser.parse(rest, true).ok()? else {
            return None;
        };
        let start = at;
        at += consumed;
        match payload {
            Payload::ComponentCanonicalSection(section) => {
                written.extend_from_slice(&component[copied..start]);
                canonicals(section)?.append_to_component(&mut written);
                copied = at;
            }
            // Their parsers are not needed: nothing in them is exported as it is.
            Payload::ModuleSection {
                unchecked_range, ..
            }
            | Payload::ComponentSection {
                unchecked_range, ..
            } => at = usize::try_from(unchecked_range.end).ok()?,
            Payload::End(_) => break,
            _ => {}
        }
    }
    written.extend_from_slice(&component[copied..]);
    Some(written)
}

fn canonicals(section: ComponentCanonicalSectionReader<'_>) -> Option<CanonicalFunctionSection> {
    let mut canonicals = CanonicalFunctionSection::new();
    for function in section {
        let mut function = function.ok()?;
        if let CanonicalFunction::Lift { options, .. } = &mut function {
            *options = options
                .iter()
                .copied()
                .filter(|option| !matches!(option, CanonicalOption::PostReturn(_)))
                .collect();
        }
        RoundtripReencoder
            .parse_component_canonical(&mut canonicals, function)
            .ok()?;
    }
    Some(canonicals)
}
