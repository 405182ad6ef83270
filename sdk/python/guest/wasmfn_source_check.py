"""Finds calls in the project's source that work differently in a module."""

import ast
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType
from typing import Any

import wasmfn_denials
import wasmfn_frames
import wasmfn_import_check

# Parsing is slow, and most files have none of these words.
_RELEVANT = re.compile(
    r"\b(?:open|Path|exists|isfile|isdir|listdir|glob|FileSystemLoader)\("
    r"|\b(?:env_file|secrets_dir)\b"
    rf"|\b(?:import|from) .*\b(?:{'|'.join(wasmfn_import_check.KUBERNETES_CLIENTS)})\b"
)
_FILE_FUNCTIONS = re.compile(
    r"(?:io\.)?open|pathlib\.Path|os\.path\.(?:exists|isfile|isdir)|os\.listdir"
    r"|glob\.glob|jinja2\.FileSystemLoader"
)
# A function that only uses the models of these packages calls none of these.
_CONNECTS = re.compile(
    r"kubernetes(?:_asyncio)?\..*\b(?:load_(?:incluster_|kube_)?config|\w+Api)"
    r"|lightkube\.(?:Async)?Client|kr8s\.(?:asyncio\.)?(?:api|get)|pykube\.HTTPClient"
)
_UNREMARKABLE_PATH = re.compile(r"/tmp(?:/.*)?|\.env(?:\..*)?")


def run() -> list[str]:
    """Records a denial for a Kubernetes client, and returns notes about other calls."""
    notes: list[str] = []
    for file, scope in _own_modules():
        if not _RELEVANT.search(Path(file).read_text(errors="replace")):
            continue
        for call, name in _calls(wasmfn_import_check.parse(file)):
            location = f"{wasmfn_frames.shown_path(file)}:{call.lineno}"
            if _CONNECTS.fullmatch(name):
                denial = wasmfn_denials.KUBERNETES
                wasmfn_denials.of_project.setdefault(denial, location)
            notes += (f"{location}: {note}" for note in _notes(call, name, scope))
    return list(dict.fromkeys(notes))


def _own_modules() -> Iterator[tuple[str, dict[str, Any]]]:
    for module in list(sys.modules.values()):
        scope = vars(module) if isinstance(module, ModuleType) else {}
        file = scope.get("__file__") or ""
        if file.endswith(".py") and wasmfn_frames.is_own_file(file):
            yield file, scope


def _calls(tree: ast.AST) -> Iterator[tuple[ast.Call, str]]:
    """Yields each call, with the qualified name of its function."""
    imported: dict[str, str] = {}
    calls = []
    for node in ast.walk(tree):
        if isinstance(node, ast.Call):
            calls.append(node)
        elif isinstance(node, ast.Import | ast.ImportFrom):
            names = wasmfn_import_check.imported_names(node)
            for alias, name in zip(node.names, names, strict=False):
                imported[alias.asname or alias.name] = name
    for call in sorted(calls, key=lambda call: call.lineno):
        first, dot, rest = ast.unparse(call.func).partition(".")
        yield call, imported.get(first, first) + dot + rest


def _notes(call: ast.Call, name: str, scope: dict[str, Any]) -> Iterator[str]:
    paths = call.args[:1] if _FILE_FUNCTIONS.fullmatch(name) else []
    paths += [k.value for k in call.keywords if k.arg in ("env_file", "secrets_dir")]
    for node in paths:
        path = _text(node, scope)
        is_in_package = wasmfn_frames.shown_path(path) != path
        if path and not is_in_package and not _UNREMARKABLE_PATH.fullmatch(path):
            yield (
                f"the function refers to the file {path}, but a module has only the "
                "data files of its packages"
            )


def _text(node: ast.expr, scope: dict[str, Any]) -> str:
    """Returns the value of a string, or its constant start. It is empty if unknown."""
    match node:
        case ast.Constant(str(text)) | ast.JoinedStr([ast.Constant(str(text)), *_]):
            return text
        case ast.Name(name) if isinstance(scope.get(name), str):
            return scope[name]
    return ""
