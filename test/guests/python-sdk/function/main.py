"""The native gRPC server."""

import sys

from crossplane.function import logging, runtime

from function import fn


def cli():
    logging.configure(level=logging.Level.DISABLED)
    runtime.serve(fn.Runner(), sys.argv[1], creds=None, insecure=True)


if __name__ == "__main__":
    cli()
