"""Copies the project to the folder from which the module imports it."""

import filecmp
import os
import re
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from .errors import GENERATE_MODELS
from .files import is_readable_file, is_utf16, source_files
from .local_files import Selection

# What `module init` and the build add to the project.
_ADDED = frozenset({"build", "module.py", "out", "wasmfn", "wasmfn.yaml"})
# These are not data files, and the URL of a package index can contain a password.
_DEPENDENCY_FILES = frozenset(
    {
        "poetry.lock",
        "poetry.toml",
        "pyproject.toml",
        "requirements.txt",
        "uv.lock",
        "uv.toml",
    }
)
# A folder with more data files is listed with their number.
_MAX_LISTED = 10


class Layout(NamedTuple):
    """How the module imports the project."""

    # The file that becomes module.py.
    entry: Path
    # The package name of the project's folder, or None if the folder is on the path.
    package: str | None


class Omitted(NamedTuple):
    """The local files that a copy lacks, relative to it. See `Selection`."""

    local: list[Path]
    files: list[Path]


def stage(layout: Layout, folder: Path) -> Omitted:
    """Copies the project without its local files, or makes it one package.

    The copy resolves symbolic links, because the build can read only below its folders.
    """
    entry, package = layout
    skipped = _ADDED | _DEPENDENCY_FILES if package else {"out", "wasmfn"}
    selection = Selection(Path(), skipped)
    prefix = Path(package or "")
    copies = {folder / prefix / file: file for file in selection.shared}
    if entry.is_file():
        copies[folder / "module.py"] = entry
    folder.mkdir(exist_ok=True)
    _prune(folder, {each for copy in copies for each in (copy, *copy.parents)}, copies)
    for copy, file in copies.items():
        if not copy.exists():
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(file, copy)
    foreign = _foreign_output()
    local = selection.local | {_output_entry(file) for file in foreign}
    omitted = [file for file in selection.omitted if not _is_own_output(file)]
    return Omitted(
        local=[prefix / file for file in sorted(local)],
        files=[prefix / file for file in omitted + foreign],
    )


def _output_entry(file: Path) -> Path:
    """Returns the entry of out/ that holds the file."""
    return Path(*file.parts[:2])


def _is_own_output(file: Path) -> bool:
    """Whether an earlier build wrote the file, to out/ or to its `--output-dir`."""
    manifest = file.with_name("wasmfn.yaml")
    is_output_folder = file.is_relative_to("out") or manifest.exists()
    return is_output_folder and (file == manifest or file.suffix == ".wasm")


def _foreign_output() -> list[Path]:
    """Returns the files that other tools have written to the build's output folder."""
    return [
        file
        for file in Path("out").rglob("*")
        if file.is_file()
        and not any(part.startswith(".") for part in file.parts)
        and not _is_own_output(file)
    ]


def hints(failure: str) -> Iterator[str]:
    """Yields causes of a failed import that only the project's files show."""
    missing = set(re.findall(r"No module named '([\w.]+)'", failure))
    for name in sorted(missing):
        if Path(name).is_dir() or Path(f"{name}.py").is_file():
            yield f"{name} is in the function's package: import it as .{name}"
    names = {name.rpartition(".")[2] for name in missing}
    for file in source_files(Path()):
        if os.path.islink(file) and not os.path.exists(file):
            yield f"{file} links to the missing {file.readlink()}: {GENERATE_MODELS}"
        elif not is_readable_file(file):
            if file.stem in names:
                yield f"{file} is not readable"
        elif file.name in names and file.read_bytes().startswith(b"../"):
            yield (
                f"{file} is a symbolic link that Git checked out as a file: "
                "clone with `git -c core.symlinks=true`"
            )
        elif file.suffix == ".py" and is_utf16(file.read_bytes()):
            yield f"{file} is UTF-16: save it as UTF-8"


def list_files(paths: list[str]) -> str:
    """Returns a list of files for a message."""
    by_folder: dict[Path, list[str]] = {}
    for path in paths:
        by_folder.setdefault(Path(path).parent, []).append(path)
    return ", ".join(
        f"{folder}/ ({len(files)} files)"
        if len(files) > _MAX_LISTED
        else ", ".join(files)
        for folder, files in by_folder.items()
    )


def omission_note(files: list[Path]) -> str | None:
    """Names the omitted files, except hidden ones that rarely hold settings."""
    names = [
        str(file)
        for file in files
        if not file.name.startswith(".") or file.name.startswith((".env", ".secret"))
    ]
    if not names:
        return None
    return f"the build omits these hidden or ignored files: {list_files(names)}"


def _prune(folder: Path, wanted: set[Path], copies: dict[Path, Path]) -> None:
    """Deletes outdated copies. Bytecode stays, so only changed files are compiled."""
    for entry in folder.iterdir():
        if not entry.is_dir():
            if entry not in copies or not filecmp.cmp(copies[entry], entry):
                entry.unlink()
        elif entry in wanted and entry not in copies:
            _prune(entry, wanted, copies)
        elif entry.name != "__pycache__":
            shutil.rmtree(entry)
