"""Serves the Upbound embedded function in the working directory, for --native.

It needs an SDK with the v1 protocol, such as 0.5. The SDK's own server is not used,
because it imports grpcio-reflection, whose newer releases refuse an old protobuf pin.
"""

import asyncio
import importlib
import inspect
import sys
import types

import grpc
from crossplane.function import response
from crossplane.function.proto.v1 import run_function_pb2_grpc as service

# The folder is a package, so that imports such as `from .model import ...` work.
sys.modules["function"] = types.ModuleType("function")
sys.modules["function"].__path__ = ["."]
main = importlib.import_module("function.main")
entry = main.compose if hasattr(main, "compose") else main.operate


class Runner:
    async def RunFunction(self, req, _):
        rsp = response.to(req)
        if inspect.isawaitable(result := entry(req, rsp)):
            await result
        return rsp


async def serve(address):
    server = grpc.aio.server()
    service.add_FunctionRunnerServiceServicer_to_server(Runner(), server)
    server.add_insecure_port(address)
    await server.start()
    await server.wait_for_termination()


asyncio.run(serve(sys.argv[sys.argv.index("--address") + 1]))
