"""Composes buckets, or runs the probe that its input names."""

import asyncio
import functools
from typing import Literal

import grpc
import pydantic
from crossplane.function import logging, resource, response
from crossplane.function.proto.v1 import run_function_pb2 as fnv1
from crossplane.function.proto.v1 import run_function_pb2_grpc as grpcv1

from function import background, denials, probes


class Bucket(pydantic.BaseModel):
    apiVersion: Literal["s3.example.org/v1"] = "s3.example.org/v1"
    kind: Literal["Bucket"] = "Bucket"
    spec: dict[str, str | int]


class Runner(grpcv1.FunctionRunnerService):
    def __init__(self):
        self.log = logging.get_logger()

    async def RunFunction(
        self, req: fnv1.RunFunctionRequest, context: grpc.aio.ServicerContext
    ) -> fnv1.RunFunctionResponse:
        self.log.bind(tag=req.meta.tag).info("Running function")
        rsp = response.to(req)
        arguments = resource.struct_to_dict(req.input)

        if name := arguments.pop("probe", None):
            result = await asyncio.to_thread(getattr(probes, name), **arguments)
            rsp.context["result"] = result
            return rsp

        if name := arguments.get("attempt"):
            rsp.context["result"] = await asyncio.to_thread(denials.attempt, name)
            return rsp

        if name := arguments.get("background"):
            if name == "no_response":
                return None
            add = functools.partial(response.normal, rsp)
            await getattr(background, name)(add, context)
            return rsp

        region = req.observed.composite.resource["spec"]["region"]
        for name in arguments.get("buckets", []):
            desired = rsp.desired.resources[name]
            resource.update(desired, Bucket(spec={"region": region, "days": 7}))
            ready = resource.get_condition(req.observed.resources.get(name), "Ready")
            if ready.status == "True":
                desired.ready = fnv1.READY_TRUE
                response.normal(rsp, f"{name}: ready at {ready.last_transition_time}")
        response.require_resources(rsp, "zones", "v1", "ConfigMap", match_name=region)
        return rsp
