//! Finds a module's largest functions, which can need more compile memory than all of its other code.

mod go_names;

use engine::bytes_in;
use serde::Serialize;
use wasmparser::{KnownCustom, Name, NameSectionReader, Parser, Payload, TypeRef};

/// A smaller function is rarely the reason why a compile fails.
const MIN_BYTES: usize = 64 << 10;
/// As many as are compiled concurrently.
const MAX_REPORTED: usize = 4;
const MAX_NAME_CHARS: usize = 200;

#[derive(Debug, PartialEq, Eq, Serialize)]
pub(crate) struct LargeFunctions {
    /// The name of the largest, or `#` and its index. It may contain any character.
    pub(crate) name: String,
    /// In bytes, largest first. Never empty.
    pub(crate) sizes: Vec<usize>,
}

struct Body<'a> {
    size: usize,
    /// The core module that contains it.
    module: &'a [u8],
    /// Its position in the code section.
    position: u32,
}

/// Returns `None` if the module or component has no large function.
pub(crate) fn large_functions(bytes: &[u8]) -> Option<LargeFunctions> {
    let mut bodies = Vec::new();
    let (mut module, mut position) = (bytes, 0);
    for payload in payloads(bytes) {
        match payload {
            Payload::ModuleSection {
                unchecked_range, ..
            } => (module, position) = (bytes_in(bytes, &unchecked_range)?, 0),
            Payload::CodeSectionEntry(body) => {
                let size = body.as_bytes().len();
                if size >= MIN_BYTES {
                    bodies.push(Body {
                        size,
                        module,
                        position,
                    });
                }
                position += 1;
            }
            _ => {}
        }
    }
    bodies.sort_by_key(|body| std::cmp::Reverse(body.size));
    bodies.truncate(MAX_REPORTED);
    Some(LargeFunctions {
        name: name_of(bodies.first()?),
        sizes: bodies.iter().map(|body| body.size).collect(),
    })
}

fn payloads(bytes: &[u8]) -> impl Iterator<Item = Payload<'_>> {
    Parser::new(0).parse_all(bytes).map_while(Result::ok)
}

fn name_of(body: &Body<'_>) -> String {
    let mut index = body.position;
    let mut name = None;
    for payload in payloads(body.module) {
        match payload {
            Payload::ImportSection(section) => {
                for import in section.into_imports().map_while(Result::ok) {
                    index += u32::from(matches!(import.ty, TypeRef::Func(_)));
                }
            }
            Payload::DataSection(section) => name = go_names::name_of(section, body.position),
            Payload::CustomSection(section) => {
                if let KnownCustom::Name(names) = section.as_known() {
                    name = name.or_else(|| declared_name(names, index));
                }
            }
            _ => {}
        }
    }
    name.unwrap_or_else(|| format!("#{index}"))
}

fn declared_name(section: NameSectionReader<'_>, index: u32) -> Option<String> {
    let functions = section
        .map_while(Result::ok)
        .find_map(|names| match names {
            Name::Function(functions) => Some(functions),
            _ => None,
        })?;
    let mut namings = functions.into_iter().map_while(Result::ok);
    let naming = namings.find(|naming| naming.index == index)?;
    Some(naming.name.chars().take(MAX_NAME_CHARS).collect())
}

#[cfg(test)]
mod tests;
