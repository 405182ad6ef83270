"""Reads `fallbacks` of wasmfn.yaml, and fails the build for all other denials."""

import re
from collections.abc import Collection, Iterable
from pathlib import Path

from .errors import BuildError
from .files import read_text

_COMMENT = re.compile(r"(?:^|(?<=\s))#.*", re.MULTILINE)
# A top-level key, with a flow list or the lines of a block list.
_LIST = re.compile(
    r"""^["']?fallbacks["']?[ \t]*:(\s*\[[^\]]*\]|(?:\s*\n[ \t]*-\s+\S+)+)""",
    re.MULTILINE,
)


def read(manifest: Path = Path("wasmfn.yaml")) -> list[str]:
    """Returns the listed features. The runtime validates them."""
    text = read_text(manifest) if manifest.is_file() else ""
    match = _LIST.search(_COMMENT.sub("", text))
    return re.findall(r"\w[\w-]*", match[1]) if match else []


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
