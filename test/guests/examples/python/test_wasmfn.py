"""What examples/python/wasmfn.py promises; copied beside it and run with its own tests."""

import json
import logging
from dataclasses import dataclass, field
from typing import Any

import pytest
from google.protobuf.json_format import ParseDict
from google.protobuf.struct_pb2 import Struct
from run_function_pb2 import (
    READY_TRUE,
    SEVERITY_WARNING,
    STATUS_CONDITION_TRUE,
    RunFunctionRequest,
    RunFunctionResponse,
)

import wasmfn

LONG = "a" * 53


@pytest.mark.parametrize(
    ("parts", "want"),
    [
        (["my-app", "bucket"], "my-app-bucket"),
        (["a--b"], "a--b"),
        (["a" * 63], "a" * 63),
        (["a" * 60, "bcd"], "a" * 54 + "-58ac8a15"),
        ([LONG, "b" * 20], LONG + "--4a5bc76f"),
        (["My.App", "bucket"], "my-app-bucket-7954c75f"),
        (["über"], "ber-7ba3e4cf"),
        (["-"], "x-280c9438"),
        ([""], "x-811c9dc5"),
    ],
)
def test_child_names_are_dns_labels(parts: list[str], want: str) -> None:
    assert wasmfn.child_name(*parts) == want
    assert len(want) <= 63


@dataclass
class Port:
    number: int
    share: float = 1.0


@dataclass
class Config:
    name: str
    size: int | None = None
    public: bool = False
    ports: list[Port] = field(default_factory=list)
    limits: dict[str, float] = field(default_factory=dict)
    other: Any = None


def test_reads_a_config_with_all_types() -> None:
    config = {
        "name": "a",
        "size": 3,
        "public": True,
        "ports": [{"number": 80, "share": None}, {"number": 443, "share": 0.5}],
        "limits": {"cpu": 2, "memory": 1.5},
        "other": [{"x": None}],
        "unknown": 1,
    }

    assert wasmfn.get_config(request(config), Config) == Config(
        name="a",
        size=3,
        public=True,
        ports=[Port(80), Port(443, 0.5)],
        limits={"cpu": 2, "memory": 1.5},
        other=[{"x": None}],
    )


@pytest.mark.parametrize(
    ("config", "want"),
    [
        (None, "config.name: expected a string, got nothing"),
        ([], "config: expected an object, got list"),
        ({"name": True}, "config.name: expected a string, got boolean"),
        (
            {"name": "a", "size": 1.5},
            "config.size: expected a whole number, got number",
        ),
        (
            {"name": "a", "size": True},
            "config.size: expected a whole number, got boolean",
        ),
        (
            {"name": "a", "public": "no"},
            "config.public: expected a boolean, got string",
        ),
        ({"name": "a", "ports": {}}, "config.ports: expected a list, got object"),
        (
            {"name": "a", "ports": [{"number": 1}, {}]},
            "config.ports[1].number: expected a whole number, got nothing",
        ),
        (
            {"name": "a", "limits": {"cpu": None}},
            "config.limits.cpu: expected a number, got nothing",
        ),
    ],
)
def test_names_the_field_that_is_wrong(config: Any, want: str) -> None:
    with pytest.raises(wasmfn.Fatal) as raised:
        wasmfn.get_config(request(config), Config)

    assert str(raised.value) == want


def test_reads_and_writes_resources_by_name() -> None:
    bucket = {"kind": "Bucket", "status": {"ready": True}}
    resources = {"bucket": {"resource": bucket}}
    seen = ParseDict({"observed": {"resources": resources}}, RunFunctionRequest())
    response = RunFunctionResponse()

    wasmfn.set_desired(response, "bucket", {"kind": "Bucket", "spec": {}}, ready=True)
    wasmfn.set_desired(response, "bucket", {"kind": "Bucket"})
    wasmfn.set_desired(response, "topic", {"kind": "Topic"}, ready=True)

    assert wasmfn.get_observed(seen, "bucket") == bucket
    assert wasmfn.get_observed(seen, "topic") is None
    assert wasmfn.get_desired(response, "bucket") == {"kind": "Bucket"}
    assert wasmfn.get_desired(response, "queue") is None
    assert sorted(response.desired.resources) == ["bucket", "topic"]
    assert response.desired.resources["topic"].ready == READY_TRUE


def test_sorts_the_keys_of_objects() -> None:
    struct = Struct()
    struct.update({"b": 1, "a": [{"d": 1.5, "c": 2}]})

    assert json.dumps(wasmfn.to_dict(struct)) == '{"a": [{"c": 2, "d": 1.5}], "b": 1}'


def test_tells_the_owner_something() -> None:
    response = RunFunctionResponse()

    wasmfn.add_result(response, SEVERITY_WARNING, "the bucket is public")
    wasmfn.set_condition(response, "BucketReady", STATUS_CONDITION_TRUE, "Available")

    assert response.results[0].message == "the bucket is public"
    assert response.conditions[0].type == "BucketReady"
    assert response.conditions[0].status == STATUS_CONDITION_TRUE


def test_leaves_the_ttl_to_the_runtime_when_it_asks_for_more() -> None:
    def ask(_: RunFunctionRequest, response: RunFunctionResponse) -> None:
        response.requirements.resources["all"].kind = "ConfigMap"

    response = wasmfn.respond(ask, RunFunctionRequest())

    assert not response.HasField("meta")


def test_logs_where_python_does(caplog: pytest.LogCaptureFixture) -> None:
    with caplog.at_level(logging.INFO):
        logging.getLogger("fn").info("greeted")

    assert caplog.messages == ["greeted"]


def request(config: Any) -> RunFunctionRequest:
    return ParseDict({"input": {"config": config}}, RunFunctionRequest())
