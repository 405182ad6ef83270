"""Recognizes a plain gRPC server, which does no more than the SDK's template.

A module does not run the server, so only a plain one allows an inferred entry point.
This is an allowlist: it reports every other line, without evaluating its effect.
"""

import ast
import re
import sys
from pathlib import Path

from . import main_guard, server_code

# What a name or an expression refers to is a qualified name, such as `os.getenv` or
# `logging.getLogger()`, or one of these.
_DATA = "<data>"  # A flag, a constant, or a value that is computed from those.
_FUNCTION = "<function>"  # A function in the server's file, whose body is checked.
_RUNNER = "<runner>"  # The function, created without arguments.
_UNKNOWN = "<unknown>"

_SDK = r"crossplane\.function"
_BUILTINS = "SystemExit bool exit float int len print repr str __doc__ __name__".split()
_LIBRARY = re.compile(rf"(?:click|{_SDK})(?:\.\w+)*")
_CONSTANT = re.compile(
    rf"""{_SDK}\.logging\.Level(?:\.\w+)? | (?:click|signal)\.[A-Z_]+ | pathlib\.Path
    | sys\.(?:argv|stderr|stdout) | bool | float | int | str | __doc__ | __name__""",
    re.VERBOSE,
)
_DECORATOR = re.compile(
    rf"click\.(?:command|option|version_option) | {_SDK}\.cli\.standard_options",
    re.VERBOSE,
)
_SERVE = re.compile(rf"{_SDK}\.(?:cli\.run|runtime\.serve)")
# Calls that return an object with allowed methods.
_FACTORY = re.compile(
    rf"argparse\.ArgumentParser | {_SDK}\.logging\.get_logger | logging\.getLogger",
    re.VERBOSE,
)
# Calls that return data. Their arguments must be data too.
_CALL = re.compile(
    rf"""{_FUNCTION}
    # Flags
    | argparse\.ArgumentParser\(\)\.(?:add_argument|error|parse_args)
    | click\.(?:Choice|IntRange|Path) | os\.(?:environ\.get|getenv)
    | bool | float | int | len | repr | str
    | {_DATA}\.(?:format|get|lower|strip|upper)
    # Logging
    | {_SDK}\.logging\.configure | click\.echo | print | traceback\.print_exc
    | (?:{_SDK}\.logging\.get_logger\(\) | logging\.getLogger\(\) | logging)
      \.(?:critical|debug|error|exception|info|warning)
    # Serving
    | {_SDK}\.runtime\.load_credentials | asyncio\.(?:new|set)_event_loop
    # Errors and shutdown
    | click\.(?:Abort|ClickException|UsageError) | SystemExit | (?:sys\.)?exit
    | signal\.signal""",
    re.VERBOSE,
)
# Expressions that are data if all of their operands are.
_OPERATIONS = (
    *(ast.BinOp, ast.BoolOp, ast.Compare, ast.IfExp, ast.Subscript, ast.UnaryOp),
    *(ast.Constant, ast.Dict, ast.FormattedValue, ast.JoinedStr, ast.List, ast.Tuple),
)


def report(entry: str) -> str | None:
    """Returns the error for an inferred entry point, unless every server is plain."""
    [source] = [each for each in ast.parse(entry).body if type(each) is ast.ImportFrom]
    module, runner = str(source.module), source.names[0].name
    # The search skips symbolic links, but the function's package may be one.
    packages = [Path(root, module.partition(".")[0]) for root in (".", "src")]
    code = server_code.find([each for each in packages if each.is_symlink()])
    files: list[str] = []
    lines: list[str] = []
    remedy: list[str] = []
    for file in code.server_files(module, runner):
        text = code.sources[file].split("\n")
        try:
            server = _Server(code, file, module, runner)
            numbers = server.other_lines()
            remedy += server.remedy
            found = [f"{file}:{each}: {text[each - 1].strip()}" for each in numbers]
        except (RecursionError, SyntaxError, ValueError) as error:
            line, reason = getattr(error, "lineno", None), getattr(error, "msg", error)
            found = [f"{file}:{line or 1}: cannot parse this file: {reason}"]
        if found:
            files.append(_printable(str(file)))
            lines += map(_printable, found)
    if not lines:
        return None
    return "\n".join(
        [
            f"the module does not run the gRPC server, and {', '.join(files)} "
            f"{'do' if files[1:] else 'does'} more than serve the function:",
            *(f"  {line}" for line in lines),
            "Repeat in module.py what the function needs of these lines. That includes "
            "any log redaction, because nothing compares a saved file with the server. "
            f"Save this as {Path('module.py').absolute()}:\n",
            *remedy,
            entry,
            "# The module does not run these lines of the gRPC server:",
            *(f"# {line}" for line in lines),
        ]
    )


class _Server:
    """One server file. A name must have the same meaning in all of its scopes."""

    def __init__(
        self, code: server_code.ServerCode, file: Path, module: str, runner: str
    ) -> None:
        self.code = code
        self.file = file
        self.module = module
        self.runner_class = f"{module}.{runner}"
        self.package = list(file.parent.parts[file.parts[0] == "src" :])
        self.names = {name: name for name in _BUILTINS}
        self.functions: list[ast.FunctionDef] = []
        self.lines: set[int] = set()
        self.remedy: list[str] = []

    def other_lines(self) -> list[int]:
        """Returns the numbers of the lines that are not plain."""
        text = self.code.sources[self.file]
        body = ast.parse(text).body
        stem = [] if self.file.stem == "__init__" else [self.file.stem]
        if ".".join(self.package + stem) == self.module:
            body = self._without_function(body)
        self._check(body)
        # A function may use names that the file defines after it.
        while self.functions:
            self._check(self.functions.pop(0).body)
        source = text.split("\n")
        return [each for each in sorted(self.lines) if source[each - 1].strip()]

    def _without_function(self, body: list[ast.stmt]) -> list[ast.stmt]:
        """Returns the server's part of the function's file. A module runs the rest."""
        of_function = self.code.of_function()
        server = []
        for each in body:
            if server_code.is_main_guard(each) or (
                isinstance(each, ast.FunctionDef | ast.AsyncFunctionDef)
                and (self.file, each.lineno) not in of_function
            ):
                server.append(each)
            elif isinstance(each, ast.Import | ast.ImportFrom):
                self._is_plain(each)
            else:
                # Top-level code may have changed any other object.
                value = getattr(each, "value", None)
                meaning = self._meaning(value) if value else _UNKNOWN
                for name in server_code.defined_names(each):
                    is_kept = meaning != _RUNNER and name not in self.names
                    self.names[name] = meaning if is_kept else _UNKNOWN
        self.names[self.runner_class.rpartition(".")[2]] = self.runner_class
        self.lines |= main_guard.lost_lines(server, body)
        self.remedy = main_guard.remedy(server, body, self.module)
        return server

    def _check(self, body: list[ast.stmt]) -> None:
        for statement in body:
            match statement:
                case ast.FunctionDef():
                    self._check_signature(statement)
                    self.functions.append(statement)
                case ast.If(test, then, otherwise):
                    self._require(self._is_data(test), test)
                    self._check(then + otherwise)
                case ast.Try(attempt, handlers, otherwise, cleanup):
                    self._check(attempt)
                    for each in handlers:
                        is_bound = not each.name or self._bind(each.name, _DATA)
                        self._require(is_bound and _is_type(each.type), each)
                        self._check(each.body)
                    self._check(otherwise + cleanup)
                case _:
                    self._require(self._is_plain(statement), statement)

    def _check_signature(self, function: ast.FunctionDef) -> None:
        for each in function.decorator_list:
            call = each if isinstance(each, ast.Call) else ast.Call(each, [], [])
            is_known = bool(_DECORATOR.fullmatch(self._meaning(call.func)))
            self._require(is_known and self._is_data(*_arguments(call)), each)
        for default in filter(None, function.args.defaults + function.args.kw_defaults):
            self._require(self._is_data(default), default)
        for node in ast.iter_child_nodes(function.args):
            if isinstance(node, ast.arg):
                is_bound = self._bind(node.arg, _DATA)
                self._require(is_bound and _is_type(node.annotation), node)
        if not (self._bind(function.name, _FUNCTION) and _is_type(function.returns)):
            self.lines.add(function.lineno)

    def _require(self, is_plain: bool, node: ast.AST) -> None:
        """Records the lines of a node that is not plain, with any decorators."""
        if not is_plain:
            for each in ast.walk(node):
                if isinstance(each, ast.arg | ast.excepthandler | ast.expr | ast.stmt):
                    last = each.end_lineno or each.lineno
                    self.lines.update(range(each.lineno, last + 1))

    def _is_plain(self, statement: ast.stmt) -> bool:
        match statement:
            case ast.Import(aliases):
                return all([self._import(each, "") for each in aliases])
            case ast.ImportFrom(module, aliases, level):
                parents = self.package[: len(self.package) + 1 - level] if level else []
                prefix = "".join(f"{each}." for each in [*parents, module] if each)
                return all([self._import(each, prefix) for each in aliases])
            case ast.Assign([ast.Name(name)], value):
                return self._bind(name, self._meaning(value))
            case ast.AnnAssign(ast.Name(name), annotation, ast.expr() as value):
                return self._bind(name, self._meaning(value)) and _is_type(annotation)
            case ast.Expr(value):
                return self._is_data(value)
            case ast.Return(result):
                return self._is_data(result)
            case ast.Raise(error, cause):
                return self._is_data(error, cause)
        return isinstance(statement, ast.Pass)

    def _import(self, alias: ast.alias, prefix: str) -> bool:
        """Binds an imported name. Only the function may come from the project."""
        path = prefix + alias.name
        top = path.partition(".")[0]
        name = alias.asname or alias.name.partition(".")[0]
        meaning = path if prefix or alias.asname else top
        # A script imports the files next to it without their package.
        is_sibling = self.file.with_name(f"{top}.py") in self.code.sources
        if is_sibling and self.package and top != self.package[0]:
            package = ".".join(self.package)
            path, meaning = f"{package}.{path}", f"{package}.{meaning}"
        if path == "module.runner":  # As in our own template.
            return self._bind(name, _RUNNER)
        is_function = path in (self.module, self.runner_class)
        is_allowed = name != "*" and (is_function or self._is_library(path))
        return is_allowed and self._bind(name, meaning)

    def _is_library(self, path: str) -> bool:
        top = path.partition(".")[0]
        is_known = top in sys.stdlib_module_names or bool(_LIBRARY.fullmatch(path))
        return is_known and not any(
            Path(root, file) in self.code.sources
            for root in (".", "src")
            for file in (f"{top}.py", f"{top}/__init__.py")
        )

    def _bind(self, name: str, meaning: str) -> bool:
        """Returns false for an unknown value, or a name that had another meaning."""
        return self.names.setdefault(name, meaning) == meaning != _UNKNOWN

    def _is_data(self, *nodes: ast.expr | None) -> bool:
        meanings = {self._meaning(node) for node in nodes if node}
        return meanings <= {_DATA, _FUNCTION}

    def _meaning(self, node: ast.expr) -> str:
        name = self._qualified(node)
        is_field = name.startswith(f"{_DATA}.")
        return _DATA if is_field or _CONSTANT.fullmatch(name) else name

    def _qualified(self, node: ast.expr) -> str:
        match node:
            case ast.Name(name):
                return self.names.get(name, _UNKNOWN)
            case ast.Attribute(owner, attribute) if not attribute.startswith("_"):
                name = self._qualified(owner)
                return _UNKNOWN if name == _UNKNOWN else f"{name}.{attribute}"
            case ast.Call():
                return self._result(node)
            case ast.Subscript(owner, key) if self._qualified(owner) == "os.environ":
                return _DATA if self._is_data(key) else _UNKNOWN
        children = ast.iter_child_nodes(node)
        operands = [each for each in children if isinstance(each, ast.expr)]
        is_data = isinstance(node, _OPERATIONS) and self._is_data(*operands)
        return _DATA if is_data else _UNKNOWN

    def _result(self, call: ast.Call) -> str:
        callee, arguments = self._qualified(call.func), _arguments(call)
        if callee == self.runner_class:
            return _UNKNOWN if arguments else _RUNNER
        if _SERVE.fullmatch(callee):
            others = [each for each in arguments if self._meaning(each) != _RUNNER]
            has_runner = len(others) == len(arguments) - 1
            return _DATA if has_runner and self._is_data(*others) else _UNKNOWN
        if not self._is_data(*arguments):
            return _UNKNOWN
        if _FACTORY.fullmatch(callee):
            return f"{callee}()"
        method = re.sub(rf"^{_DATA}.*\.", f"{_DATA}.", callee)
        return _DATA if _CALL.fullmatch(method) else _UNKNOWN


def _arguments(call: ast.Call) -> list[ast.expr]:
    return call.args + [each.value for each in call.keywords]


def _is_type(node: ast.expr | None) -> bool:
    """Whether an annotation, or the type in an `except`, runs no code."""
    nodes = ast.walk(node) if node else ()
    return not any(isinstance(each, ast.Call | ast.NamedExpr) for each in nodes)


def _printable(text: str) -> str:
    """Escapes characters that would end a comment or control a terminal."""
    return "".join(each if each.isprintable() else ascii(each)[1:-1] for each in text)
