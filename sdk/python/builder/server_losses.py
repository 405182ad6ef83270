"""Fails the build if the module would lack what the gRPC server gives the function.

`server_setup` warns about everything that may matter. These rules are narrower.
"""

import ast
import re
import sys
from collections.abc import Iterator
from pathlib import Path

from . import server_redaction
from .errors import BuildError
from .files import is_readable_file, read_text
from .server_code import ServerCode, Statements, defined_names, parse, words
from .server_setup import SERVER_WORK, project_names, starts_work

_ENTRY = Path("module.py")
_USES_FLAGS = (
    "the gRPC server passes its flags to the function, and the module uses their "
    "defaults. If your Deployment sets one, pass that value in module.py."
)
# Names of parameters and functions that do not change a response.
_DIAGNOSTICS = re.compile(
    r"(?:^|_)(?:log|logger|logging|log_?(?:level|format)|debug|verbose|tracer)$"
    r"|^(?:level|print|echo|secho|exit|warn)$|tracing|telemetry|otel|sentry",
    re.IGNORECASE,
)
# Libraries and methods that only set up the server's process or its log.
_PROCESS_SETUP = re.compile(
    r"atexit|faulthandler|grpc|logs|signal|stderr|stdout|structlog|uvloop|warnings"
    r"|addHandler|setFormatter|setLevel"
)
_DEFINES_FLAG = re.compile(r"[\w.]*\b(?:add_argument|option)\((?:'-\w', )?'--([\w-]+)")
# With another option, such as `envvar` or `required`, a flag may not have its default.
_PLAIN_OPTIONS = frozenset(
    "action choices default help is_flag metavar show_default type".split()
)
_SETS_VARIABLE = re.compile(r"(?:os\.)?environ(?:\[|\.setdefault\()('\w+')")
_FUNCTIONS = (ast.AsyncFunctionDef, ast.FunctionDef)
_SIMPLE = (ast.AnnAssign, ast.Assign, ast.AugAssign, ast.Expr)


def refuse(code: ServerCode, entry: Path) -> None:
    """Raises BuildError with each loss. `entry` is module.py, unless it is inferred."""
    server, module = code.of_server(), code.of_module()
    losses = [
        f"{location}: the gRPC server redacts its log here, but the module does not "
        "run that code, so it would log those secrets. Repeat it in module.py."
        for location in server_redaction.lost(code, server, module)
    ]
    if entry != _ENTRY:
        arguments = list(_lost_arguments(code, server, _flag_defaults(code)))
        for location in _lost_arguments(code, server, flags={}):
            if location not in arguments:
                print(f"warning: {location}: {_USES_FLAGS}", file=sys.stderr)
        losses += [
            f"{location}: the gRPC server creates the function with other settings "
            "than the module. Pass constant arguments in module.py, and read "
            "variables in RunFunction."
            for location in arguments
        ]
        losses += [
            f"{location}: the gRPC server prepares the function here, but the module "
            "does not run that code. Repeat it in module.py or in RunFunction."
            for location in _lost_setup(code, server, module)
        ]
    if not losses:
        return
    lines = list(dict.fromkeys(losses))
    if entry != _ENTRY:
        places = dict.fromkeys(line.partition(": ")[0] for line in lines)
        lines += [
            f"Complete this file, and save it as {_ENTRY.absolute()}:\n",
            read_text(entry).rstrip(),
            f"# Repeat what the gRPC server does in {', '.join(places)}.",
        ]
    raise BuildError("\n".join(lines))


def _lost_arguments(
    code: ServerCode, server: Statements, flags: dict[str, str]
) -> Iterator[str]:
    """Yields the location of each call that differs from `Runner()`."""
    for (file, _), statement in sorted(server.items()):
        classes = _runner_classes(code, file)
        for node in ast.walk(statement):
            match node:
                case ast.Call(func=callee) if _last_name(callee) in classes:
                    is_lost = _passes_settings(node, classes[_last_name(callee)], flags)
                case ast.Call(func=ast.Attribute(value=owner)):
                    # A class method, such as `from_env`.
                    is_lost = _last_name(owner) in classes
                case ast.ClassDef(bases=bases):
                    is_lost = any(_last_name(base) in classes for base in bases)
                case _:
                    continue
            if is_lost:
                yield f"{file}:{node.lineno}"


def _runner_classes(code: ServerCode, file: Path) -> dict[str, ast.stmt]:
    """Returns the classes with a RunFunction method, by their names in a file."""
    classes = {getattr(each, "name", ""): each for each in code.runners.values()}
    return classes | {
        node.asname: classes[node.name]
        for node in ast.walk(parse(code.sources[file]))
        if isinstance(node, ast.alias) and node.asname and node.name in classes
    }


def _passes_settings(call: ast.Call, runner: ast.stmt, flags: dict[str, str]) -> bool:
    """Whether an argument is required, or is neither its default nor for logging."""
    positional, defaults = _parameters(runner)
    passed = [
        (positional[index] if index < len(positional) else _last_name(value), value)
        for index, value in enumerate(call.args)
    ]
    passed += [(each.arg or "", each.value) for each in call.keywords]
    for name, value in passed:
        default = defaults.get(name)
        if name in defaults and default is None:
            return True
        literal = flags.get(_last_name(value), ast.unparse(value))
        is_default = (
            isinstance(default, ast.Constant) and ast.unparse(default) == literal
        )
        if not is_default and not _DIAGNOSTICS.search(name):
            return True
    return False


def _flag_defaults(code: ServerCode) -> dict[str, str]:
    """Returns the default of each argparse or click flag that no Dockerfile sets."""
    dockerfile = Path("Dockerfile")
    image = read_text(dockerfile) if is_readable_file(dockerfile) else ""
    defaults: dict[str, str] = {}
    for file in code.main_files():
        for node in ast.walk(parse(code.sources[file])):
            if not isinstance(node, ast.Call):
                continue
            flag = _DEFINES_FLAG.match(ast.unparse(node))
            options = {each.arg: ast.unparse(each.value) for each in node.keywords}
            if not flag or f"--{flag[1]}" in image or options.keys() - _PLAIN_OPTIONS:
                continue
            is_boolean = "is_flag" in options or "action" in options
            default = "False" if is_boolean else "None"
            if options.get("action") == "'store_false'":
                default = "True"
            defaults[flag[1].replace("-", "_")] = options.get("default", default)
    return defaults


def _parameters(runner: ast.stmt) -> tuple[list[str], dict[str, ast.expr | None]]:
    """Returns the constructor's positional parameters, and every default."""
    fields: dict[str, ast.expr | None] = {}
    for member in getattr(runner, "body", []):
        match member:
            case ast.FunctionDef(name="__init__", args=args):
                names = [each.arg for each in (*args.posonlyargs, *args.args)]
                missing = [None] * (len(names) - len(args.defaults))
                return names[1:], dict(
                    zip(
                        [*names, *(each.arg for each in args.kwonlyargs)],
                        [*missing, *args.defaults, *args.kw_defaults],
                        strict=True,
                    )
                )
            case ast.AnnAssign(target=ast.Name(name), value=default):
                fields[name] = default  # Of a dataclass.
    return list(fields), fields


def _lost_setup(
    code: ServerCode, server: Statements, module: Statements
) -> Iterator[str]:
    """Yields the location of each statement that changes the project's state."""
    of_module = "\n".join(map(ast.unparse, module.values()))
    functions: dict[str, ast.AST] = {
        node.name: node
        for statement in (module | server).values()
        for node in ast.walk(statement)
        if isinstance(node, _FUNCTIONS)
    }
    # Constructors, and the functions that start the server, are checked on their own.
    ignored = {
        getattr(each, "name", "") for each in (code.main | code.runners).values()
    }
    # The module makes these calls too.
    ignored.update(re.findall(r"(?<!def )\b(\w+)\(\)", of_module) & functions.keys())
    main_files = code.main_files()
    for (file, line), statement in sorted(server.items()):
        if file not in main_files or (file, line) in module:
            continue
        own = project_names(parse(code.sources[file]), code)
        for (other, _), each in module.items():
            own.update(defined_names(each) if other == file else [])
        for node in ast.walk(statement):
            # A thread has its own denial, which a fallback can accept.
            if not isinstance(node, _SIMPLE) or starts_work(node):
                continue
            if variable := _SETS_VARIABLE.match(ast.unparse(node)):
                is_lost = variable[1] in of_module
            else:
                is_lost = _changes(node, own, functions, ignored)
            if is_lost:
                yield f"{file}:{node.lineno}"


def _changes(
    tree: ast.AST, shared: set[str], functions: dict[str, ast.AST], ignored: set[str]
) -> bool:
    """Whether the code changes one of these names, or calls one that has an effect."""

    def concerns(target: ast.expr) -> bool:
        names = re.findall(r"\w+", re.split(r"[\[(]", ast.unparse(target))[0])
        return any(name in shared for name in names[:1]) and not any(
            SERVER_WORK.search(name.lower())
            or _DIAGNOSTICS.search(name)
            or _PROCESS_SETUP.fullmatch(name)
            for name in names
        )

    for node in ast.walk(tree):
        match node:
            case ast.Global():
                return True
            case ast.Attribute(ctx=ast.Store()) | ast.Subscript(ctx=ast.Store()) if (
                concerns(node)
            ):
                return True
            # A call whose result is unused, such as `SETTINGS.update(…)`.
            case ast.Expr(ast.Call(func=callee)) if concerns(callee):
                if _last_name(callee) not in functions.keys() | ignored:
                    return True
            case ast.Call(func=callee) if concerns(callee):
                name = _last_name(callee)
                if name in functions and name not in ignored:
                    called = functions[name]
                    outer = words(called) - _local_names(called)
                    if _changes(called, outer, functions, ignored | {name}):
                        return True
    return False


def _local_names(function: ast.AST) -> set[str]:
    return {
        node.id
        for node in ast.walk(function)
        if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store)
    }


def _last_name(node: ast.expr) -> str:
    """Returns `b` for `a.b`, and the code of any other expression."""
    return node.attr if isinstance(node, ast.Attribute) else ast.unparse(node)
