"""Finds native extensions that a package may import only at run time."""

from collections.abc import Collection
from importlib import metadata
from pathlib import Path

from .dependencies import name_of, normalize

# The module has its own builds of these, or replacements.
_PROVIDED = frozenset({"grpcio", "protobuf", "pydantic-core"})


def warnings(
    packages: Path, imported: Collection[str], attempted: Collection[str]
) -> list[str]:
    """Warns about each imported distribution, or dependency of one, with extensions.

    The guest reports those whose extension the build tried to import.
    """
    installed = {
        normalize(each.name): each
        for each in metadata.distributions(path=[str(packages)])
    }
    used = {
        name
        for name, each in installed.items()
        if any(module in imported for module in _modules(each, ".py"))
    }
    for name in list(used):
        for requirement in installed[name].requires or []:
            if "extra" not in requirement.partition(";")[2]:
                used.add(name_of(requirement))
    found = []
    for name in sorted(used.intersection(installed) - _PROVIDED):
        native = _modules(installed[name], ".so") - _modules(installed[name], ".py")
        # mypyc compiles several modules, which keep their sources, into such a file.
        native = {module for module in native if not module.endswith("__mypyc")}
        if native and native.isdisjoint(attempted):
            found.append(
                f"{min(native)} is a native extension of {name}, which a module "
                "cannot load: a call that needs it fails"
            )
    return found


def _modules(distribution: metadata.Distribution, suffix: str) -> set[str]:
    return {
        ".".join([*file.parts[:-1], file.name.partition(".")[0]]).removesuffix(
            ".__init__"
        )
        for file in distribution.files or []
        if file.suffix == suffix
    }
