"""What every function needs: the module around it, and short ways to read a request
and to write a response."""

import logging
import re
import traceback
from collections.abc import Callable
from dataclasses import MISSING, fields, is_dataclass
from types import NoneType
from typing import Any, TypeVar, get_args, get_origin, get_type_hints

from google.protobuf.json_format import MessageToDict
from google.protobuf.struct_pb2 import Struct

import run_function_pb2 as fnv1
from run_function_pb2 import RunFunctionRequest, RunFunctionResponse

try:
    # componentize-py makes them from wit/world.wit. There are none around a unit test.
    import wit_world  # type: ignore[import-not-found]
    from componentize_py_types import Err  # type: ignore[import-not-found]
except ModuleNotFoundError:
    wit_world = None

# How long Crossplane may reuse the answer to an identical request.
TTL_SECONDS = 60

T = TypeVar("T")
Compose = Callable[[RunFunctionRequest, RunFunctionResponse], None]


class Fatal(Exception):
    """Ends the pipeline. The message tells whoever owns the composite resource what to
    change."""


def module(compose: Compose) -> type:
    """Makes a function the `run` of wit/world.wit: bytes in, bytes out."""

    class WitWorld:
        def run(self, request: bytes) -> bytes:
            try:
                response = respond(compose, RunFunctionRequest.FromString(request))
                return response.SerializeToString(deterministic=True)
            except Exception as error:
                traceback.print_exc()
                raise Err(f"{type(error).__name__}: {error}") from error

    return WitWorld


def respond(compose: Compose, request: RunFunctionRequest) -> RunFunctionResponse:
    """Runs a function as the module does, with messages instead of bytes: for tests."""
    response = RunFunctionResponse()
    # Crossplane deletes what a response leaves out.
    response.desired.CopyFrom(request.desired)
    if request.HasField("context"):
        response.context.CopyFrom(request.context)
    try:
        compose(request, response)
    except Fatal as fatal:
        add_result(response, fnv1.SEVERITY_FATAL, str(fatal))
    # Where a function asks for more resources, the runtime sets a TTL that fits.
    if not response.HasField("meta") and not response.HasField("requirements"):
        response.meta.tag = request.meta.tag
        response.meta.ttl.seconds = TTL_SECONDS
    return response


def get_config(request: RunFunctionRequest, kind: type[T]) -> T:
    """Reads the step's `config` into a dataclass. What is missing or null keeps its
    default."""
    config = to_dict(request.input).get("config")
    return _read(kind, {} if config is None else config, "config")


def get_composite(request: RunFunctionRequest) -> dict[str, Any]:
    """Returns the composite resource as it is in the cluster."""
    return to_dict(request.observed.composite.resource)


def get_namespace(request: RunFunctionRequest) -> str:
    """Returns the namespace for composed resources: the XR's, else its claim's, else default.

    Crossplane sets one only for a namespaced XR, and cannot apply a namespaced resource without it.
    """
    xr = get_composite(request)
    return (
        xr.get("metadata", {}).get("namespace")
        or xr.get("spec", {}).get("claimRef", {}).get("namespace")
        or "default"
    )


def get_observed(request: RunFunctionRequest, name: str) -> dict[str, Any] | None:
    """Returns a composed resource as it is in the cluster, None until it is there."""
    return _get(request.observed, name)


def get_desired(response: RunFunctionResponse, name: str) -> dict[str, Any] | None:
    """Returns a composed resource as this step or an earlier one desires it."""
    return _get(response.desired, name)


def set_desired(
    response: RunFunctionResponse,
    name: str,
    resource: dict[str, Any],
    ready: bool = False,
) -> None:
    """Desires a composed resource. Unless this says that it is ready, another step
    must."""
    desired = response.desired.resources[name]
    desired.Clear()
    desired.resource.update(resource)
    if ready:
        desired.ready = fnv1.READY_TRUE


def add_result(
    response: RunFunctionResponse, severity: fnv1.Severity, message: str
) -> None:
    """Tells whoever owns the composite resource something: an event, on every call."""
    response.results.add(severity=severity, message=message)


def set_condition(
    response: RunFunctionResponse,
    type: str,
    status: fnv1.Status,
    reason: str,
    message: str = "",
) -> None:
    """Sets a condition of the composite resource, such as `DatabaseReady`."""
    response.conditions.add(type=type, status=status, reason=reason, message=message)


def to_dict(struct: Struct) -> dict[str, Any]:
    """Returns an object of a request or response as a dict, with whole numbers as int.

    Its keys are sorted: they come in another order with each request.
    """
    return _tidy(MessageToDict(struct))


def child_name(*parts: str) -> str:
    """Joins parts to the name of a resource: `child_name("my-app", "bucket")`.

    Where that is no DNS label, or has more than 63 characters, it is made one and ends
    with a hash.
    """
    name = "-".join(parts)
    if re.fullmatch("[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?", name):
        return name
    words = re.findall("[a-z0-9]+", name.lower()) or ["x"]
    return f"{'-'.join(words)[:54]}-{_hash(name):08x}"


def _hash(text: str) -> int:
    """FNV-1a. Python's own hash() differs from run to run."""
    value = 0x811C9DC5
    for byte in text.encode():
        value = (value ^ byte) * 0x01000193 & 0xFFFFFFFF
    return value


def _get(state: fnv1.State, name: str) -> dict[str, Any] | None:
    if name not in state.resources:
        return None
    return to_dict(state.resources[name].resource)


def _tidy(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: _tidy(member) for name, member in sorted(value.items())}
    if isinstance(value, list):
        return [_tidy(item) for item in value]
    if isinstance(value, float) and value.is_integer():
        return int(value)
    return value


_NAMES: dict[Any, str] = {
    NoneType: "nothing",
    str: "a string",
    bool: "a boolean",
    int: "a whole number",
    float: "a number",
    list: "a list",
    dict: "an object",
}


def _read(kind: Any, value: Any, path: str) -> Any:
    """Reads JSON as one of these types, a dataclass, or a type made of these, such as
    `dict[str, int | None]`."""
    arguments = get_args(kind)
    if kind is Any or (value is None and NoneType in arguments):
        return value
    if NoneType in arguments:
        return _read(arguments[0], value, path)

    is_record = is_dataclass(kind)
    expected = dict if is_record else get_origin(kind) or kind
    if type(value) not in ((int, float) if expected is float else (expected,)):
        got = _NAMES[type(value)].split()[-1]
        raise Fatal(f"{path}: expected {_NAMES[expected]}, got {got}")
    if is_record:
        return _read_fields(kind, value, path)
    if arguments and expected is list:
        return [_read(arguments[0], v, f"{path}[{i}]") for i, v in enumerate(value)]
    if arguments and expected is dict:
        return {k: _read(arguments[1], v, f"{path}.{k}") for k, v in value.items()}
    return value


def _read_fields(kind: Any, values: dict[str, Any], path: str) -> Any:
    types = get_type_hints(kind)
    read = {}
    for field in fields(kind):
        value = values.get(field.name)
        has_default = (field.default, field.default_factory) != (MISSING, MISSING)
        if value is not None or not has_default:
            read[field.name] = _read(types[field.name], value, f"{path}.{field.name}")
    return kind(**read)


class _RuntimeLog(logging.Handler):
    """Hands what the function and its libraries log to the runtime, with the values in
    `extra`."""

    def emit(self, record: logging.LogRecord) -> None:
        standard = vars(logging.makeLogRecord({})).keys() | {"message", "asctime"}
        extra = [(k, str(v)) for k, v in vars(record).items() if k not in standard]
        level = max(0, min(record.levelno // 10 - 1, 3))
        wit_world.log(wit_world.LogLevel(level), self.format(record), extra)


if wit_world is not None:
    logging.basicConfig(
        level=logging.DEBUG, format="%(message)s", handlers=[_RuntimeLog()]
    )
