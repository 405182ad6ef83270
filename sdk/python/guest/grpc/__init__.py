"""Replaces grpcio, a native extension, with the names that functions refer to."""

import enum
import sys
import types
from typing import NoReturn

import wasmfn_denials

# Generated gRPC code checks for a minimum version.
__version__ = "1.999.0"

StatusCode = enum.Enum(  # type: ignore[misc]
    "StatusCode",
    "OK CANCELLED UNKNOWN INVALID_ARGUMENT DEADLINE_EXCEEDED NOT_FOUND ALREADY_EXISTS "
    "PERMISSION_DENIED RESOURCE_EXHAUSTED FAILED_PRECONDITION ABORTED OUT_OF_RANGE "
    "UNIMPLEMENTED INTERNAL UNAVAILABLE DATA_LOSS UNAUTHENTICATED",
    start=0,
)
# The methods of a real context that this one lacks.
_SERVER_METHODS = (
    "abort_with_status add_callback add_done_callback auth_context cancel cancelled "
    "code details disable_next_message_compression done is_active peer peer_identities "
    "peer_identity_key send_initial_metadata set_compression set_trailing_metadata "
    "trailing_metadata"
).split()


class RpcError(Exception):
    """The base class of gRPC errors."""


class AbortError(Exception):
    """Raised by `ServicerContext.abort`."""


class ServerCredentials:
    """Named in the annotations of crossplane.function.runtime."""


class ServicerContext:
    """The second argument of RunFunction."""

    def __init__(self) -> None:
        self._code = StatusCode.OK
        self._details = ""
        self._is_aborted = False

    def abort(self, code: StatusCode, details: str = "") -> NoReturn:
        self._code = code
        self._details = details or self._details
        self._is_aborted = True
        raise self._error()

    def set_code(self, code: StatusCode) -> None:
        self._code = code

    def set_details(self, details: str) -> None:
        self._details = details

    def raise_for_status(self) -> None:
        """Raises if a gRPC server would discard the function's response."""
        if self._is_aborted or self._code is not StatusCode.OK:
            raise self._error()

    def _error(self) -> AbortError:
        return AbortError(f"{self._code.name}: {self._details}")

    def invocation_metadata(self) -> tuple[()]:
        return ()

    def time_remaining(self) -> None:
        return None

    def __getattr__(self, name: str) -> NoReturn:
        if name not in _SERVER_METHODS:
            raise AttributeError(f"'ServicerContext' object has no attribute {name!r}")
        raise wasmfn_denials.missing_attribute(
            f"context.{name}", "apis", "a module has no gRPC server"
        )


def __getattr__(name: str) -> NoReturn:
    raise wasmfn_denials.missing_attribute(
        f"grpc.{name}", "sockets", "a module has no sockets"
    )


def insecure_channel(*_arguments: object, **_options: object) -> NoReturn:
    raise wasmfn_denials.refusal(wasmfn_denials.SOCKETS)


secure_channel = ssl_channel_credentials = insecure_channel


def _submodule(name: str, **members: object) -> types.ModuleType:
    module = sys.modules[name] = types.ModuleType(name)
    vars(module).update(members)
    return module


aio = _submodule(
    "grpc.aio",
    AbortError=AbortError,
    ServicerContext=ServicerContext,
    insecure_channel=insecure_channel,
    secure_channel=secure_channel,
    __getattr__=lambda name: __getattr__(f"aio.{name}"),
)
_utilities = _submodule("grpc._utilities", first_version_is_lower=lambda *_: False)

# crossplane.function.runtime imports this. A function may share a file with its server.
_submodule(
    "grpc_reflection.v1alpha",
    reflection=_submodule("grpc_reflection.v1alpha.reflection", SERVICE_NAME=""),
)
