"""Fails the build if the module would lack what the gRPC server gives the function.

`server_setup` warns about everything that may matter. These rules are narrower.
"""

import ast
import re
import sys
from collections.abc import Iterator
from pathlib import Path

from . import server_redaction, server_state
from .errors import BuildError
from .files import is_readable_file, read_text
from .server_code import ENTRY, ServerCode, Statements, last_name, parse

# `module init` writes this line into the module.py that it generates.
_INFERRED = "# Inferred by function-wasm."
_LOST_REDACTION = (
    "the gRPC server redacts its log with this code, but the module does not, so it "
    "would log those secrets. Install it in module.py."
)
_LOST_ARGUMENTS = (
    "the gRPC server creates the function with other settings than the module. Pass "
    "constant arguments in module.py, and read variables in RunFunction."
)
_LOST_SETUP = (
    "the gRPC server prepares the function here, but the module does not run that "
    "code. Repeat it in module.py or in RunFunction."
)
_USES_FLAGS = (
    "the gRPC server passes its flags to the function, and the module uses their "
    "defaults. If your Deployment sets one, pass that value in module.py."
)
# Parameters that do not change a response.
_DIAGNOSTICS = re.compile(r"_?(?:log(?:ger|_?level|_?format)?|debug|verbose|tracer)")
_DEFINES_FLAG = re.compile(r"[\w.]*\b(?:add_argument|option)\((?:'-\w', )?'--([\w-]+)")
# With another option, such as `envvar` or `required`, a flag may not have its default.
_PLAIN_OPTIONS = frozenset(
    "action choices default help is_flag metavar show_default type".split()
)


def refuse(code: ServerCode, entry: Path) -> None:
    """Raises BuildError with each loss. `entry` is module.py, unless it is inferred."""
    server, module = code.of_server(), code.of_module()
    is_marked = _INFERRED in code.sources.get(ENTRY, "")
    redactors = server_redaction.lost(code, server, module)
    losses = [(location, _LOST_REDACTION) for location in redactors]
    if entry != ENTRY or is_marked:
        arguments = list(_lost_arguments(code, server, _flag_defaults(code)))
        for location in _lost_arguments(code, server, flags={}):
            if location not in arguments:
                print(f"warning: {location}: {_USES_FLAGS}", file=sys.stderr)
        losses += [(location, _LOST_ARGUMENTS) for location in arguments]
        changes = server_state.lost(code, server, module)
        losses += [(location, _LOST_SETUP) for location in changes]
    if not losses:
        return
    lines = [f"{location}: {message}" for location, message in dict.fromkeys(losses)]
    if entry != ENTRY:
        places = dict.fromkeys(location for location, _ in losses)
        lines += [
            f"Complete this file, and save it as {ENTRY.absolute()}:\n",
            read_text(entry).rstrip(),
            f"# Repeat what the gRPC server does in {', '.join(places)}.",
        ]
    elif is_marked:
        lines.append(
            f"{ENTRY.absolute()} is checked as an inferred entry point. Complete it, "
            f"and delete its line `{_INFERRED} …`."
        )
    raise BuildError("\n".join(lines))


def _lost_arguments(
    code: ServerCode, server: Statements, flags: dict[str, str]
) -> Iterator[str]:
    """Yields the location of each call that differs from `Runner()`."""
    for (file, _), statement in sorted(server.items()):
        classes = _runner_classes(code, file)
        for node in ast.walk(statement):
            match node:
                case ast.Call(func=callee) if last_name(callee) in classes:
                    is_lost = _passes_settings(node, classes[last_name(callee)], flags)
                case ast.Call(func=ast.Attribute(value=owner)):
                    # A class method, such as `from_env`.
                    is_lost = last_name(owner) in classes
                case ast.ClassDef(bases=bases):
                    is_lost = any(last_name(base) in classes for base in bases)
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
        (positional[index] if index < len(positional) else last_name(value), value)
        for index, value in enumerate(call.args)
    ]
    passed += [(each.arg or "", each.value) for each in call.keywords]
    for name, value in passed:
        default = defaults.get(name)
        if name in defaults and default is None:
            return True
        key = last_name(value)
        literal = ast.parse(flags[key], mode="eval").body if key in flags else value
        if isinstance(default, ast.Name | ast.Attribute):
            constant = last_name(default)
            is_default = constant.isupper() and constant == last_name(literal)
        else:
            is_default = isinstance(default, ast.Constant) and (
                ast.unparse(default) == ast.unparse(literal)
            )
        if not is_default and not _DIAGNOSTICS.fullmatch(name):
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
