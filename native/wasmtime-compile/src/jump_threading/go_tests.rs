//! Runs test binaries of Go's standard library before and after the pass. `GO_PACKAGES` selects others.

use std::process::Command;

use wasmtime::{Engine, Linker, Module, Store};
use wasmtime_wasi::p1::{WasiP1Ctx, add_to_linker_sync};
use wasmtime_wasi::p2::pipe::MemoryOutputPipe;
use wasmtime_wasi::{I32Exit, WasiCtxBuilder};

use super::thread_jumps;

/// Goroutine switches and stack growth resume functions at every kind of segment.
const PACKAGES: &str = "sync sort";

/// Returns the verdict of each test, without its duration.
fn verdicts(binary: &[u8]) -> wasmtime::Result<Vec<String>> {
    let engine = Engine::new(&engine::compiler_config(4 << 20))?;
    let stdout = MemoryOutputPipe::new(16 << 20);
    let wasi = WasiCtxBuilder::new()
        .args(&["test", "-test.short", "-test.v", "-test.run=^Test"])
        .stdout(stdout.clone())
        .build_p1();
    let mut linker = Linker::new(&engine);
    add_to_linker_sync(&mut linker, |wasi: &mut WasiP1Ctx| wasi)?;
    let mut store = Store::new(&engine, wasi);
    store.set_epoch_deadline(1);
    let instance = linker.instantiate(&mut store, &Module::new(&engine, binary)?)?;
    let start = instance.get_typed_func::<(), ()>(&mut store, "_start")?;
    if let Err(error) = start.call(&mut store, ()) {
        error.downcast::<I32Exit>()?;
    }
    let text = String::from_utf8_lossy(&stdout.contents()).into_owned();
    let lines = text
        .lines()
        .filter(|line| line.trim_start().starts_with("--- "));
    let mut verdicts: Vec<_> = lines
        .filter_map(|line| Some(line.rsplit_once(" (")?.0.to_owned()))
        .collect();
    verdicts.sort();
    Ok(verdicts)
}

#[test]
fn preserves_the_results_of_standard_library_tests() -> wasmtime::Result<()> {
    let packages = std::env::var("GO_PACKAGES").unwrap_or_else(|_| PACKAGES.to_owned());
    let path = std::env::temp_dir().join(format!("jump-threading-{}.wasm", std::process::id()));
    for package in packages.split(' ') {
        let built = Command::new("go")
            .args(["test", "-c", "-trimpath", "-vet=off", package, "-o"])
            .arg(&path)
            .envs([("GOOS", "wasip1"), ("GOARCH", "wasm")])
            .status();
        let Ok(status) = built else {
            eprintln!("skipped: go is not installed");
            return Ok(());
        };
        assert!(status.success(), "cannot build the tests of {package}");
        let original = std::fs::read(&path)?;
        std::fs::remove_file(&path)?;
        let threaded = thread_jumps(&original).expect("Go's functions have dispatchers");

        let run = move || Ok::<_, wasmtime::Error>((verdicts(&original)?, verdicts(&threaded)?));
        let thread = std::thread::Builder::new()
            .stack_size(16 << 20)
            .spawn(run)?;
        let (before, after) = thread.join().expect("the runs do not panic")?;

        let passed = before
            .iter()
            .filter(|line| line.contains("--- PASS"))
            .count();
        println!("{package}: {passed} of {} passed", before.len());
        assert!(passed > 0, "{package}");
        assert_eq!(after, before, "{package}");
    }
    Ok(())
}
