"""Separates a project's files from those that only a developer's machine has.

Whatever top-level code reads ends up in the module, so it never sees a local file.
"""

import contextlib
import filecmp
import os
import re
import shutil
from collections.abc import Collection, Iterator
from pathlib import Path

from .environment import Environment
from .files import has_generated_header
from .ignore_rules import IgnoreRules

_TOOL_FOLDERS = re.compile(r"__pycache__|node_modules|.*\.egg-info")
# Generated code is often ignored, and needed. Its name or first lines identify it.
_GENERATED_NAME = re.compile(r".*_pb2(?:_grpc)?|_*(?:init|version)_*")
# In an ignored folder, a rule for such a name is about a tool's output too.
_GENERATED_WORD = re.compile(r"(?:^|_)(?:gen|generated|pb2?)(?:$|_)")
# The sources in an ignored folder count as generated, unless it has such a name.
_SETTINGS_FOLDER = re.compile(
    r"(?:^|[._-])(?:conf|config|credential|dev|env|local|private|secret|setting)s?(?:$|[_-])"
)
# A source with such a name needs a generator's header, also in an ignored folder.
_SETTINGS_FILE = re.compile(r"secrets|credentials|local_\w+|\w+_local")


class Selection:
    """The files below a folder, as relative paths. It follows symbolic links."""

    def __init__(self, root: Path, skipped: Collection[str] = ()) -> None:
        self.shared: list[Path] = []
        # The omitted files. A hidden or ignored folder stands for those in it.
        self.local: set[Path] = set()
        # Each omitted file that the function's image may have.
        self.omitted: list[Path] = []
        self._root = root.resolve()
        self._rules = IgnoreRules(self._root)
        # The sources that count as generated only because their folder is ignored.
        self._presumed: list[Path] = []
        # The other files by their names, and whether each is omitted.
        self._originals: dict[str, dict[Path, bool]] = {}
        for entry in self._root.iterdir():
            if entry.name not in skipped:
                self._visit(entry, (self._root,), None)
        names = {
            name for file in self._presumed for name in (file.name, _similar(file))
        }
        self._ignored_names = self._rules.ignored_names(names)
        for file in self._presumed:
            if self._is_local_copy(self._root / file):
                self._omit(file, file)
            else:
                self.shared.append(file)

    def _visit(self, entry: Path, parents: tuple[Path, ...], top: Path | None) -> None:
        """`top` is the outermost local folder that has the entry, if any."""
        if _TOOL_FOLDERS.fullmatch(entry.name) or os.path.exists(entry / "pyvenv.cfg"):
            return
        relative = entry.relative_to(self._root)
        if entry.name.startswith(".") or not os.access(entry, os.R_OK):
            self._omit(relative, relative)
            return
        target = entry.resolve() if entry.is_symlink() else parents[-1] / entry.name
        local = (top or relative) if self._is_local(entry, target) else None
        if entry.is_file():
            if local and not _is_generated(entry, top):
                self._omit(relative, local)
                self._originals.setdefault(entry.name, {})[entry] = True
            elif local and top and not _GENERATED_NAME.fullmatch(entry.stem):
                self._presumed.append(relative)
            else:
                self.shared.append(relative)
                self._originals.setdefault(entry.name, {})[entry] = False
        elif entry.is_dir() and target not in parents:
            for child in entry.iterdir():
                self._visit(child, (*parents, target), local)

    def _omit(self, file: Path, local: Path) -> None:
        self.local.add(local)
        if not self._rules.only_docker_ignores(self._root / file):
            self.omitted.append(file)

    def _is_local_copy(self, file: Path) -> bool:
        """Whether the file's original is omitted, or else a rule ignores its name."""
        if _GENERATED_WORD.search(file.stem) or has_generated_header(file):
            return False
        omitted = [
            is_omitted
            for original, is_omitted in self._originals.get(file.name, {}).items()
            if not original.is_symlink() and filecmp.cmp(file, original, shallow=False)
        ]
        if omitted:
            return all(omitted)
        ignored = self._ignored_names
        return file.name in ignored and _similar(file) not in ignored

    def _is_local(self, entry: Path, target: Path) -> bool:
        if self._rules.ignores(entry):
            return True
        if target == entry:
            return False
        parts = Path(os.path.relpath(target, self._root)).parts
        is_hidden = any(part.startswith(".") and part != ".." for part in parts)
        return is_hidden or self._rules.ignores(target)


def _similar(file: Path) -> str:
    """A rule that also ignores this name, such as `*secret*`, is not about one file."""
    return f"{file.stem}x.py"


def _is_generated(file: Path, local_folder: Path | None) -> bool:
    if file.suffix != ".py":
        return False
    if local_folder:
        if _SETTINGS_FILE.fullmatch(file.stem) and not has_generated_header(file):
            return False
        return not _SETTINGS_FOLDER.search(local_folder.name)
    return bool(_GENERATED_NAME.fullmatch(file.stem)) or has_generated_header(file)


def in_packages(installed: Environment) -> list[Path]:
    """Returns the local files that local packages installed, below site-packages."""
    found: list[Path] = []
    for source, files in installed.local_contents().items():
        shared = set(Selection(source).shared) if source.is_dir() else set()
        for file in sorted(set(files) - shared):
            # A package's files may be in a folder such as src.
            originals = [Path(folder, file) for folder in ("", "src", "lib")]
            is_ignored = shared.isdisjoint(originals) and any(
                (source / each).is_file() for each in originals
            )
            is_hidden = any(part.startswith(".") for part in file.parts)
            if (is_hidden or is_ignored) and (installed.packages / file).is_file():
                found.append(file)
    return found


def missing_entries(omitted: list[Path]) -> dict[Path, set[str]]:
    """Returns the names that the listing of each folder lacks without these files.

    Hidden files and bytecode do not count.
    """
    missing: dict[Path, set[str]] = {}
    for file in omitted:
        if not file.name.startswith(".") and file.suffix != ".pyc":
            entry = next(each for each in (file, *file.parents) if each.parent.exists())
            missing.setdefault(entry.parent, set()).add(entry.name)
    return missing


@contextlib.contextmanager
def set_aside(installed: Environment, files: list[Path]) -> Iterator[None]:
    """Removes files from site-packages for a while. A native server still gets them."""
    paths = [installed.packages / file for file in files]
    with contextlib.ExitStack() as stack:
        # If the build is killed, the missing stamp makes the next one install again.
        for index, path in enumerate([installed.stamp, *paths] if paths else []):
            aside = installed.root / f"wasmfn-aside-{index}"
            shutil.move(path, aside)
            stack.callback(shutil.move, aside, path)
        yield
