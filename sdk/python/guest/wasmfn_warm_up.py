"""Runs the adapter and the SDK at build time, so that CPython specializes their code.

Otherwise every call repeats that work. The project's own function is never called.
"""

import sys
from collections.abc import Callable
from types import ModuleType
from typing import Any, NoReturn

_CALLS = 20
_RESOURCE = {"metadata": {"name": "a"}, "spec": {"list": [1, True, None, {"a": "b"}]}}


class _Runner:
    """Does what most functions do, with the parts of the SDK that are imported."""

    def __init__(self, messages: ModuleType) -> None:
        is_sdk = messages.__name__.startswith("crossplane.function.")
        modules = sys.modules if is_sdk else {}
        self._messages = messages
        self._response = modules.get("crossplane.function.response")
        self._resource = modules.get("crossplane.function.resource")

    async def RunFunction(self, request: Any, _context: object) -> Any:
        if self._response:
            response = self._response.to(request)
        else:
            response = self._messages.RunFunctionResponse()
        for name in "abc":
            desired = response.desired.resources[name]
            # SDK 0.3 has no `update`.
            if self._resource and hasattr(self._resource, "update"):
                observed = request.observed.composite.resource
                self._resource.update(desired, self._resource.struct_to_dict(observed))
        for desired in response.desired.resources.values():
            desired.resource.get_or_create_struct("metadata").update(_RESOURCE)
        _log()
        return response


def _log() -> None:
    """Logs a line that reaches none of the project's processors."""
    if not (structlog := sys.modules.get("structlog")):
        return

    def drop(*_arguments: object) -> NoReturn:
        raise structlog.DropEvent

    structlog.wrap_logger(object(), processors=[drop]).bind(a="b").info("a", b="c")


def run(call: Callable[[Any, bytes], bytes], messages: ModuleType) -> None:
    """Passes a runner and a serialized request to `call` several times."""
    request = messages.RunFunctionRequest()
    request.input.update({"apiVersion": "wasm.fn.crossplane.io/v1", "config": {}})
    request.observed.composite.resource.update(_RESOURCE)
    for _ in range(_CALLS):
        call(_Runner(messages), request.SerializeToString())
