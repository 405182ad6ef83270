"""Validates the XR with pydantic, and renders Helm values with Jinja and PyYAML."""

from pathlib import Path
from typing import Literal

import jinja2
import pydantic
import yaml
from crossplane.function import resource, response
from crossplane.function.proto.v1 import run_function_pb2_grpc as grpcv1

TEMPLATES = jinja2.Environment(
    loader=jinja2.FileSystemLoader(Path(__file__).parent / "templates")
)


class Spec(pydantic.BaseModel):
    size: Literal["small", "large"]
    replicas: int
    ha: bool = False
    cidrs: list[str]


def values(name, spec):
    text = TEMPLATES.get_template("values.j2").render(
        name=name, **Spec(**spec).model_dump()
    )
    return yaml.safe_load(text)


class FunctionRunner(grpcv1.FunctionRunnerServiceServicer):
    async def RunFunction(self, req, _):
        rsp = response.to(req)
        xr = resource.struct_to_dict(req.observed.composite.resource)
        spec = {"forProvider": {"values": values(xr["metadata"]["name"], xr["spec"])}}
        release = {
            "apiVersion": "helm.m.crossplane.io/v1beta1",
            "kind": "Release",
            "spec": spec,
        }
        resource.update(rsp.desired.resources["cache"], release)
        return rsp
