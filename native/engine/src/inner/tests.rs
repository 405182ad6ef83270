use wasi_preview1_component_adapter_provider::{
    WASI_SNAPSHOT_PREVIEW1_PROXY_ADAPTER as PROXY_ADAPTER,
    WASI_SNAPSHOT_PREVIEW1_REACTOR_ADAPTER as REACTOR_ADAPTER,
};
use wasm_encoder::{
    CodeSection, EntityType, ExportKind, ExportSection, Function, FunctionSection, ImportSection,
    MemorySection, MemoryType, Module, RawSection, TypeSection, ValType,
};
use wasmparser::{Parser, Payload};
use wit_component::{ComponentEncoder, StringEncoding, embed_component_metadata};
use wit_parser::Resolve;

use super::*;

const WORLD_WIT: &str = "
    package test:guest;
    world function {
        enum log-level { debug, info, warn, error }
        import log: func(level: log-level, msg: string, kv: list<tuple<string, string>>);
        import other: func(msg: string);
        import wasi:cli/environment@0.2.0;
        export run: async func(request: list<u8>) -> result<list<u8>, string>;
    }
    package wasi:cli@0.2.0 {
        interface environment { get-arguments: func() -> list<string>; }
    }";

const LOG: (&str, &str, usize) = (WORLD, "log", 5);
const FD_WRITE: (&str, &str, usize) = (PREVIEW_1, "fd_write", 4);
const ARGS_GET: (&str, &str, usize) = (PREVIEW_1, "args_get", 2);

/// A guest that has everything but code, with functions of so many numbers imported.
struct Guest<'a> {
    imports: &'a [(&'a str, &'a str, usize)],
    exports: &'a [(&'a str, usize, usize)],
    encoding: StringEncoding,
    adapter: &'a [u8],
}

const EXPORTS: &[(&str, usize, usize)] = &[
    ("cabi_realloc", 4, 1),
    ("run", 2, 1),
    ("cabi_post_run", 1, 0),
    ("_initialize", 0, 0),
];

impl Default for Guest<'_> {
    fn default() -> Self {
        Self {
            imports: &[LOG, FD_WRITE, ARGS_GET],
            exports: EXPORTS,
            encoding: StringEncoding::UTF8,
            adapter: REACTOR_ADAPTER,
        }
    }
}

impl Guest<'_> {
    fn module(&self) -> Vec<u8> {
        let (mut types, mut imports) = (TypeSection::new(), ImportSection::new());
        let (mut functions, mut exports) = (FunctionSection::new(), ExportSection::new());
        let mut code = CodeSection::new();
        for (module, name, params) in self.imports {
            let results = usize::from(*module == PREVIEW_1);
            imports.import(module, name, EntityType::Function(types.len()));
            types
                .ty()
                .function(vec![ValType::I32; *params], vec![ValType::I32; results]);
        }
        for (name, params, results) in self.exports {
            exports.export(name, ExportKind::Func, types.len());
            functions.function(types.len());
            types
                .ty()
                .function(vec![ValType::I32; *params], vec![ValType::I32; *results]);
            let mut body = Function::new([]);
            body.instructions().unreachable().end();
            code.function(&body);
        }
        let mut memories = MemorySection::new();
        memories.memory(MemoryType {
            minimum: 1,
            maximum: None,
            memory64: false,
            shared: false,
            page_size_log2: None,
        });
        exports.export("memory", ExportKind::Memory, 0);
        let mut module = Module::new();
        module
            .section(&types)
            .section(&imports)
            .section(&functions)
            .section(&memories)
            .section(&exports)
            .section(&code);
        module.finish()
    }

    fn component(&self) -> Vec<u8> {
        let mut module = self.module();
        let mut resolve = Resolve::default();
        let package = resolve.push_source("test.wit", WORLD_WIT).unwrap();
        let world = resolve.select_world(&[package], Some("function")).unwrap();
        embed_component_metadata(&mut module, &resolve, world, self.encoding, false).unwrap();
        ComponentEncoder::default()
            .module(&module)
            .unwrap()
            .adapter(PREVIEW_1, self.adapter)
            .unwrap()
            .encode()
            .unwrap()
    }
}

fn find(component: &[u8]) -> Option<InnerModule<'_>> {
    inner_module(component, WasmFeatures::all())
}

#[test]
fn finds_the_module_that_was_wrapped() {
    let imports: [&[_]; 4] = [
        &[LOG, FD_WRITE, ARGS_GET],
        &[LOG, FD_WRITE, FD_WRITE, FD_WRITE],
        &[LOG],
        &[],
    ];
    for imports in imports {
        let guest = Guest {
            imports,
            ..Guest::default()
        };
        let component = guest.component();

        let inner = find(&component).expect("it was wrapped as Go's are");

        assert_eq!(inner.imports.len(), imports.len());
        let exports = Guest::default().exports.len() + 1;
        assert_eq!(
            modules::Guest::read(inner.bytes).unwrap().exports.len(),
            exports
        );
    }
    let without_extras = Guest {
        exports: &EXPORTS[..2],
        ..Guest::default()
    };
    assert!(find(&without_extras.component()).is_some());
}

#[test]
fn leaves_alone_what_was_meant_otherwise() {
    let with_v1: Vec<_> = [EXPORTS, &[("wasmfn_run", 2, 1)]].concat();
    let cases = [
        (
            "UTF-16",
            Guest {
                encoding: StringEncoding::UTF16,
                ..Guest::default()
            },
        ),
        (
            "an adapter that answers by itself",
            Guest {
                adapter: PROXY_ADAPTER,
                ..Guest::default()
            },
        ),
        (
            "another import of the world",
            Guest {
                imports: &[LOG, (WORLD, "other", 2)],
                ..Guest::default()
            },
        ),
        (
            "WASI 0.2 beside the adapter",
            Guest {
                imports: &[FD_WRITE, ("wasi:cli/environment@0.2.0", "get-arguments", 1)],
                ..Guest::default()
            },
        ),
        (
            "a module of both ABIs",
            Guest {
                exports: &with_v1,
                ..Guest::default()
            },
        ),
    ];
    for (name, guest) in cases {
        assert!(find(&guest.component()).is_none(), "{name}");
    }
}

#[test]
fn wants_nothing_beside_it() {
    let component = Guest::default().component();
    let with = |id, data: &[u8]| {
        let mut component = component.clone();
        let section = RawSection { id, data };
        component.push(section.id);
        wasm_encoder::Encode::encode(&section, &mut component);
        component
    };

    assert!(find(&with(0, b"\x04nameabc")).is_some(), "a custom section");
    assert!(find(&with(1, b"\0asm\x01\0\0\0")).is_none(), "a module");
    assert!(
        find(&with(4, b"\0asm\x0d\0\x01\0")).is_none(),
        "a component"
    );
    assert!(find(&component[..component.len() - 1]).is_none(), "its end");
    assert!(find(b"\0asm\x01\0\0\0").is_none(), "a core module");
    assert!(find(b"").is_none());
}

/// Where a component says how its parts are wired, the shim and the fixups included.
fn wiring_places(component: &[u8]) -> Vec<usize> {
    const GUEST_AND_ADAPTER: usize = 2;
    let mut places = Vec::new();
    let (mut modules, mut is_in_module) = (0, false);
    for payload in Parser::new(0).parse_all(component) {
        let payload = payload.unwrap();
        match &payload {
            Payload::ModuleSection { .. } => {
                modules += 1;
                is_in_module = true;
            }
            Payload::End(_) => is_in_module = false,
            Payload::CodeSectionEntry(body) if modules > GUEST_AND_ADAPTER => {
                places.extend(body.range());
            }
            // What the host's functions are called and take is the pre-check's business.
            Payload::ComponentTypeSection(_)
            | Payload::ComponentImportSection(_)
            | Payload::CodeSectionStart { .. }
            | Payload::CustomSection(_) => {}
            other if !is_in_module || modules > GUEST_AND_ADAPTER => {
                places.extend(other.as_section().into_iter().flat_map(|(_, range)| range));
            }
            _ => {}
        }
    }
    places
        .into_iter()
        .map(|at| usize::try_from(at).unwrap())
        .collect()
}

#[test]
fn is_never_mistaken_about_the_wiring() {
    let component = Guest::default().component();
    let places = wiring_places(&component);
    let mut random = Random(0x5eed);
    for _ in 0..20_000 {
        let mut mutated = component.clone();
        let at = places[random.below(places.len())];
        mutated[at] = u8::try_from(random.below(256)).unwrap();

        // Several interfaces export this one type, so an alias may name any of them.
        let is_same_type = mutated[at + 1..].starts_with(b"\x0doutput-stream");
        if mutated != component && !is_same_type && find(&mutated).is_some() {
            // The pre-check refuses these before anybody looks for a module inside.
            let mut validator = Validator::new_with_features(WasmFeatures::all());
            let byte = mutated[at];
            assert!(
                validator.validate_all(&mutated).is_err(),
                "{byte} at {at} changed the wiring"
            );
        }
    }
}

#[test]
fn survives_any_bytes() {
    let component = Guest::default().component();
    let mut random = Random(0xbad);
    for _ in 0..5_000 {
        let mut mutated = component.clone();
        for _ in 0..=random.below(8) {
            let at = random.below(mutated.len());
            mutated[at] = u8::try_from(random.below(256)).unwrap();
        }
        mutated.truncate(mutated.len() - random.below(2) * random.below(mutated.len()));

        find(&mutated);
    }
}

/// A xorshift generator: the same numbers each time.
struct Random(u64);

impl Random {
    fn below(&mut self, limit: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        usize::try_from(self.0 % limit as u64).unwrap()
    }
}
