"""Greets the composite resource in a ConfigMap, and labels every desired resource."""

import hashlib
from typing import Any

import grpc
import pydantic
from crossplane.function import logging, resource, response
from crossplane.function.proto.v1 import run_function_pb2 as fnv1
from crossplane.function.proto.v1 import run_function_pb2_grpc as grpcv1

from function.readiness import ready_if_observed


class Config(pydantic.BaseModel):
    """The step's `config` in a Composition. wasmfn.yaml has its schema."""

    greeting: str = "hello"
    labels: dict[str, str] = {}


class FunctionRunner(grpcv1.FunctionRunnerServiceServicer):
    """A composition function. In a module, `req.input` is the step's `config`."""

    def __init__(self) -> None:
        self.log = logging.get_logger()

    async def RunFunction(
        self, req: fnv1.RunFunctionRequest, _: grpc.aio.ServicerContext
    ) -> fnv1.RunFunctionResponse:
        """Adds to the resources that earlier steps desire."""
        rsp = response.to(req)

        try:
            config = Config.model_validate(resource.struct_to_dict(req.input))
        except pydantic.ValidationError as error:
            response.fatal(rsp, describe(error))
            return rsp

        xr = resource.struct_to_dict(req.observed.composite.resource)
        name = xr.get("metadata", {}).get("name")
        if not name:
            response.fatal(rsp, "the observed composite resource has no metadata.name")
            return rsp

        greeting = rsp.desired.resources["greeting"]
        greeting.Clear()
        resource.update(
            greeting,
            {
                "apiVersion": "v1",
                "kind": "ConfigMap",
                "metadata": {"namespace": namespace_of(xr)},
                "data": {"greeting": f"{config.greeting}, {name}"},
            },
        )
        # A ConfigMap has no conditions. For a kind with a Ready condition, such as a
        # managed resource, use `readiness` instead.
        greeting.ready = ready_if_observed(req, "greeting")

        labels = config.labels | {"app.kubernetes.io/managed-by": "function-wasm"}
        for desired in rsp.desired.resources.values():
            metadata = desired.resource.get_or_create_struct("metadata")
            metadata.get_or_create_struct("labels").update(labels)

        self.log.info("greeted", composite=name)
        return rsp


def namespace_of(xr: dict[str, Any]) -> str:
    """Returns the XR's namespace, else its claim's, else `default`.

    Crossplane sets the namespace of a composed resource only for a namespaced XR.
    """
    metadata = xr.get("metadata", {})
    return (
        metadata.get("namespace")
        # A nested XR has the claim's label, but no claimRef.
        or metadata.get("labels", {}).get("crossplane.io/claim-namespace")
        or xr.get("spec", {}).get("claimRef", {}).get("namespace")
        or "default"
    )


def generated_name(req: fnv1.RunFunctionRequest, name: str) -> str:
    """Returns the `metadata.name` of a resource that sets none, even before it exists.

    `name` is its key in the desired state. Use it to refer to another resource: if you
    wait until that one is observed, Crossplane deletes what you omit.
    """
    # Crossplane never renames an object, and the XR's UID changes when it is restored.
    if name in req.observed.resources:
        observed = resource.struct_to_dict(req.observed.resources[name].resource)
        return str(observed["metadata"]["name"])
    xr = resource.struct_to_dict(req.observed.composite.resource)["metadata"]
    prefix = xr.get("labels", {}).get("crossplane.io/composite") or xr["name"]
    digest = hashlib.sha256(f"{xr.get('uid', '')}{name}".encode()).hexdigest()
    return f"{prefix[:50]}-{digest[:12]}"


def describe(error: pydantic.ValidationError) -> str:
    """Lists the invalid fields, sorted so that every call reports the same text."""
    problems = (
        f"{'.'.join(['config', *map(str, problem['loc'])])}: {problem['msg']}"
        for problem in error.errors()
    )
    return "; ".join(sorted(problems))
