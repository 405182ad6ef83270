"""Greets the composite resource in a ConfigMap, and labels everything desired."""

import logging
from dataclasses import dataclass, field

import wasmfn
from run_function_pb2 import RunFunctionRequest, RunFunctionResponse

log = logging.getLogger(__name__)


@dataclass
class Config:
    """What a Composition may set in the step's config. wasmfn.yaml has its schema."""

    greeting: str = "hello"
    labels: dict[str, str] = field(default_factory=dict)


def compose(request: RunFunctionRequest, response: RunFunctionResponse) -> None:
    """Adds to a response that holds what earlier steps desire."""
    config = wasmfn.get_config(request, Config)
    labels = config.labels | {"app.kubernetes.io/managed-by": "function-wasm"}
    name = wasmfn.get_composite(request).get("metadata", {}).get("name")
    if not name:
        raise wasmfn.Fatal("the observed composite resource has no metadata.name")

    config_map = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"namespace": wasmfn.get_namespace(request)},
        "data": {"greeting": f"{config.greeting}, {name}"},
    }
    wasmfn.set_desired(response, "greeting", config_map, ready=True)

    for desired in response.desired.resources.values():
        metadata = desired.resource.get_or_create_struct("metadata")
        metadata.get_or_create_struct("labels").update(labels)
    log.info("greeted", extra={"composite": name})


# What the runtime calls. componentize-py looks for this name.
WitWorld = wasmfn.module(compose)
