"""Reads `fallbacks` of wasmfn.yaml, and fails the build for all other denials."""

import os
import subprocess
from collections.abc import Collection, Iterable
from pathlib import Path

from .errors import BuildError
from .files import read_text

_READER = Path(__file__).parent.parent / "manifest.sh"


def read() -> list[str]:
    """Returns the listed features, which the CLI or else manifest.sh has read."""
    if (listed := os.environ.get("WASMFN_MANIFEST_FALLBACKS")) is not None:
        return listed.split()
    command = ["bash", "-c", read_text(_READER), _READER.name, "FALLBACKS"]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    if result.returncode != 0:
        raise BuildError(result.stderr.strip())
    return result.stdout.split()


def enforce(denials: Iterable[tuple[str, str]], listed: Collection[str]) -> None:
    """Raises BuildError for the features and messages that have no fallback."""
    refused = {
        message: feature for feature, message in denials if feature not in listed
    }
    if refused:
        features = ", ".join(sorted({*listed, *refused.values()}))
        hint = (
            "This code works in a pod. If the function's response is correct without "
            f"it, add this to wasmfn.yaml: fallbacks: [{features}]"
        )
        raise BuildError("\n".join([*refused, hint]))
