"""Sends one HTTP request through the host, with wasi:http."""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, NamedTuple

import wasmfn_denials
import wasmfn_log
from componentize_py_types import Err
from wit_world.imports.wasi.http_v0_2 import outgoing_handler, types
from wit_world.imports.wasi.io_v0_2 import streams

Headers = list[tuple[str, bytes]]

# The host sets these itself, and refuses some of them from a module.
_HOST_HEADERS = frozenset(
    "connection content-length expect host http2-settings keep-alive "
    "proxy-authenticate proxy-authorization proxy-connection te transfer-encoding "
    "upgrade".split()
)
# The most that one blocking write accepts.
_WRITE_BYTES = 4096
_READ_BYTES = 65536
_MIN_POLL_SECONDS = 0.002
_MAX_POLL_SECONDS = 0.05
_TIMEOUTS = types.ErrorCode_ConnectionTimeout, types.ErrorCode_ConnectionReadTimeout
_AT_BUILD_TIME = wasmfn_denials.Denial(
    "http",
    "top-level code sent an HTTP request, but it runs at build time: "
    "send the request in RunFunction",
)
_DOWNGRADE = wasmfn_denials.Denial("http", "a server redirected from https to http")

_awaited: list[Any] = []


class Request(NamedTuple):
    method: str
    scheme: str
    authority: str
    target: str
    headers: Headers
    body: bytes
    connect_timeout: float | None
    read_timeout: float | None


class Response(NamedTuple):
    status: int
    headers: Headers
    body: bytes


def send(request: Request) -> Response:
    """Raises OSError with the host's reason if there is no response."""
    with _exchange(request) as (future, arrival):
        arrival.block()
        return _read(request, future)


async def send_async(request: Request) -> Response:
    """Like `send`, but other tasks run meanwhile. Cancelling only ends the wait."""
    with _exchange(request) as (future, arrival):
        _awaited.append(arrival)
        try:
            # A poll costs CPU. This growth adds about 10% to the latency at most.
            interval = _MIN_POLL_SECONDS
            while not arrival.ready():
                await asyncio.sleep(interval)
                interval = min(interval * 1.1, _MAX_POLL_SECONDS)
        finally:
            _awaited.remove(arrival)
        return _read(request, future)


def finish_requests() -> None:
    """Waits for the requests of unfinished tasks, which the call's end would abort."""
    for arrival in _awaited:
        arrival.block()


@contextmanager
def _exchange(request: Request) -> Iterator[tuple[Any, Any]]:
    if not wasmfn_log.is_connected():
        raise wasmfn_denials.refusal(_AT_BUILD_TIME)
    try:
        with _start(request) as future, future.subscribe() as arrival:
            yield future, arrival
    except Err as error:
        if isinstance(error.value, _TIMEOUTS):
            raise TimeoutError("timed out") from None
        reason = getattr(error.value, "value", None)
        if not isinstance(reason, str):
            reason = f"the HTTP request failed: {error.value!r}"
        raise OSError(reason) from None


def _start(request: Request) -> Any:
    fields = types.Fields()
    # Each client follows redirects by its own rules.
    fields.append("wasmfn-manual-redirect", b"1")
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
    options = types.RequestOptions()
    options.set_connect_timeout(_nanoseconds(request.connect_timeout))
    options.set_first_byte_timeout(_nanoseconds(request.read_timeout))
    options.set_between_bytes_timeout(_nanoseconds(request.read_timeout))
    future = outgoing_handler.handle(outgoing, options)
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


def _nanoseconds(seconds: float | None) -> int | None:
    return None if seconds is None else int(min(seconds, 86400) * 1e9)


def _read(request: Request, future: Any) -> Response:
    result = future.get().value
    if isinstance(result, Err):
        raise result
    chunks = []
    with result.value as response, response.headers() as fields:
        status, headers = response.status(), fields.entries()
        with response.consume() as body, body.stream() as stream:
            try:
                while True:
                    chunks.append(stream.blocking_read(_READ_BYTES))
            except Err as error:
                if not isinstance(error.value, streams.StreamError_Closed):
                    raise OSError("the HTTP response is incomplete") from None
    schemes = [value[:5].lower() for key, value in headers if key.lower() == "location"]
    if request.scheme == "https" and status // 100 == 3 and b"http:" in schemes:
        raise wasmfn_denials.refusal(_DOWNGRADE)
    return Response(status, headers, b"".join(chunks))
