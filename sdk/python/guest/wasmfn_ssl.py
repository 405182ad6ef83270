"""Gives the names of `ssl` to libraries that cannot be imported without them.

PyJWT and the Kubernetes client import `ssl`, although much of them needs no connection.
A library that handles the ImportError still gets it, and so knows that there is no TLS.
"""

import builtins
import contextlib
import enum
import sys
from collections.abc import Iterator
from types import ModuleType
from typing import Any, NoReturn

import wasmfn_denials
import wasmfn_import_check

_ERRORS = (
    "CertificateError SSLCertVerificationError SSLEOFError SSLSyscallError "
    "SSLWantReadError SSLWantWriteError SSLZeroReturnError"
)
_ENUMS = {
    "Purpose": "SERVER_AUTH CLIENT_AUTH",
    "TLSVersion": "MINIMUM_SUPPORTED TLSv1 TLSv1_1 TLSv1_2 TLSv1_3 MAXIMUM_SUPPORTED",
    "VerifyMode": "CERT_NONE CERT_OPTIONAL CERT_REQUIRED",
}


def _refuse(*_arguments: object, **_options: object) -> NoReturn:
    raise wasmfn_denials.refusal(wasmfn_denials.SOCKETS)


def _missing(name: str) -> NoReturn:
    raise wasmfn_denials.missing_attribute(f"ssl.{name}", *wasmfn_denials.SOCKETS)


def _stand_in() -> ModuleType:
    module = ModuleType("ssl")
    names = vars(module)
    names.update(__getattr__=_missing, create_default_context=_refuse)
    names["SSLError"] = type("SSLError", (OSError,), {})
    for name in _ERRORS.split():
        names[name] = type(name, (names["SSLError"],), {})
    for name in ("MemoryBIO", "SSLContext", "SSLObject", "SSLSocket"):
        names[name] = type(name, (), {"__init__": _refuse})
    for name, members in _ENUMS.items():
        names[name] = enum.IntEnum(name, members, start=0)  # type: ignore[misc]
    names.update(names["VerifyMode"].__members__)
    return module


@contextlib.contextmanager
def provided() -> Iterator[None]:
    """Serves `import ssl`. An entry in sys.modules would reach every importer."""
    real, stand_in = builtins.__import__, _stand_in()

    def import_(name: str, *arguments: Any, **options: Any) -> ModuleType:
        try:
            return real(name, *arguments, **options)
        except ModuleNotFoundError as error:
            if (name, error.name) == ("ssl", "_ssl"):
                caller = sys._getframe(1)
                file = caller.f_code.co_filename
                if wasmfn_import_check.is_required(file, caller.f_lineno):
                    return stand_in
            raise

    builtins.__import__ = import_  # type: ignore[assignment]
    try:
        yield
    finally:
        builtins.__import__ = real
