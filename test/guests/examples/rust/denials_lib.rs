//! Replaces src/lib.rs of sdk/rust/template. It ignores the error of the case that its config names.

pub mod fnv1;
pub mod wasmfn;

use std::hint::black_box;

use crate::fnv1::{RunFunctionRequest, RunFunctionResponse};

pub fn compose(request: &RunFunctionRequest, _: &mut RunFunctionResponse) -> wasmfn::Result<()> {
    let config: serde_json::Value = request.config()?;
    match config["case"].as_str().unwrap_or_default() {
        "memory" => drop(black_box(&mut Vec::<u8>::new()).try_reserve(1 << 30)),
        "http" => drop(wasmfn::http::get("http://127.0.0.1/").send()),
        "large-file" => drop(std::fs::write("/tmp/large", vec![0; 65 << 20])),
        "many-files" => {
            for index in 0..1_025 {
                drop(std::fs::write(format!("/tmp/{index}"), ""));
            }
        }
        "socket" => drop(std::net::TcpListener::bind("127.0.0.1:0")),
        "process" => drop(std::process::Command::new("true").status()),
        "thread" => drop(std::thread::Builder::new().spawn(|| ())),
        _ => (),
    }
    Ok(())
}
