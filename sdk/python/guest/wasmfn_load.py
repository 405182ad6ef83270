"""Imports the function at build time, and reports why it cannot be a module."""

import importlib
import json
import sys
import traceback
from collections.abc import Collection
from pathlib import Path
from types import ModuleType
from typing import Any

import wasmfn_asyncio
import wasmfn_build
import wasmfn_compatibility
import wasmfn_denials
import wasmfn_environment
import wasmfn_errors
import wasmfn_files
import wasmfn_frames
import wasmfn_glibc
import wasmfn_http
import wasmfn_httpx
import wasmfn_import_check
import wasmfn_imports
import wasmfn_lazy_imports
import wasmfn_listings
import wasmfn_log
import wasmfn_missing
import wasmfn_patches
import wasmfn_random
import wasmfn_source_check
import wasmfn_ssl
import wasmfn_structs
import wasmfn_unused
import wasmfn_variables

# Libraries import these on first use. Importing them now takes that cost out of runs.
_PRELOADED = (
    "_strptime",
    "encodings.ascii",
    "encodings.idna",
    "encodings.latin_1",
    "google.protobuf.descriptor_pb2",
    "google.protobuf.text_format",
    "netrc",
    "tzdata",
)
# HTTP clients with a transport of their own.
_SOCKET_CLIENTS = ("aiohttp",)


class _LoadError(Exception):
    """Its message is the complete report."""


def load() -> tuple[Any, ModuleType]:
    """Returns the `runner` of module.py, and the SDK's protobuf messages."""
    try:
        return _load()
    except BaseException as error:
        report = str(error) if isinstance(error, _LoadError) else traceback.format_exc()
        # A missing variable may be the cause.
        causes = "".join(f"warning: {each}\n" for each in wasmfn_environment.warnings())
        Path(wasmfn_build.__file__).with_name("error.txt").write_text(causes + report)
        raise


def _load() -> tuple[Any, ModuleType]:
    wasmfn_files.install()
    wasmfn_listings.install()
    wasmfn_imports.install()
    wasmfn_glibc.install()
    wasmfn_random.install()
    wasmfn_asyncio.install()
    wasmfn_http.install()
    wasmfn_httpx.install()
    wasmfn_unused.install()
    _check_extensions()
    wasmfn_structs.install()
    wasmfn_log.install()
    wasmfn_variables.install()
    wasmfn_missing.install()
    wasmfn_errors.install()

    with (
        wasmfn_ssl.provided(),
        wasmfn_environment.recording(),
        wasmfn_random.recording(),
    ):
        module, problems = wasmfn_import_check.import_project("module")
        runner = getattr(module, "runner", None)
        unused = getattr(module, "UNUSED_EXTENSIONS", ())
        problems += _lazy_import_problems(runner, unused)
    problems = [*wasmfn_patches.problems(), *problems]
    if problems:
        raise _LoadError("\n".join(problems))
    if not callable(getattr(runner, "RunFunction", None)):
        raise _LoadError(
            f"module.py: `runner` has no RunFunction method: found {runner!r}"
        )

    wasmfn_unused.check()
    wasmfn_asyncio.check_top_level()
    notes = wasmfn_source_check.run()

    messages = _messages()
    wasmfn_compatibility.adapt(messages)
    wasmfn_log.enable_debug(wasmfn_import_check.project_modules())
    _warm_up()
    wasmfn_imports.embed_sources()
    _report(wasmfn_files.embed(wasmfn_imports.imported_packages()), notes, unused)
    return runner, messages


def _lazy_import_problems(runner: object, unused: Collection[str]) -> list[str]:
    found = wasmfn_lazy_imports.run(runner)
    # The search, not top-level code, ran these imports.
    for extension in found:
        error = wasmfn_imports.NativeExtensionError(extension)
        wasmfn_denials.of_project.pop(wasmfn_denials.Denial("apis", str(error)), None)
    needed = sorted(found.keys() - set(unused))
    if not needed:
        return []
    return [
        *(found[extension] for extension in needed),
        "If no request reaches that code, add this to module.py: "
        f"UNUSED_EXTENSIONS = {json.dumps([*unused, *needed])}",
    ]


def _report(warnings: list[str], notes: list[str], unused: Collection[str]) -> None:
    """Tells the builder what it should print."""
    warnings += [
        f"{package} runs without {extension}, a native extension, which a module "
        "cannot load: features that need it fail"
        for extension, package in wasmfn_imports.skipped_extensions().items()
        if extension not in unused
    ]
    warnings += [
        f"{name} cannot send requests, because a module has no sockets; "
        "use urllib, requests or httpx"
        for name in _SOCKET_CLIENTS
        if name in sys.modules
    ]
    warnings += [
        f"{name} is a Kubernetes client. {wasmfn_import_check.USE_REQUIREMENTS}"
        for name in wasmfn_import_check.KUBERNETES_CLIENTS
        if name in sys.modules
    ]
    warnings += wasmfn_compatibility.warnings()
    warnings += wasmfn_environment.warnings()
    warnings += wasmfn_random.warnings(wasmfn_build.GENERATORS)
    notes += [
        f"{location}: a library handled this error during its import: {denial.reason}"
        for denial, location in wasmfn_denials.of_libraries.items()
        if denial.feature not in wasmfn_build.FALLBACKS
    ]
    report = {
        "denials": [
            (denial.feature, f"{location}: {denial.reason}")
            for denial, location in wasmfn_denials.of_project.items()
        ],
        "notes": notes,
        "warnings": warnings,
        "variables": wasmfn_environment.reported(),
        "imported": list(sys.modules),
        "attempted": [*wasmfn_imports.attempted_extensions(), *unused],
        "generators": wasmfn_random.classify(wasmfn_build.GENERATORS),
        "data_files": list(
            filter(None, map(wasmfn_frames.project_path, wasmfn_files.paths()))
        ),
    }
    Path(wasmfn_build.__file__).with_name("report.json").write_text(json.dumps(report))


def _check_extensions() -> None:
    """Refuses pure-Python protobuf, and a package that its extension does not match."""
    from google.protobuf.internal import api_implementation

    if (implementation := api_implementation.Type()) != "upb":
        raise _LoadError(
            f"protobuf uses its {implementation} implementation, expected upb"
        )
    for name, package in (
        ("protobuf", "google.protobuf"),
        ("pydantic-core", "pydantic_core"),
    ):
        found = importlib.import_module(package).__version__
        if found != (expected := wasmfn_build.VERSIONS[name]):
            raise _LoadError(
                f"found {name} {found}, but its native extension is version {expected}"
            )


def _messages() -> ModuleType:
    """Returns the project's own generated messages, or else those of the SDK."""
    own = [
        module
        for name, module in sys.modules.items()
        if name.endswith("run_function_pb2")
        and not name.startswith("crossplane.function.")
    ]
    if own:
        # v1 sorts before v1beta1.
        return min(own, key=lambda module: module.DESCRIPTOR.package)
    try:
        return importlib.import_module("crossplane.function.proto.v1.run_function_pb2")
    except ModuleNotFoundError:
        name = "crossplane.function.proto.v1beta1.run_function_pb2"
        return importlib.import_module(name)


def _warm_up() -> None:
    for name in _PRELOADED:
        importlib.import_module(name)
    # pydantic imports most of itself for the first model, as does traceback.
    pydantic = importlib.import_module("pydantic")
    try:
        pydantic.create_model("Model", field=(int, ...))()
    except pydantic.ValidationError:
        traceback.format_exc()
