"""Embeds the data files of packages, and serves them read-only under their paths."""

import builtins
import contextlib
import errno
import io
import itertools
import os
import pkgutil
import stat
import zlib
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from importlib import machinery
from typing import Any

import wasmfn_build
import wasmfn_frames

MAX_BYTES = 16 << 20
_SKIPPED = (".pyc", ".pyi", ".so", "py.typed")
# A library ships the sources of its extensions. In the project, they may be data.
_SKIPPED_IN_LIBRARIES = (*_SKIPPED, ".c", ".h", ".pxd", ".pyx")

# These are empty until the end of the build, which reads the real files.
# By path: the size and the compressed content. A source file is listed, but has none.
_files: dict[str, tuple[int, bytes | None]] = {}
_folders: dict[str, set[str]] = {}
# The files and folders that only top-level code could read.
omitted: set[str] = set()

_real_access, _real_open, _real_stat = os.access, io.open, os.stat


def install() -> None:
    """Wraps the file functions. Call it before a library keeps a reference to one."""
    builtins.open = io.open = _embedded_first(_open_other, _open)  # type: ignore[misc]
    os.stat = _embedded_first(_stat_other, _stat)
    os.lstat = _embedded_first(os.lstat, _stat)
    os.listdir = _embedded_first(os.listdir, _listdir)
    os.scandir = _embedded_first(os.scandir, _Scan)
    os.access = _embedded_first(_access_other, lambda _, mode, **__: not mode & os.W_OK)


def embed(packages: Mapping[str, Sequence[str]]) -> list[str]:
    """Stores the files in each package's folders, and returns warnings.

    The smallest packages come first. One that does not fit is left out as a whole.
    """
    found = {name: list(_find(folders)) for name, folders in packages.items()}
    sizes = {
        name: _compressed_size(filter(_is_data, files)) for name, files in found.items()
    }
    warnings, total = [], 0
    for name in sorted(found, key=sizes.__getitem__):
        if total + sizes[name] > MAX_BYTES:
            warnings.append(
                f"the data files of {name} are not embedded: all packages may have "
                f"{MAX_BYTES >> 20} MiB compressed. Read them in top-level code"
            )
            omitted.update(packages[name])
            continue
        total += sizes[name]
        for path in found[name]:
            content = b"".join(_compress(path)) if _is_data(path) else None
            _files[path] = os.path.getsize(path), content
    for mount in wasmfn_build.PROJECT_MOUNTS:
        entries = {entry.path for entry in os.scandir(mount)}
        omitted.update(entries.difference(*packages.values()))
    for path in _files:
        while (folder := os.path.dirname(path)) != "/":
            _folders.setdefault(folder, set()).add(os.path.basename(path))
            path = folder
    # pkgutil.iter_modules needs a finder, which only a real folder can get.
    for folder in _folders:
        pkgutil.get_importer(folder)
    # pkgutil.get_data calls this.
    loader: Any = machinery.SourceFileLoader
    loader.get_data = lambda _, path: read(path)
    return warnings


def read(path: Any) -> bytes:
    """Returns the content of a file."""
    with open(path, "rb") as file:
        return file.read()


def paths() -> list[str]:
    """Returns the paths of the embedded data files."""
    return sorted(filter(_is_data, _files))


def _is_data(path: str) -> bool:
    return not path.endswith(".py")


def _find(folders: Sequence[str]) -> Iterator[str]:
    """Yields the paths of the data and source files. Skips hidden files."""
    for top in folders:
        is_own = wasmfn_frames.is_own_file(top)
        skipped = _SKIPPED if is_own else _SKIPPED_IN_LIBRARIES
        for folder, subfolders, names in os.walk(top):
            subfolders[:] = [name for name in subfolders if name[0] != "."]
            for name in names:
                path = os.path.join(folder, name)
                is_listed = name[0] != "." and not name.endswith(skipped)
                if is_listed and os.path.isfile(path):
                    yield path


def _compress(path: str) -> Iterator[bytes]:
    """Streams a file, because even memory that was freed is part of the snapshot."""
    compressor = zlib.compressobj(1)
    with open(path, "rb") as file:
        while chunk := file.read(1 << 16):
            yield compressor.compress(chunk)
    yield compressor.flush()


def _compressed_size(files: Iterable[str]) -> int:
    """Stops counting once the size exceeds the limit."""
    size = 0
    for chunk in itertools.chain.from_iterable(map(_compress, files)):
        size += len(chunk)
        if size > MAX_BYTES:
            break
    return size


def _embedded_first(real: Callable[..., Any], embedded: Callable[..., Any]) -> Any:
    def wrapper(*arguments: Any, **options: Any) -> Any:
        if arguments and isinstance(arguments[0], str | os.PathLike):
            path = os.path.normpath(os.fsdecode(arguments[0]))
            if path in _files or path in _folders:
                return embedded(path, *arguments[1:], **options)
        return real(*arguments, **options)

    return wrapper


def _open_other(file: Any, mode: str = "r", *arguments: Any, **options: Any) -> Any:
    if isinstance(file, str | os.PathLike) and set(mode) & set("wax"):
        path = os.path.normpath(os.fsdecode(file))
        if os.path.dirname(path) in _folders:
            raise _error(errno.EROFS, path)
    return _real_open(file, mode, *arguments, **options)


def _stat_other(path: Any, **options: Any) -> os.stat_result:
    """Adds the working directory, in which python-dotenv starts its search."""
    if str(path) in ("/", "."):
        return _stat("/")
    return _real_stat(path, **options)


def _access_other(path: Any, mode: int, **options: Any) -> bool:
    # os.access raises no error that wasmfn_errors could observe.
    with contextlib.suppress(OSError):
        _stat_other(path)
    return _real_access(path, mode, **options)


def _error(code: int, path: str) -> OSError:
    return OSError(code, os.strerror(code), path)


def _open(
    path: str,
    mode: str = "r",
    buffering: int = -1,
    encoding: str | None = None,
    errors: str | None = None,
    newline: str | None = None,
    **_options: object,
) -> Any:
    if path in _folders:
        raise _error(errno.EISDIR, path)
    if set(mode) & set("wax+"):
        raise _error(errno.EROFS, path)
    if (compressed := _files[path][1]) is None:
        return _real_open(path, mode, buffering, encoding, errors, newline)
    content = io.BytesIO(zlib.decompress(compressed))
    content.name = path
    if "b" in mode:
        return content
    # A container's default encoding is UTF-8.
    encoding = "utf-8" if encoding in (None, "locale") else encoding
    return io.TextIOWrapper(content, encoding, errors, newline)


def _stat(path: str, **_options: object) -> os.stat_result:
    mode = stat.S_IFREG | 0o444 if path in _files else stat.S_IFDIR | 0o555
    size = _files[path][0] if path in _files else 0
    inode = zlib.crc32(os.fsencode(path))
    return os.stat_result((mode, inode, 0, 1, 0, 0, size, 0, 0, 0))


def _listdir(path: str) -> list[str]:
    if path not in _folders:
        raise _error(errno.ENOTDIR, path)
    return sorted(_folders[path])


class _Entry:
    """An os.DirEntry."""

    def __init__(self, folder: str, name: str) -> None:
        self.name, self.path = name, os.path.join(folder, name)

    def __fspath__(self) -> str:
        return self.path

    def is_dir(self, **_options: object) -> bool:
        return self.path in _folders

    def is_file(self, **_options: object) -> bool:
        return self.path in _files

    def is_symlink(self) -> bool:
        return False

    is_junction = is_symlink

    def stat(self, **_options: object) -> os.stat_result:
        return _stat(self.path)


class _Scan(Iterator[_Entry]):
    """The result of os.scandir."""

    def __init__(self, path: str) -> None:
        self._entries = iter([_Entry(path, name) for name in _listdir(path)])

    def __next__(self) -> _Entry:
        return next(self._entries)

    def __enter__(self) -> _Scan:
        return self

    def __exit__(self, *_error: object) -> None:
        pass

    close = __exit__
