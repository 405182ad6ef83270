"""Reads project files, in the encodings in which Windows tools save them."""

import codecs
import os
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from .errors import BuildError

_GENERATED = frozenset({"build", "dist", "node_modules", "out"})


def is_utf16(data: bytes) -> bool:
    return data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))


def read_text(file: Path) -> str:
    """Returns the text without a byte order mark, and with Unix line endings."""
    encoding = "utf-16" if is_utf16(file.read_bytes()) else "utf-8-sig"
    return file.read_text(encoding=encoding, errors="replace")


def read_table(file: Path, *keys: str) -> dict[str, Any]:
    """Returns a table of a TOML file. It is empty if the table or file is missing."""
    try:
        table = tomllib.loads(read_text(file))
    except FileNotFoundError:
        return {}
    except tomllib.TOMLDecodeError as error:
        raise BuildError(f"{file}: {error}") from error
    for key in keys:
        table = table.get(key, {})
    return table


def source_files(root: Path) -> Iterator[Path]:
    """Yields the files below a folder, except environments and build output."""
    for folder, subfolders, names in os.walk(root):
        subfolders[:] = [
            name
            for name in subfolders
            if not name.startswith((".", "__pycache__"))
            and not name.endswith(".egg-info")
            and not (name in _GENERATED and Path(folder) == root)
            and not Path(folder, name, "pyvenv.cfg").exists()
        ]
        yield from (Path(folder, name) for name in names)
