"""Imports the function into the interpreter, and stores the snapshot as the module."""

import json
import shutil
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

from . import (
    binary,
    environment,
    extensions,
    fallbacks,
    interpreter,
    lazy_extensions,
    local_files,
    native_library,
    plain_server,
    server_code,
    server_variables,
    sources,
)
from .errors import BuildError, run
from .files import read_text

_IGNORED_WARM_UP = (
    "a Python build sends no warm-up request from warmup.json: call your libraries "
    "in module.py instead (see docs/python.md#work-on-first-use)"
)


def build(venv: Path, output: Path, layout: sources.Layout) -> None:
    """Builds the project in the working directory."""
    # An embedded function has no server, and a saved module.py is the author's own.
    is_checked = layout.package is None and layout.entry != Path("module.py")
    if is_checked and (error := plain_server.report(read_text(layout.entry))):
        raise BuildError(error)
    folders = extensions.provide()
    installed = environment.prepare(venv)
    base = interpreter.provide(folders, installed)
    variables = server_variables.find(server_code.find(installed.local_modules()))
    with tempfile.TemporaryDirectory(prefix="wasmfn-") as temporary:
        work = Path(temporary)
        interpreter.stage_extensions(folders, work)
        settings = _settings(installed) | {"SERVER_VARIABLES": variables}
        report = _import_project(base, installed, layout, work, settings)
        memory = (work / "memory").read_bytes()
    report["warnings"] += server_variables.warnings(variables, report["variables"])
    if Path("warmup.json").exists():
        report["notes"].append(_IGNORED_WARM_UP)
    _print_report(installed, report)
    fallbacks.enforce(report["denials"], fallbacks.read())
    module = binary.with_memory(base.wasm.read_bytes(), memory)
    _write(module + _adapter_version(), output)


def _adapter_version() -> bytes:
    """Returns the custom section that `function-wasm module inspect` shows."""
    version = read_text(interpreter.SUPPORT / "VERSION").strip()
    return binary.custom_section("wasmfn.adapter", version.encode())


def _settings(installed: environment.Environment) -> dict[str, object]:
    """Returns constants for the guest, which imports them as `wasmfn_build`."""
    return native_library.settings() | {
        "VERSIONS": environment.module_versions(),
        "SELECTED": installed.selected_versions(),
        "LOCAL_PACKAGES": [each.stem for each in installed.local_modules()],
        "FALLBACKS": fallbacks.read(),
        "GENERATORS": [],
    }


def _import_project(
    base: interpreter.Interpreter,
    installed: environment.Environment,
    layout: sources.Layout,
    work: Path,
    settings: dict[str, object],
) -> dict[str, Any]:
    """Initializes a copy of the project that has no local files. Returns the report."""
    project = installed.root / "wasmfn-project"
    of_project = sources.stage(layout, project)
    of_packages = local_files.in_packages(installed)
    if note := sources.omission_note([*of_project.local, *of_packages]):
        print(f"note: {note}", file=sys.stderr)
    in_packages = [installed.packages / file for file in of_packages]
    local = [project / file for file in of_project.local] + in_packages
    omitted = [project / file for file in of_project.files] + in_packages

    mounts = _mounts(installed, project, work)
    with local_files.set_aside(installed, of_packages):
        missing = local_files.missing_entries(omitted)
        settings = settings | _guest_paths(mounts, project, local, missing)
        report = _initialize(base, installed, mounts, settings)
        # Compiling the packages' sources leaves garbage in the first snapshot, and
        # wasmfn_random compares the random number generators of two initializations.
        if report["generators"] or not installed.bytecode_stamp.exists():
            # A seed that is the time in whole seconds must differ too.
            time.sleep(1 - time.time() % 1)
            settings["GENERATORS"] = report["generators"]
            report = _initialize(base, installed, mounts, settings)
            installed.bytecode_stamp.touch()
    return report


def _mounts(
    installed: environment.Environment, project: Path, work: Path
) -> dict[str, Path]:
    """Returns the folders of the import path, by their path in the guest."""
    folders = [
        work,
        interpreter.SUPPORT / "guest",
        *filter(Path.is_dir, [project, project / "src"]),
        installed.module_packages,
        installed.packages,
    ]
    return {f"/{index}": folder for index, folder in enumerate(folders)}


def _guest_paths(
    mounts: dict[str, Path],
    project: Path,
    local: list[Path],
    missing: dict[Path, set[str]],
) -> dict[str, object]:
    """Returns the settings that locate the project and its ignored files."""
    return {
        "PROJECT_MOUNTS": {
            mount: "" if folder == project else "src/"
            for mount, folder in mounts.items()
            if folder.is_relative_to(project)
        },
        "LOCAL_FILES": [
            f"{mount}/{file.relative_to(folder)}"
            for mount, folder in mounts.items()
            for file in local
            if file.is_relative_to(folder) and not file.name.startswith(".")
        ],
        "MISSING_ENTRIES": {
            str(mount / parent.relative_to(folder)): sorted(names)
            for mount, folder in mounts.items()
            for parent, names in missing.items()
            if parent.is_relative_to(folder)
        },
    }


def _initialize(
    base: interpreter.Interpreter,
    installed: environment.Environment,
    mounts: dict[str, Path],
    settings: dict[str, object],
) -> dict[str, Any]:
    """Runs the top-level code, which writes /0/memory. Returns its report."""
    work = mounts["/0"]
    (work / "wasmfn_build.py").write_text(
        "".join(f"{name} = {value!a}\n" for name, value in settings.items())
    )
    mounts = base.mounts() | mounts
    try:
        run(
            "import the function",
            *(installed.python, "-I", interpreter.WASMTIME_TOOL, "snapshot", base.wasm),
            *(f"{guest_path}={folder}" for guest_path, folder in mounts.items()),
        )
    except BuildError as error:
        if not (work / "error.txt").is_file():
            raise
        failure = (work / "error.txt").read_text(encoding="utf-8").rstrip()
        raise BuildError("\n".join([failure, *sources.hints(failure)])) from error
    return json.loads((work / "report.json").read_text())


def _print_report(installed: environment.Environment, report: dict[str, Any]) -> None:
    if files := sources.list_files(report["data_files"]):
        print(f"note: the module contains these data files: {files}", file=sys.stderr)
    for note in report["notes"]:
        print(f"note: {note}", file=sys.stderr)
    lazy = lazy_extensions.warnings(
        installed.packages, set(report["imported"]), report["attempted"]
    )
    for warning in [*report["warnings"], *lazy]:
        print(f"warning: {warning}", file=sys.stderr)


def _write(module: bytes, output: Path) -> None:
    if not output.parent.exists():
        output.parent.mkdir(parents=True)
        (output.parent / ".gitignore").write_text("*\n")
    if Path("wasmfn.yaml").exists():
        shutil.copyfile("wasmfn.yaml", output.with_name("wasmfn.yaml"))
    # `module run --watch` must never read half a module.
    partial = output.with_suffix(".partial")
    partial.write_bytes(module)
    partial.replace(output)
