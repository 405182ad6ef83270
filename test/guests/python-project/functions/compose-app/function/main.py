"""The native gRPC server."""

import click
from crossplane.function import runtime

from function import fn


@click.command()
@click.option("--address")
@click.option("--insecure", is_flag=True)
def cli(address, insecure):
    runtime.serve(fn.FunctionRunner(), address, creds=None, insecure=insecure)


if __name__ == "__main__":
    cli()
