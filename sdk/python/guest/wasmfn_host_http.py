"""Sends one HTTP request through the host, with wasi:http."""

from contextlib import ExitStack
from dataclasses import dataclass
from typing import Any

import wasmfn_denials
import wasmfn_log
from componentize_py_types import Err
from wit_world.imports import monotonic_clock, outgoing_handler, poll, streams, types

Headers = list[tuple[str, bytes]]

# The host sets these itself, and refuses some of them from a module.
_HOST_HEADERS = frozenset(
    "accept-encoding connection content-length expect host http2-settings keep-alive "
    "proxy-authenticate proxy-authorization proxy-connection te transfer-encoding "
    "upgrade".split()
)
# The most that one blocking write accepts.
_WRITE_BYTES = 4096
_READ_BYTES = 65536
_AT_BUILD_TIME = wasmfn_denials.Denial(
    "http",
    "top-level code sent an HTTP request, but it runs at build time: "
    "send the request in RunFunction",
)


@dataclass(frozen=True)
class Request:
    method: str
    scheme: str
    authority: str
    target: str
    headers: Headers
    body: bytes


@dataclass(frozen=True)
class Response:
    status: int
    headers: Headers
    body: bytes


def send(request: Request, timeout: float | None) -> Response:
    """Raises OSError with the host's reason if there is no response."""
    if not wasmfn_log.is_connected():
        raise wasmfn_denials.refusal(_AT_BUILD_TIME)
    try:
        with _start(request) as future:
            _wait(future, timeout)
            result = future.get().value
            if isinstance(result, Err):
                raise result
            with result.value as response:
                return _read(response)
    except Err as error:
        reason = getattr(error.value, "value", None)
        if not isinstance(reason, str):
            reason = f"the HTTP request failed: {error.value!r}"
        raise OSError(reason) from None


def _start(request: Request) -> Any:
    fields = types.Fields()
    for name, value in request.headers:
        if name.lower() not in _HOST_HEADERS:
            fields.append(name, value)
    outgoing = types.OutgoingRequest(fields)
    outgoing.set_method(types.Method_Other(request.method))
    is_https = request.scheme == "https"
    outgoing.set_scheme(types.Scheme_Https() if is_https else types.Scheme_Http())
    outgoing.set_authority(request.authority)
    outgoing.set_path_with_query(request.target)
    body = outgoing.body()
    future = outgoing_handler.handle(outgoing, None)
    try:
        with body.write() as stream:
            for at in range(0, len(request.body), _WRITE_BYTES):
                stream.blocking_write_and_flush(request.body[at : at + _WRITE_BYTES])
    except Err:
        # The host stopped reading. The future has its reason.
        body.__exit__(None, None, None)
    else:
        types.OutgoingBody.finish(body, None)
    return future


def _wait(future: Any, timeout: float | None) -> None:
    with ExitStack() as stack:
        events = [stack.enter_context(future.subscribe())]
        if timeout is not None:
            nanoseconds = int(min(timeout, 86400) * 1e9)
            timer = monotonic_clock.subscribe_duration(nanoseconds)
            events.append(stack.enter_context(timer))
        if 0 not in poll.poll(events):
            raise TimeoutError("timed out")


def _read(response: Any) -> Response:
    with response.headers() as fields:
        headers = fields.entries()
    chunks = []
    with response.consume() as body, body.stream() as stream:
        try:
            while True:
                chunks.append(stream.blocking_read(_READ_BYTES))
        except Err as error:
            if not isinstance(error.value, streams.StreamError_Closed):
                raise OSError("the HTTP response is incomplete") from None
    return Response(response.status(), headers, b"".join(chunks))
