"""Builds and caches the interpreter: CPython and the extensions, without a function.

componentize-py compiles all of that code each time it runs, and has no cache. It
therefore runs once, and each build imports the function into the resulting snapshot.
"""

import fcntl
import hashlib
import os
import shutil
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

from . import binary, environment, extensions
from .errors import run
from .files import source_files

SUPPORT = Path(__file__).parent.parent
WASMTIME_TOOL = Path(__file__).with_name("wasmtime_tool.py")
# componentize-py links the files with this suffix that it finds on the Python path.
SUFFIX = ".cpython-315-wasm32-wasi.so"
IMPORT_PATHS = {"protobuf": "google/_upb/_message", "pydantic-core": "_pydantic_core"}
_TASK = "build the Python interpreter"


@dataclass(frozen=True)
class Interpreter:
    """A folder of the cache."""

    root: Path

    @property
    def wasm(self) -> Path:
        return self.root / "interpreter.wasm"

    def mounts(self) -> dict[str, Path]:
        """Returns the standard library and the bindings, by their path in the guest."""
        return {f"/{each.name}": each for each in (self.root / "lib").iterdir()}


def provide(
    folders: dict[str, Path], installed: environment.Environment
) -> Interpreter:
    """Builds the interpreter once, however many builds run. It appears atomically."""
    interpreter = Interpreter(_cache(installed) / f"interpreter-{_key(folders)}")
    root = interpreter.root
    with open(f"{root}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if interpreter.wasm.is_file():
            return interpreter
        print(
            f"building the Python interpreter in {root.parent}; this happens once",
            file=sys.stderr,
        )
        partial = Interpreter(root.with_suffix(".partial"))
        for stale in (root, partial.root):
            shutil.rmtree(stale, ignore_errors=True)
        partial.root.mkdir()
        _build(partial, folders, installed)
        os.sync()
        partial.root.rename(root)
    return interpreter


def stage_extensions(folders: dict[str, Path], work: Path) -> None:
    """Puts the extensions where the guest imports them. Mount `work` as /0."""
    for name, folder in folders.items():
        library = work / f"{IMPORT_PATHS[name]}{SUFFIX}"
        library.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(folder / extensions.BINARY, library)


def _cache(installed: environment.Environment) -> Path:
    """Returns the shared cache, or the virtual environment if that is read-only."""
    folder = extensions.cache()
    try:
        folder.mkdir(parents=True, exist_ok=True)
    except OSError:
        return installed.root
    return folder if os.access(folder, os.W_OK) else installed.root


def _key(folders: dict[str, Path]) -> str:
    files = [
        Path(__file__),
        *sorted(source_files(SUPPORT / "interpreter")),
        *sorted(source_files(SUPPORT / "wit")),
    ]
    inputs = (
        environment.TOOLS,
        [folder.name for folder in folders.values()],
        [file.read_bytes() for file in files],
    )
    return hashlib.sha256(repr(inputs).encode()).hexdigest()[:16]


def _build(
    target: Interpreter, folders: dict[str, Path], installed: environment.Environment
) -> None:
    with tempfile.TemporaryDirectory(prefix="wasmfn-") as temporary:
        work, empty = Path(temporary, "work"), Path(temporary, "venv")
        (empty / "lib/site-packages").mkdir(parents=True)
        stage_extensions(folders, work)
        shutil.copy(SUPPORT / "interpreter/wasmfn_interpreter.py", work)
        library = _assemble("snapshot.wat", installed, work)
        world = _assemble("snapshot-world.wat", installed, work)
        (work / f"wasmfn_snapshot{SUFFIX}").write_bytes(
            library + binary.custom_section("component-type:builder", world)
        )
        run(
            _TASK,
            *(installed.root / "bin/componentize-py", "--quiet"),
            *("--wit-path", SUPPORT / "wit", "--world", "function"),
            # The default name, `wit`, would hide a function's package of that name.
            *("--bindings-module", "wit_world"),
            *("componentize", "wasmfn_interpreter", "--output", target.wasm),
            f"--python-path={work}",
            # componentize-py appends this environment's packages to the path.
            env=os.environ | {"VIRTUAL_ENV": str(empty)},
        )
        shutil.move(work / "lib", target.root)


def _assemble(name: str, installed: environment.Environment, work: Path) -> bytes:
    source, output = SUPPORT / "interpreter" / name, work / "assembled.wasm"
    run(_TASK, installed.python, "-I", WASMTIME_TOOL, "assemble", source, output)
    return output.read_bytes()
