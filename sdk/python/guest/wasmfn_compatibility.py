"""Handles differences from the protobuf and pydantic that the project selected."""

import re
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from types import ModuleType
from typing import Any

import wasmfn_build
import wasmfn_frames
import wasmfn_import_check

# A package, a version of it, and the names whose behavior that version changed.
_CHANGES = (
    ("protobuf", "5.26", "including_default_value_fields"),
    ("protobuf", "6.30", "GetPrototype|CreatePrototype"),
    ("protobuf", "7.34", "float_precision|float_format|double_format|LABEL_REPEATED"),
    ("pydantic", "2.10", "Base64Str|Base64Bytes"),
    ("pydantic", "2.11", "create_model"),
)


def adapt(messages: ModuleType) -> None:
    """Restores the older behavior on which many functions rely."""
    from google.protobuf.struct_pb2 import Struct

    if not hasattr(Struct, "get"):
        Struct.get = _GetForPydantic()
    if _is_older("protobuf", "7.0"):
        _accept_boolean_ready(messages)


def warnings() -> Iterator[str]:
    """Yields a warning for each of the project's uses of a name that has changed."""
    changes = [change for change in _CHANGES if _is_older(*change[:2])]
    for module in wasmfn_import_check.project_modules():
        file = str(sys.modules[module].__file__)
        source = Path(file).read_text(errors="replace")
        for package, version, names in changes:
            for name in sorted(set(re.findall(rf"\b(?:{names})\b", source))):
                yield (
                    f"{wasmfn_frames.project_path(file)} uses {name}, which "
                    f"changed in {package} {version}: test the function with "
                    f"{package} {wasmfn_build.VERSIONS[package]}"
                )


def _is_older(package: str, version: str) -> bool:
    def numbers(text: str) -> list[int]:
        return list(map(int, re.findall(r"\d+", text)))

    return numbers(wasmfn_build.SELECTED.get(package, version)) < numbers(version)


class _GetForPydantic:
    """Lets pydantic validate a Struct as a model, for which newer versions call `get`.

    Other callers see no such method, because functions use it to recognize a dict.
    """

    def __get__(self, struct: Any, _owner: type) -> Callable[..., object]:
        if not sys._getframe(1).f_globals.get("__name__", "").startswith("pydantic"):
            raise AttributeError("get")
        return lambda key, default=None: (
            struct[key] if key in struct.fields else default
        )


def _accept_boolean_ready(messages: ModuleType) -> None:
    """Accepts `ready = True`, a common idiom that raises TypeError since protobuf 7."""
    resource = messages.Resource
    real_init, real_setattr = resource.__init__, resource.__setattr__

    def init(self: Any, **fields: object) -> None:
        real_init(self, **{name: _as_int(value) for name, value in fields.items()})

    def setattr_(self: Any, name: str, value: object) -> None:
        real_setattr(self, name, _as_int(value))

    resource.__init__, resource.__setattr__ = init, setattr_


def _as_int(value: object) -> object:
    return int(value) if isinstance(value, bool) else value
