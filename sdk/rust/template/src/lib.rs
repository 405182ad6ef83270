//! Greets the composite resource in a ConfigMap, and labels everything desired.

pub mod fnv1;
pub mod wasmfn;

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::json;

use crate::fnv1::{RunFunctionRequest, RunFunctionResponse};

/// What a Composition may set in the step's config. `wasmfn.yaml` has its schema.
#[derive(Deserialize)]
#[serde(default)]
struct Config {
    greeting: String,
    labels: BTreeMap<String, String>,
}

impl Default for Config {
    fn default() -> Self {
        Config {
            greeting: "hello".into(),
            labels: BTreeMap::new(),
        }
    }
}

/// Adds to a response that holds what earlier steps desire. An error ends the pipeline: it tells
/// whoever owns the composite resource what to change.
pub fn compose(
    request: &RunFunctionRequest,
    response: &mut RunFunctionResponse,
) -> wasmfn::Result<()> {
    let config: Config = request.config()?;
    let xr = request.composite();
    let name = xr["metadata"]["name"]
        .as_str()
        .ok_or("the observed composite resource has no metadata.name")?;

    let config_map = json!({
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": { "namespace": request.namespace() },
        "data": { "greeting": format!("{}, {name}", config.greeting) },
    });
    // A ConfigMap has no conditions. For a kind that has them, use request.readiness("greeting").
    let ready = request.ready_if_observed("greeting");
    response.set_desired("greeting", config_map, ready);

    for resource in response.desired_resources().values_mut() {
        let mut object = resource.to_json();
        let labels = &mut object["metadata"]["labels"];
        for (label, value) in &config.labels {
            labels[label] = json!(value);
        }
        labels["app.kubernetes.io/managed-by"] = json!("function-wasm");
        resource.set_json(object);
    }

    wasmfn::info("greeted", json!({ "composite": name }));
    Ok(())
}

#[cfg(test)]
mod tests;
