"""Connects httpx to the host. It has its own transports instead of http.client."""

import contextlib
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


class _NoPool:
    """Replaces the connection pool, which a transport opens and closes."""

    def close(self, *_arguments: object) -> None:
        pass

    async def aclose(self, *_arguments: object) -> None:
        pass

    __enter__ = __exit__ = close
    __aenter__ = __aexit__ = aclose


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
        self._pool = _NoPool()

    def handle(_self: object, request: Any) -> Any:
        return _send(httpx, request, request.read())

    async def handle_async(_self: object, request: Any) -> Any:
        return _send(httpx, request, await request.aread())

    httpx.HTTPTransport.__init__ = httpx.AsyncHTTPTransport.__init__ = init
    wasmfn_patches.replace(httpx.HTTPTransport, "handle_request", handle)
    wasmfn_patches.replace(
        httpx.AsyncHTTPTransport, "handle_async_request", handle_async
    )
    # Without a pool there are no errors to convert, and this would import httpcore.
    httpx._transports.default.map_httpcore_exceptions = contextlib.nullcontext


def _send(httpx: Any, request: Any, body: bytes) -> Any:
    url = request.url
    if url.scheme not in ("http", "https"):
        raise httpx.UnsupportedProtocol("expected an http or https URL")
    headers = [(name.decode(), value) for name, value in request.headers.raw]
    sent = host.Request(
        request.method,
        url.scheme,
        url.netloc.decode(),
        url.raw_path.decode(),
        headers,
        body,
    )
    try:
        response = host.send(sent, request.extensions.get("timeout", {}).get("read"))
    except TimeoutError as error:
        raise httpx.ReadTimeout(str(error)) from None
    except OSError as error:
        raise httpx.ConnectError(str(error)) from None
    return httpx.Response(
        response.status,
        headers=response.headers,
        stream=httpx.ByteStream(response.body),
    )
