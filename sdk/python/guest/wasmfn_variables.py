"""Classifies the variables that configure a process, rather than the function."""

import os
import re
import time

import wasmfn_denials
from wasmfn_denials import Denial

# Every function pod has these, from Crossplane or from the container runtime.
POD_VARIABLES = {
    "HOME": "/home/nonroot",
    "PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
    "TLS_SERVER_CERTS_DIR": "/tls/server",
}
# The runtime makes the connection, so HTTP clients ignore these.
CA_VARIABLES = ("CURL_CA_BUNDLE", "REQUESTS_CA_BUNDLE", "SSL_CERT_DIR", "SSL_CERT_FILE")

# The interpreter starts at build time. By variable: the values that equal its state.
_ACCEPTED_VALUES = {
    "PYTHONHASHSEED": r"random",
    "PYTHONINTMAXSTRDIGITS": r"4300",
    "PYTHONOPTIMIZE": r"0",
    # Only the action "error" has an effect other than on the log.
    "PYTHONWARNINGS": r"(?!(?:.*,)?\s*e).*",
    "TZ": r":?(?:/etc/localtime|(?:Etc/)?(?:(?:UTC|UCT|GMT)[+-]?0?|Universal|Zulu))",
}
# A library that misses one of these at build time returns the same results.
_HARMLESS = re.compile(
    r"(?i:(?:https?|all|no)_proxy)|PYTHON\w+|PROTOCOL_BUFFERS_\w+|GRPC_\w+|LC_\w+"
    r"|(?:NO|FORCE)_COLOR|COLUMNS|LANG(?:UAGE)?|LINES|TERM|TMPDIR|TZ"
)


def install() -> None:
    """Sets a pod's variables, and adds `time.tzset`, which accepts only UTC."""
    os.environ.update(POD_VARIABLES)
    time.tzset = lambda: check("TZ")


def check(name: str) -> None:
    """Reports a variable that the interpreter cannot apply."""
    # Unlike os.getenv, this does not count as a read by top-level code.
    value = os.fsdecode(vars(os.environ)["_data"].get(os.fsencode(name), b""))
    pattern = _ACCEPTED_VALUES.get(name)
    if not pattern or not value or re.fullmatch(pattern, value):
        return
    if name == "TZ":
        cause = "its local time is UTC. Remove it, and use zoneinfo.ZoneInfo"
    else:
        cause = "the interpreter starts at build time. Remove it"
    reason = f"a Python module cannot apply {name}, because {cause}"
    wasmfn_denials.report(Denial("env", reason))


def is_harmless(name: str) -> bool:
    """Whether it does not matter that a library has not seen the variable."""
    return name in (*CA_VARIABLES, *POD_VARIABLES) or bool(_HARMLESS.fullmatch(name))
