"""Fails if a project's requirement conflicts with a version that modules must use.

Usage, in the virtual environment: check_pins.py '<name==version>...' <requirement>...
"""

import sys

from packaging.requirements import InvalidRequirement, Requirement
from packaging.utils import canonicalize_name
from packaging.version import Version


def _is_compatible(requirement: Requirement, version: Version) -> bool:
    """Whether the version is allowed, or can replace an exact pin of an older one."""
    if version in requirement.specifier:
        return True
    exact = [each.version for each in requirement.specifier if each.operator == "=="]
    if not exact:
        return False
    pinned = Version(exact[0].removesuffix(".*"))
    # Newer protobuf runtimes load code that was generated for version 4 or later.
    oldest = 4 if canonicalize_name(requirement.name) == "protobuf" else version.major
    return pinned.major >= oldest and pinned <= version


def main(pins: str, *lines: str) -> None:
    versions = dict(pin.split("==") for pin in pins.split())
    for line in lines:
        try:
            requirement = Requirement(line.partition(" --")[0].strip())
        except InvalidRequirement:
            continue  # An option or a path. pip reports real errors.
        version = versions.get(canonicalize_name(requirement.name))
        applies = not requirement.marker or requirement.marker.evaluate()
        if version and applies and not _is_compatible(requirement, Version(version)):
            sys.exit(
                f"the project requires {requirement}, but the module's native "
                f"extensions need {requirement.name} {version}: allow that version"
            )


main(*sys.argv[1:])
