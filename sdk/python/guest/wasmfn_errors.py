"""Recognizes the interpreter's errors that only the sandbox causes, even caught ones.

Libraries probe for files, modules and functions, and handle their absence. Such an
error is therefore a denial only once it reaches the project's own code.
"""

import errno
import os
import re
import sys
from collections.abc import Iterator
from types import CodeType

import wasmfn_build
import wasmfn_denials
import wasmfn_frames
import wasmfn_import_check
import wasmfn_missing
import wasmfn_missing_files
from wasmfn_denials import Denial

# Debuggers, coverage tools and profilers use the lower IDs.
_TOOL_ID = 4
_READ_VARIABLE = type(os.environ).__getitem__.__code__
_RESOURCE_ERRORS = (MemoryError, OSError, RuntimeError)
_C_INTEGER = re.compile(r"index-sized integer|to C (?:s?size_t|(?:unsigned )?long)$")

_MEMORY = Denial("memory", "an allocation failed: use less memory")
_STACK = Denial("stack", "the interpreter's stack overflowed: nest data or calls less")
_THREADS = Denial(
    "threads", "a module cannot start a thread: use asyncio, or call the code directly"
)
_INTEGERS = Denial(
    "apis", "a length or an index exceeds sys.maxsize, which has 32 bits in a module"
)
_SOURCE = Denial("files", "only top-level code can read source files")
_SYSTEM_CALL = Denial("apis", "WASI does not support this system call")


def install() -> None:
    """Observes each exception, in every frame that it passes."""
    event = sys.monitoring.events.RAISE
    sys.monitoring.use_tool_id(_TOOL_ID, "wasmfn")
    sys.monitoring.register_callback(_TOOL_ID, event, _observe)
    sys.monitoring.set_events(_TOOL_ID, event)


def _observe(code: CodeType, _offset: int, error: BaseException) -> None:
    if wasmfn_frames.is_own_file(code.co_filename):
        denial = next(filter(None, map(_in_project, _with_causes(error))), None)
    elif isinstance(error, _RESOURCE_ERRORS):
        denial = _in_library(error)
    elif code is _READ_VARIABLE and _looks_for_cluster(error):
        denial = wasmfn_denials.KUBERNETES
    else:
        return
    if denial:
        wasmfn_denials.report(denial)


def _with_causes(error: BaseException | None) -> Iterator[BaseException]:
    seen: set[int] = set()
    while error is not None and id(error) not in seen:
        seen.add(id(error))
        yield error
        error = error.__cause__ or error.__context__


def _in_project(error: BaseException) -> Denial | None:
    if denial := wasmfn_denials.mark_of(error) or _denied_resource(error):
        return denial
    message = _message(error)
    match error:
        case ModuleNotFoundError():
            return wasmfn_missing.import_denial(error)
        case AttributeError():
            return wasmfn_missing.attribute_denial(error)
        case OSError() if message == "could not get source code":
            return _SOURCE
        case OSError(errno=errno.ENOSYS | errno.ENOTSUP, filename2=None):
            return _SYSTEM_CALL
        case OSError():
            return wasmfn_missing_files.in_project(error)
        case OverflowError() if _C_INTEGER.search(message):
            return _INTEGERS
        case ValueError() if message.startswith("unsupported hash algorithm "):
            if (name := message.split()[-1].lower()) in wasmfn_build.NATIVE_HASHES:
                return Denial("apis", f"hashlib lacks {name}: a module has no OpenSSL")
    return None


def _in_library(error: BaseException) -> Denial | None:
    denial = _denied_resource(error)
    if denial is wasmfn_denials.PROCESSES and wasmfn_frames.describes_machine():
        return None
    if denial is None and isinstance(error, OSError):
        return wasmfn_missing_files.in_library(error)
    return denial


def _denied_resource(error: BaseException) -> Denial | None:
    """Recognizes the errors that are denials whichever code catches them."""
    message = _message(error)
    match error:
        case MemoryError() | RecursionError() if "stack overflow" in message.lower():
            return _STACK
        case MemoryError() if not message:
            return _MEMORY
        case RuntimeError() if message == "can't start new thread":
            return _THREADS
        case OSError() if message == "wasi does not support processes.":
            return wasmfn_denials.PROCESSES
    return None


def _looks_for_cluster(error: BaseException) -> bool:
    """Whether the project or a Kubernetes client missed the variable of every pod."""
    return _message(error) == "KUBERNETES_SERVICE_HOST" and any(
        wasmfn_frames.is_own(frame)
        or wasmfn_frames.package(frame) in wasmfn_import_check.KUBERNETES_CLIENTS
        for frame in wasmfn_frames.callers(wasmfn_frames.VARIABLE_ACCESSORS)[:1]
    )


def _message(error: BaseException) -> str:
    """Unlike `str`, this does not call a method of the project's exception class."""
    match error.args:
        case [*_, str(message)]:
            return message
    return ""
