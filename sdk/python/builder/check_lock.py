"""Fails if the locked packages do not satisfy the project's requirements.

Usage, in the virtual environment: check_lock.py <lock file> <requirement>...
"""

import sys
import tomllib
from importlib import metadata
from pathlib import Path

from packaging.requirements import InvalidRequirement, Requirement
from packaging.utils import canonicalize_name


def _is_satisfied(requirement: Requirement) -> bool:
    if requirement.marker and not requirement.marker.evaluate():
        return True
    try:
        version = metadata.version(requirement.name)
    except metadata.PackageNotFoundError:
        return False
    return requirement.specifier.contains(version, prereleases=True)


def main(lock: Path, lines: list[str]) -> None:
    # uv's overrides may contradict a requirement on purpose.
    manifest = tomllib.loads(lock.read_text("utf-8-sig")).get("manifest", {})
    overridden = {each["name"] for each in manifest.get("overrides", [])}
    for line in lines:
        try:
            requirement = Requirement(line)
        except InvalidRequirement:
            continue  # A relative path.
        if canonicalize_name(requirement.name) in overridden:
            continue
        if not _is_satisfied(requirement):
            sys.exit(
                f"{lock.name} does not satisfy {requirement.name}"
                f"{requirement.specifier}: run `{lock.stem} lock`"
            )


main(Path(sys.argv[1]), sys.argv[2:])
