"""Connects httpx to the host. It has its own transports instead of http.client."""

import contextlib
from collections.abc import Iterator
from typing import Any

import wasmfn_denials
import wasmfn_host_http as host
import wasmfn_http
import wasmfn_patches

# The options of a transport that the host cannot honor, with their defaults.
_UNSUPPORTED = {
    "verify": True,
    "cert": None,
    "proxy": None,
    "uds": None,
    "local_address": None,
}


def install() -> None:
    wasmfn_patches.after_import("httpx", _adapt)


def _adapt(httpx: Any) -> None:
    def init(
        self: Any, verify: object = True, cert: object = None, **options: object
    ) -> None:
        options |= {"verify": wasmfn_http.is_default_ca(verify) or verify, "cert": cert}
        for name, default in _UNSUPPORTED.items():
            if options.get(name, default) is not default:
                reason = (
                    f"a module cannot use httpx's `{name}` option: the runtime makes "
                    "the connection, with its --egress-ca and --egress-proxy"
                )
                raise wasmfn_denials.refusal(wasmfn_denials.Denial("http", reason))
        # A transport only opens and closes its connection pool.
        is_async = isinstance(self, httpx.AsyncHTTPTransport)
        self._pool = contextlib.AsyncExitStack() if is_async else contextlib.ExitStack()

    def handle(_self: object, request: Any) -> Any:
        with _converted(httpx, request, request.read()) as sent:
            return _response(httpx, host.send(sent))

    async def handle_async(_self: object, request: Any) -> Any:
        with _converted(httpx, request, await request.aread()) as sent:
            return _response(httpx, await host.send_async(sent))

    httpx.HTTPTransport.__init__ = httpx.AsyncHTTPTransport.__init__ = init
    wasmfn_patches.replace(httpx.HTTPTransport, "handle_request", handle)
    wasmfn_patches.replace(
        httpx.AsyncHTTPTransport, "handle_async_request", handle_async
    )
    # Without a pool there are no errors to convert, and this would import httpcore.
    httpx._transports.default.map_httpcore_exceptions = contextlib.nullcontext


@contextlib.contextmanager
def _converted(httpx: Any, request: Any, body: bytes) -> Iterator[host.Request]:
    """Yields the host's request, and converts the host's errors to those of httpx."""
    url = request.url
    if url.scheme not in ("http", "https"):
        raise httpx.UnsupportedProtocol("expected an http or https URL")
    headers = [(name.decode(), value) for name, value in request.headers.raw]
    authority, target = url.netloc.decode(), url.raw_path.decode()
    timeouts = map(request.extensions.get("timeout", {}).get, ("connect", "read"))
    try:
        yield host.Request(
            request.method, url.scheme, authority, target, headers, body, *timeouts
        )
    except TimeoutError as error:
        raise httpx.ReadTimeout(str(error)) from None
    except OSError as error:
        raise httpx.ConnectError(str(error)) from None


def _response(httpx: Any, response: host.Response) -> Any:
    stream = httpx.ByteStream(response.body)
    return httpx.Response(response.status, headers=response.headers, stream=stream)
