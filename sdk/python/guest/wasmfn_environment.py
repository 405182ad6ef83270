"""Records the environment variables that top-level code reads.

That code runs at build time, without the step's variables. The build reports the
project's reads, and no run silently uses a stale value.
"""

import contextlib
import linecache
import os
import re
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from types import FrameType
from typing import Any

import wasmfn_build
import wasmfn_denials
import wasmfn_frames
import wasmfn_import_check
import wasmfn_variables
from wasmfn_denials import Denial
from wasmfn_variables import POD_VARIABLES

# Stands for all variables, when code lists or copies them.
_ALL = "*"
_REMEDY = "Read it in RunFunction, or do not set it for this step"
# A line that sets a default, and keeps the variable's value nowhere else.
_ONLY_SETS = re.compile(r"\s*(?:if .*:\s*)?[\w.]+(?:\.setdefault\(|\.update\(|\[)")


@dataclass
class _Read:
    location: str
    # Whether the project asked for the variable. Libraries also read their own.
    is_own: bool
    # pydantic-settings ignores case, and has a variable for each nested field.
    pattern: str | None = None
    # Whether the read only precedes a default, which a step's value replaces.
    is_default: bool = False


_reads: dict[str, _Read] = {}
_at_build: dict[str, str] = {}
# The variables that top-level code assigned without reading them first.
_overridden: set[str] = set()
# The locations that list the variables, and so read each one that top-level code set.
_listings: set[str] = set()


@contextlib.contextmanager
def recording() -> Iterator[None]:
    """Records the reads of os.environ and os.environb, which os.getenv uses."""
    kind: Any = type(os.environ)
    get, iterate, put = kind.__getitem__, kind.__iter__, kind.__setitem__
    interpreter_variables = set(os.environ) - POD_VARIABLES.keys()
    assigned = set(POD_VARIABLES)

    def get_item(self: Any, key: Any) -> Any:
        if (name := os.fsdecode(key)) not in interpreter_variables:
            _record(name, is_set=name in assigned)
            # `setdefault` assigns nothing to a variable that is already set.
            is_setdefault = sys._getframe(1).f_code is kind.setdefault.__code__
            if is_setdefault and name in POD_VARIABLES and name in _reads:
                _accept_default(_reads[name])
        return get(self, key)

    def iterate_keys(self: Any) -> Any:
        _record_all()
        return iterate(self)

    def set_item(self: Any, key: Any, value: Any) -> None:
        put(self, key, value)
        assigned.add(name := os.fsdecode(key))
        if name in _reads:
            _accept_default(_reads[name])
        else:
            _overridden.add(name)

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
                "build time, without the step's. Read them in RunFunction; until then, "
                "a step that sets one fails."
            )
        elif read.is_own and name not in POD_VARIABLES:
            yield (
                f"{read.location}: top-level code reads {name} at build time, when it "
                "is not set. Read it in RunFunction; until then, a step that sets it "
                "fails."
            )


def reported() -> list[str]:
    """Returns the names of the variables that `warnings` reports."""
    return [name for name, read in _reads.items() if read.is_own]


def start_call() -> None:
    """Refuses each of the step's variables that would have had an effect at startup."""
    for name in _overridden & _at_build.keys():
        os.environ[name] = _at_build[name]
    for name, value in os.environ.items():
        wasmfn_variables.check(name)
        if _at_build.get(name) != value and (cause := _why_unseen(name)):
            wasmfn_denials.report(Denial("env", f"{cause}. {_REMEDY}"))


def _why_unseen(name: str) -> str | None:
    """Returns which code has missed a variable. Raises if it is the project's own."""
    read = _find(name)
    if read and not read.is_default:
        state = "had its default value" if name in POD_VARIABLES else "was not set"
        cause = (
            f"top-level code read {name} at build time, when it {state} "
            f"({read.location})"
        )
        if read.is_own:
            raise RuntimeError(f"{cause}. {_REMEDY}.")
        if not wasmfn_variables.is_harmless(name):
            return cause
    if location := wasmfn_build.SERVER_VARIABLES.get(name):
        return (
            f"only the gRPC server's startup code reads {name} ({location}), "
            "and a module does not run that code"
        )
    if _ALL in _reads and not wasmfn_variables.is_harmless(name):
        return (
            "top-level code read all environment variables at build time "
            f"({_reads[_ALL].location}), when {name} was not set"
        )
    return None


def _find(name: str) -> _Read | None:
    for read in _reads.values():
        if read.pattern and re.fullmatch(read.pattern, name):
            return read
    return _reads.get(name)


def _record(name: str, *, is_set: bool) -> None:
    if name in _overridden or (name in _reads and _reads[name].is_own):
        return
    frames = _callers()
    own = next(filter(wasmfn_frames.is_own, frames), None)
    location = wasmfn_frames.location(own or frames[0])
    if is_set and location in _listings:
        return
    # A library reads either a variable that the project names, or one of its own.
    is_own = own is not None and (own is frames[0] or _is_named(name, frames))
    if name not in _reads or (is_own and location != _reads[name].location):
        _reads[name] = _Read(location, is_own)


def _record_all() -> None:
    frames = _callers()
    own = next(filter(wasmfn_frames.is_own, frames), None)
    _listings.add(wasmfn_frames.location(own or frames[0]))
    if not own or _record_settings(frames, wasmfn_frames.location(own)):
        return
    # The standard library lists the variables to find those for proxies.
    if (
        own is frames[0]
        or wasmfn_frames.package(frames[0]) not in sys.stdlib_module_names
    ):
        _reads.setdefault(_ALL, _Read(wasmfn_frames.location(own), is_own=True))


def _accept_default(read: _Read) -> None:
    """Accepts a read that only precedes a default, as in `os.environ.setdefault`."""
    frames = _callers()
    frame = next(filter(wasmfn_frames.is_own, frames), frames[0])
    line = linecache.getline(frame.f_code.co_filename, frame.f_lineno)
    keeps_value = frame is frames[0] and not _ONLY_SETS.match(line)
    if read.location == wasmfn_frames.location(frame) and not keeps_value:
        read.is_own, read.is_default = False, True


def _record_settings(frames: list[FrameType], location: str) -> bool:
    """Records the fields of a pydantic-settings class, which copies all variables."""
    for frame in frames:
        if wasmfn_frames.package(frame) != "pydantic_settings":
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
    return wasmfn_frames.callers(wasmfn_frames.VARIABLE_ACCESSORS) or [sys._getframe()]


def _is_named(name: str, frames: list[FrameType]) -> bool:
    """Whether one of the project's calling files, or any imported one, has the name."""
    # `locale.LC_ALL` is a constant, not the variable.
    word = re.compile(rf"(?<!locale\.)\b{re.escape(name)}\b")
    modules = map(sys.modules.get, wasmfn_import_check.project_modules())
    files = {frame.f_code.co_filename for frame in filter(wasmfn_frames.is_own, frames)}
    files.update(str(module.__file__) for module in modules if module)
    return any(word.search(Path(file).read_text(errors="replace")) for file in files)
