"""Reports denials: failures that only the sandbox causes.

The function may catch such an error and return a response that lacks resources. The
runtime therefore fails the call, unless `fallbacks` in wasmfn.yaml lists the feature.
For top-level code, the builder does the same.
"""

from typing import NamedTuple

import wasmfn_frames
import wasmfn_log

_MAX_REASON_BYTES = 480


class Denial(NamedTuple):
    feature: str
    # What was attempted, and the remedy.
    reason: str


KUBERNETES = Denial(
    "kubernetes",
    "a module has no kubeconfig: request resources from Crossplane with Requirements "
    "(see docs/migration-recipes.md)",
)
PROCESSES = Denial("processes", "a module cannot start processes")
SOCKETS = Denial("sockets", "a module has no sockets; use urllib or requests for HTTP")

# The denials of top-level code, each with its first location. Those of the project
# fail the build. Those of a library that is being imported are notes.
of_project: dict[Denial, str] = {}
of_libraries: dict[Denial, str] = {}
_sent_features: set[str] = set()


def start_call() -> None:
    """Opts in to the denials that the host sees. CPython retries no allocation."""
    wasmfn_log.send("wasmfn.strict", features="http,files,memory")


def report(denial: Denial) -> None:
    """Sends a denial to the runtime, or records it for the builder."""
    if denial.feature in _sent_features:
        return
    own = wasmfn_frames.own_caller()
    if wasmfn_log.is_connected():
        suffix = f" ({wasmfn_frames.location(own)})" if own else ""
        reason = _one_line(denial.reason + suffix)
        wasmfn_log.send("wasmfn.denied", feature=denial.feature, reason=reason)
        _sent_features.add(denial.feature)
    elif own:
        of_project.setdefault(denial, wasmfn_frames.location(own))
    elif frames := wasmfn_frames.callers():
        of_libraries.setdefault(denial, wasmfn_frames.location(frames[-1]))


def refusal(denial: Denial) -> OSError:
    """Reports a denial, and returns the error to raise."""
    report(denial)
    return marked(OSError(denial.reason), denial)


def marked[Error: BaseException](error: Error, denial: Denial) -> Error:
    """Returns the error, which becomes a denial if it reaches the project's code."""
    vars(error)["wasmfn_denial"] = denial
    return error


def mark_of(error: BaseException) -> Denial | None:
    return vars(error).get("wasmfn_denial")


def missing_attribute(name: str, feature: str, cause: str) -> AttributeError:
    """Returns the error for a name that a pod has. Only libraries may probe for it."""
    denial = Denial(feature, f"{name} is not available: {cause}")
    # The import system and `inspect` probe every module for names such as `__path__`.
    if name.endswith("__"):
        return AttributeError(denial.reason)
    if wasmfn_frames.is_called_directly():
        report(denial)
    return marked(AttributeError(denial.reason), denial)


def _one_line(text: str) -> str:
    encoded = " ".join(text.split()).encode(errors="backslashreplace")
    return encoded[:_MAX_REASON_BYTES].decode(errors="ignore")
