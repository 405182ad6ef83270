"""Finds the log filters, formatters and processors that remove secrets."""

import ast
import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from .server_code import ENTRY, ServerCode, Statements, local_names, parse, words

# The patterns match code as `ast.unparse` prints it.
_INSTALLS = re.compile(
    r"\b(?:addFilter|addHandler|dictConfig|setFormatter|setLoggerClass"
    r"|setLogRecordFactory|structlog\.configure|\w+Adapter)\(|\bprocessors\b|\bpatcher="
)
_LOGGING_CLASS = re.compile(r"(?:Filter|Formatter|Logger|LoggerAdapter)$")
_USES_RECORD = re.compile(r"\.msg\b|\.getMessage\(|\['message'\] = ")
_HIDES = r"redact|mask|scrub|saniti[sz]|censor|obfuscat|\*\*\*|xxx"
_REWRITES = re.compile(
    rf"(?i){_HIDES}|\.subn?\(|\.replace\((?!'|\w+=)|\.args = |\[\w+\] = '"
)
_EDITS = re.compile(r"\.pop\(\w|\bdel \w+\[\w|\.msg = ")
_SECRET = r"(?:secret|sensitive|token|passw|credential|api_?key|authorization)"
_SELECTS = re.compile(
    rf"(?i)\.pop\(|\bdel |\.replace\(| in | [=!]= |{_SECRET}\w*(?:'\])? = '"
)
_LIBRARY_HOOK = re.compile(rf"(?i){_HIDES}|{_SECRET}\w*(?:filter|formatter)")


@dataclass(frozen=True)
class _Redactor:
    name: str
    file: Path
    line: int
    # A structlog processor does not replace a filter of `logging`, or the reverse.
    is_processor: bool


def lost(code: ServerCode, server: Statements, module: Statements) -> Iterator[str]:
    """Yields the location of each redactor that only the server uses."""
    only_server = {key: each for key, each in server.items() if key not in module}
    needed = list(_redactors(code, code.used_by(only_server)))
    entry = {key: each for key, each in module.items() if key[0] == ENTRY}
    # The function may import a redactor that only the server installs.
    installs = any(_INSTALLS.search(ast.unparse(each)) for each in module.values())
    used = list(_redactors(code, module if installs else code.used_by(entry)))
    repeated = {each.name for each in used}.union(*map(words, entry.values()))
    # module.py may have its own version of a redactor, under another name.
    replaced = {
        each.is_processor
        for each in used
        if each.file == ENTRY and all(each.name != other.name for other in needed)
    }
    for each in needed:
        if each.name not in repeated and each.is_processor not in replaced:
            yield f"{each.file}:{each.line}"


def _redactors(code: ServerCode, statements: Statements) -> Iterator[_Redactor]:
    """Yields the redactors that this code defines, and those of libraries."""
    own = {getattr(each, "name", "") for each in statements.values()}
    for (file, _), statement in sorted(statements.items()):
        for hook in _hooks(statement):
            if _redacts(code, file, hook):
                name = getattr(hook, "name", None) or ast.unparse(hook)
                is_processor = any(map(_is_processor, ast.walk(hook)))
                yield _Redactor(name, file, hook.lineno, is_processor)
        for node in ast.walk(statement):
            if not isinstance(node, ast.AnnAssign | ast.Assign | ast.Expr | ast.Return):
                continue
            names = set(filter(_LIBRARY_HOOK.search, words(node))) - own
            if names and _INSTALLS.search(text := ast.unparse(node)):
                for name in names - local_names(parse(code.sources[file])):
                    yield _Redactor(name, file, node.lineno, "processors" in text)


def _hooks(node: ast.AST) -> Iterator[ast.stmt | ast.Lambda]:
    """Yields the outermost definitions that handle a log entry."""
    if isinstance(node, ast.stmt | ast.Lambda) and _is_hook(node):
        yield node
    else:
        for child in ast.iter_child_nodes(node):
            yield from _hooks(child)


def _is_hook(node: ast.AST) -> bool:
    match node:
        case ast.ClassDef(bases=bases, body=body):
            extends = any(_LOGGING_CLASS.search(ast.unparse(each)) for each in bases)
            return extends or any(map(_is_hook, body))
        case ast.FunctionDef(args=args) | ast.Lambda(args=args):
            if _is_processor(node) or (args.args and args.args[-1].arg == "record"):
                return True
            # If a nested definition uses the record, that one is the hook.
            return bool(_USES_RECORD.search(ast.unparse(node))) and not any(
                any(_hooks(child)) for child in ast.iter_child_nodes(node)
            )
    return False


def _is_processor(node: ast.AST) -> bool:
    """Whether it has structlog's parameters: a logger, a method name and an event."""
    if not isinstance(node, ast.FunctionDef | ast.Lambda):
        return False
    match [each.arg for each in node.args.args if each.arg != "self"]:
        case [*_, _, _, "event" | "event_dict"]:
            return True
        # A callback of click also has three parameters.
        case [logger, method, _] if "ctx" not in logger:
            return words(node).isdisjoint((logger, method))
    return False


def _redacts(code: ServerCode, file: Path, hook: ast.stmt | ast.Lambda) -> bool:
    """Searches the hook, and the functions and constants that it uses."""
    root = hook if isinstance(hook, ast.stmt) else ast.Expr(hook, lineno=hook.lineno)
    text = "\n".join(
        _without_prose(ast.unparse(each))
        for each in code.used_by({(file, root.lineno): root}).values()
        if each is root or not isinstance(each, ast.ClassDef)
    )
    selects_secrets = re.search(_SECRET, text, re.IGNORECASE) and _SELECTS.search(text)
    # An ordinary formatter also drops fields and colours the message.
    is_plain_formatter = any(
        ast.unparse(base).endswith("Formatter") for base in getattr(hook, "bases", [])
    ) and not re.search(rf"(?i){_SECRET}|hid(?:e|den)", text)
    edits = not is_plain_formatter and _EDITS.search(text)
    return bool(selects_secrets or edits or _REWRITES.search(text))


def _without_prose(code: str) -> str:
    """Removes docstrings and loggers' names, which may mention secrets anyway."""
    return re.sub(r'(?s)""".*?"""|\bget_?[lL]ogger\([^()]*\)', "", code)
