from typing import Any

from google.protobuf.json_format import ParseDict

import wasmfn
from fn import compose
from run_function_pb2 import SEVERITY_FATAL, RunFunctionRequest, RunFunctionResponse


def test_greets_the_composite_resource() -> None:
    config = {"greeting": "good morning", "labels": {"team": "platform"}}

    response = respond({"input": {"config": config}})

    assert wasmfn.get_desired(response, "greeting") == {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {
            "namespace": "default",
            "labels": {
                "app.kubernetes.io/managed-by": "function-wasm",
                "team": "platform",
            },
        },
        "data": {"greeting": "good morning, world"},
    }


def test_uses_the_namespace_of_the_xr_else_of_its_claim() -> None:
    for metadata, want in [
        ({"name": "world", "namespace": "team-a"}, "team-a"),
        ({"name": "world"}, "team-b"),
    ]:
        xr = {"metadata": metadata, "spec": {"claimRef": {"namespace": "team-b"}}}

        response = respond({"observed": {"composite": {"resource": xr}}})

        config_map = wasmfn.get_desired(response, "greeting")
        assert config_map and config_map["metadata"]["namespace"] == want


def test_keeps_what_earlier_steps_desire_and_labels_it() -> None:
    bucket = {"kind": "Bucket", "metadata": {"labels": {"tier": "gold"}}}

    response = respond({"desired": {"resources": {"bucket": {"resource": bucket}}}})

    assert wasmfn.get_desired(response, "bucket") == {
        "kind": "Bucket",
        "metadata": {
            "labels": {
                "app.kubernetes.io/managed-by": "function-wasm",
                "tier": "gold",
            }
        },
    }


def test_says_what_is_wrong_with_the_config() -> None:
    response = respond({"input": {"config": {"labels": {"team": 7}}}})

    assert response.results[0].severity == SEVERITY_FATAL
    assert (
        response.results[0].message
        == "config.labels.team: expected a string, got number"
    )


def respond(request: dict[str, Any]) -> RunFunctionResponse:
    composite = {"resource": {"metadata": {"name": "world"}}}
    request = {"observed": {"composite": composite}, **request}
    return wasmfn.respond(compose, ParseDict(request, RunFunctionRequest()))
