"""Finds the project's dependencies, and the package manager that must install them."""

import os
import re
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import unquote

from .errors import BuildError
from .files import is_readable_file, read_table, read_text, source_files

REQUIREMENTS = Path("requirements.txt")
PYPROJECT = Path("pyproject.toml")

# The settings in pyproject.toml that select versions or sources, and that pip ignores.
_SETTINGS = {
    "uv": "index index-url extra-index-url find-links no-index pip exclude-newer "
    "override-dependencies constraint-dependencies exclude-dependencies resolution "
    "prerelease",
    "poetry": "dependencies source",
    "pdm": "source resolution",
}
_OTHER_LOCK_FILES = ("Pipfile.lock", "pdm.lock", "pylock.toml", "requirements.lock")
_INDEX_OPTION = re.compile(
    r"-[if]|--(index-url|extra-index-url|no-index|find-links|trusted-host)\b"
)
_FILE_URL = re.compile(r"file:(?://(?:localhost)?)?([^\s;#]+)")


@dataclass(frozen=True)
class Dependencies:
    """What the project requires, and how to install it."""

    requirements: list[str]
    # The arguments for `pip install`, if there is no lock file.
    arguments: list[str] = field(default_factory=list)
    # uv.lock or poetry.lock.
    lock: Path | None = None
    # The files and settings that the build does not follow.
    ignored: list[str] = field(default_factory=list)

    def index_options(self) -> list[str]:
        """Returns the lines of requirements.txt that select package indexes."""
        return list(filter(_INDEX_OPTION.match, self.requirements))

    def fingerprint(self) -> object:
        """Returns a value that changes when other packages may be selected."""
        names = ("INDEX_URL", "EXTRA_INDEX_URL", "FIND_LINKS", "CONSTRAINT")
        constraints = os.environ.get("PIP_CONSTRAINT", "").split()
        return (
            self.requirements,
            self.lock and self.lock.read_bytes(),
            [os.environ.get(f"PIP_{name}") for name in names],
            [_lines(Path(file), set()) for file in constraints],
        )

    def local_files(self, installed: Iterable[Path] = ()) -> list[tuple[str, int]]:
        """Returns the path and modification time of the files in local packages."""
        paths = {*installed, *filter(None, map(local_path, self.requirements))}
        return sorted(
            (str(file), file.stat().st_mtime_ns)
            for path in paths
            for file in [path, *source_files(path)]
            if is_readable_file(file)
        )


def normalize(name: str) -> str:
    """Returns the canonical form of a package name."""
    return re.sub("[-_.]+", "-", name).lower()


def name_of(requirement: str) -> str:
    """Returns the canonical name of the package in a requirement."""
    return normalize(re.split(r"[^\w.-]", requirement.strip())[0])


def local_path(requirement: str) -> Path | None:
    """Returns the folder or archive that a requirement or a URL refers to."""
    if url := _FILE_URL.search(requirement):
        return Path(unquote(url[1])).resolve()
    path = re.match(r"[./][^[;]*", requirement)
    return Path(path[0].strip()).resolve() if path else None


def read() -> Dependencies:
    """Reads a lock file, or else requirements.txt, or else pyproject.toml."""
    declared = read_table(PYPROJECT, "project").get("dependencies", [])
    others = [name for name in _OTHER_LOCK_FILES if Path(name).is_file()]
    candidates = (uv_root() / "uv.lock", Path("poetry.lock").absolute())
    locks = [lock for lock in candidates if lock.is_file()]
    if locks and (declared or read_table(PYPROJECT, "tool", "poetry")):
        unused = [file.name for file in [*locks[1:], REQUIREMENTS] if file.is_file()]
        return Dependencies(declared, lock=locks[0], ignored=unused + others)

    ignored = [lock.name for lock in locks] + others + foreign_settings()
    if REQUIREMENTS.is_file():
        if read_table(PYPROJECT, "tool", "uv", "sources"):
            ignored.append("tool.uv.sources")
        arguments = ["--requirement", str(REQUIREMENTS)]
        return Dependencies(_lines(REQUIREMENTS, set()), arguments, ignored=ignored)
    if ignored:
        raise _needs_lock(f"pip cannot follow {', '.join(ignored)}")
    if not declared:
        raise BuildError(
            f"found no dependencies: expected {REQUIREMENTS}, "
            f"or project.dependencies in {PYPROJECT}"
        )
    requirements = [_apply_uv_source(_with_absolute_url(each)) for each in declared]
    for path in filter(None, map(local_path, requirements)):
        if path.is_dir() and read_table(path / PYPROJECT, "tool", "uv", "sources"):
            raise _needs_lock(f"pip cannot follow tool.uv.sources of {path}")
    return Dependencies(requirements, requirements)


def foreign_settings() -> list[str]:
    """Returns the names of the project's settings for other package managers."""
    found = set()
    for folder in (Path.cwd(), uv_root()):
        tools = read_table(folder / PYPROJECT, "tool")
        tools["uv"] = tools.get("uv", {}) | read_table(folder / "uv.toml")
        for tool, keys in _SETTINGS.items():
            present = tools.get(tool, {}).keys() & keys.split()
            found |= {f"tool.{tool}.{key}" for key in present}
    return sorted(found)


def uv_root() -> Path:
    """Returns the root of the uv workspace that has the project, or else its folder."""
    project = Path.cwd()
    return next(
        (each for each in project.parents if project in _members(each)), project
    )


def _members(root: Path) -> set[Path]:
    workspace = read_table(root / PYPROJECT, "tool", "uv", "workspace")

    def folders(key: str) -> set[Path]:
        patterns = (f"{pattern}/{PYPROJECT}" for pattern in workspace.get(key, []))
        return {file.parent for pattern in patterns for file in root.glob(pattern)}

    return folders("members") - folders("exclude")


def _needs_lock(problem: str) -> BuildError:
    return BuildError(
        f"{problem}: run `uv lock` or `poetry lock`, "
        f"or export the dependencies to {REQUIREMENTS}"
    )


def _lines(file: Path, seen: set[Path]) -> list[str]:
    """Reads a requirements file and the files that it includes."""
    if not file.is_file() or file.resolve() in seen:
        return []  # pip reports it, or downloads it.
    seen.add(file.resolve())
    lines = []
    for raw in read_text(file).replace("\\\n", " ").splitlines():
        if line := re.sub(r"(^|\s)#.*", "", raw).strip():
            lines.append(line)
        if include := re.match(r"(?:-[rc]|--requirement|--constraint)[ =]*(.+)", line):
            lines += _lines(file.parent / include[1], seen)
    return lines


def _with_absolute_url(requirement: str) -> str:
    """Resolves Hatch's `{root:uri}`, and `file:./path`, which older pips refuse."""
    requirement = requirement.replace("{root:uri}", Path.cwd().as_uri())
    return _FILE_URL.sub(
        lambda url: Path(unquote(url[1])).resolve().as_uri(), requirement
    )


def _apply_uv_source(requirement: str) -> str:
    """Replaces a package that uv takes from a folder by that folder.

    pip ignores uv's sources, and would install a public package of the same name.
    """
    name = name_of(requirement)
    extras_and_marker = "".join(re.findall(r"\[.*?]|;.*", requirement))
    for folder in (Path.cwd(), *Path.cwd().parents):
        uv = read_table(folder / PYPROJECT, "tool", "uv")
        if folder != Path.cwd() and "workspace" not in uv:
            continue
        sources = {normalize(k): v for k, v in uv.get("sources", {}).items()}
        match sources.get(name):
            case None:
                continue
            case {"path": str(path)}:
                return f"{(folder / path).resolve()}{extras_and_marker}"
            case {"workspace": True} if member := _workspace_member(name):
                return f"{member}{extras_and_marker}"
        raise _needs_lock(
            f"{folder / PYPROJECT}: pip cannot install {name} from its "
            "tool.uv.sources entry"
        )
    return requirement


def _workspace_member(name: str) -> Path | None:
    for folder in (Path.cwd(), *Path.cwd().parents):
        for member in _members(folder):
            if (
                normalize(read_table(member / PYPROJECT, "project").get("name", ""))
                == name
            ):
                return member
    return None
