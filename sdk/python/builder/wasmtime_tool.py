"""The steps of the build that need wasmtime. They run in the virtual environment.

wasmtime_tool.py assemble <input.wat> <output.wasm>
wasmtime_tool.py snapshot <interpreter.wasm> <guest path>=<host folder>...
"""

import fcntl
import os
import signal
import sys
from pathlib import Path
from typing import NoReturn

import wasmtime
from wasmtime import component


def assemble(source: str, target: str) -> None:
    Path(target).write_bytes(wasmtime.wat2wasm(Path(source).read_text()))


def snapshot(interpreter: str, *mounts: str) -> None:
    """Calls interpreter/snapshot.wat, with these folders and no network."""
    engine = wasmtime.Engine()
    compiled = _compile(engine, Path(interpreter))
    wasi = wasmtime.WasiConfig()
    wasi.inherit_stdout()
    wasi.inherit_stderr()
    for mount in mounts:
        guest_path, _, folder = mount.partition("=")
        if not os.path.isdir(folder):
            sys.exit(f"{folder} is missing: delete the virtual environment")
        wasi.preopen_dir(folder, guest_path)
    store = wasmtime.Store(engine)
    store.set_wasi(wasi)
    store.set_wasi_http()
    instance = _linker(engine, compiled).instantiate(store, compiled)
    function = instance.get_func(store, "snapshot")
    if not (function and function(store)):
        sys.exit(1)


def _linker(engine: wasmtime.Engine, compiled: component.Component) -> component.Linker:
    """Provides WASI, and replaces the imports that only the runtime can serve."""
    linker = component.Linker(engine)
    linker.add_wasip2()
    linker.add_wasi_http()
    linker.allow_shadowing = True
    with linker.root() as root:
        # Top-level code calls neither of these.
        root.add_func("log", lambda *_: None)
        root.add_func("struct-to-json", lambda *_: None)
        for name in compiled.type.imports(engine):
            if name.startswith("wasi:http/outgoing-handler@"):
                with root.add_instance(name) as handler:
                    handler.add_func("handle", _refuse_request)
    return linker


def _refuse_request(*_arguments: object) -> NoReturn:
    raise wasmtime.WasmtimeError(
        "top-level code sent an HTTP request, but it runs at build time: "
        "send the request in RunFunction"
    )


def _compile(engine: wasmtime.Engine, wasm: Path) -> component.Component:
    """Compiles the interpreter once, however many builds run."""
    cached = wasm.with_suffix(".cwasm")
    with open(wasm.with_suffix(".lock"), "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        try:
            return component.Component.deserialize_file(engine, str(cached))
        except wasmtime.WasmtimeError:
            # The file is missing, or was compiled for another CPU.
            compiled = component.Component.from_file(engine, wasm)
        partial = wasm.with_suffix(".partial")
        with open(partial, "wb") as file:
            file.write(compiled.serialize())
            file.flush()
            os.fsync(file.fileno())
        partial.replace(cached)
        return compiled


def main(command: str, *arguments: str) -> None:
    # Python's own handler could not interrupt a loop in the function's top-level code.
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    try:
        if command == "assemble":
            assemble(*arguments)
        else:
            snapshot(*arguments)
    except (wasmtime.Trap, wasmtime.WasmtimeError) as error:
        sys.exit(str(error))


main(*sys.argv[1:])
