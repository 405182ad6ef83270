"""Finds the work that the gRPC server's main does for the function before it serves."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

from .server_code import DEFINITIONS, ServerCode, defined_names, parse, words

_STARTS_WORK = frozenset(
    "Thread Timer add_job call_later call_soon create_task ensure_future "
    "run_in_executor submit".split()
)
# The runtime does this work for a module.
_SERVER_WORK = re.compile(
    r"(?:^|_)(?:log|logger|logging|health\w*|metrics|serve\w*|shutdown|stop|close)(?:_|$)"
)
# Logging setup that can redact, or that the function's own setup builds on, as
# `ast.unparse` prints it.
_LOG_SETUP = re.compile(
    r"\b(?:addFilter|addHandler|dictConfig|fileConfig|setFormatter|setLoggerClass"
    r"|setLogRecordFactory|basicConfig|handlers(?==)"
    r"|(?<=\.)handlers(?= =|\.append|\.insert)"
    r"|setLevel(?=\(.*(?:DEBUG|INFO)|\((?!.*(?:WARN|ERROR|CRITICAL)))"
    r"|configure(?=(?:_once)?\(.*\bprocessors=)|get_config(?=\(\)\['processors))"
)


def denials(code: ServerCode) -> Iterator[tuple[str, str]]:
    """Yields the feature and a message for each thread or task of the function."""
    for location, node in _skipped_work(code):
        if starts_work(node):
            message = (
                f"{location}: the gRPC server starts background work for the function, "
                "but the module does not run that code: do the work in RunFunction"
            )
            yield "threads", message


def warnings(code: ServerCode) -> Iterator[str]:
    """Yields a warning for each other statement that prepares the function."""
    log_setup = list(_skipped_log_setup(code))
    for location in log_setup:
        yield (
            f"{location}: the gRPC server sets up logging here, but the module does "
            "not run that code. Repeat it in module.py if it redacts secrets, or if "
            "the function changes handlers or levels."
        )
    for location, node in _skipped_work(code):
        if not starts_work(node) and location not in log_setup:
            yield (
                f"{location}: the gRPC server prepares the function here, but the "
                "module does not run that code. If the function needs it, repeat it in "
                "module.py or in RunFunction."
            )


def constructor_words(code: ServerCode) -> set[str]:
    """Returns the words in the arguments of the runner's constructor, in upper case."""
    return {
        word
        for statement in code.main.values()
        for node in ast.walk(statement)
        if _creates_runner(node, code)
        for word in re.findall(r"\w+", ast.unparse(node).upper())
    }


def _skipped_work(code: ServerCode) -> Iterator[tuple[str, ast.stmt]]:
    """Yields the statements that act on the project, unless module.py does the same."""
    repeated = words(parse(code.sources.get(Path("module.py"), "")))
    for (file, _), statement in sorted(code.main.items()):
        own = project_names(parse(code.sources[file]), code)
        for node in ast.walk(statement):
            if not isinstance(node, ast.Expr | ast.Assign):
                continue
            if any(_creates_runner(each, code) for each in ast.walk(node)):
                continue
            used = _used_names(node, own) - repeated
            if used and not any(map(_SERVER_WORK.search, used | words(node))):
                yield f"{file}:{node.lineno}", node


def _skipped_log_setup(code: ServerCode) -> Iterator[str]:
    """Yields the location of each logging setup that module.py does not repeat."""
    module = parse(code.sources.get(Path("module.py"), ""))
    names, repeated = words(module), _log_setup(module)
    helpers = {
        statement.name: statement
        for key, statement in code.startup().items()
        if isinstance(statement, DEFINITIONS)
        and key not in code.main
        and statement.name not in names
    }

    def is_lost(node: ast.AST, visited: set[str]) -> bool:
        used = (words(node) & helpers.keys()) - visited
        setup = _log_setup(node)
        # module.py may make the same call, but without the helper that redacts.
        if setup - repeated or (setup and used):
            return True
        return any(is_lost(helpers[name], visited | used) for name in used)

    for (file, _), statement in sorted(code.main.items()):
        for node in ast.walk(statement):
            if not isinstance(node, ast.Expr | ast.Assign | ast.AnnAssign):
                continue
            if is_lost(node, set()):
                yield f"{file}:{node.lineno}"


def _log_setup(node: ast.AST) -> set[str]:
    return set(_LOG_SETUP.findall(ast.unparse(node)))


def _used_names(statement: ast.Expr | ast.Assign, own: set[str]) -> set[str]:
    """Returns the project's functions and attributes that it runs or assigns."""
    is_background = starts_work(statement)
    if isinstance(statement, ast.Assign) and not is_background:
        used = [each for each in statement.targets if not isinstance(each, ast.Name)]
    else:
        calls = [each for each in ast.walk(statement) if isinstance(each, ast.Call)]
        used = [call.func for call in calls]
        if is_background:
            used += [each for call in calls for each in call.args]
            used += [each.value for call in calls for each in call.keywords]
    return {word for each in used if words(each) & own for word in words(each)}


def project_names(tree: ast.Module, code: ServerCode) -> set[str]:
    """Returns the names that a file has for the runner and the project's imports."""
    packages = {
        part.removesuffix(".py") for file in code.sources for part in file.parts[:2]
    }
    names = instance_names(tree, code)
    for node in ast.walk(tree):
        match node:
            case ast.Import(aliases):
                for alias in aliases:
                    if (package := alias.name.partition(".")[0]) in packages:
                        names.add(alias.asname or package)
            case ast.ImportFrom(module, aliases, level):
                if level or str(module).partition(".")[0] in packages:
                    names.update(alias.asname or alias.name for alias in aliases)
    return names


def instance_names(tree: ast.AST, code: ServerCode) -> set[str]:
    """Returns the variables to which the code assigns a new runner."""
    return {
        name
        for node in ast.walk(tree)
        if isinstance(node, ast.AnnAssign | ast.Assign)
        and node.value
        and _creates_runner(node.value, code)
        for name in defined_names(node)
    }


def _creates_runner(node: ast.AST, code: ServerCode) -> bool:
    classes = (getattr(each, "name", "") for each in code.runners.values())
    return isinstance(node, ast.Call) and not words(node.func).isdisjoint(classes)


def starts_work(statement: ast.stmt) -> bool:
    return not _STARTS_WORK.isdisjoint(words(statement))
