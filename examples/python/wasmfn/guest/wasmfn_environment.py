"""Records the environment variables that top-level code reads.

That code runs at build time, when no variable is set. The build reports the project's
reads, and no run silently uses a stale value.
"""

import contextlib
import os
import re
import sys
import traceback
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from types import FrameType
from typing import Any

import wasmfn_build
import wasmfn_import_check
import wasmfn_log

# Stands for all variables, when code lists or copies them.
_ALL = "*"
# The frames between a reader and the hooks.
_ACCESSORS = (__name__, "os", "_collections_abc", "collections.abc")


@dataclass
class _Read:
    location: str
    # Whether the project asked for the variable. Libraries also read their own.
    is_own: bool
    # pydantic-settings ignores case, and has a variable for each nested field.
    pattern: str | None = None


_reads: dict[str, _Read] = {}
_at_build: dict[str, str] = {}
# The locations that list the variables, and so read each one that top-level code set.
_listings: set[str] = set()


@contextlib.contextmanager
def recording() -> Iterator[None]:
    """Records the reads of os.environ and os.environb, which os.getenv uses."""
    kind: Any = type(os.environ)
    get, iterate, put = kind.__getitem__, kind.__iter__, kind.__setitem__
    interpreter_variables = set(os.environ)
    assigned: set[str] = set()

    def get_item(self: Any, key: Any) -> Any:
        if (name := os.fsdecode(key)) not in interpreter_variables:
            _record(name, is_set=name in assigned)
        return get(self, key)

    def iterate_keys(self: Any) -> Any:
        _record_all()
        return iterate(self)

    def set_item(self: Any, key: Any, value: Any) -> None:
        put(self, key, value)
        assigned.add(name := os.fsdecode(key))
        _forget_default(name)

    kind.__getitem__, kind.__iter__, kind.__setitem__ = get_item, iterate_keys, set_item
    try:
        yield
    finally:
        kind.__getitem__, kind.__iter__, kind.__setitem__ = get, iterate, put
        _at_build.update(os.environ)


def warnings() -> Iterator[str]:
    """Yields a warning for each variable that the project read."""
    for name, read in _reads.items():
        if name == _ALL:
            yield (
                f"{read.location}: top-level code reads all environment variables at "
                "build time, when none is set. Read them in RunFunction."
            )
        elif read.is_own:
            yield (
                f"{read.location}: top-level code reads {name} at build time, when it "
                "is not set. Read it in RunFunction; until then, a step that sets it "
                "fails."
            )


def reported() -> list[str]:
    """Returns the names of the variables that `warnings` reports."""
    return [name for name, read in _reads.items() if read.is_own]


def check() -> None:
    """Fails a run that sets a variable which the project has read at build time."""
    changed = [
        name for name, value in os.environ.items() if _at_build.get(name) != value
    ]
    for name in changed:
        if not (read := _find(name)):
            continue
        message = (
            f"top-level code read {name} at build time, when it was not set "
            f"({read.location})"
        )
        if read.is_own:
            raise RuntimeError(
                f"{message}. Read it in RunFunction, or do not set it for this step."
            )
        # The code may read it again, and usually does not depend on it.
        wasmfn_log.warn(message)
    if changed and (read := _reads.get(_ALL)):
        wasmfn_log.warn(
            "top-level code read all environment variables at build time "
            f"({read.location}), so it did not see those of this step"
        )


def _find(name: str) -> _Read | None:
    for read in _reads.values():
        if read.pattern and re.fullmatch(read.pattern, name):
            return read
    return _reads.get(name)


def _record(name: str, *, is_set: bool) -> None:
    if name in _reads and _reads[name].is_own:
        return
    frames = _callers()
    own = next(filter(_own_path, frames), None)
    location = _location(own or frames[0])
    if is_set and location in _listings:
        return
    # A library reads either a variable that the project names, or one of its own.
    is_own = own is not None and (own is frames[0] or _is_named(name, frames))
    if name not in _reads or (is_own and location != _reads[name].location):
        _reads[name] = _Read(location, is_own)


def _record_all() -> None:
    frames = _callers()
    own = next(filter(_own_path, frames), None)
    _listings.add(_location(own or frames[0]))
    if not own or _record_settings(frames, _location(own)):
        return
    # The standard library lists the variables to find those for proxies.
    if own is frames[0] or _package(frames[0]) not in sys.stdlib_module_names:
        _reads.setdefault(_ALL, _Read(_location(own), is_own=True))


def _forget_default(name: str) -> None:
    """Accepts a read that only precedes a default, as in `os.environ.setdefault`."""
    own = next(filter(_own_path, _callers()), None)
    if own and name in _reads and _reads[name].location == _location(own):
        _reads[name].is_own = False


def _record_settings(frames: list[FrameType], location: str) -> bool:
    """Records the fields of a pydantic-settings class, which copies all variables."""
    for frame in frames:
        if _package(frame) != "pydantic_settings":
            continue
        source = frame.f_locals.get("self")
        # This method is private. Without it, the build reports a read of all variables.
        if not hasattr(source, "_extract_field_info"):
            continue
        for name, pattern in _settings_variables(source):
            if not (name in _reads and _reads[name].is_own):
                _reads[name] = _Read(location, is_own=True, pattern=pattern)
        return True
    return False


def _settings_variables(source: Any) -> Iterator[tuple[str, str]]:
    delimiter = getattr(source, "env_nested_delimiter", None)
    nested = f"(?:{re.escape(delimiter)}.+)?" if delimiter else ""
    for field_name, field in source.settings_cls.model_fields.items():
        for _, name, _ in source._extract_field_info(field, field_name):
            if source.case_sensitive:
                yield name, re.escape(name) + nested
            else:
                yield name.upper(), f"(?i){re.escape(name)}{nested}"


def _callers() -> list[FrameType]:
    """Returns the frames from the reading code up to its module's top level."""
    frames: list[FrameType] = []
    for frame, _ in traceback.walk_stack(sys._getframe()):
        if frames or frame.f_globals.get("__name__") not in _ACCESSORS:
            frames.append(frame)
            if frame.f_code.co_name == "<module>":
                break
    return frames


def _is_named(name: str, frames: list[FrameType]) -> bool:
    """Whether one of the project's calling files, or any imported one, has the name."""
    word = re.compile(rf"\b{re.escape(name)}\b")
    modules = map(sys.modules.get, wasmfn_import_check.project_modules())
    files = {frame.f_code.co_filename for frame in filter(_own_path, frames)}
    files.update(str(module.__file__) for module in modules if module)
    return any(word.search(Path(file).read_text(errors="replace")) for file in files)


def _own_path(frame: FrameType) -> str | None:
    """Returns the path of a file of the project, or of one of its local packages."""
    file = frame.f_code.co_filename
    if _package(frame) in wasmfn_build.LOCAL_PACKAGES and os.path.isfile(file):
        return wasmfn_import_check.project_path(file) or _without_mount(file)
    return wasmfn_import_check.project_path(file)


def _location(frame: FrameType) -> str:
    path = _own_path(frame) or _without_mount(frame.f_code.co_filename)
    return f"{path}:{frame.f_lineno}"


def _without_mount(file: str) -> str:
    return re.sub(r"^/[^/]+/", "", file)


def _package(frame: FrameType) -> str:
    return str(frame.f_globals.get("__name__")).partition(".")[0]
