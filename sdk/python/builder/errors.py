"""The failures that the build reports without a traceback."""

import subprocess
from pathlib import Path

GENERATE_MODELS = (
    "if it holds generated models, generate them first, "
    "for example with `crossplane project build` or `up project build`"
)


class BuildError(Exception):
    """The build failed."""

    exit_code = 1


class MissingToolError(BuildError):
    """A tool that the build needs is not installed."""

    exit_code = 69


def run(
    task: str,
    *command: str | Path,
    cwd: Path | None = None,
    env: dict[str, str] | None = None,
) -> str:
    """Returns a command's output, or raises BuildError with it if the command fails."""
    result = subprocess.run(
        command,
        cwd=cwd,
        env=env,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        check=False,
    )
    output = result.stdout.decode(errors="replace")
    if result.returncode != 0:
        raise BuildError(f"{output}cannot {task}")
    return output
