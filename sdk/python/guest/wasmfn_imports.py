"""Makes `import` work for native extensions, and in a run, which has no files."""

import os
import sys
import traceback
import zlib
from collections.abc import Sequence
from importlib import machinery, util
from importlib.resources import readers
from types import ModuleType

import wasmfn_files

# These need a terminal, a display or processes, or only serve development.
_NOT_EMBEDDED = frozenset(
    "_pyrepl antigravity ctypes curses dbm ensurepip idlelib multiprocessing "
    "pydoc_data test this tkinter turtle turtledemo venv".split()
)
# In Crossplane's templates and in ours, this module starts the gRPC server.
_NATIVE_SERVER = "function.main"

# By module that is installed but not embedded: the reason.
_omitted: dict[str, str] = {}


class _PydanticExtension:
    """The first finder: the build puts this extension outside its package."""

    def find_spec(
        self, name: str, _path: object, _target: object = None
    ) -> machinery.ModuleSpec | None:
        if name == "pydantic_core._pydantic_core":
            return machinery.PathFinder.find_spec(name, sys.path)
        return None


class NativeExtensionError(ModuleNotFoundError):
    """An import needs an extension that was compiled for the build machine."""

    def __init__(self, extension: str) -> None:
        # With `name=`, `from package import extension` would discard this error.
        super().__init__(
            f"{extension} is a native extension, which a module cannot load"
        )
        self.extension = extension


class _NativeExtensions:
    """Runs before PathFinder, and names an extension that is for the build machine."""

    def __init__(self) -> None:
        # By extension: the modules that were importing it, innermost first.
        self.attempted: dict[str, list[str]] = {}

    def find_spec(
        self, name: str, path: Sequence[str] | None, _target: object = None
    ) -> machinery.ModuleSpec | None:
        spec = machinery.PathFinder.find_spec(name, path)
        # Without an origin it is only a folder, such as the extension's type stubs.
        if spec and spec.origin:
            return spec
        prefix = f"{name.rpartition('.')[2]}."
        for folder in filter(os.path.isdir, path or sys.path):
            for file in os.listdir(folder):
                if file.startswith(prefix) and file.endswith(".so"):
                    self.attempted.setdefault(name, _importers())
                    raise NativeExtensionError(name)
        return spec


def _importers() -> list[str]:
    names = (
        str(frame.f_globals.get("__name__")) for frame, _ in traceback.walk_stack(None)
    )
    return [
        name
        for name in names
        if not name.startswith("wasmfn_") and _top(name) not in sys.stdlib_module_names
    ]


def _top(module: str) -> str:
    return module.partition(".")[0]


class _EmbeddedSources:
    """Finds and loads the compressed sources that the build stored in memory."""

    def __init__(self) -> None:
        # By module name: its path, and its source, which a namespace package lacks.
        self._files: dict[str, tuple[str, bytes | None]] = {}

    def add(self, name: str, path: str) -> None:
        """Stores a source file, or a package's folder."""
        if not os.path.isdir(path):
            if name not in sys.modules and name != _NATIVE_SERVER:
                with open(path, "rb") as file:
                    self._files[name] = path, zlib.compress(file.read(), 1)
            return
        self._files.setdefault(name, (f"{path}/__init__.py", None))
        for entry in os.scandir(path):
            if entry.name == "__init__.py":
                self.add(name, entry.path)
            elif entry.name.endswith(".py"):
                self.add(f"{name}.{entry.name[:-3]}", entry.path)
            elif entry.name.endswith(".so"):
                extension = f"{name}.{_top(entry.name)}"
                _omitted[extension] = str(NativeExtensionError(extension))
            elif entry.name != "__pycache__" and entry.is_dir(follow_symlinks=False):
                self.add(f"{name}.{entry.name}", entry.path)

    def find_spec(
        self, name: str, _path: object, _target: object = None
    ) -> machinery.ModuleSpec | None:
        if name not in self._files:
            return None
        path = self._files[name][0]
        is_package = path.endswith("/__init__.py")
        spec = machinery.ModuleSpec(name, self, origin=path, is_package=is_package)  # type: ignore[arg-type]
        spec.has_location = True
        return spec

    def create_module(self, _spec: machinery.ModuleSpec) -> None:
        return None

    def get_resource_reader(self, name: str) -> readers.FileReader:
        return readers.FileReader(
            machinery.SourceFileLoader(name, self._files[name][0])
        )

    def get_data(self, path: str) -> bytes:
        return wasmfn_files.read(path)

    def exec_module(self, module: ModuleType) -> None:
        if module.__name__ == "ssl":
            raise ModuleNotFoundError(
                "cannot import ssl: a module has no sockets; "
                "use urllib or requests for HTTP",
                name="_ssl",
            )
        path, source = self._files[module.__name__]
        if source is not None:
            code = compile(zlib.decompress(source), path, "exec", dont_inherit=True)
            exec(code, vars(module))


_native_extensions = _NativeExtensions()


def install() -> None:
    """Ignores the extensions that pip installed for the build machine."""
    sys.path_hooks[:] = [
        machinery.FileFinder.path_hook(
            (machinery.ExtensionFileLoader, machinery.EXTENSION_SUFFIXES[:1]),
            (machinery.SourceFileLoader, machinery.SOURCE_SUFFIXES),
            (machinery.SourcelessFileLoader, machinery.BYTECODE_SUFFIXES),
        )
    ]
    sys.path_importer_cache.clear()
    sys.meta_path.insert(0, _PydanticExtension())
    sys.meta_path.insert(sys.meta_path.index(machinery.PathFinder), _native_extensions)


def attempted_extensions() -> list[str]:
    """Returns the native extensions that some code has tried to import."""
    return sorted(_native_extensions.attempted)


def extension_that_caused(error: BaseException | None) -> str | None:
    """Returns the native extension behind an error, even a wrapped one."""
    while error and not isinstance(error, NativeExtensionError):
        error = error.__cause__ or error.__context__
    return error.extension if isinstance(error, NativeExtensionError) else None


def skipped_extensions() -> dict[str, str]:
    """Returns each extension whose failure another package ignored, and that package.

    A package that handles the failure of its own extension has a fallback for it.
    """
    skipped = {}
    for extension, importers in _native_extensions.attempted.items():
        # A module whose import failed is no longer in sys.modules.
        handler = next((name for name in importers if name in sys.modules), extension)
        if _top(handler) != _top(extension):
            skipped[extension] = _top(handler)
    return skipped


def imported_packages() -> dict[str, list[str]]:
    """Returns the folders of each imported package outside the standard library."""
    return {
        name: _used_folders(list(vars(module).get("__path__", [])))
        for name, module in list(sys.modules.items())
        if isinstance(module, ModuleType)
        and "." not in name
        and name not in sys.stdlib_module_names
    }


def _used_folders(folders: list[str]) -> list[str]:
    """Drops the folders of a namespace package from which nothing was imported.

    A project's `crossplane` folder is otherwise part of the SDK's package.
    """
    if len(folders) < 2:
        return folders
    files = [
        vars(module).get("__file__") or ""
        for module in list(sys.modules.values())
        if isinstance(module, ModuleType)
    ]
    return [each for each in folders if any(f.startswith(f"{each}/") for f in files)]


def embed_sources() -> None:
    """Stores the rest of the standard library, and of every imported package."""
    sys.meta_path.remove(_native_extensions)
    sources = _EmbeddedSources()
    imported = set(map(_top, sys.modules))
    for name in sorted((imported | sys.stdlib_module_names) - _NOT_EMBEDDED):
        if module := sys.modules.get(name):
            folders = getattr(module, "__path__", [])
        elif spec := util.find_spec(name):
            folders = spec.submodule_search_locations or []
            if not folders and spec.origin and spec.origin.endswith(".py"):
                sources.add(name, spec.origin)
        else:
            continue
        # In reverse, so that the first folder of a namespace package takes precedence.
        for folder in reversed(list(folders)):
            sources.add(name, folder)
    sys.meta_path.insert(sys.meta_path.index(machinery.PathFinder), sources)
    for name in _installed_modules() - imported:
        _omitted[name] = f"the build did not import {name}: import it in module.py"


def why_omitted(name: str) -> str | None:
    """Returns why a call cannot import an installed module, or None for any other."""
    return _omitted.get(name)


def _installed_modules() -> set[str]:
    return {
        _top(entry.name)
        for folder in filter(os.path.isdir, sys.path)
        for entry in os.scandir(folder)
        if entry.name.endswith((".py", ".so"))
        or (entry.is_dir() and entry.name.isidentifier())
    }
