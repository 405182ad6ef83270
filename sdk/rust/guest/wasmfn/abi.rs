//! Guest ABI v1: what the runtime calls, and what it offers.

use prost::Message;
use serde_json::{Value, json};

use super::{Result, depth, respond, unknown};
use crate::fnv1::{RunFunctionRequest, RunFunctionResponse, Severity};

/// Makes room for a request. Each run has an instance of its own, so nothing is ever given back.
#[unsafe(no_mangle)]
extern "C" fn wasmfn_alloc(size: usize) -> *mut u8 {
    vec![0; size].leak().as_mut_ptr()
}

/// Runs the function, and returns the address of the response and, in the lower half, its size.
#[unsafe(no_mangle)]
unsafe extern "C" fn wasmfn_run(request: *const u8, size: usize) -> u64 {
    // SAFETY: the runtime has written the request to where wasmfn_alloc made room.
    let request = unsafe { std::slice::from_raw_parts(request, size) };
    report_denials();
    let response = answer(request).unwrap_or_else(|error| fatal(&error.to_string()));
    let response = response.leak();
    (response.as_ptr() as u64) << 32 | response.len() as u64
}

/// Makes the runtime fail the call if the function ignores an error that only the sandbox causes.
fn report_denials() {
    debug("wasmfn.strict", json!({ "features": "files,http,memory" }));
    let zone = std::env::var("TZ").unwrap_or_default();
    if !matches!(zone.as_str(), "" | "UTC" | "Etc/UTC" | "GMT") {
        let reason = "TZ is set, but a Rust module's local time is always UTC";
        debug(
            "wasmfn.denied",
            json!({ "feature": "env", "reason": reason }),
        );
    }
}

fn answer(request: &[u8]) -> Result<Vec<u8>> {
    depth::check(request)?;
    let response = respond(&RunFunctionRequest::decode(request)?);
    Ok(unknown::encode(response, request)?)
}

/// Encodes the response to a request that cannot be decoded.
fn fatal(reason: &str) -> Vec<u8> {
    let mut response = RunFunctionResponse::default();
    let message = format!("cannot decode the request: {reason}");
    response.add_result(Severity::Fatal, &message);
    response.encode_to_vec()
}

/// Writes a line to the runtime's log, with fields such as `json!({ "composite": name })`.
pub fn info(message: &str, fields: Value) {
    log(0, message, fields);
}

/// As [`info`], for what matters only to somebody who looks for a fault.
pub fn debug(message: &str, fields: Value) {
    log(1, message, fields);
}

#[cfg(target_family = "wasm")]
fn log(level: u32, message: &str, fields: Value) {
    #[link(wasm_import_module = "wasmfn")]
    unsafe extern "C" {
        #[link_name = "log"]
        fn wasmfn_log(level: u32, line: *const u8, size: usize);
    }
    let line = serde_json::json!({ "msg": message, "kv": fields }).to_string();
    // SAFETY: the runtime only reads the line, of which it takes 64 KiB.
    unsafe { wasmfn_log(level, line.as_ptr(), line.len().min(64 << 10)) }
}

/// In a unit test. Cargo shows it when the test fails.
#[cfg(not(target_family = "wasm"))]
fn log(_level: u32, message: &str, fields: Value) {
    eprintln!("{message} {fields}");
}
