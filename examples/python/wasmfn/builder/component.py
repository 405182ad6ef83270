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
    interpreter,
    lazy_extensions,
    server_variables,
    sources,
)
from .errors import BuildError, run
from .files import read_text


def build(venv: Path, output: Path, package: str | None) -> None:
    """Builds the project in the working directory."""
    folders = extensions.provide()
    installed = environment.prepare(venv)
    base = interpreter.provide(folders, installed)
    with tempfile.TemporaryDirectory(prefix="wasmfn-") as temporary:
        work = Path(temporary)
        interpreter.stage_extensions(folders, work)
        project = sources.folders(package, venv / "wasmfn-project")
        report = _initialize(base, installed, project, work, [])
        # Compiling the packages' sources leaves garbage in the first snapshot, and
        # wasmfn_random compares the random number generators of two initializations.
        if report["generators"] or not installed.bytecode_stamp.exists():
            # A seed that is the time in whole seconds must differ too.
            time.sleep(1 - time.time() % 1)
            report = _initialize(base, installed, project, work, report["generators"])
            installed.bytecode_stamp.touch()
        _print_report(installed, report)
        memory = (work / "memory").read_bytes()
    module = binary.with_memory(base.wasm.read_bytes(), memory)
    _write(module + _adapter_version(), output)


def _adapter_version() -> bytes:
    """Returns the custom section that `function-wasm module inspect` shows."""
    version = read_text(interpreter.SUPPORT / "VERSION").strip()
    return binary.custom_section("wasmfn.adapter", version.encode())


def _initialize(
    base: interpreter.Interpreter,
    installed: environment.Environment,
    project: list[Path],
    work: Path,
    generators: list[str],
) -> dict[str, Any]:
    """Runs the top-level code, which writes `memory` in `work`. Returns its report."""
    (work / "wasmfn_build.py").write_text(
        f"VERSIONS = {environment.module_versions()!r}\n"
        f"SELECTED = {installed.selected_versions()!r}\n"
        f"LOCAL_PACKAGES = {[each.stem for each in installed.local_modules()]!r}\n"
        f"GENERATORS = {generators!r}\n"
    )
    path = [
        work,
        interpreter.SUPPORT / "guest",
        *project,
        installed.module_packages,
        installed.packages,
    ]
    mounts = base.mounts() | {f"/{index}": each for index, each in enumerate(path)}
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
    lazy = lazy_extensions.warnings(
        installed.packages, set(report["imported"]), report["attempted"]
    )
    server = server_variables.warnings(installed.local_modules(), report["variables"])
    for warning in [*report["warnings"], *lazy, *server]:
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
