"""Finds where the gRPC server changes state that the function reads."""

import ast
import re
from collections.abc import Iterator
from dataclasses import dataclass

from .server_code import (
    DEFINITIONS,
    ServerCode,
    Statements,
    defined_names,
    is_main_guard,
    last_name,
    local_names,
    parse,
    words,
)
from .server_setup import instance_names, project_names, starts_work

# Whole names that concern only the server's process, its log or its telemetry.
_PROCESS = re.compile(
    r"(?i)_?(?:log(?:s|ger|ging|_?level|_?format)?|structlog|debug|verbose|print"
    r"|addHandler|setFormatter|setLevel|metrics|trace|tracer|tracing|sentry_sdk"
    r"|asyncio|grpc|signal|sleep|sys|warnings|serve|add_\w+_to_server)"
)
_TEARDOWN = frozenset(("aclose", "close", "shutdown", "stop"))
_SETS_VARIABLE = re.compile(
    r"(?:\w+\.)?(?:environ(?:\[|\.setdefault\(|\.update\(| \|= )|putenv\("
    r"|load_dotenv\()(?:'(?P<name>\w+)')?"
)
_SERVER_VARIABLE = re.compile(
    r"(?:GRPC|LOG|OTEL|PROMETHEUS|SENTRY|TLS)_\w+|PYTHON\w+|DEBUG"
)
_FUNCTIONS = (ast.AsyncFunctionDef, ast.FunctionDef)
_SIMPLE = (ast.AnnAssign, ast.Assign, ast.AugAssign, ast.Expr)


def lost(code: ServerCode, server: Statements, module: Statements) -> Iterator[str]:
    """Yields the location of each change that the module does not make."""
    of_module = "\n".join(map(ast.unparse, module.values()))
    functions = {
        node.name: node
        for statement in (module | server).values()
        for node in ast.walk(statement)
        if isinstance(node, _FUNCTIONS)
    }
    functions |= {
        alias.asname: functions[alias.name]
        for statement in server.values()
        for alias in ast.walk(statement)
        if isinstance(alias, ast.alias) and alias.asname and alias.name in functions
    }
    # Constructors, and the functions that start the server, are checked on their own.
    ignored = _TEARDOWN | {
        getattr(each, "name", "") for each in (code.main | code.runners).values()
    }
    # The module makes these calls too.
    ignored |= set(re.findall(r"(?<!def )\b(\w+)\(\)", of_module)) & functions.keys()
    read = {
        last_name(node)
        for statement in module.values()
        for node in ast.walk(statement)
        if isinstance(node, ast.Attribute | ast.Name) and isinstance(node.ctx, ast.Load)
    }
    modules = _qualifiers(code, module)
    read -= modules
    read.update(*map(defined_names, code.runners.values()))
    read.update(*(instance_names(each, code) for each in server.values()))
    search = _Search(code, functions, modules)
    main_files = code.main_files()
    for (file, line), statement in sorted(server.items()):
        is_main = file in main_files
        if (file, line) in module or (is_main_guard(statement) and not is_main):
            continue
        # The search reaches the functions of other files through their calls.
        shared: set[str] = set()
        if is_main or not isinstance(statement, DEFINITIONS):
            shared = project_names(parse(code.sources[file]), code)
            for (other, _), each in module.items():
                shared.update(defined_names(each) if other == file else [])
        for node in ast.walk(statement):
            # A thread has its own denial, which a fallback can accept.
            if not isinstance(node, _SIMPLE) or starts_work(node):
                continue
            if variable := _SETS_VARIABLE.match(ast.unparse(node)):
                name = variable["name"] or ""
                is_lost = not _SERVER_VARIABLE.fullmatch(name) or name in of_module
            else:
                is_lost = search.changes(node, shared, read, ignored)
            if is_lost:
                yield f"{file}:{node.lineno}"


def _qualifiers(code: ServerCode, module: Statements) -> set[str]:
    """Returns the project's modules that the function uses only as in `module.name`."""
    nodes = [node for each in module.values() for node in ast.walk(each)]
    owners = {node.value for node in nodes if isinstance(node, ast.Attribute)}
    names = [node for node in nodes if isinstance(node, ast.Name)]
    files = {part for file in code.sources for part in file.with_suffix("").parts}
    qualifiers = files & {last_name(node) for node in owners}
    return qualifiers - {node.id for node in names if node not in owners}


@dataclass(frozen=True)
class _Search:
    code: ServerCode
    functions: dict[str, ast.AsyncFunctionDef | ast.FunctionDef]
    modules: set[str]

    def changes(
        self, tree: ast.AST, shared: set[str], read: set[str], ignored: frozenset[str]
    ) -> bool:
        """Whether the code changes a name in `read` through one in `shared`."""

        def is_state(target: ast.expr) -> bool:
            names = _path(target)
            # An assignment to `module.name` changes the module itself.
            is_store = isinstance(getattr(target, "ctx", None), ast.Store)
            changed = names[-2:] if is_store else names[-1:]
            return (
                not shared.isdisjoint(names[:1])
                and not (read.isdisjoint(names) and self.modules.isdisjoint(changed))
                and not any(map(_PROCESS.fullmatch, names))
            )

        for node in ast.walk(tree):
            match node:
                case ast.Global(names):
                    if any(n in read and not _PROCESS.fullmatch(n) for n in names):
                        return True
                case ast.Attribute(ctx=ast.Store()) | ast.Subscript(ctx=ast.Store()):
                    if is_state(node):
                        return True
                # A call whose result is unused, such as `SETTINGS.update(…)`.
                case ast.Expr(ast.Call(ast.Attribute(owner, name))):
                    is_known = name in self.functions or name in ignored
                    if not (is_known or _PROCESS.fullmatch(name)) and is_state(owner):
                        return True
                case ast.Call(callee) if not shared.isdisjoint(_path(callee)[:1]):
                    name = last_name(callee)
                    if name not in self.functions or name in ignored:
                        continue
                    called = self.functions[name]
                    # A parameter is shared if the call passes it the function's state.
                    passed = {"self", "cls"} if is_state(callee) else set()
                    values = [*node.args, *(each.value for each in node.keywords)]
                    if any(map(is_state, values)):
                        passed |= local_names(called.args) - {"self", "cls"}
                    outer = words(called) - local_names(called)
                    outer |= passed | instance_names(called, self.code)
                    if self.changes(called, outer, read | passed, ignored | {name}):
                        return True
        return False


def _path(target: ast.expr) -> list[str]:
    """Returns `a` and `b` for `a.b[c]` or `a.b(c).d`."""
    return re.findall(r"\w+", re.split(r"[\[(]", ast.unparse(target))[0])
