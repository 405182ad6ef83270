"""Reports a denial for the listing of a folder from which the build omitted a file.

Such a listing raises no error, so the function would silently skip the file.
"""

import os
import sys
from collections.abc import Callable
from types import FrameType
from typing import Any

import wasmfn_build
import wasmfn_denials
import wasmfn_frames
import wasmfn_log
from wasmfn_denials import Denial
from wasmfn_missing_files import ACCESSORS

# These list folders only to find modules, or the metadata of installed packages.
_SEARCHERS = (
    "importlib.metadata",
    "importlib_metadata",
    "pkg_resources",
    "wasmfn_files",
    "wasmfn_imports",
)


def install() -> None:
    """Wraps the two functions that `glob`, `os.walk` and `pathlib` use too."""
    os.listdir = _checked(os.listdir)
    os.scandir = _checked(os.scandir)


def _checked(list_folder: Callable[..., Any]) -> Any:
    def wrapper(path: Any = None) -> Any:
        if isinstance(path, str | bytes | os.PathLike):
            caller = _caller(sys._getframe().f_back)
            denial = _denial(os.path.abspath(os.fsdecode(path)), caller)
            if denial:
                wasmfn_denials.report(denial)
        return list_folder(path)

    return wrapper


def _denial(folder: str, caller: str) -> Denial | None:
    if caller.startswith(_SEARCHERS):
        return None
    names = wasmfn_build.MISSING_ENTRIES.get(folder, [])
    if caller == "pkgutil":
        # It looks only for modules and packages.
        names = [name for name in names if name.endswith(".py") or "." not in name]
    if names:
        return Denial(
            "files",
            f"the listing of {_shown(folder)} lacks {names[0]}, which the build omits "
            "because it is ignored: stop ignoring it, or delete it",
        )
    if folder in wasmfn_build.PROJECT_MOUNTS and wasmfn_log.is_connected():
        return Denial(
            "files",
            f"only top-level code can list {_shown(folder)}, because it is not a "
            "package: move the files into the function's package",
        )
    return None


def _shown(folder: str) -> str:
    return wasmfn_frames.shown_path(f"{folder}/") or "./"


def _caller(frame: FrameType | None) -> str:
    """Returns the name of the module that asked for the listing."""
    while frame and wasmfn_frames.package(frame) in ACCESSORS:
        frame = frame.f_back
    return str(frame.f_globals.get("__name__")) if frame else ""
