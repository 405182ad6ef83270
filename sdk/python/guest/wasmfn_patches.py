"""Patches a library as soon as it is imported, because top-level code may use it.

The patches provide denials, so one that was not applied fails the build.
"""

import sys
from collections.abc import Callable
from importlib import machinery
from types import ModuleType
from typing import Any

_patches: dict[str, Callable[[Any], None]] = {}
_applied: set[str] = set()
_failures: dict[str, str] = {}


class _Loader(machinery.SourceFileLoader):
    def exec_module(self, module: ModuleType) -> None:
        super().exec_module(module)
        try:
            _patches[self.name](module)
        except AttributeError as error:
            # The importing code may catch the error.
            _failures[self.name] = f"{error}; use another version"
            raise
        _applied.add(self.name)


class _Finder:
    def find_spec(
        self, name: str, _path: object, _target: object = None
    ) -> machinery.ModuleSpec | None:
        spec = machinery.PathFinder.find_spec(name) if name in _patches else None
        if spec and spec.origin:
            spec.loader = _Loader(name, spec.origin)
        return spec


def after_import(package: str, patch: Callable[[Any], None]) -> None:
    """Registers a function that receives the imported top-level package."""
    if not _patches:
        sys.meta_path.insert(0, _Finder())
    _patches[package] = patch


def replace(owner: object, name: str, value: object) -> None:
    """Unlike an assignment, raises AttributeError if the library lacks the member."""
    getattr(owner, name)
    setattr(owner, name, value)


def problems() -> list[str]:
    """Returns an error message for each imported package that lacks its patch."""
    bypassed = {
        name: "a custom loader imported it; import it at the top of module.py"
        for name in _patches
        # A namespace package or a placeholder has no file, and no code to patch.
        if getattr(sys.modules.get(name), "__file__", None) and name not in _applied
    }
    return [
        f"cannot patch {name} for the sandbox: {reason}"
        for name, reason in sorted((bypassed | _failures).items())
    ]
