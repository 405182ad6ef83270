//! Jump threading for the code that Go emits. See decision 0021.
//!
//! Go lays a function out as segments behind one dispatcher, so that a goroutine can resume at any of them:
//!
//! ```text
//! loop
//!   block block block
//!     local.get $selector
//!     br_table 0 1 2
//!   end (segment 0) end (segment 1) end (segment 2)
//! end
//! ```
//!
//! Every jump is `i32.const n; local.set $selector; br $loop`, which costs an epoch check and an indirect
//! branch. A forward jump can branch to its segment's block instead. The selector is still set, because the
//! function may read it.
//!
//! The pass matches on structure alone, and assumes nothing about what produced the module. Wasmtime
//! validates the result and adds epoch checks as for any module, so the sandbox does not depend on it.

use engine::bytes_in;
use rayon::prelude::*;
use wasm_encoder::{
    BlockType as Block, Encode as _, InstructionSink, MemArg, MemArgTarget, SectionId,
};
use wasmparser::{BlockType, BrTable, FunctionBody, Operator, OperatorsReader, Parser, Payload};

/// Wasmtime's limit.
const MAX_BODY_BYTES: usize = 7_654_321;

/// Returns the rewritten core module; `None` if nothing matches or it is malformed.
pub(crate) fn thread_jumps(module: &[u8]) -> Option<Vec<u8>> {
    let mut bodies = Vec::new();
    // With its ID and size.
    let mut code_section = 0..0;
    let mut previous_end = 0;
    let mut has_pages = false;
    for payload in Parser::new(0).parse_all(module) {
        let payload = payload.ok()?;
        if let Payload::CodeSectionStart {
            unchecked_range, ..
        } = &payload
        {
            code_section = previous_end..unchecked_range.end;
        }
        if let Payload::MemorySection(memories) = &payload {
            has_pages = memories.clone().into_iter().next()?.ok()?.initial > 0;
        }
        if let Some((_, range)) = payload.as_section() {
            previous_end = range.end;
        }
        if let Payload::CodeSectionEntry(body) = payload {
            bodies.push(body);
        }
    }
    let rewritten: Vec<_> = bodies
        .par_iter()
        .map(|body| rewrite(module, body, has_pages))
        .collect();
    // A module has a type section before its code.
    if code_section.start == 0 || rewritten.iter().all(Option::is_none) {
        return None;
    }

    let mut code = Vec::new();
    bodies.len().encode(&mut code);
    for (original, new) in bodies.iter().zip(rewritten) {
        new.as_deref()
            .unwrap_or(original.as_bytes())
            .encode(&mut code);
    }
    let mut output = bytes_in(module, &(0..code_section.start))?.to_vec();
    output.push(SectionId::Code.into());
    code.encode(&mut output);
    output.extend_from_slice(module.get(usize::try_from(code_section.end).ok()?..)?);
    Some(output)
}

/// Positions are offsets in the module.
struct Dispatcher {
    /// A function without jumps has no loop.
    loop_at: Option<u64>,
    blocks: u32,
    /// Of the `local.get`.
    at: u64,
    selector: u32,
    /// The segment for each value of the selector. The last also applies to all larger values.
    table: Vec<u32>,
}

fn rewrite(module: &[u8], body: &FunctionBody<'_>, has_pages: bool) -> Option<Vec<u8>> {
    let mut reader = body.get_operators_reader().ok()?;
    let dispatcher = read_dispatcher(&mut reader)?;
    let mut output = bytes_in(module, &(body.range().start..dispatcher.at))?.to_vec();
    if has_pages {
        // Cranelift then loads the memory's base address here, and not again in each segment.
        let byte = MemArg {
            offset: 0,
            align: 0,
            target: MemArgTarget::Memory(0),
            ordering: None,
        };
        InstructionSink::new(&mut output)
            .i32_const(0)
            .i32_load8_u(byte)
            .drop();
    }
    // A call passes 0, and then needs no indirect branch.
    InstructionSink::new(&mut output)
        .local_get(dispatcher.selector)
        .i32_eqz()
        .br_if(dispatcher.table[0]);

    let mut copied_to = dispatcher.at;
    if let Some(loop_at) = dispatcher.loop_at {
        let Jumps {
            forward,
            needs_loop,
        } = read_jumps(&mut reader, &dispatcher)?;
        for Jump { start, end, label } in forward {
            output.extend_from_slice(bytes_in(module, &(copied_to..start))?);
            InstructionSink::new(&mut output).br(label);
            copied_to = end;
        }
        if !needs_loop {
            let mut block = Vec::new();
            InstructionSink::new(&mut block).block(Block::Empty);
            output[usize::try_from(loop_at - body.range().start).ok()?] = block[0];
        }
    }
    output.extend_from_slice(bytes_in(module, &(copied_to..body.range().end))?);
    (output.len() <= MAX_BODY_BYTES).then_some(output)
}

/// Reads up to the `br_table`. Only Go's copy of the stack pointer may precede the dispatcher.
fn read_dispatcher(reader: &mut OperatorsReader<'_>) -> Option<Dispatcher> {
    const EMPTY: BlockType = BlockType::Empty;
    let (mut loop_at, mut blocks) = (None, 0);
    let (at, selector) = loop {
        match reader.read_with_offset().ok()? {
            (Operator::GlobalGet { .. } | Operator::LocalSet { .. }, _)
                if blocks == 0 && loop_at.is_none() => {}
            (Operator::Loop { blockty: EMPTY }, at) => (loop_at, blocks) = (Some(at), 0),
            (Operator::Block { blockty: EMPTY }, _) => blocks += 1,
            (Operator::LocalGet { local_index }, at) => break (at, local_index),
            _ => return None,
        }
    };
    let Operator::BrTable { targets } = reader.read().ok()? else {
        return None;
    };
    let table = labels_of(&targets)?;
    table
        .iter()
        .all(|&label| label < blocks)
        .then_some(Dispatcher {
            loop_at,
            blocks,
            at,
            selector,
            table,
        })
}

/// A `br` to the dispatcher, and the label that replaces its own.
struct Jump {
    start: u64,
    end: u64,
    label: u32,
}

struct Jumps {
    forward: Vec<Jump>,
    /// Whether anything else branches to the dispatcher.
    needs_loop: bool,
}

/// Reads from the `br_table` to the end of the dispatcher's loop.
fn read_jumps(reader: &mut OperatorsReader<'_>, dispatcher: &Dispatcher) -> Option<Jumps> {
    let Dispatcher {
        blocks,
        selector,
        table,
        ..
    } = dispatcher;
    let mut jumps = Jumps {
        forward: Vec::new(),
        needs_loop: false,
    };
    // The dispatcher's blocks that have ended, and the blocks that are open within the current segment.
    let (mut ended, mut depth) = (0, 0);
    // What the previous instruction pushed, and what it stored in the selector.
    let (mut constant, mut selected) = (None, None::<usize>);
    loop {
        let (operator, start) = reader.read_with_offset().ok()?;
        let (pushed, stored) = (constant.take(), selected.take());
        let loop_label = depth + blocks - ended;
        match operator {
            Operator::I32Const { value } => constant = Some(value.cast_unsigned() as usize),
            Operator::LocalSet { local_index } if local_index == *selector => selected = pushed,
            Operator::Block { .. } | Operator::Loop { .. } | Operator::If { .. } => depth += 1,
            Operator::End if depth > 0 => depth -= 1,
            Operator::End if ended < *blocks => ended += 1,
            Operator::End => return Some(jumps),
            Operator::Br { relative_depth } if relative_depth == loop_label => {
                let segment = stored.map(|value| table[value.min(table.len() - 1)]);
                match segment.and_then(|segment| segment.checked_sub(ended)) {
                    Some(distance) => jumps.forward.push(Jump {
                        start,
                        end: reader.original_position(),
                        label: depth + distance,
                    }),
                    None => jumps.needs_loop = true,
                }
            }
            Operator::BrIf { relative_depth } => jumps.needs_loop |= relative_depth == loop_label,
            Operator::BrTable { targets } => {
                jumps.needs_loop |= labels_of(&targets)?.contains(&loop_label);
            }
            // The engine enables none of these, and they have labels of their own.
            Operator::Try { .. }
            | Operator::TryTable { .. }
            | Operator::BrOnNull { .. }
            | Operator::BrOnNonNull { .. }
            | Operator::BrOnCast { .. }
            | Operator::BrOnCastFail { .. } => return None,
            _ => {}
        }
    }
}

fn labels_of(table: &BrTable<'_>) -> Option<Vec<u32>> {
    let labels = table.targets().chain([Ok(table.default())]);
    labels.collect::<Result<_, _>>().ok()
}

#[cfg(test)]
mod go_tests;
#[cfg(test)]
mod tests;
