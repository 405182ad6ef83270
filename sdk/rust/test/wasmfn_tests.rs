//! What guest/wasmfn.rs promises; copied beside it and run with its own tests.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};

use crate::fnv1::{Ready, RunFunctionRequest, RunFunctionResponse, Severity, State, Status};
use crate::wasmfn::{self, child_name, from_struct, to_struct};

#[test]
fn child_names_are_dns_labels() {
    let (a, b) = ("a".repeat(63), "b".repeat(20));
    for (parts, want) in [
        (vec!["my-app", "bucket"], "my-app-bucket"),
        (vec!["a--b"], "a--b"),
        (vec![&*a], &*a),
        (vec![&a[..60], "bcd"], &format!("{}-58ac8a15", &a[..54])),
        (vec![&a[..53], &b], &format!("{}--4a5bc76f", &a[..53])),
        (vec!["My.App", "bucket"], "my-app-bucket-7954c75f"),
        (vec!["über"], "ber-7ba3e4cf"),
        (vec!["-"], "x-280c9438"),
        (vec![""], "x-811c9dc5"),
    ] {
        assert_eq!(child_name(&parts), want);
    }
}

#[test]
fn generated_names_match_crossplane() {
    let resource = |metadata: Value| crate::fnv1::Resource {
        resource: Some(to_struct(json!({ "metadata": metadata }))),
        ..Default::default()
    };
    let long = "a".repeat(63);
    for (label, prefix) in [
        (None, "shop"),
        (Some("root"), "root"),
        (Some(&*long), &long[..50]),
    ] {
        let request = RunFunctionRequest {
            observed: Some(State {
                composite: Some(resource(json!({
                    "name": "shop",
                    "uid": "0fcde164-eaed-483f-8010-81ea6b6dc699",
                    "labels": { "crossplane.io/composite": label },
                }))),
                resources: [("hook-b".into(), resource(json!({ "name": "restored" })))].into(),
            }),
            ..Default::default()
        };

        assert_eq!(
            request.generated_name("hook-a"),
            format!("{prefix}-c14236fce3d0")
        );
        assert_eq!(request.generated_name("hook-b"), "restored");
    }
}

#[derive(Debug, Deserialize, PartialEq)]
struct Config {
    name: String,
    size: Option<u16>,
    #[serde(default)]
    ports: Vec<BTreeMap<String, i64>>,
    #[serde(default)]
    share: f64,
}

#[test]
fn reads_a_config() {
    let config = json!({
        "name": "a",
        "size": null,
        "ports": [{ "http": 80, "https": null }],
        "share": 2,
        "unknown": 1,
    });

    let config: Config = request(config).config().unwrap();

    let want = Config {
        name: "a".into(),
        size: None,
        ports: vec![[("http".into(), 80)].into()],
        share: 2.0,
    };
    assert_eq!(config, want);
}

#[test]
fn names_the_field_that_is_wrong() {
    for (config, want) in [
        (json!(null), "config: missing field `name`"),
        (
            json!("a, expected b"),
            "config: expected an object, got string",
        ),
        (
            json!({ "name": {} }),
            "config.name: expected a string, got object",
        ),
        (
            json!({ "name": 1.5 }),
            "config.name: expected a string, got number",
        ),
        (
            json!({ "name": "a", "ports": { "http": 80 } }),
            "config.ports: expected a list, got object",
        ),
        (
            json!({ "name": "a", "ports": [{}, []] }),
            "config.ports[1]: expected an object, got list",
        ),
        (
            json!({ "name": "a", "size": "b" }),
            "config.size: expected a whole number, got string",
        ),
        (
            json!({ "name": "a", "share": "b" }),
            "config.share: expected a number, got string",
        ),
        (
            json!({ "name": "a", "size": -1 }),
            "config.size: invalid value: integer `-1`, expected u16",
        ),
    ] {
        let error = request(config).config::<Config>().unwrap_err();

        assert_eq!(error.to_string(), want);
    }
}

#[test]
fn objects_survive() {
    let object = json!({
        "null": null,
        "numbers": [0, -3, 1.5, 1e300, 9007199254740992_i64],
        "texts": ["", "ü"],
        "objects": [{}, { "yes": true }],
    });

    assert_eq!(from_struct(&to_struct(object.clone())), object);
}

#[test]
fn reads_numbers_as_the_go_sdk_does() {
    for (number, want) in [
        (0.0, "0"),
        (-0.0, "-0.0"),
        (-(2f64.powi(63)), "-9223372036854775808"),
        (2f64.powi(63), "9.223372036854776e+18"),
        (f64::NAN, r#""NaN""#),
        (f64::INFINITY, r#""Infinity""#),
        (f64::NEG_INFINITY, r#""-Infinity""#),
    ] {
        let fields = [("number".into(), number.into())].into();

        let object = from_struct(&prost_types::Struct { fields });

        assert_eq!(object["number"].to_string(), want);
    }
}

#[test]
fn reads_and_writes_resources_by_name() {
    let mut response = RunFunctionResponse::default();
    response.set_desired(
        "bucket",
        json!({ "kind": "Bucket", "spec": {} }),
        Ready::True,
    );
    response.set_desired("bucket", json!({ "kind": "Bucket" }), Ready::Unspecified);
    let request = RunFunctionRequest {
        observed: response.desired.clone(),
        ..Default::default()
    };

    assert_eq!(
        request.observed_resource("bucket"),
        json!({ "kind": "Bucket" })
    );
    assert_eq!(request.observed_resource("topic"), Value::Null);
    assert_eq!(request.composite()["spec"]["region"], Value::Null);
    assert_eq!(
        response.desired_resources()["bucket"].ready(),
        Ready::Unspecified
    );
}

#[test]
fn tells_the_owner_something() {
    let mut response = RunFunctionResponse::default();

    response.add_result(Severity::Warning, "the bucket is public");
    response.set_condition("BucketReady", Status::ConditionTrue, "Available", "");

    assert_eq!(response.results[0].message, "the bucket is public");
    assert_eq!(response.conditions[0].r#type, "BucketReady");
    assert_eq!(response.conditions[0].status(), Status::ConditionTrue);
}

#[test]
fn ends_the_pipeline_and_keeps_what_is_desired() {
    let desired = Some(State::default());
    let request = RunFunctionRequest {
        desired: desired.clone(),
        ..Default::default()
    };

    let response = wasmfn::respond(&request);

    assert_eq!(response.desired, desired);
    assert_eq!(response.results[0].severity(), Severity::Fatal);
    assert_eq!(
        response.results[0].message,
        "the observed composite resource has no metadata.name",
    );
}

fn request(config: Value) -> RunFunctionRequest {
    RunFunctionRequest {
        input: Some(to_struct(json!({ "config": config }))),
        ..Default::default()
    }
}

#[test]
fn unit_tests_mock_http() {
    use crate::wasmfn::http;

    let request = http::post("http://localhost/").json(&json!([1])).unwrap();
    let unmocked = request.send().unwrap_err();
    http::mock(|request| {
        Ok(http::Response {
            status: 404,
            headers: request.headers.clone(),
            body: request.body.clone(),
        })
    });

    let response = request.send().unwrap();

    assert!(unmocked.0.contains("call wasmfn::http::mock"));
    assert_eq!(response.header("Content-Type"), Some("application/json"));
    assert_eq!(response.text(), Ok("[1]"));
    assert_eq!(response.json::<Value>(), Ok(json!([1])));
    assert!(response.json::<String>().is_err());
    assert_eq!(
        response.error_for_status().unwrap_err().to_string(),
        "the server returned status 404"
    );
}
