"""Finds what a main guard changes for a function in the same file.

A module imports that file, so `__name__` is never "__main__" there.
"""

import ast
import symtable
from collections.abc import Iterator

from .server_code import is_main_guard, words


def lost_lines(server: list[ast.stmt], body: list[ast.stmt]) -> set[int]:
    """Returns the lines that give the function other globals than a module has.

    `body` has the file's top-level statements, and `server` those of the server.
    """
    of_function = ast.Module([each for each in body if each not in server], [])
    table = symtable.symtable(ast.unparse(of_function), "<function>", "exec")
    shared = set(_global_names(table))
    imported = {each.get_name() for each in table.get_symbols() if each.is_imported()}
    return {
        node.lineno
        for guard in filter(is_main_guard, server)
        for node, name in _bindings(guard)
        # The guard may repeat an import.
        if name in shared and not (isinstance(node, ast.alias) and name in imported)
    } | {
        node.lineno
        for node in ast.walk(of_function)
        if isinstance(node, ast.Compare) and _tests_for_main(node)
    }


def _global_names(table: symtable.SymbolTable) -> Iterator[str]:
    """Yields the globals that the code defines or reads, in any of its scopes."""
    yield from (each.get_name() for each in table.get_symbols() if each.is_global())
    for child in table.get_children():
        yield from _global_names(child)


def _bindings(guard: ast.stmt) -> Iterator[tuple[ast.alias | ast.expr | ast.stmt, str]]:
    for node in ast.walk(guard):
        match node:
            case ast.Name(name, ast.Store()) | ast.FunctionDef(name):
                yield node, name
            case ast.alias(name, alias):
                yield node, alias or name.partition(".")[0]


def _tests_for_main(comparison: ast.Compare) -> bool:
    return "__name__" in words(comparison) and "'__main__'" in ast.unparse(comparison)
