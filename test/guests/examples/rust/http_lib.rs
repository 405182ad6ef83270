//! Replaces src/lib.rs of sdk/rust/template. It sends the request that its config describes, and
//! returns the outcome as JSON.

mod background;
pub mod fnv1;
pub mod wasmfn;

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::Deserialize;
use serde_json::json;

use crate::fnv1::{RunFunctionRequest, RunFunctionResponse, Severity};
use crate::wasmfn::http;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Config {
    method: Option<String>,
    url: String,
    headers: http::Headers,
    body: String,
    zero_bytes: usize,
    timeout_ms: Option<u64>,
    no_redirects: bool,
    /// Returns a request's error from the function.
    propagate: bool,
    /// Selects a case of background.rs, which runs before the request.
    background: String,
    /// Returns this environment variable instead of sending a request.
    variable: Option<String>,
}

pub fn compose(
    request: &RunFunctionRequest,
    response: &mut RunFunctionResponse,
) -> wasmfn::Result<()> {
    let config: Config = request.config()?;
    if let Some(name) = config.variable {
        response.add_result(Severity::Normal, &std::env::var(name)?);
        return Ok(());
    }
    background::run(&config.background);
    let mut body = BASE64_STANDARD.decode(config.body)?;
    body.resize(body.len() + config.zero_bytes, 0);
    let mut request = match config.method {
        Some(method) => http::request(&method, config.url),
        None => http::get(config.url),
    };
    request = request.body(body).follow_redirects(!config.no_redirects);
    for (name, values) in &config.headers {
        for value in values {
            request = request.header(name, value);
        }
    }
    if let Some(millis) = config.timeout_ms {
        request = request.timeout(Duration::from_millis(millis));
    }

    let outcome = match request.send() {
        Ok(received) => json!({
            "status": received.status,
            "headers": received.headers,
            "body": BASE64_STANDARD.encode(&received.body[..received.body.len().min(1024)]),
            "size": received.body.len(),
        }),
        Err(error) if config.propagate => return Err(error.into()),
        Err(error) => json!({ "error": error.to_string() }),
    };
    response.add_result(Severity::Normal, &outcome.to_string());
    Ok(())
}
