use wasm_encoder::{
    CodeSection, Component, ConstExpr, DataSection, EntityType, FunctionSection, ImportSection,
    Module, ModuleSection, NameMap, NameSection,
};

use super::go_names::{COUNT_FIELD, FUNCTIONS_FIELD, HEADER, NAMES_FIELD};
use super::*;
use crate::random::generate;

/// One imported function, and a function of each size.
fn module_with(sizes: &[usize]) -> Module {
    let (mut functions, mut code) = (FunctionSection::new(), CodeSection::new());
    for &size in sizes {
        functions.function(0);
        code.raw(&vec![0; size]);
    }
    let mut module = Module::new();
    module
        .section(ImportSection::new().import("host", "log", EntityType::Function(0)))
        .section(&functions)
        .section(&code);
    module
}

/// A line table at `start` that names the second of two functions. As in the linker's output, its
/// zeros are omitted, and the segments are not in address order.
fn line_table(start: u32, name: &str) -> DataSection {
    let (functions, record, names) = (80_u8, 24_u8, 120_u8);
    let parts: [(u64, &[u8]); 7] = [
        (0, &HEADER),
        (COUNT_FIELD, &[2]),
        (NAMES_FIELD, &[names]),
        (FUNCTIONS_FIELD, &[functions]),
        (u64::from(functions + 12), &[record]),
        (u64::from(functions + record + 4), &[7]),
        (u64::from(names + 7), name.as_bytes()),
    ];
    let mut section = DataSection::new();
    for (offset, bytes) in parts.into_iter().rev() {
        let address = i32::try_from(u64::from(start) + offset).unwrap();
        section.active(0, &ConstExpr::i32_const(address), bytes.to_vec());
    }
    section
}

#[test]
fn reports_the_four_largest_and_the_index_of_an_unnamed_function() {
    let sizes = [10, 70_000, 90_000, 80_000, 66_000, 75_000];

    let found = large_functions(&module_with(&sizes).finish()).unwrap();

    assert_eq!(found.name, "#3");
    assert_eq!(found.sizes, [90_000, 80_000, 75_000, 70_000]);
    assert_eq!(large_functions(&module_with(&[10]).finish()), None);
}

#[test]
fn reads_the_name_section_of_a_module_in_a_component() {
    let (mut functions, mut names) = (NameMap::new(), NameSection::new());
    functions.append(2, "interpret");
    names.functions(&functions);
    let mut component = Component::new();
    component
        .section(&ModuleSection(&module_with(&[70_000])))
        .section(&ModuleSection(module_with(&[10, 80_000]).section(&names)));

    let found = large_functions(&component.finish()).unwrap();

    assert_eq!(found.name, "interpret");
}

#[test]
fn reads_a_go_line_table_at_any_address_and_survives_its_corruption() {
    let cases = generate(|random| {
        let name = format!("example.org/table{}.init", random.below(1_000));
        let mut module = module_with(&[10, MIN_BYTES]);
        let code_end = module.len();
        module.section(&line_table(random.below(1 << 30), &name));
        let intact = module.finish();
        let (code, data) = intact.split_at(code_end);
        let corrupted = [code, &random.corrupt(data)].concat();
        (name, intact, corrupted)
    });

    for (name, intact, corrupted) in cases {
        assert_eq!(large_functions(&intact).unwrap().name, name);
        assert_eq!(large_functions(&corrupted).unwrap().sizes, [MIN_BYTES]);
    }
}
