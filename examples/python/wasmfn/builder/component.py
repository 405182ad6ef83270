"""Runs componentize-py, which imports the function and snapshots the interpreter."""

import json
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from . import environment, extensions, lazy_extensions, sources
from .errors import BuildError

SUPPORT = Path(__file__).parent.parent
# componentize-py links the files with this suffix that it finds on the Python path.
SUFFIX = ".cpython-314-wasm32-wasi.so"
IMPORT_PATHS = {"protobuf": "google/_upb/_message", "pydantic-core": "_pydantic_core"}


def build(venv: Path, output: Path, package: str | None) -> None:
    """Builds the project in the working directory."""
    folders = extensions.provide()
    installed = environment.prepare(venv)
    with tempfile.TemporaryDirectory(prefix="wasmfn-") as temporary:
        work = Path(temporary)
        _stage(folders, installed, work)
        project = sources.folders(package, venv / "wasmfn-project")
        module = _componentize(installed, project, work)
        if not installed.bytecode_stamp.exists():
            # Compiling the sources left 12 MB of garbage in the first snapshot.
            module = _componentize(installed, project, work)
            installed.bytecode_stamp.touch()
        _print_report(installed, work)
        if not output.parent.exists():
            output.parent.mkdir(parents=True)
            (output.parent / ".gitignore").write_text("*\n")
        if Path("wasmfn.yaml").exists():
            shutil.copyfile("wasmfn.yaml", output.with_name("wasmfn.yaml"))
        # `module run --watch` must never read half a module.
        partial = output.with_suffix(".partial")
        shutil.copyfile(module, partial)
        partial.replace(output)


def _stage(
    folders: dict[str, Path], installed: environment.Environment, work: Path
) -> None:
    """Writes the extensions, and the module through which the guest learns of them."""
    for name, folder in folders.items():
        library = work / f"{IMPORT_PATHS[name]}{SUFFIX}"
        library.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(folder / extensions.BINARY, library)
    versions = environment.module_versions()
    selected = installed.selected_versions()
    (work / "wasmfn_build.py").write_text(
        f"VERSIONS = {versions!r}\nSELECTED = {selected!r}\n"
    )


def _print_report(installed: environment.Environment, work: Path) -> None:
    report = json.loads((work / "report.json").read_text())
    if files := sources.list_files(report["data_files"]):
        print(f"note: the module contains these data files: {files}", file=sys.stderr)
    lazy = lazy_extensions.warnings(
        installed.packages, set(report["imported"]), report["attempted"]
    )
    for warning in [*report["warnings"], *lazy]:
        print(f"warning: {warning}", file=sys.stderr)


def _componentize(
    installed: environment.Environment, project: list[Path], work: Path
) -> Path:
    module = work / "module.wasm"
    path = [work, SUPPORT / "guest", *project, installed.module_packages]
    result = subprocess.run(
        [
            *(installed.root / "bin/componentize-py", "--quiet"),
            *("--wit-path", SUPPORT / "wit", "--world", "function"),
            *("componentize", "wasmfn_app", "--output", module),
            *(f"--python-path={folder}" for folder in path),
        ],
        # componentize-py appends this environment's packages to the path.
        env=os.environ | {"VIRTUAL_ENV": str(installed.root)},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        check=False,
    )
    if result.returncode == 0:
        return module
    report = work / "error.txt"
    if report.is_file():
        failure = report.read_text(encoding="utf-8").rstrip()
        raise BuildError("\n".join([failure, *sources.hints(failure)]))
    raise BuildError(f"{result.stdout.decode(errors='replace')}componentize-py failed")
