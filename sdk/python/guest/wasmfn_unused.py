"""Replaces the packages in module.py's UNUSED_PACKAGES with placeholders.

A library can then import a native package that the function does not need. Using one
fails the run even if the code catches the error, because natively it would have worked.
"""

import ast
import sys
from importlib import util
from types import ModuleType
from typing import NoReturn

import wasmfn_import_check

_uses: list[str] = []


class _Placeholder(ModuleType):
    def __getattr__(self, name: str) -> NoReturn:
        # The import system and `inspect` probe every module for such names.
        if name.startswith("__") and name.endswith("__"):
            raise AttributeError(name)
        _uses.append(
            f"{self.__name__}.{name} was used, but the module lacks {self.__name__}: "
            "module.py lists it in UNUSED_PACKAGES"
        )
        raise RuntimeError(_uses[-1])


def install() -> None:
    """Reads the list from the source, because importing module.py already needs it."""
    spec = util.find_spec("module")
    if spec is None or spec.origin is None:
        return
    for node in ast.iter_child_nodes(wasmfn_import_check.parse(spec.origin)):
        match node:
            case (
                ast.Assign(targets=[ast.Name(id="UNUSED_PACKAGES")], value=value)
                | ast.AnnAssign(target=ast.Name(id="UNUSED_PACKAGES"), value=value)
            ) if value:
                sys.modules.update({name: _Placeholder(name) for name in _names(value)})


def check() -> None:
    """Raises the error of the first use, which the function may have caught."""
    if _uses:
        raise RuntimeError(_uses[0])


def _names(value: ast.expr) -> list[str]:
    try:
        names = ast.literal_eval(value)
    except ValueError:
        names = None
    if isinstance(names, list | tuple) and all(isinstance(each, str) for each in names):
        return list(names)
    raise TypeError(
        "module.py: UNUSED_PACKAGES: expected a list of string literals, "
        f"got {ast.unparse(value)}"
    )
