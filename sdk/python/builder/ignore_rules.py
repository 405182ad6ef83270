"""Decides which files .gitignore and .dockerignore exclude."""

import functools
import os
import re
import shutil
import subprocess
from pathlib import Path

from .files import read_text

_TOKEN = re.compile(r"\*\*/?|\[[!^]?[\w.-]+\]|\\.|.")
_WILDCARDS = {"**/": "(?:.*/)?", "**": ".+", "*": "[^/]*", "?": "[^/]"}


class IgnoreRules:
    """The rules for the files below one folder."""

    def __init__(self, root: Path) -> None:
        self._root = root
        self._by_git = _ignored_by_git(root)
        # A Dockerfile's context can be any folder of the repository.
        folders = [root, *root.parents]
        top = next((each for each in folders if (each / ".git").exists()), root)
        self._outer = folders[1 : folders.index(top) + 1]
        self._contexts = [
            each for each in (root, *self._outer) if (each / ".dockerignore").is_file()
        ]

    def ignores(self, path: Path) -> bool:
        """Whether Git or Docker ignores an absolute path, or a folder that has it."""
        if not path.is_relative_to(self._root):
            return path.is_file() and _rules_of(path.parent).ignores(path)
        return self._git_ignores(path) or self._docker_ignores(path)

    def only_docker_ignores(self, path: Path) -> bool:
        """Whether a path below the root is a source that stays out of the image."""
        return self._docker_ignores(path) and not self._git_ignores(path)

    def ignored_names(self, names: set[str]) -> set[str]:
        """Returns the file names that Git or Docker ignores in any folder."""
        ignored = {name for name in names if self.ignores(self._root / "index" / name)}
        if self._by_git is None or not names:
            return ignored
        result = subprocess.run(
            "git check-ignore -z --stdin".split(),
            input=os.fsencode("\0".join(f"index/{name}" for name in names)),
            cwd=self._root,
            capture_output=True,
            check=False,
        )
        paths = os.fsdecode(result.stdout).split("\0")
        return ignored | {path.removeprefix("index/") for path in paths}

    def _git_ignores(self, path: Path) -> bool:
        inner = path.parents[: len(path.parts) - len(self._root.parts)]
        if self._by_git is None:
            return self._matches(".gitignore", [*inner, *self._outer], path)
        return not self._by_git.isdisjoint([path, *inner])

    def _docker_ignores(self, path: Path) -> bool:
        return self._matches(".dockerignore", self._contexts, path)

    def _matches(self, name: str, folders: list[Path], path: Path) -> bool:
        for folder in folders:
            verdict = _verdict(folder / name, path)
            # A file that excludes the whole project is meant for another one.
            if verdict is not None and not (
                folder in self._outer and _verdict(folder / name, self._root)
            ):
                return verdict
        return False


_rules_of = functools.cache(IgnoreRules)


def _ignored_by_git(root: Path) -> set[Path] | None:
    """Returns None if Git is missing, or does not manage the folder."""
    if not shutil.which("git"):
        return None
    command = "git ls-files -z --others --ignored --exclude-standard --directory"
    result = subprocess.run(command.split(), cwd=root, capture_output=True, check=False)
    names = filter(None, result.stdout.split(b"\0"))
    ignored = {root / os.fsdecode(name) for name in names}
    return ignored if result.returncode == 0 and root not in ignored else None


def _verdict(file: Path, path: Path) -> bool | None:
    """Whether the file's last matching pattern excludes the path, if there is one."""
    if not (patterns := _patterns(file)):
        return None
    relative = path.relative_to(file.parent).as_posix() + ("/" if path.is_dir() else "")
    for pattern, excludes in reversed(patterns):
        if pattern.match(relative):
            return excludes
    return None


@functools.cache
def _patterns(file: Path) -> list[tuple[re.Pattern[str], bool]]:
    lines = map(str.strip, read_text(file).splitlines() if file.is_file() else [])
    return [
        (_compile(line, is_git=file.name == ".gitignore"), not line.startswith("!"))
        for line in lines
        if line and not line.startswith("#")
    ]


def _compile(line: str, *, is_git: bool) -> re.Pattern[str]:
    glob = line.removeprefix("!")
    start = "(?:.*/)?" if is_git and "/" not in glob.rstrip("/") else ""
    end = "/" if is_git and glob.endswith("/") else "(?:/|$)"
    if is_git and line.startswith("!"):
        end += "$"  # Git includes the folder again, but not the ignored files in it.
    body = _TOKEN.sub(_translate, glob.removeprefix("./").strip("/"))
    try:
        return re.compile(start + body + end)
    except re.error:
        return re.compile(re.escape(glob))  # An invalid range, such as [z-a].


def _translate(match: re.Match[str]) -> str:
    token = match[0]
    if token.startswith("[") and token.endswith("]"):
        return token.replace("[!", "[^")
    return _WILDCARDS.get(token) or re.escape(token[-1])
