use serde_json::{Value, json};

use crate::fnv1::{Ready, Resource, RunFunctionRequest, RunFunctionResponse, Severity, State};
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
fn the_config_map_is_ready_once_it_is_observed() {
    for (name, want) in [("other", Ready::False), ("greeting", Ready::True)] {
        let request = observing(name, json!({ "kind": "ConfigMap" }));

        let mut response = wasmfn::respond(&request);

        assert_eq!(response.desired_resources()["greeting"].ready(), want);
    }
}

#[test]
fn readiness_follows_the_ready_condition() {
    let condition = |kind, status| json!({ "type": kind, "status": status });
    let synced = condition("Synced", "True");
    for (conditions, want) in [
        (json!(null), Ready::False),
        (json!([synced]), Ready::False),
        (json!([synced, condition("Ready", "False")]), Ready::False),
        (json!([synced, condition("Ready", "True")]), Ready::True),
    ] {
        let request = observing("bucket", json!({ "status": { "conditions": conditions } }));

        assert_eq!(request.readiness("bucket"), want);
        assert_eq!(request.readiness("missing"), Ready::False);
    }
}

#[test]
fn uses_the_namespace_of_the_xr_else_of_its_claim() {
    let labels = json!({ "crossplane.io/claim-namespace": "team-c" });
    for (metadata, want) in [
        (json!({ "name": "world", "namespace": "team-a" }), "team-a"),
        (json!({ "name": "world", "labels": labels }), "team-c"),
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

/// Returns a request in which one composed resource is observed.
fn observing(name: &str, object: Value) -> RunFunctionRequest {
    RunFunctionRequest {
        observed: Some(State {
            composite: Some(resource(json!({ "metadata": { "name": "world" } }))),
            resources: [(name.into(), resource(object))].into(),
        }),
        ..Default::default()
    }
}

fn resource(object: Value) -> Resource {
    Resource {
        resource: Some(to_struct(object)),
        ..Default::default()
    }
}
