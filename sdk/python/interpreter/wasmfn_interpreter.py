"""The application that componentize-py builds: an interpreter without a function.

Each build resumes its snapshot, and calls `load` through snapshot.wat.
"""

import importlib
import itertools
import os
import sys
from typing import Any

import wit_world

_app: Any = None


@wit_world.guest
class Exports:
    """The exports of wit/world.wit."""

    def run(self, data: bytes) -> bytes:
        return _app.run(data)


def load() -> None:
    """Imports the function from the folders that are mounted as /0, /1 and so on."""
    global _app
    folders = itertools.takewhile(os.path.isdir, map("/{}".format, itertools.count()))
    sys.path[sys.path.index("/0") : sys.path.index("/bundled")] = folders
    sys.path_importer_cache.clear()
    # componentize-py has emptied this list, and fills it for each call.
    sys.argv.append("")
    _app = importlib.import_module("wasmfn_app")
    sys.argv.clear()


def _export(mount: str) -> None:
    """Copies a folder that only componentize-py has to the builder's folder."""
    for folder, subfolders, names in os.walk(mount):
        subfolders[:] = [name for name in subfolders if name != "__pycache__"]
        os.makedirs(f"/0/lib{folder}")
        for name in names:
            path = f"{folder}/{name}"
            with open(path, "rb") as source, open(f"/0/lib{path}", "wb") as target:
                target.write(source.read())


for _mount in ("/python", "/world", "/bundled"):
    _export(_mount)
