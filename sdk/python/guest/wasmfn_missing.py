"""Recognizes the modules and functions that a pod has, and a module lacks.

The Python that runs the builder stands for the pod's.
"""

import functools
import importlib
import locale
import os
import re
import sys
from collections.abc import Collection
from types import ModuleType
from typing import Any, NoReturn

import wasmfn_build
import wasmfn_denials
import wasmfn_frames
import wasmfn_imports
import wasmfn_log
from wasmfn_denials import Denial

_PROCESS_FUNCTIONS = re.compile(r"os\.(?:exec|fork|popen|posix_spawn|spawn|system)")
_C_LOCALE = re.compile(r"(?:LC_\w+=)?(?:C|POSIX)(?:\.utf-?8)?", re.IGNORECASE)
_MODULE_DENIALS = {
    "_multiprocessing": wasmfn_denials.PROCESSES,
    "_ssl": wasmfn_denials.SOCKETS,
    "multiprocessing": wasmfn_denials.PROCESSES,
}
_LACKS = "Python 3.15 for WebAssembly lacks it"
_METADATA = Denial(
    "files", "package metadata exists only at build time: read it in top-level code"
)
_LOCALE = Denial(
    "apis", "a module has only the C locale, whatever LANG and LC_ALL specify"
)

_real_setlocale = locale.setlocale


class _LastFinder:
    """Sees the searches that return nothing instead of raising an error."""

    def find_spec(self, name: str, _path: object, _target: object = None) -> None:
        denial = _module_denial(name)
        if denial and wasmfn_frames.is_called_directly(["importlib"]):
            wasmfn_denials.report(denial)

    def find_distributions(self, _context: object = None) -> tuple[()]:
        if wasmfn_log.is_connected() and wasmfn_frames.is_called_directly(
            ["importlib"]
        ):
            wasmfn_denials.report(_METADATA)
        return ()


def install() -> None:
    """Call it after the adapter has added its own functions to the standard library."""
    sys.meta_path.append(_LastFinder())
    locale.setlocale = _setlocale
    for module, native in wasmfn_build.NATIVE_NAMES.items():
        members = vars(importlib.import_module(module))
        missing = set(native) - members.keys()
        members["__getattr__"] = functools.partial(_get_missing, module, missing)


def import_denial(error: ModuleNotFoundError) -> Denial | None:
    """Returns None if the import would also fail in a pod."""
    if isinstance(error, wasmfn_imports.NativeExtensionError):
        return Denial("apis", str(error))
    if type(error).__name__ == "PackageNotFoundError":
        return _METADATA if wasmfn_log.is_connected() else None
    return _module_denial(error.name or "")


def attribute_denial(error: AttributeError) -> Denial | None:
    """Recognizes a call's use of libyaml, or of another missing standard name.

    Top-level code that catches this error usually chooses an equivalent.
    """
    if type(error.obj) is not ModuleType or not wasmfn_log.is_connected():
        return None
    module = error.obj.__name__
    name = f"{module}.{error.name}"
    is_standard = module in sys.stdlib_module_names - wasmfn_build.NATIVE_NAMES.keys()
    if is_standard or name.startswith("yaml.C"):
        return Denial("apis", f"{name} is not available: {_LACKS}")
    return None


def _module_denial(name: str) -> Denial | None:
    if name in _MODULE_DENIALS:
        return _MODULE_DENIALS[name]
    if name in wasmfn_build.NATIVE_MODULES:
        return Denial("apis", f"the standard library of a module lacks {name}")
    if reason := wasmfn_imports.why_omitted(name):
        return Denial("apis", reason)
    return None


def _get_missing(module: str, missing: Collection[str], name: str) -> NoReturn:
    if name not in missing:
        raise AttributeError(f"module {module!r} has no attribute {name!r}")
    qualified = f"{module}.{name}"
    if _PROCESS_FUNCTIONS.match(qualified):
        raise wasmfn_denials.missing_attribute(qualified, *wasmfn_denials.PROCESSES)
    raise wasmfn_denials.missing_attribute(qualified, "apis", _LACKS)


def _setlocale(category: int, locale: Any = None) -> str:
    """wasi-libc accepts every locale, and then formats as in the C locale."""
    result = _real_setlocale(category, locale)
    names = result.split(";")
    if locale == "":
        names.append(os.getenv("LC_ALL") or os.getenv("LANG") or "C")
    if locale is not None and not all(map(_C_LOCALE.fullmatch, names)):
        wasmfn_denials.report(_LOCALE)
    return result
