"""Connects http.client, and with it urllib, urllib3 and requests, to the host.

A module has no sockets and no TLS. Each connection gets a stand-in for its socket,
which collects the request and returns the host's response.
"""

import http.client
import importlib
import io
import os
import socket
import urllib.error
from typing import Any, NoReturn

import wasmfn_denials
import wasmfn_frames
import wasmfn_host_http as host
import wasmfn_patches
import wasmfn_variables
from wasmfn_denials import Denial

_NO_PROXY = Denial(
    "http", "a module cannot use an HTTP proxy: set the runtime's --egress-proxy"
)
_SOCKET_FUNCTIONS = (
    "getaddrinfo gethostbyaddr gethostbyname gethostbyname_ex getnameinfo".split()
)
_NO_TLS_SETTINGS = Denial(
    "http",
    "a module cannot use a client certificate or its own CA: "
    "the host makes the TLS connection",
)


class _HostSocket:
    """Carries one HTTP exchange."""

    def __init__(self, connection: http.client.HTTPConnection) -> None:
        name = f"[{connection.host}]" if ":" in connection.host else connection.host
        is_default = connection.port == connection.default_port
        self._authority = name if is_default else f"{name}:{connection.port}"
        self._scheme = "https" if connection.default_port == 443 else "http"
        self._sent = io.BytesIO()
        self.settimeout(connection.timeout)
        self._connect_timeout = self._timeout

    def settimeout(self, timeout: object) -> None:
        self._timeout = timeout if isinstance(timeout, int | float) else None

    def sendall(self, data: bytes) -> None:
        self._sent.write(data)

    def makefile(self, _mode: str) -> io.BytesIO:
        try:
            response = host.send(self._request())
        except TimeoutError:
            raise
        except OSError as error:
            # urllib converts errors only while it connects, and callers catch URLError.
            raise urllib.error.URLError(error) from None
        return io.BytesIO(_serialize(response))

    def close(self) -> None:
        pass

    def _request(self) -> host.Request:
        sent = self._sent
        sent.seek(0)
        method, target, _ = sent.readline().decode().split()
        if not target.startswith("/"):
            raise wasmfn_denials.refusal(_NO_PROXY)
        message = http.client.parse_headers(sent)
        headers = [(name, value.encode("latin-1")) for name, value in message.items()]
        if message.get("transfer-encoding", "").lower() == "chunked":
            chunks = []
            while size := int(sent.readline(), 16):
                chunks.append(sent.read(size))
                sent.readline()
            body = b"".join(chunks)
        else:
            body = sent.read()
        timeouts = self._connect_timeout, self._timeout
        return host.Request(
            method, self._scheme, self._authority, target, headers, body, *timeouts
        )


def _serialize(response: host.Response) -> bytes:
    """As HTTP/1.0, so that the client opens a new connection for its next request."""
    reason = http.client.responses.get(response.status, "")
    lines = [f"HTTP/1.0 {response.status} {reason}".encode()]
    lines += [b"%s: %s" % (name.encode(), value) for name, value in response.headers]
    return b"\r\n".join([*lines, b"", response.body])


def _connect(connection: Any) -> None:
    if connection._tunnel_host:
        raise wasmfn_denials.refusal(_NO_PROXY)
    connection.sock = _HostSocket(connection)


class _HTTPSConnection(http.client.HTTPConnection):
    default_port = 443

    def __init__(self, *arguments: Any, context: object = None, **options: Any) -> None:
        if context is not None:
            raise wasmfn_denials.refusal(_NO_TLS_SETTINGS)
        super().__init__(*arguments, **options)


def _no_sockets(*_arguments: object, **_options: object) -> NoReturn:
    if wasmfn_frames.describes_machine():
        raise OSError(wasmfn_denials.SOCKETS.reason)
    raise wasmfn_denials.refusal(wasmfn_denials.SOCKETS)


def install() -> None:
    """Patches the HTTP clients. Call it before urllib.request is imported."""
    client: Any = http.client
    client.HTTPConnection.connect = _connect
    client.HTTPSConnection = _HTTPSConnection
    client._create_https_context = lambda _version: None
    # These would trap, which no `except` can catch.
    socket.socket.__init__ = _no_sockets  # type: ignore[method-assign]
    for name in _SOCKET_FUNCTIONS:
        setattr(socket, name, _no_sockets)
    # urllib3 would otherwise open a socket to find out.
    vars(socket)["has_ipv6"] = False
    # All clients read the proxy variables with these. The runtime has its own proxy.
    request: Any = importlib.import_module("urllib.request")
    request.getproxies = request.getproxies_environment = dict
    wasmfn_patches.after_import("urllib3", _adapt_urllib3)
    wasmfn_patches.after_import("requests", _adapt_requests)


def is_default_ca(path: object) -> bool:
    """Whether the runtime's CAs replace this bundle: certifi's, or a variable's."""
    return isinstance(path, str) and (
        path.endswith("/certifi/cacert.pem")
        or path in map(os.getenv, wasmfn_variables.CA_VARIABLES)
    )


def _adapt_requests(requests: Any) -> None:
    adapter = requests.adapters.HTTPAdapter
    wasmfn_patches.replace(adapter, "cert_verify", _check_tls_settings)


def _adapt_urllib3(urllib3: Any) -> None:
    plain = urllib3.connection.HTTPConnection
    wasmfn_patches.replace(plain, "connect", _connect)

    class HTTPSConnection(plain):  # type: ignore[misc, valid-type]
        default_port = 443
        is_verified = True

        def __init__(self, host: str, port: int, timeout: object, **tls: Any) -> None:
            settings = "ca_certs ca_cert_dir cert_file ssl_context assert_fingerprint"
            values = filter(None, map(tls.get, settings.split()))
            if not all(map(is_default_ca, values)):
                raise wasmfn_denials.refusal(_NO_TLS_SETTINGS)
            super().__init__(host, port, timeout=timeout)

    pool = urllib3.HTTPSConnectionPool
    wasmfn_patches.replace(pool, "ConnectionCls", HTTPSConnection)


def _check_tls_settings(
    _adapter: object, _pool: object, url: str, verify: object, cert: object
) -> None:
    """Replaces the method in which requests looks for its CA bundle on disk."""
    has_own_ca = not isinstance(verify, bool) and not is_default_ca(verify)
    if url.lower().startswith("https") and (cert or has_own_ca):
        raise wasmfn_denials.refusal(_NO_TLS_SETTINGS)
