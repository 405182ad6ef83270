"""Code that works in a pod. `attempt` runs one case, and catches its error."""

import asyncio
import concurrent.futures
import configparser
import datetime
import gettext
import hashlib
import importlib.metadata
import importlib.util
import inspect
import json
import locale
import mimetypes
import os
import pathlib
import pkgutil
import platform
import shutil
import signal
import tempfile
import threading
import time
import traceback
import uuid
import zoneinfo
from importlib import import_module

import dotenv
import grpc
import jinja2
import requests
import yaml

HERE = pathlib.Path(__file__).parent


def temporary_file(size=1):
    with tempfile.TemporaryDirectory() as folder:
        file = pathlib.Path(folder, "file")
        with file.open("wb") as stream:
            stream.writelines(bytes(1 << 20) for _ in range(size))
        return os.path.getsize(shutil.copy(file, f"{file}.copy"))


def recurse():
    recurse()


def template_in(folder):
    loader = jinja2.FileSystemLoader(folder)
    return jinja2.Environment(loader=loader).get_template("other.j2")


def set_zone():
    os.environ["TZ"] = "Asia/Tokyo"
    time.tzset()


CASES = {
    "a large allocation": lambda: len(bytes(600 << 20)),
    "an allocation beyond 32 bits": lambda: len([0] * 10**9),
    "a stack overflow": lambda: json.loads("[" * 100_000),
    "a thread": lambda: threading.Thread().start(),
    "a thread pool": lambda: concurrent.futures.ThreadPoolExecutor().submit(int),
    "a process pool": lambda: concurrent.futures.ProcessPoolExecutor(),
    "subprocess": lambda: import_module("subprocess").run("true"),
    "os.system": lambda: os.system("true"),
    "an asyncio subprocess": lambda: asyncio.run(
        asyncio.create_subprocess_exec("true")
    ),
    "a socket": lambda: import_module("socket").socket(),
    "a DNS lookup": lambda: import_module("socket").gethostbyname("localhost"),
    "a DNS library": lambda: pathlib.Path("/etc/resolv.conf").read_text(),
    "a gRPC channel": lambda: grpc.aio.insecure_channel(""),
    "ssl": lambda: import_module("ssl"),
    "a request without a grant": lambda: requests.get("http://api.example.com/"),
    "a service account": lambda: os.path.isdir(
        "/var/run/secrets/kubernetes.io/serviceaccount"
    ),
    "a check for a cluster": lambda: os.getenv("KUBERNETES_SERVICE_HOST"),
    "a relative file": lambda: pathlib.Path("settings.txt").read_text(),
    "a check for a mounted file": lambda: os.path.exists("/config/regions"),
    "os.access": lambda: os.access("/config/regions", os.R_OK),
    "a glob": lambda: list(pathlib.Path("/config").glob("*.yaml")),
    "configparser": lambda: configparser.ConfigParser().read("/config/app.ini"),
    "a library that reads a mounted file": lambda: dotenv.load_dotenv("/config/.env"),
    "a file outside the package": lambda: (HERE.parent / "pyproject.toml").read_text(),
    "templates outside the package": lambda: template_in(HERE.parent / "crossplane"),
    "a new file in the package": lambda: (HERE / "cache").write_text(""),
    "a temporary file": temporary_file,
    "a large temporary file": lambda: temporary_file(65),
    "a file in the home directory": lambda: (pathlib.Path.home() / "a").read_text(),
    "package metadata": lambda: importlib.metadata.version("requests"),
    "pbkdf2_hmac": lambda: hashlib.pbkdf2_hmac("sha256", b"a", b"b", 1),
    "a check for scrypt": lambda: hasattr(hashlib, "scrypt"),
    "an OpenSSL hash": lambda: hashlib.new("sha512_256"),
    "libyaml": lambda: yaml.CSafeLoader,
    "a thread ID": lambda: threading.get_native_id(),
    "source code": lambda: inspect.getsource(recurse),
    "an alarm": lambda: signal.alarm(0),
    "a missing standard module": lambda: import_module("fcntl"),
    "a native extension": lambda: import_module("yaml._yaml"),
    "a package that was not imported": lambda: import_module("pip"),
    "a check for such a package": lambda: importlib.util.find_spec("pip"),
    "a 64-bit length": lambda: len(range(2**40)),
    "a locale": lambda: locale.setlocale(locale.LC_ALL, "de_DE.UTF-8"),
    "a time zone": set_zone,
    # The sandbox has no effect on these.
    "deeply nested JSON": lambda: len(json.loads("[" * 500 + "]" * 500)),
    "the home directory": pathlib.Path.home,
    "a library that probes the home directory": lambda home=os.environ["HOME"]: (
        requests.utils.get_netrc_auth("https://api.example.com/") or home
    ),
    "the certificate directory": lambda: os.environ["TLS_SERVER_CERTS_DIR"],
    "endless recursion": recurse,
    "a package that is not installed": lambda: import_module("not_installed"),
    "a Windows module": lambda: import_module("winreg"),
    "a Windows constant": lambda: os.O_BINARY,
    "an unknown hash": lambda: hashlib.new("unknown"),
    "an unknown time zone": lambda: zoneinfo.ZoneInfo("Mars/Olympus"),
    "an unknown template": lambda: template_in(HERE / "templates"),
    "an unknown data file": lambda: (HERE / "unknown.yaml").read_text(),
    "a date out of range": lambda: datetime.date.max + datetime.timedelta(1),
    "load_dotenv": lambda: dotenv.load_dotenv(),
    "plugin discovery": lambda: (
        "late" in [each.name for each in pkgutil.iter_modules([str(HERE)])]
    ),
    "libraries that probe": lambda: all(
        [
            gettext.gettext("a"),
            locale.setlocale(locale.LC_ALL, ""),
            mimetypes.guess_type("a.json"),
            pathlib.Path(__file__).resolve(),
            platform.platform(),
            traceback.format_stack(),
            uuid.uuid1(),
        ]
    ),
}


def attempt(case):
    run = CASES[case]
    try:
        return str(run())
    except Exception as error:
        return type(error).__name__
