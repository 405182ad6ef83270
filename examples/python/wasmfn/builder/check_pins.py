"""Fails if a project's requirement excludes a version that modules must use.

Usage, in the virtual environment: check_pins.py '<name==version>...' <requirement>...
"""

import sys

from packaging.requirements import InvalidRequirement, Requirement
from packaging.utils import canonicalize_name


def main(pins: str, *lines: str) -> None:
    versions = dict(pin.split("==") for pin in pins.split())
    for line in lines:
        try:
            requirement = Requirement(line.partition(" --")[0].strip())
        except InvalidRequirement:
            continue  # An option or a path. pip reports real errors.
        version = versions.get(canonicalize_name(requirement.name))
        applies = not requirement.marker or requirement.marker.evaluate()
        if version and applies and version not in requirement.specifier:
            sys.exit(
                f"the project requires {requirement}, but the module's native "
                f"extensions need {requirement.name} {version}: allow that version"
            )


main(*sys.argv[1:])
