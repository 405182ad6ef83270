"""The command line: `python3 -m wasmfn.builder`, in the project's folder."""

import argparse
import shutil
import sys
from pathlib import Path

from . import component, extensions, plain_server, python_version, sources
from .errors import BuildError


def main() -> int:
    parser = argparse.ArgumentParser(prog="python3 -m wasmfn.builder")
    commands = parser.add_subparsers(dest="command", required=True)
    module = commands.add_parser("module", help="build the module")
    module.add_argument("--venv", type=Path, required=True, help="created if missing")
    module.add_argument("--package", help="import the project's folder as this package")
    module.add_argument("--entry", type=Path, default="module.py", help="has `runner`")
    module.add_argument("output", type=Path, help="the .wasm file to write")
    export = commands.add_parser("extensions", help="export the native extensions")
    export.add_argument("output", type=Path, help="the folder to copy them to")
    server = commands.add_parser("server", help="print why a server is not plain")
    server.add_argument("entry", help="the source code of the inferred module.py")
    arguments = parser.parse_args()

    try:
        if arguments.command == "module":
            python_version.switch()
            output = arguments.output.absolute()
            layout = sources.Layout(arguments.entry, arguments.package)
            component.build(arguments.venv.absolute(), output, layout)
            print(f"built {output} ({output.stat().st_size} bytes)")
        elif arguments.command == "server":
            print(plain_server.report(arguments.entry) or "", end="")
        else:
            for folder in extensions.provide().values():
                copy = arguments.output / folder.name
                shutil.copytree(folder, copy, dirs_exist_ok=True)
    except BuildError as error:
        print(error, file=sys.stderr)
        return error.exit_code
    except OSError as error:
        print(error, file=sys.stderr)
        return 1
    return 0


sys.exit(main())
