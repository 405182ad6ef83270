import asyncio
from typing import Any
from unittest import mock

import pytest
from crossplane.function import resource
from crossplane.function.proto.v1 import run_function_pb2 as fnv1
from google.protobuf.json_format import ParseDict

from function import fn
from function.readiness import readiness, ready_if_observed


def test_greets_the_composite_resource() -> None:
    config = {"greeting": "good morning", "labels": {"team": "platform"}}

    response = respond({"input": config})

    assert desired(response, "greeting") == {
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
    labels = {"crossplane.io/claim-namespace": "team-c"}
    for metadata, want in [
        ({"name": "world", "namespace": "team-a", "labels": labels}, "team-a"),
        ({"name": "world", "labels": labels}, "team-c"),
        ({"name": "world"}, "team-b"),
    ]:
        xr = {"metadata": metadata, "spec": {"claimRef": {"namespace": "team-b"}}}

        response = respond({"observed": {"composite": {"resource": xr}}})

        config_map = desired(response, "greeting")
        assert config_map["metadata"]["namespace"] == want


def test_keeps_and_labels_the_resources_of_earlier_steps() -> None:
    bucket = {"kind": "Bucket", "metadata": {"labels": {"tier": "gold"}}}

    response = respond({"desired": {"resources": {"bucket": {"resource": bucket}}}})

    assert desired(response, "bucket") == {
        "kind": "Bucket",
        "metadata": {
            "labels": {
                "app.kubernetes.io/managed-by": "function-wasm",
                "tier": "gold",
            }
        },
    }


def test_marks_the_config_map_ready_once_it_is_observed() -> None:
    composite = {"resource": {"metadata": {"name": "world"}}}
    resources = {"greeting": {"resource": {"kind": "ConfigMap"}}}

    before = respond({})
    after = respond({"observed": {"composite": composite, "resources": resources}})

    assert before.desired.resources["greeting"].ready == fnv1.READY_FALSE
    assert after.desired.resources["greeting"].ready == fnv1.READY_TRUE


@pytest.mark.parametrize(
    ("conditions", "want"),
    [
        ({}, fnv1.READY_FALSE),
        ({"Synced": "True"}, fnv1.READY_FALSE),
        ({"Synced": "True", "Ready": "False"}, fnv1.READY_FALSE),
        ({"Ready": "Unknown"}, fnv1.READY_FALSE),
        ({"Synced": "False", "Ready": "True"}, fnv1.READY_TRUE),
    ],
)
def test_readiness_follows_the_ready_condition(
    conditions: dict[str, str], want: fnv1.Ready
) -> None:
    status = {"conditions": [{"type": k, "status": v} for k, v in conditions.items()]}
    observed = {"resources": {"bucket": {"resource": {"status": status}}}}
    req = ParseDict({"observed": observed}, fnv1.RunFunctionRequest())

    assert readiness(req, "bucket") == want
    assert ready_if_observed(req, "bucket") == fnv1.READY_TRUE


def test_a_resource_that_is_not_observed_is_not_ready() -> None:
    req = fnv1.RunFunctionRequest()

    assert readiness(req, "bucket") == fnv1.READY_FALSE
    assert ready_if_observed(req, "bucket") == fnv1.READY_FALSE


def test_reports_an_invalid_config() -> None:
    response = respond({"input": {"labels": {"team": 7}}})

    assert response.results[0].severity == fnv1.SEVERITY_FATAL
    assert (
        response.results[0].message
        == "config.labels.team: Input should be a valid string"
    )


def test_computes_the_name_that_crossplane_generates() -> None:
    xr = {"name": "shop", "uid": "0fcde164-eaed-483f-8010-81ea6b6dc699"}
    for labels, prefix in [
        ({}, "shop"),
        ({"crossplane.io/composite": "a" * 63}, "a" * 50),
    ]:
        observed = {
            "composite": {"resource": {"metadata": {**xr, "labels": labels}}},
            "resources": {"hook-b": {"resource": {"metadata": {"name": "restored"}}}},
        }
        req = ParseDict({"observed": observed}, fnv1.RunFunctionRequest())

        assert fn.generated_name(req, "hook-a") == f"{prefix}-c14236fce3d0"
        assert fn.generated_name(req, "hook-b") == "restored"


def respond(request: dict[str, Any]) -> fnv1.RunFunctionResponse:
    composite = {"resource": {"metadata": {"name": "world"}}}
    request = {"observed": {"composite": composite}, **request}
    req = ParseDict(request, fnv1.RunFunctionRequest())
    return asyncio.run(fn.FunctionRunner().RunFunction(req, mock.Mock()))


def desired(response: fnv1.RunFunctionResponse, name: str) -> dict[str, Any]:
    return resource.struct_to_dict(response.desired.resources[name].resource)
