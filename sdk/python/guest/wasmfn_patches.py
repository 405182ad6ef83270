"""Patches a library as soon as it is imported, because top-level code may use it."""

import sys
from collections.abc import Callable
from importlib import machinery
from types import ModuleType
from typing import Any

_patches: dict[str, Callable[[Any], None]] = {}


class _Loader(machinery.SourceFileLoader):
    def exec_module(self, module: ModuleType) -> None:
        super().exec_module(module)
        _patches[self.name](module)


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
