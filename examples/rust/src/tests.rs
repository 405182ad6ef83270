use serde_json::{Value, json};

use crate::fnv1::{Resource, RunFunctionRequest, RunFunctionResponse, Severity, State};
use crate::wasmfn::{self, to_struct};

#[test]
fn greets_the_composite_resource() {
    let config = json!({ "greeting": "good morning", "labels": { "team": "platform" } });

    let mut response = respond(config, State::default());

    assert_eq!(
        response.desired_resources()["greeting"].to_json(),
        json!({
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {
                "namespace": "default",
                "labels": {
                    "app.kubernetes.io/managed-by": "function-wasm",
                    "team": "platform",
                },
            },
            "data": { "greeting": "good morning, world" },
        }),
    );
}

#[test]
fn uses_the_namespace_of_the_xr_else_of_its_claim() {
    for (metadata, want) in [
        (json!({ "name": "world", "namespace": "team-a" }), "team-a"),
        (json!({ "name": "world" }), "team-b"),
    ] {
        let xr = json!({ "metadata": metadata, "spec": { "claimRef": { "namespace": "team-b" } } });

        let mut response = wasmfn::respond(&RunFunctionRequest {
            observed: Some(State {
                composite: Some(resource(xr)),
                ..Default::default()
            }),
            ..Default::default()
        });

        let config_map = response.desired_resources()["greeting"].to_json();
        assert_eq!(config_map["metadata"]["namespace"], want);
    }
}

#[test]
fn keeps_what_earlier_steps_desire_and_labels_it() {
    let bucket = json!({ "kind": "Bucket", "metadata": { "labels": { "tier": "gold" } } });
    let desired = State {
        resources: [("bucket".into(), resource(bucket))].into(),
        ..Default::default()
    };

    let mut response = respond(json!({}), desired);

    assert_eq!(
        response.desired_resources()["bucket"].to_json(),
        json!({
            "kind": "Bucket",
            "metadata": {
                "labels": {
                    "app.kubernetes.io/managed-by": "function-wasm",
                    "tier": "gold",
                },
            },
        }),
    );
}

#[test]
fn says_what_is_wrong_with_the_config() {
    let response = respond(json!({ "labels": { "team": 7 } }), State::default());

    assert_eq!(response.results[0].severity(), Severity::Fatal);
    assert_eq!(
        response.results[0].message,
        "config.labels.team: expected a string, got number",
    );
}

fn respond(config: Value, desired: State) -> RunFunctionResponse {
    wasmfn::respond(&RunFunctionRequest {
        observed: Some(State {
            composite: Some(resource(json!({ "metadata": { "name": "world" } }))),
            ..Default::default()
        }),
        desired: Some(desired),
        input: Some(to_struct(json!({ "config": config }))),
        ..Default::default()
    })
}

fn resource(object: Value) -> Resource {
    Resource {
        resource: Some(to_struct(object)),
        ..Default::default()
    }
}
