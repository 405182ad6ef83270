"""Finds the environment variables that only the gRPC server's startup code reads."""

import ast
import re
from collections.abc import Collection, Iterator

from .server_code import ServerCode, parse, words

# The runtime serves and logs for a module, so these settings have nothing to change.
_SERVER_SETTINGS = re.compile(
    r"ADDRESS|DEBUG|INSECURE|LOG_?(?:FORMAT|LEVEL)|(?:HEALTH_|METRICS_)?PORT|GRPC_\w+"
    r"|MAX_(?:RECV|SEND)_MESSAGE_SIZE|METRICS_ADDRESS|TLS_SERVER_CERTS_DIR"
)
_READER = re.compile(r"(?:^|\.)(?:getenv|environ(?:\.(?:get|pop|setdefault))?)$")
# Functions such as `env_flag` or `env.int`.
_HELPER = re.compile(r"(?:^|[._])env(?:_\w+|\.(?:bool|float|int|list|str))?$")


def find(code: ServerCode) -> dict[str, str]:
    """Returns each such variable with its location, unless the function reads it."""
    arguments = _constructor_words(code)
    reads: dict[str, str] = {}
    startup = code.startup()
    for (file, _), statement in sorted(startup.items()):
        for line, name in _variables(statement, code.sources[file]):
            if not _SERVER_SETTINGS.fullmatch(name) or name in arguments:
                reads.setdefault(name, f"{file}:{line}")
    elsewhere = {
        name
        for file, text in code.sources.items()
        if reads and re.search("env|BaseSettings", text)
        for statement in parse(text).body
        if (file, statement.lineno) not in startup
        for _, name in _variables(statement, text)
    }
    return {name: at for name, at in reads.items() if name not in elsewhere}


def warnings(variables: dict[str, str], reported: Collection[str]) -> Iterator[str]:
    """Yields a warning for each variable, unless top-level code also reads it."""
    for name, location in variables.items():
        if name not in reported:
            yield (
                f"{location}: the gRPC server reads {name} at startup, but the module "
                "does not run that code. Read it in RunFunction; until then, a step "
                "that sets it fails."
            )


def _constructor_words(code: ServerCode) -> set[str]:
    """Returns the words in the arguments of the runner's constructor, in upper case."""
    classes = {getattr(each, "name", "") for each in code.runners.values()}
    return {
        word
        for statement in code.main.values()
        for node in ast.walk(statement)
        if isinstance(node, ast.Call) and words(node.func) & classes
        for word in re.findall(r"\w+", ast.unparse(node).upper())
    }


def _variables(statement: ast.stmt, source: str) -> Iterator[tuple[int, str]]:
    """Yields the line and name of each read with os, click or a settings class."""
    for node in ast.walk(statement):
        names: list[ast.expr] = []
        match node:
            case (
                ast.Call(func=reader, args=[name, *_])
                | ast.Subscript(value=reader, slice=name, ctx=ast.Load())
            ) if _READER.search(ast.unparse(reader)):
                names = [name]
            case ast.Call(func=reader, args=[name, *_]) if _HELPER.search(
                ast.unparse(reader)
            ):
                names = [name] if _string(name, source).isupper() else []
            case ast.Call(func=ast.Attribute(attr="option")):
                yield from _automatic_variable(node, source)
            case ast.Compare(left=name, comparators=[reader]):
                names = [name] if _READER.search(ast.unparse(reader)) else []
            case ast.keyword(arg="envvar", value=name):
                names = getattr(name, "elts", [name])
            case ast.ClassDef(bases=bases) if any(
                "BaseSettings" in words(base) for base in bases
            ):
                yield from _settings_fields(node)
        for name in names:
            if text := _string(name, source):
                yield name.lineno, text


def _string(node: ast.expr, source: str) -> str:
    """Returns the value of a literal, or of a constant in the same file."""
    match node:
        case ast.Constant(str(text)):
            return text
        case ast.Name(name) | ast.Attribute(attr=name):
            constant = re.search(rf"""\b{name}(?:: \S+)? = ["'](\w+)["']""", source)
            return constant[1] if constant else ""
    return ""


def _automatic_variable(option: ast.Call, source: str) -> Iterator[tuple[int, str]]:
    """Yields the variable that click's `auto_envvar_prefix` gives an option."""
    prefix = re.search(r"\bauto_envvar_prefix\W+(\w+)", source)
    flag = re.search(r"'--([\w-]+)", ast.unparse(option))
    if prefix and flag:
        name = flag[1].replace("-", "_").upper()
        if not _SERVER_SETTINGS.fullmatch(name):
            yield option.lineno, f"{prefix[1].upper()}_{name}"


def _settings_fields(settings: ast.ClassDef) -> Iterator[tuple[int, str]]:
    prefix = re.search(r"\benv_prefix\W+?'(\w*)'", ast.unparse(settings))
    for field in settings.body:
        if isinstance(field, ast.AnnAssign):
            alias = re.search(r"alias='(\w+)'", ast.unparse(field))
            name = (prefix[1] if prefix else "") + ast.unparse(field.target)
            yield field.lineno, (alias[1] if alias else name).upper()
