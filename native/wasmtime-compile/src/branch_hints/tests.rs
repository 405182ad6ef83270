use wasm_encoder::{
    BlockType, BranchHint, CodeSection, EntityType, Function, FunctionSection, GlobalType,
    ImportSection, InstructionSink, Module, ValType,
};
use wasmparser::{BinaryReader, FunctionBody, KnownCustom, Parser, Payload};

use super::{branch_hints, hints_of};
use crate::random::{Random, generate};

const IF: u8 = 0x04;
const BR_IF: u8 = 0x0d;

#[test]
fn marks_slow_paths_and_leaves_ordinary_branches_unhinted() {
    let mut function = Function::new([]);
    let mut code = function.instructions();
    code.local_get(0).br_if(0).local_get(0).br_table([0], 0);
    code.local_get(0).if_(BlockType::Empty).br(1).end();
    code.call(0).br_if(0);
    code.local_get(0).if_(BlockType::Empty);
    code.call(0).br_if(1).end().end();
    let body = function.into_raw_body();

    let hints = hints_of(&FunctionBody::new(BinaryReader::new(&body, 100)));

    let hinted = |hint: &BranchHint| {
        (
            body[hint.branch_func_offset as usize],
            hint.branch_hint_value,
        )
    };
    let hints: Vec<_> = hints.iter().flatten().map(hinted).collect();
    assert_eq!(hints, [(BR_IF, 1), (BR_IF, 0), (IF, 0), (BR_IF, 1)]);
}

fn statements(code: &mut InstructionSink<'_>, random: &mut Random, depth: u32) {
    for _ in 0..random.below(8) {
        match random.below(8) {
            0 | 1 => _ = code.call(random.below(1 << 16)),
            2 => _ = code.call_indirect(0, 0),
            3 => _ = code.br_if(0),
            4 => _ = code.br_table([0], 0),
            5 => _ = code.local_get(random.below(300)),
            _ if depth == 3 => {}
            6 => statements(code.if_(BlockType::Empty), random, depth + 1),
            _ => statements(code.loop_(BlockType::Empty), random, depth + 1),
        }
    }
    code.end();
}

/// A module that parses but need not validate, and its bodies by function index. An import's is empty.
fn module(random: &mut Random) -> (Vec<u8>, Vec<Vec<u8>>) {
    let mut bodies = Vec::new();
    let mut imports = ImportSection::new();
    let global = GlobalType {
        val_type: ValType::I32,
        mutable: false,
        shared: false,
    };
    imports.import("host", "global", global);
    for _ in 0..random.below(4) {
        imports.import("host", "function", EntityType::Function(0));
        bodies.push(Vec::new());
    }
    let (mut declarations, mut code) = (FunctionSection::new(), CodeSection::new());
    for _ in 0..random.below(8) {
        let mut function = Function::new([(random.below(300), ValType::I32)]);
        statements(&mut function.instructions(), random, 0);
        declarations.function(0);
        code.function(&function);
        bodies.push(function.into_raw_body());
    }
    let mut module = Module::new();
    module
        .section(&imports)
        .section(&declarations)
        .section(&code);
    (module.finish(), bodies)
}

/// The function index and offset of each hint.
fn hints_in(module: &[u8]) -> wasmparser::Result<Vec<(usize, usize)>> {
    let mut hints = Vec::new();
    for payload in Parser::new(0).parse_all(module) {
        if let Payload::CustomSection(section) = payload?
            && let KnownCustom::BranchHints(functions) = section.as_known()
        {
            for function in functions {
                let function = function?;
                for hint in function.hints {
                    hints.push((function.func as usize, hint?.func_offset as usize));
                }
            }
        }
    }
    Ok(hints)
}

#[test]
fn hints_point_at_branches_in_ascending_order() -> wasmparser::Result<()> {
    let mut total = 0;
    for (run, (module, bodies)) in generate(module).enumerate() {
        let section = branch_hints(&module).expect("the module parses");

        let hints = hints_in(&[module, section].concat())?;

        assert!(hints.is_sorted_by(|a, b| a < b), "run {run}");
        total += hints.len();
        for (function, offset) in hints {
            assert!(matches!(bodies[function][offset], IF | BR_IF), "run {run}");
        }
    }
    assert!(total > 0);
    Ok(())
}

#[test]
fn does_not_panic_on_corrupted_modules() {
    let results = generate(|random| {
        let (module, _) = module(random);
        branch_hints(&random.corrupt(&module))
    });

    assert!(results.filter(Option::is_none).count() > 0);
}
