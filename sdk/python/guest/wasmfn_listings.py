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
_SEARCHERS = ("importlib.metadata", "importlib_metadata", "pkg_resources", "wasmfn_")


def install() -> None:
    """Wraps the two functions that `glob`, `os.walk` and `pathlib` use too."""
    os.listdir = _checked(os.listdir)
    os.scandir = _checked(os.scandir)


def _checked(list_folder: Callable[..., Any]) -> Any:
    def wrapper(path: Any = None) -> Any:
        if isinstance(path, str | bytes | os.PathLike):
            denial = _denial(os.path.abspath(os.fsdecode(path)))
            if denial and _is_for_function(sys._getframe().f_back):
                wasmfn_denials.report(denial)
        return list_folder(path)

    return wrapper


def _denial(folder: str) -> Denial | None:
    shown = wasmfn_frames.shown_path(f"{folder}/") or "./"
    if names := wasmfn_build.MISSING_ENTRIES.get(folder):
        return Denial(
            "files",
            f"the listing of {shown} lacks {names[0]}, which the build omits because "
            "it is ignored: stop ignoring it, or delete it",
        )
    if folder in wasmfn_build.PROJECT_MOUNTS and wasmfn_log.is_connected():
        return Denial(
            "files",
            f"only top-level code can list {shown}, because it is not a package: "
            "move the files into the function's package",
        )
    return None


def _is_for_function(frame: FrameType | None) -> bool:
    """Whether the code that asked for the listing may compose from it."""
    while frame and wasmfn_frames.package(frame) in ACCESSORS:
        frame = frame.f_back
    return not (frame and str(frame.f_globals.get("__name__")).startswith(_SEARCHERS))
