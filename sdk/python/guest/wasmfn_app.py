"""The module's entry point. Its top level runs once, at build time."""

import gc
import inspect
import traceback
from collections.abc import Awaitable
from typing import Any

import grpc
import wasmfn_asyncio
import wasmfn_denials
import wasmfn_environment
import wasmfn_load
import wasmfn_log
import wasmfn_random
import wasmfn_unused
import wasmfn_warm_up
from componentize_py_types import Err

_runner, _fnv1 = wasmfn_load.load()
# The warm-up must not run the tasks that top-level code has scheduled.
_loop = wasmfn_asyncio.EventLoop()


def run(data: bytes) -> bytes:
    """The export of wit/world.wit."""
    wasmfn_log.connect()
    wasmfn_denials.start_call()
    try:
        wasmfn_environment.start_call()
        wasmfn_random.reseed()
        return _call(_runner, data)
    except BaseException as error:
        traceback.print_exc()
        raise Err(f"{type(error).__name__}: {error}") from error


def _call(runner: Any, data: bytes) -> bytes:
    request = _fnv1.RunFunctionRequest.FromString(data)
    _use_config_as_input(request)
    context = grpc.ServicerContext()
    response = runner.RunFunction(request, context)
    if inspect.isawaitable(response):
        return _loop.run_until_complete(_await_response(response, context))
    return _serialize(response, context)


async def _await_response(call: Awaitable[Any], context: grpc.ServicerContext) -> bytes:
    """Serializes the response before other tasks continue, as a gRPC server does."""
    response = await call
    await _loop.run_executor_jobs()
    data = _serialize(response, context)
    await _loop.run_due_callbacks()
    return data


def _serialize(response: Any, context: grpc.ServicerContext) -> bytes:
    wasmfn_unused.check()
    context.raise_for_status()
    if type(response).__name__ != "RunFunctionResponse":
        raise TypeError(
            f"RunFunction returned {type(response).__name__}, "
            "expected a RunFunctionResponse"
        )
    return response.SerializeToString(deterministic=True)


def _use_config_as_input(request: Any) -> None:
    """Gives the function the step's `config` where it expects its own Input."""
    fields = request.input.fields
    api_version = fields["apiVersion"].string_value if "apiVersion" in fields else ""
    if not api_version.startswith("wasm.fn.crossplane.io/"):
        return  # A request that was recorded for the native function.
    if "config" in fields and fields["config"].HasField("struct_value"):
        config = fields["config"].struct_value.SerializeToString()
        request.input.ParseFromString(config)
    else:
        request.ClearField("input")


wasmfn_warm_up.run(_call, _fnv1)
_loop.close()
_loop = wasmfn_asyncio.server_loop()
# A collection in a run would write to every page of the snapshot, which copies it.
gc.collect()
gc.freeze()
