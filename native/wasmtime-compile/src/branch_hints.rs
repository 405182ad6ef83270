//! Branch hints for the code that Go emits. See decision 0021.
//!
//! Go puts its slow paths inline: a call to grow the stack in every prologue, and a call to panic in every
//! nil check. With hints, Cranelift moves them to the end of the function. A wrong hint costs only time.

use rayon::prelude::*;
use wasm_encoder::{BranchHint, BranchHints, Section as _};
use wasmparser::{FunctionBody, Operator, Parser, Payload, TypeRef};

/// Returns the custom section to append to the core module; `None` if the module is malformed.
pub(crate) fn branch_hints(module: &[u8]) -> Option<Vec<u8>> {
    let mut imported = 0;
    let mut bodies = Vec::new();
    for payload in Parser::new(0).parse_all(module) {
        match payload.ok()? {
            Payload::ImportSection(imports) => {
                for import in imports.into_imports() {
                    imported += u32::from(matches!(import.ok()?.ty, TypeRef::Func(_)));
                }
            }
            Payload::CodeSectionEntry(body) => bodies.push(body),
            _ => {}
        }
    }
    let functions: Option<Vec<_>> = bodies.par_iter().map(hints_of).collect();
    let mut section = BranchHints::new();
    for (index, hints) in (imported..).zip(functions?) {
        section.function_hints(index, hints);
    }
    let mut encoded = Vec::new();
    section.append_to(&mut encoded);
    Some(encoded)
}

/// The previous call or control instruction, with its offset in the module.
#[derive(Clone, Copy)]
enum Previous {
    If(u64),
    BrIf(u64),
    Call { is_cold: bool },
    Other,
}

fn hints_of(body: &FunctionBody<'_>) -> Option<Vec<BranchHint>> {
    let mut hints = Vec::new();
    let mut previous = Previous::Other;
    for operator in body.get_operators_reader().ok()?.into_iter_with_offsets() {
        let (operator, at) = operator.ok()?;
        let hint;
        (hint, previous) = match (previous, operator) {
            // An ordinary call is never inside an `if`, where a goroutine could not resume.
            (Previous::If(at), Operator::Call { .. }) => {
                (Some((at, false)), Previous::Call { is_cold: true })
            }
            (_, Operator::Call { .. } | Operator::CallIndirect { .. }) => {
                (None, Previous::Call { is_cold: false })
            }
            // Unwinds the stack to switch goroutines, which is what a slow path does.
            (Previous::Call { is_cold }, Operator::BrIf { .. }) => {
                (Some((at, is_cold)), Previous::Other)
            }
            // The shortcut that jump threading puts before the dispatcher.
            (Previous::BrIf(at), Operator::BrTable { .. }) => (Some((at, true)), Previous::Other),
            (_, Operator::BrIf { .. }) => (None, Previous::BrIf(at)),
            (_, Operator::If { .. }) => (None, Previous::If(at)),
            (_, Operator::Else | Operator::End | Operator::Loop { .. }) => (None, Previous::Other),
            _ => continue,
        };
        if let Some((at, is_taken)) = hint {
            hints.push(BranchHint {
                branch_func_offset: u32::try_from(at - body.range().start).ok()?,
                branch_hint_value: is_taken.into(),
            });
        }
    }
    Some(hints)
}

#[cfg(test)]
mod tests;
