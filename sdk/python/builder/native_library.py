"""Describes this machine's standard library, which stands for that of a pod."""

import hashlib
import importlib
import sys
from importlib import util

# The modules that lack functions in WebAssembly.
_PARTIAL = ("hashlib", "os", "select", "signal", "socket", "time")


def settings() -> dict[str, object]:
    """Returns the settings with which the guest recognizes what only it lacks."""
    return {
        "NATIVE_HASHES": sorted(hashlib.algorithms_available),
        "NATIVE_MODULES": sorted(filter(util.find_spec, sys.stdlib_module_names)),
        "NATIVE_NAMES": {name: dir(importlib.import_module(name)) for name in _PARTIAL},
    }
