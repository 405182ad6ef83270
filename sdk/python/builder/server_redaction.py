"""Finds the log filters, formatters and processors that remove secrets."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

from .server_code import ServerCode, Statements, defined_names, words

# The patterns match code as `ast.unparse` prints it.
_HOOKS = {
    "logging": re.compile(
        r"\b(?:addFilter|addHandler|dictConfig|setFormatter|setLoggerClass"
        r"|setLogRecordFactory)\(|\bhandlers=|\.(?:filters|formatter|handlers)"
        r"(?: \+?= |\.append|\.insert)"
    ),
    "structlog": re.compile(r"\b(?:processors|wrapper_class)=|\['processors'\]"),
    # A class around a logger, such as a LoggerAdapter.
    "wrapper": re.compile(r"\b[A-Z]\w*(?:Logger|Adapter)\(.*[lL]og"),
}
# Code that mentions secrets, or that rewrites a message or its fields.
_REDACTS = re.compile(
    r"redact|mask|scrub|saniti[sz]|censor|obfuscat|hid(?:e|den)|\*\*\*|xxx"
    r"|secret|sensitive|token|passw|credential|api_?key|authorization"
    r"|\.subn?\(|\.replace\((?!'\W|\w+=)|\.pop\(\w|\bdel \w+\["
    r"|\.(?:msg|args) = |\[\w+\] = '",
    re.IGNORECASE,
)


def lost(code: ServerCode, server: Statements, module: Statements) -> list[str]:
    """Returns where the server redacts, unless the module does so in that library."""
    repeated = {library for library, _ in _redactions(code, module)}
    return [at for library, at in _redactions(code, server) if library not in repeated]


def _redactions(code: ServerCode, statements: Statements) -> Iterator[tuple[str, str]]:
    """Yields the library and the location of each statement that installs one."""
    for (file, _), statement in sorted(statements.items()):
        for node in ast.walk(statement):
            if not isinstance(node, ast.AnnAssign | ast.Assign | ast.Expr | ast.Return):
                continue
            text = ast.unparse(node)
            for library, hook in _HOOKS.items():
                if hook.search(text) and _redacts(node, statement, file, code):
                    yield library, f"{file}:{node.lineno}"


def _redacts(hook: ast.stmt, scope: ast.stmt, file: Path, code: ServerCode) -> bool:
    """Searches the statement, and the local and top-level definitions that it uses."""
    used = [hook]
    for statement in used:
        names = words(statement)
        used += [
            each
            for each in ast.walk(scope)
            if isinstance(each, ast.stmt)
            and each is not scope
            and each not in used
            and names.intersection(defined_names(each))
        ]
    return any(
        _REDACTS.search(_without_prose(ast.unparse(each)))
        for each in code.used_by(file, used).values()
    )


def _without_prose(code: str) -> str:
    """Removes docstrings and loggers' names, which may mention secrets anyway."""
    return re.sub(r'(?s)""".*?"""|\bget_?[lL]ogger\([^()]*\)', "", code)
