"""Prints where packages that a newer Python selected do not suit the module's Python.

Usage, in the virtual environment: check_guest.py <version> <requirement>...
"""

import sys
from collections.abc import Iterable, Iterator
from importlib import metadata

from packaging.requirements import InvalidRequirement, Requirement
from packaging.specifiers import InvalidSpecifier, SpecifierSet
from packaging.utils import canonicalize_name


def _omitted(lines: Iterable[str], version: str) -> Iterator[str]:
    """Yields the requirements that apply only to the module's Python."""
    guest = {"python_version": version, "python_full_version": f"{version}.0"}
    for line in lines:
        try:
            requirement = Requirement(line.partition(" --")[0].strip())
        except InvalidRequirement:
            continue  # An option or a path.
        marker = requirement.marker
        if marker and marker.evaluate(guest) and not marker.evaluate():
            yield canonicalize_name(requirement.name)


def _supports(package: metadata.Distribution, version: str) -> bool:
    required = package.metadata.get_all("Requires-Python") or []
    try:
        specifiers = SpecifierSet(",".join(required))
    except InvalidSpecifier:
        return True
    return f"{version}.99" in specifiers


def main(version: str, *lines: str) -> None:
    packages = {canonicalize_name(each.name): each for each in metadata.distributions()}
    requirements = {"the project": list(lines)}
    for each in packages.values():
        requirements[each.name] = each.requires or []
    for owner, required in sorted(requirements.items()):
        for name in sorted(set(_omitted(required, version)) - packages.keys()):
            print(f"{owner} also needs {name}")
    for name, package in sorted(packages.items()):
        if not _supports(package, version):
            print(f"{name} {package.version} is not supported")


main(*sys.argv[1:])
