"""Decides from which folders the module imports the project."""

import re
import shutil
from collections.abc import Iterator
from pathlib import Path

from .errors import GENERATE_MODELS
from .files import is_utf16, source_files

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


def folders(package: str | None, stage: Path) -> list[Path]:
    """Returns the project's folder and its src folder, or a copy as one package.

    The copy resolves symbolic links, because the build can read only below its folders.
    """
    project = Path.cwd()
    if package is None:
        return [project, *filter(Path.is_dir, [project / "src"])]
    # Bytecode stays, so that only changed files are compiled again.
    for file in list(stage.rglob("*")):
        if file.is_file() and file.suffix != ".pyc":
            file.unlink()
    _copy(project, stage / package, _ADDED | _DEPENDENCY_FILES, ())
    shutil.copy2(project / "module.py", stage)
    return [stage]


def hints(failure: str) -> Iterator[str]:
    """Yields causes of a failed import that only the project's files show."""
    missing = set(re.findall(r"No module named '([\w.]+)'", failure))
    for name in sorted(missing):
        if Path(name).is_dir() or Path(f"{name}.py").is_file():
            yield f"{name} is in the function's package: import it as .{name}"
    names = {name.rpartition(".")[2] for name in missing}
    for file in source_files(Path()):
        if not file.exists():
            yield f"{file} links to the missing {file.readlink()}: {GENERATE_MODELS}"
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


def _copy(
    source: Path, target: Path, skipped: frozenset[str], parents: tuple[Path, ...]
) -> None:
    if source.resolve() in parents:
        return
    target.mkdir(parents=True, exist_ok=True)
    for entry in source.iterdir():
        if entry.name in skipped or entry.name.startswith((".", "__pycache__")):
            continue
        if entry.is_file():
            shutil.copy2(entry, target)
        elif entry.is_dir() and not (entry / "pyvenv.cfg").exists():
            _copy(entry, target / entry.name, frozenset(), (*parents, source.resolve()))
