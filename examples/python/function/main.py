"""Serves the function natively, for `function-wasm module run --native`.

This file is not part of the module.
"""

import argparse

from crossplane.function import logging, runtime


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m function.main")
    parser.add_argument("--address", default="127.0.0.1:9443", help="host:port")
    parser.add_argument(
        "--insecure", action="store_true", required=True, help="serve without TLS"
    )
    arguments = parser.parse_args()

    logging.configure(level=logging.Level.DEBUG)
    # Importing it creates the runner, which may log.
    from module import runner

    runtime.serve(runner, arguments.address, creds=None, insecure=True)


if __name__ == "__main__":
    main()
