"""Finds what a main guard changes for a function in the same file.

A module imports that file, so `__name__` is never "__main__" there.
"""

import ast
import symtable
from collections.abc import Iterator

from .server_code import is_main_guard, words

_Binding = tuple[ast.alias | ast.expr | ast.stmt, str]


def lost_lines(server: list[ast.stmt], body: list[ast.stmt]) -> set[int]:
    """Returns the lines that give the function other globals than a module has.

    `body` has the file's top-level statements, and `server` those of the server.
    """
    of_function = _function_part(server, body)
    return {
        node.lineno
        for guard in filter(is_main_guard, server)
        for node, _ in _lost_bindings(guard, _table(of_function))
    } | {
        node.lineno
        for node in ast.walk(of_function)
        if isinstance(node, ast.Compare) and _tests_for_main(node)
    }


def remedy(server: list[ast.stmt], body: list[ast.stmt], module: str) -> list[str]:
    """Returns the lines with which module.py sets the globals that the guard sets.

    A name that only the server has, such as its flags, then fails the build.
    """
    table = _table(_function_part(server, body))
    statements = [
        each
        for guard in server
        if isinstance(guard, ast.If) and is_main_guard(guard)
        for each in guard.body
        if _lost_bindings(each, table)
    ]
    if not statements:
        return []
    lost = {name for each in statements for _, name in _lost_bindings(each, table)}
    defined = {
        each.get_name()
        for each in table.get_symbols()
        if each.is_assigned() or each.is_imported()
    }
    used = sorted(defined & set().union(*map(words, statements)))
    return [
        "# These statements of the main guard set globals that the function reads.",
        *([f"from {module} import {', '.join(used)}"] if used else []),
        *map(ast.unparse, statements),
        "",
        f"import {module}",
        *(f"{module}.{name} = {name}" for name in sorted(lost)),
        "",
    ]


def _function_part(server: list[ast.stmt], body: list[ast.stmt]) -> ast.Module:
    return ast.Module([each for each in body if each not in server], [])


def _table(code: ast.Module) -> symtable.SymbolTable:
    return symtable.symtable(ast.unparse(code), "<function>", "exec")


def _lost_bindings(statement: ast.stmt, table: symtable.SymbolTable) -> list[_Binding]:
    """Returns where the server's statement sets a global of the function."""
    shared = set(_global_names(table))
    imported = {each.get_name() for each in table.get_symbols() if each.is_imported()}
    return [
        (node, name)
        for node, name in _bindings(statement)
        # The guard may repeat an import.
        if name in shared and not (isinstance(node, ast.alias) and name in imported)
    ]


def _global_names(table: symtable.SymbolTable) -> Iterator[str]:
    """Yields the globals that the code defines or reads, in any of its scopes."""
    yield from (each.get_name() for each in table.get_symbols() if each.is_global())
    for child in table.get_children():
        yield from _global_names(child)


def _bindings(statement: ast.stmt) -> Iterator[_Binding]:
    for node in ast.walk(statement):
        match node:
            case ast.Name(name, ast.Store()) | ast.FunctionDef(name):
                yield node, name
            case ast.alias(name, alias):
                yield node, alias or name.partition(".")[0]


def _tests_for_main(comparison: ast.Compare) -> bool:
    return "__name__" in words(comparison) and "'__main__'" in ast.unparse(comparison)
