//! Differential tests with generated functions.

use wasm_encoder::{
    BlockType, CodeSection, ExportKind, ExportSection, Function, FunctionSection, InstructionSink,
    Module, TypeSection, ValType,
};
use wasmtime::{Engine, Instance, Store, Trap};

use super::thread_jumps;
use crate::random::{Random, generate};

const SELECTOR: u32 = 0;
const TRACE: u32 = 1;
const STEPS: u32 = 2;
const MAX_STEPS: i32 = 40;
const FUNCTIONS_PER_MODULE: u32 = 20;

/// A function with a dispatcher like Go's, and segments that do what Go's never do. It returns a hash of
/// the path that it took, and of the selector at each step.
fn function(random: &mut Random) -> Function {
    let mut function = Function::new([(2, ValType::I32)]);
    let mut code = function.instructions();
    let blocks = 1 + random.below(6);
    code.block(BlockType::Empty);
    if random.below(8) == 0 {
        code.block(BlockType::Empty);
    } else {
        code.loop_(BlockType::Empty);
    }
    for _ in 0..blocks {
        code.block(BlockType::Empty);
    }
    let table: Vec<_> = (0..random.below(9)).map(|_| random.below(blocks)).collect();
    code.local_get(SELECTOR)
        .br_table(table, random.below(blocks));
    for loop_label in (0..blocks).rev() {
        code.end();
        statements(&mut code, random, loop_label, 0);
    }
    code.end().end().local_get(TRACE).end();
    function
}

fn statements(code: &mut InstructionSink<'_>, random: &mut Random, loop_label: u32, depth: u32) {
    code.local_get(STEPS)
        .i32_const(1)
        .i32_add()
        .local_tee(STEPS);
    code.i32_const(MAX_STEPS).i32_gt_u().br_if(loop_label + 1);
    code.local_get(TRACE)
        .i32_const(31)
        .i32_mul()
        .local_get(SELECTOR)
        .i32_add();
    code.i32_const(random.below(1 << 20).cast_signed())
        .i32_xor()
        .local_set(TRACE);
    for _ in 0..random.below(4) {
        let condition = |code: &mut InstructionSink<'_>, bit: u32| {
            code.local_get(TRACE).i32_const(1 << bit).i32_and();
        };
        let any_label = random.below(loop_label + 2);
        match random.below(14) {
            0..=2 => {
                _ = code
                    .i32_const(random.small())
                    .local_set(SELECTOR)
                    .br(loop_label);
            }
            3 => {
                _ = code
                    .i32_const(random.small())
                    .local_set(SELECTOR)
                    .br(any_label);
            }
            4 => _ = code.i32_const(random.small()).local_set(SELECTOR),
            5 => {
                _ = code
                    .i32_const(random.small())
                    .local_set(TRACE)
                    .br(loop_label);
            }
            6 => {
                _ = code
                    .i32_const(random.small())
                    .local_get(STEPS)
                    .local_set(SELECTOR)
                    .br(loop_label);
            }
            7 => {
                condition(code, random.below(8));
                code.i32_const(random.small())
                    .local_set(SELECTOR)
                    .br_if(any_label);
            }
            8 => {
                condition(code, 0);
                code.br_table([any_label], random.below(loop_label + 2));
            }
            // The constant is stored on only one of two paths to the branch.
            9 => {
                condition(code, random.below(8));
                code.if_(BlockType::Empty)
                    .i32_const(random.small())
                    .local_set(SELECTOR)
                    .end();
                code.br(loop_label);
            }
            _ if depth == 3 => {}
            10 => {
                code.loop_(BlockType::Empty);
                statements(code, random, loop_label + 1, depth + 1);
                code.end();
            }
            _ => {
                condition(code, random.below(8));
                code.if_(BlockType::Empty);
                statements(code, random, loop_label + 1, depth + 1);
                code.else_();
                statements(code, random, loop_label + 1, depth + 1);
                code.end();
            }
        }
    }
}

/// Exports each function under its index.
fn module(functions: &[Function]) -> Vec<u8> {
    let mut types = TypeSection::new();
    types.ty().function([ValType::I32], [ValType::I32]);
    let (mut declarations, mut exports, mut code) = (
        FunctionSection::new(),
        ExportSection::new(),
        CodeSection::new(),
    );
    for (index, function) in (0..).zip(functions) {
        declarations.function(0);
        exports.export(&index.to_string(), ExportKind::Func, index);
        code.function(function);
    }
    let mut module = Module::new();
    module
        .section(&types)
        .section(&declarations)
        .section(&exports)
        .section(&code);
    module.finish()
}

/// Calls every function with every selector.
fn results(module: &[u8]) -> wasmtime::Result<Vec<i32>> {
    let engine = Engine::new(&engine::compiler_config(512 << 10))?;
    let mut store = Store::new(&engine, ());
    store.set_epoch_deadline(1);
    let instance = Instance::new(&mut store, &wasmtime::Module::new(&engine, module)?, &[])?;
    let mut results = Vec::new();
    for index in 0..FUNCTIONS_PER_MODULE {
        let function = instance.get_typed_func::<i32, i32>(&mut store, &index.to_string())?;
        for selector in -1..11 {
            results.push(function.call(&mut store, selector)?);
        }
    }
    Ok(results)
}

fn generated_modules() -> impl Iterator<Item = Vec<u8>> {
    generate(|random| {
        let functions: Vec<_> = (0..FUNCTIONS_PER_MODULE)
            .map(|_| function(random))
            .collect();
        module(&functions)
    })
}

#[test]
fn preserves_the_behaviour_of_generated_functions() -> wasmtime::Result<()> {
    for (run, original) in generated_modules().enumerate() {
        let threaded = thread_jumps(&original).expect("every function has a dispatcher");
        assert_eq!(results(&threaded)?, results(&original)?, "run {run}");
    }
    Ok(())
}

#[test]
fn does_not_panic_on_corrupted_modules() {
    let mut random = Random(7);
    let mut rewritten = 0;
    for original in generated_modules() {
        for _ in 0..20 {
            let corrupted = random.corrupt(&original);
            rewritten += usize::from(thread_jumps(&corrupted).is_some());
        }
    }
    assert!(rewritten > 0);
}

/// Two segments. The first jumps to `target`, and the second returns.
fn jumping_to(target: i32) -> Vec<u8> {
    let mut function = Function::new([]);
    let mut code = function.instructions();
    code.loop_(BlockType::Empty)
        .block(BlockType::Empty)
        .block(BlockType::Empty);
    code.local_get(SELECTOR).br_table([0], 1).end();
    code.i32_const(target).local_set(SELECTOR).br(1).end();
    code.end().local_get(SELECTOR).end();
    module(&[function])
}

#[test]
fn removes_the_loop_of_a_function_that_only_jumps_forward() {
    let mut expected = Function::new([]);
    let mut code = expected.instructions();
    code.block(BlockType::Empty)
        .block(BlockType::Empty)
        .block(BlockType::Empty);
    code.local_get(SELECTOR).i32_eqz().br_if(0);
    code.local_get(SELECTOR).br_table([0], 1).end();
    code.i32_const(1).local_set(SELECTOR).br(0).end();
    code.end().local_get(SELECTOR).end();

    assert_eq!(thread_jumps(&jumping_to(1)), Some(module(&[expected])));
}

#[test]
fn keeps_the_epoch_check_of_a_backward_jump() -> wasmtime::Result<()> {
    let endless = thread_jumps(&jumping_to(0)).expect("it has a dispatcher");
    let engine = Engine::new(&engine::compiler_config(512 << 10))?;
    let mut store = Store::new(&engine, 0);
    // Always due. The function's entry checks once; any further check is the loop's.
    store.set_epoch_deadline(0);
    store.epoch_deadline_callback(|mut store| {
        *store.data_mut() += 1;
        match store.data() {
            ..100 => Ok(wasmtime::UpdateDeadline::Continue(0)),
            _ => Err(Trap::Interrupt.into()),
        }
    });
    let instance = Instance::new(&mut store, &wasmtime::Module::new(&engine, endless)?, &[])?;

    let result = instance
        .get_typed_func::<i32, i32>(&mut store, "0")?
        .call(&mut store, 0);

    assert!(result.is_err_and(|error| error.downcast_ref() == Some(&Trap::Interrupt)));
    Ok(())
}
