"""Decides whether a failed file operation might have succeeded in a pod."""

import errno
import os
import pathlib
import re
from collections.abc import Collection, Iterator
from types import FrameType

import wasmfn_build
import wasmfn_denials
import wasmfn_files
import wasmfn_frames
import wasmfn_log
import wasmfn_variables
from wasmfn_denials import Denial

# These packages use only the paths that their caller names.
ACCESSORS = frozenset(
    "bz2 codecs configparser contextlib fileinput genericpath glob gzip os pathlib "
    "shutil tarfile zipfile".split()
)
# These try paths that need not exist, as `os.path.realpath` does.
_PROBERS = ("importlib", "linecache", "posixpath", "tempfile", "zipimport")
_CODES = (errno.EACCES, errno.ENOENT, errno.EPERM, errno.EROFS)
_MOUNTED = re.compile(r"/\d+/")
# A developer's .env, in the project or in the working directory.
_DOTENV = re.compile(r"(?:/\d+/(?:.*/)?|/)\.env(?:\.[^/]*)?")
_NO_TMP = Denial(
    "files",
    "a module has /tmp only during a call, and only if wasmfn.yaml requires "
    "filesystem.privateTmp",
)
_NO_RESOLVER = Denial(
    "files",
    "a module has no /etc/resolv.conf, and cannot send DNS queries: use an HTTP API, "
    "or keep the function in its container",
)


def in_project(error: OSError) -> Denial | None:
    """Returns the denial for an error that has reached the project's code."""
    if str(error.strerror).startswith("No usable temporary directory"):
        return _NO_TMP
    path = _path_of(error)
    if path is None or _DOTENV.fullmatch(path):
        return None
    if "/run/secrets/kubernetes.io" in path:
        return wasmfn_denials.KUBERNETES
    if path == "/etc/resolv.conf":
        return _NO_RESOLVER
    if _is_below(path, ["/tmp"]):
        return None if os.path.isdir("/tmp") else _NO_TMP
    shown = wasmfn_frames.shown_path(path)
    if error.errno == errno.EROFS:
        return Denial("files", f"a module cannot write {shown}: use a private /tmp")
    if _is_local(path):
        return Denial(
            "files",
            f"the build omits {shown}, because it is hidden or ignored: "
            "rename it, or stop ignoring it",
        )
    if error.errno == errno.ENOENT and _is_absent_in_pod(path):
        return None
    return Denial(
        "files",
        f"a module cannot access {shown}: use a data file in the function's package, "
        "the step's config, or a credential (see docs/migration-recipes.md)",
    )


def in_library(error: OSError) -> Denial | None:
    """Returns the denial for a library's error, unless the library only probes."""
    path = _path_of(error)
    frames = wasmfn_frames.callers(ACCESSORS) if path else []
    if not path or not frames or wasmfn_frames.package(frames[0]) in _PROBERS:
        return None
    denial = in_project(error)
    if denial and (
        denial is wasmfn_denials.KUBERNETES
        or wasmfn_frames.is_own(frames[0])
        or (_is_below(path, wasmfn_files.omitted) and not path.endswith(".py"))
        or _is_named(path, frames)
    ):
        return denial
    return None


def _path_of(error: OSError) -> str | None:
    is_path = isinstance(error.filename, str | bytes | os.PathLike)
    if error.errno in _CODES and is_path and error.filename:
        return os.path.abspath(os.fsdecode(error.filename))
    return None


def _is_local(path: str) -> bool:
    is_hidden = "/." in path and wasmfn_frames.is_own_file(path)
    # This may be a folder that has only local files.
    folder, name = os.path.split(path)
    is_missing = name in wasmfn_build.MISSING_ENTRIES.get(folder, ())
    return is_hidden or is_missing or _is_below(path, wasmfn_build.LOCAL_FILES)


def _is_absent_in_pod(path: str) -> bool:
    """Whether the build has seen the path's folder, and no such file in it."""
    if not _MOUNTED.match(path):
        return False
    if not wasmfn_log.is_connected():
        return True
    return not (os.path.exists(path) or _is_below(path, wasmfn_files.omitted))


def _is_below(path: str, tops: Collection[str]) -> bool:
    return any(f"{path}/".startswith(f"{top}/") for top in tops)


def _is_named(path: str, frames: list[FrameType]) -> bool:
    """Whether a variable names the file, or the project names it or its folder."""
    variables = os.environ.items() if wasmfn_log.is_connected() else ()
    if names := [name for name, value in variables if value == path]:
        return not all(map(wasmfn_variables.is_harmless, names))
    # Libraries search these folders by themselves.
    searched = {"/", wasmfn_variables.POD_VARIABLES["HOME"]}
    wanted = {path, os.path.dirname(path)} - searched
    return not path.endswith(".py") and any(
        os.path.abspath(value) in wanted
        for frame in filter(wasmfn_frames.is_own, frames)
        for value in _paths_in(frame)
    )


def _paths_in(frame: FrameType) -> Iterator[str]:
    code = frame.f_code
    values = [*code.co_consts, *frame.f_locals.values()]
    values += map(frame.f_globals.get, code.co_names)
    return (str(each) for each in values if type(each) in (str, pathlib.PosixPath))
