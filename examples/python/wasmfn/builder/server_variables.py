"""Finds the environment variables that only the gRPC server's startup code reads.

A module does not run that code. The search follows names from the call of `serve`.
"""

import ast
import functools
import re
from collections.abc import Collection, Iterator
from pathlib import Path

from .files import read_text, source_files

_STARTS_SERVER = re.compile(r"\b(?:serve|add_FunctionRunner\w+_to_server)\(")
# A module has no server.
_SERVER_VARIABLES = frozenset({"TLS_SERVER_CERTS_DIR"})
_SKIPPED = re.compile(r"^wasmfn/|(?:^|/)(?:tests?/|test_)|_pb2(?:_grpc)?\.py$")
_READER = re.compile(r"(?:^|\.)(?:getenv|environ(?:\.(?:get|pop))?)$")


def warnings(local_packages: list[Path], reported: Collection[str]) -> Iterator[str]:
    """Yields a warning for each such variable, unless the function also reads it."""
    sources = _sources(local_packages)
    startup = _startup_code(sources)
    reads = [
        (file, line, name)
        for (file, _), statement in sorted(startup.items())
        for line, name in _variables(statement)
        if name not in _SERVER_VARIABLES and name not in reported
    ]
    if not reads:
        return
    known = _read_elsewhere(sources, startup)
    for file, line, name in reads:
        if name not in known:
            known.add(name)
            yield (
                f"{file}:{line}: the gRPC server reads {name} at startup, but the "
                "module does not run that code. If the function needs it, read it in "
                "RunFunction, and set it in the step's env."
            )


def _sources(local_packages: list[Path]) -> dict[Path, str]:
    """Returns the text of the project's and the local packages' files, by name."""
    files = {file: file for file in source_files(Path())}
    for package in local_packages:
        for file in source_files(package) if package.is_dir() else [package]:
            files.setdefault(file.relative_to(package.parent), file)
    return {
        name: read_text(file)
        for name, file in files.items()
        if file.suffix == ".py" and file.is_file() and not _SKIPPED.search(str(name))
    }


def _startup_code(sources: dict[Path, str]) -> dict[tuple[Path, int], ast.stmt]:
    """Returns the top-level statements that start the server, and those they use."""
    pending = [
        (file, statement)
        for file, text in sources.items()
        if _STARTS_SERVER.search(text)
        for statement in _parse(text).body
        if _STARTS_SERVER.search(ast.unparse(statement))
    ]
    found: dict[tuple[Path, int], ast.stmt] = {}
    while pending:
        file, statement = pending.pop()
        if (file, statement.lineno) in found or _is_runner(statement):
            continue
        found[file, statement.lineno] = statement
        names = _words(statement)
        for other in (file, *_imported_files(_parse(sources[file]), names, sources)):
            pending += [
                (other, each)
                for each in _parse(sources[other]).body
                if names.intersection(_defined_names(each))
            ]
    return found


def _imported_files(
    tree: ast.Module, names: set[str], files: Collection[Path]
) -> list[Path]:
    """Returns the files from which a module may import these names."""
    modules: set[str] = set()
    for node in ast.walk(tree):
        if isinstance(node, ast.Import | ast.ImportFrom):
            for alias in node.names:
                if (alias.asname or alias.name).partition(".")[0] in names:
                    path = f"{getattr(node, 'module', '')}.{alias.name}"
                    modules.update(path.split(".")[-2:])
    return [
        file
        for file in files
        if (file.parent.name if file.stem == "__init__" else file.stem) in modules
    ]


def _variables(statement: ast.stmt) -> Iterator[tuple[int, str]]:
    """Yields the line and name of each read with os, click or a settings class."""
    for node in ast.walk(statement):
        names: list[ast.expr] = []
        match node:
            case (
                ast.Call(func=reader, args=[name, *_])
                | ast.Subscript(value=reader, slice=name, ctx=ast.Load())
            ) if _READER.search(ast.unparse(reader)):
                names = [name]
            case ast.Compare(left=name, comparators=[reader]):
                names = [name] if _READER.search(ast.unparse(reader)) else []
            case ast.keyword(arg="envvar", value=name):
                names = getattr(name, "elts", [name])
            case ast.ClassDef(bases=bases) if any(
                "BaseSettings" in _words(base) for base in bases
            ):
                yield from _settings_fields(node)
        for name in names:
            if isinstance(name, ast.Constant) and isinstance(name.value, str):
                yield name.lineno, name.value


def _settings_fields(settings: ast.ClassDef) -> Iterator[tuple[int, str]]:
    prefix = re.search(r"\benv_prefix\W+?'(\w*)'", ast.unparse(settings))
    for field in settings.body:
        if isinstance(field, ast.AnnAssign):
            alias = re.search(r"alias='(\w+)'", ast.unparse(field))
            name = (prefix[1] if prefix else "") + ast.unparse(field.target)
            yield field.lineno, (alias[1] if alias else name).upper()


def _read_elsewhere(
    sources: dict[Path, str], startup: Collection[tuple[Path, int]]
) -> set[str]:
    """Returns the variables that the rest of the project reads."""
    return {
        name
        for file, text in sources.items()
        if re.search("environ|getenv|BaseSettings", text)
        for statement in _parse(text).body
        if (file, statement.lineno) not in startup
        for _, name in _variables(statement)
    }


def _is_runner(statement: ast.stmt) -> bool:
    return isinstance(statement, ast.ClassDef) and any(
        "RunFunction" in _defined_names(each) for each in statement.body
    )


def _defined_names(statement: ast.stmt) -> list[str]:
    match statement:
        case ast.FunctionDef() | ast.AsyncFunctionDef() | ast.ClassDef():
            return [statement.name]
        case ast.Assign(targets=targets):
            return [word for target in targets for word in _words(target)]
        case ast.AnnAssign(target=target):
            return list(_words(target))
    return []


def _words(tree: ast.AST) -> set[str]:
    """Returns the names and attributes in the code."""
    return {
        node.id if isinstance(node, ast.Name) else node.attr
        for node in ast.walk(tree)
        if isinstance(node, ast.Name | ast.Attribute)
    }


@functools.cache
def _parse(text: str) -> ast.Module:
    try:
        return ast.parse(text)
    except (SyntaxError, ValueError):
        return ast.Module(
            [], []
        )  # The file may need a newer Python than the builder's.
