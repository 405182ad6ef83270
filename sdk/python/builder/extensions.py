"""Finds the native extensions of protobuf and pydantic, or builds and caches them."""

import fcntl
import hashlib
import os
import shutil
import subprocess
import sys
import sysconfig
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from .errors import MissingToolError, run
from .files import read_text

RECIPES = Path(__file__).parent.parent / "recipes"
BINARY = "extension.wasm"
HEADERS = Path(sysconfig.get_path("include"))


@dataclass(frozen=True)
class Extension:
    """A line of recipes/sources.txt."""

    requirement: str

    @property
    def name(self) -> str:
        return self.requirement.split("==")[0]

    @property
    def version(self) -> str:
        return self.requirement.split("==")[1].split()[0]

    @property
    def recipe(self) -> Path:
        return RECIPES / f"{self.name}.sh"

    @property
    def key(self) -> str:
        """The name of its folder, which changes with the source and the recipe."""
        inputs = f"{self.requirement}\n{read_text(self.recipe)}"
        digest = hashlib.sha256(inputs.encode()).hexdigest()
        return f"{self.name}-{self.version}-{digest[:16]}"


def pinned() -> list[Extension]:
    """Returns the extensions that every module contains."""
    lines = read_text(RECIPES / "sources.txt").splitlines()
    return [Extension(line) for line in lines if line and not line.startswith("#")]


def provide() -> dict[str, Path]:
    """Returns the folder of each extension by name, and builds the missing ones."""
    found = {extension: _find(extension) for extension in pinned()}
    _require_tools([extension for extension, folder in found.items() if not folder])
    return {each.name: folder or _build(each) for each, folder in found.items()}


def cache() -> Path:
    """Returns the folder for build results that all projects share."""
    if folder := os.environ.get("FUNCTION_WASM_PYTHON_EXTENSIONS"):
        return Path(folder).absolute()
    base = os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache"
    return Path(base).absolute() / "function-wasm-python"


def _find(extension: Extension) -> Path | None:
    folders = (store / extension.key for store in _stores())
    return next((folder for folder in folders if (folder / BINARY).is_file()), None)


def _stores() -> Iterator[Path]:
    """Yields the cache, then each place where the release package may be installed."""
    yield cache()
    # `function-wasm module build` names those of its own package.
    if packaged := os.environ.get("WASMFN_PACKAGED_EXTENSIONS"):
        yield Path(packaged)
    if command := shutil.which("function-wasm"):
        yield Path(command).resolve().parent / "python-extensions"
    in_package = "function-wasm/dist/python-extensions"
    for folder in (Path.cwd(), *Path.cwd().parents):
        yield folder / "node_modules" / in_package
    # A version manager puts a shim on the PATH instead of a link.
    if global_packages := _output("npm", "root", "--global"):
        yield Path(global_packages) / in_package


def _output(*command: str) -> str | None:
    """Returns what a command prints, or None if it is missing or fails."""
    try:
        result = subprocess.run(command, input="", capture_output=True, text=True)
    except OSError:
        return None
    return result.stdout.strip() if result.returncode == 0 else None


def _missing_tools(names: set[str]) -> Iterator[str]:
    if _output("cargo", "--version") is None:
        yield "Rust: install it from https://rustup.rs"
    elif "pydantic-core" in names:
        library = _output("rustc", "--print=target-libdir", "--target=wasm32-wasip2")
        if not library or not Path(library).is_dir():
            yield "Rust's target wasm32-wasip2: rustup target add wasm32-wasip2"
    if "protobuf" not in names:
        return
    builtins = _output("clang", "--target=wasm32-wasi", "-print-libgcc-file-name")
    if builtins is None:
        yield "clang: install clang"
    elif not Path(builtins).is_file():
        yield "clang's runtime for WebAssembly: install libclang-rt-dev-wasm32"
    sysroot = Path(os.environ.get("WASI_SYSROOT") or "/usr")
    if not any(sysroot.glob("include/wasm32-wasi*/stdlib.h")):
        yield "the headers of wasi-libc: install wasi-libc, or set WASI_SYSROOT"
    if not (HEADERS / "Python.h").is_file():
        yield "Python's headers: install python3-dev"


def _require_tools(extensions: list[Extension]) -> None:
    names = {extension.name for extension in extensions}
    if names and (missing := list(_missing_tools(names))):
        raise MissingToolError(
            f"cannot find the native extensions of {' and '.join(sorted(names))}. "
            "Install the tools that build them:"
            + "".join(f"\n  {tool}" for tool in missing)
        )


def _build(extension: Extension) -> Path:
    """Builds an extension once, however many builds run. It appears atomically."""
    folder = cache() / extension.key
    folder.parent.mkdir(parents=True, exist_ok=True)
    with open(f"{folder}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if (folder / BINARY).is_file():
            return folder
        print(
            f"building the native extension of {extension.name} {extension.version} "
            f"in {folder.parent}; this happens once and can take several minutes",
            file=sys.stderr,
        )
        for interrupted in folder.parent.glob(f"{extension.key}.partial-*"):
            shutil.rmtree(interrupted, ignore_errors=True)
        with tempfile.TemporaryDirectory(
            prefix=f"{extension.key}.partial-", dir=folder.parent
        ) as work:
            result = _compile(extension, Path(work))
            shutil.rmtree(folder, ignore_errors=True)
            result.rename(folder)
    return folder


def _compile(extension: Extension, work: Path) -> Path:
    source = _download(extension, work)
    result = work / "result"
    result.mkdir()
    task = f"build the native extension of {extension.name}"
    # A clone on Windows may have CRLF line endings, which bash cannot read.
    recipe = work / extension.recipe.name
    recipe.write_text(read_text(extension.recipe))
    run(task, "bash", recipe, result / BINARY, HEADERS, cwd=source)
    shutil.copyfile(source / "LICENSE", result / "LICENSE")
    with open(result / BINARY, "rb") as binary:
        os.fsync(binary.fileno())
    return result


def _download(extension: Extension, work: Path) -> Path:
    """Unpacks the source package, after pip has verified its hash."""
    task = f"download the source package of {extension.name} {extension.version}"
    (work / "source.txt").write_text(extension.requirement)
    run(task, sys.executable, "-m", "venv", work / "venv")
    run(
        task,
        *(work / "venv/bin/python3", "-m", "pip", "download", "--no-deps"),
        *("--no-binary", extension.name, "--require-hashes"),
        *("--requirement", work / "source.txt", "--dest", work),
    )
    [archive] = work.glob("*.tar.gz")
    source = work / "source"
    source.mkdir()
    run(task, "tar", "-xzf", archive, "--strip-components=1", "-C", source)
    return source
