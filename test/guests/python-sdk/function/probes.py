"""Ordinary Python. Each function returns JSON."""

import argparse
import asyncio
import copy
import datetime
import http.client
import importlib
import importlib.resources
import importlib.util
import logging
import logging.config
import os
import pathlib
import pkgutil
import random
import secrets
import string
import tempfile
import time
import urllib.error
import urllib.request
import uuid
import zoneinfo

import httpx
import jinja2
import pydantic
import pytz
import requests
import structlog
import urllib3
import yaml
from google.protobuf import struct_pb2
from google.protobuf.internal import api_implementation

from function import structs

try:
    import socket
except ImportError:
    socket = None


def strptime():
    return datetime.datetime.strptime("5 Jan 2026 +0100", "%d %b %Y %z").isoformat()


def encodings():
    return ["ä".encode(name).hex() for name in ("utf-16-le", "utf-16", "cp1252")]


def late_imports():
    import decimal

    return [
        str(decimal.Decimal("0.1") * 3),
        importlib.import_module("function.late").VALUE,
        importlib.import_module("xml.sax.saxutils").escape("<"),
    ]


def validation():
    class Model(pydantic.BaseModel):
        size: int = pydantic.Field(gt=0)
        name: str = pydantic.Field(pattern="^[a-z]+$")
        url: pydantic.HttpUrl
        born: pydantic.PastDatetime

    good = Model(
        size="3", name="a", url="https://example.com", born="2001-02-03T04:05Z"
    )
    try:
        Model(size=0, name="A", url="x", born="2999-01-01T00:00Z")
    except pydantic.ValidationError as error:
        return [good.model_dump_json(), *(each["type"] for each in error.errors())]


def event_loop():
    async def double(number):
        await asyncio.sleep(0.001)
        return number * 2

    async def main():
        doubled = await asyncio.gather(double(1), double(2))
        try:
            await asyncio.wait_for(asyncio.Event().wait(), 0.001)
        except TimeoutError:
            return [*doubled, "timeout"]

    return asyncio.run(main())


def protobuf():
    """Calls the three methods whose C signature the recipe corrects."""
    numbers = struct_pb2.ListValue()
    numbers.extend([1, 2])
    numbers.values.reverse()
    reversed_numbers = list(numbers)
    numbers.values.clear()
    numbers.Clear()
    return [api_implementation.Type(), reversed_numbers, len(numbers)]


def struct_to_dict(seed, count):
    return structs.differences(seed, count)


def key_order(keys):
    struct = struct_pb2.Struct()
    struct.update(dict.fromkeys(keys))
    return "".join(struct.keys())


def optional_extension():
    return yaml.safe_load("a: [1, ü]")


def time_zones():
    noon = datetime.datetime(2026, 7, 1, 12, tzinfo=datetime.UTC)
    zones = pytz.timezone("America/New_York"), zoneinfo.ZoneInfo("Asia/Tokyo")
    return [noon.astimezone(zone).isoformat() for zone in zones]


def templates():
    folder = pathlib.Path(__file__).parent / "templates"
    results = []
    for loader in jinja2.FileSystemLoader(folder), jinja2.PackageLoader("function"):
        template = jinja2.Environment(loader=loader).get_template("greeting.j2")
        results += [template.render(name="world"), *loader.list_templates()]
    return results


def data_files():
    folder = importlib.resources.files("function") / "templates"
    return [
        (folder / "greeting.j2").read_text(encoding="utf-8"),
        pkgutil.get_data("function.fn", "templates/greeting.j2").decode(),
        [file.name for file in pathlib.Path(__file__).parent.glob("**/*.j2")],
    ]


def unavailable_files():
    folder = pathlib.Path(__file__).parent
    errors = []
    for name, mode in ("templates/greeting.j2", "w"), (".env", "r"):
        try:
            (folder / name).open(mode).close()
        except OSError as error:
            errors.append(error.strerror)
    return errors


class Dice(random.Random):
    def __init__(self, sides):
        super().__init__()
        self.sides = sides


class Counter(random.Random):
    def seed(self, a=None):
        self.count = secrets.randbits(50) if a is None else a

    def random(self):
        self.count += 1
        return self.count / 2**50


UNPREDICTABLE = [
    random,
    random.Random(),
    random.Random(42),
    random.Random(int(time.time())),
    random.Random(os.urandom(16)),
    random.SystemRandom(),
    copy.deepcopy(random.Random()),
    Dice(6),
    Counter(),
]
UNPREDICTABLE[2].seed()
CONSTANT = [random.Random(42), random.Random("name"), Counter(7)]
CONSTANT[0].random()
# A library's generator.
TEMPORARY_NAMES = tempfile._get_candidate_names()
next(TEMPORARY_NAMES)


def randomness():
    values = [generator.random() for generator in UNPREDICTABLE]
    return [*values, next(TEMPORARY_NAMES), str(uuid.uuid4())]


def constant_seeds():
    return [generator.random() for generator in CONSTANT]


def region():
    return os.environ.get("REGION")


def strftime():
    """Formats every letter, with flags, widths and modifiers."""
    if hasattr(time, "tzset"):
        os.environ["TZ"] = "UTC"
        time.tzset()
    zone = datetime.timezone(-datetime.timedelta(hours=3, minutes=30), "NST")
    morning = datetime.datetime(2027, 1, 3, 0, 4, 5, 60)
    evening = datetime.datetime(1999, 12, 31, 21, 59, 0, tzinfo=zone)
    formatters = [
        morning.strftime,
        evening.strftime,
        morning.date().strftime,
        evening.timetz().strftime,
        lambda template: format(evening, template),
        lambda template: time.strftime(template, time.localtime(1e9)),
        lambda template: time.strftime(template, (2024, 2, 29, 12, 0, 0, 3, 60, 0)),
    ]
    options = ["", *"- _ 0 ^ # ^# 0_ 1 7 -7 _7 07 ^30 E O _5O".split()]
    templates = [
        *(f"<%{each}{letter}>" for each in options for letter in string.ascii_letters),
        "%%k %5% ü%l時 %-d.%-m. 100%",
    ]
    return {each: [call(each) for call in formatters] for each in templates}


def addresses():
    return [
        socket.inet_ntop(socket.AF_INET6, socket.inet_pton(socket.AF_INET6, address))
        for address in ("::102:304", "::ffff:102:304", "::1", "::304", "1::102:304")
    ]


print("top-level output")
PROGRAM = argparse.ArgumentParser().prog


def output():
    print("output of a call")
    return [pathlib.Path("/0").exists(), importlib.util.find_spec("function.main")]


def log():
    structlog.get_logger().debug("from structlog", size=3)
    logging.getLogger(__name__).debug("from %s", "logging", extra={"size": 4})
    logging.getLogger("library").debug("hunter2")
    logging.info("from the root logger")
    logging.getLogger("custom").info("from a custom name")
    # urllib3 has a NullHandler.
    logging.getLogger("urllib3.connectionpool").warning("from a library")


class MaskingFormatter(logging.Formatter):
    def format(self, record):
        return super().format(record).replace("hunter2", "***")


def mask_record(record):
    record.msg = record.msg.replace("hunter2", "***")
    return True


def log_after(setup):
    logger = logging.getLogger(__name__)
    handler = logging.StreamHandler()
    match setup:
        case "basicConfig":
            handler.setFormatter(MaskingFormatter())
            logging.basicConfig(handlers=[handler])
        case "a handler's filter":
            handler.addFilter(mask_record)
            logging.root.addHandler(handler)
        case "a named logger's handler":
            handler.setFormatter(MaskingFormatter())
            logger.addHandler(handler)
        case "dictConfig":
            stderr = {"class": "logging.StreamHandler", "formatter": "mask"}
            logging.config.dictConfig(
                {
                    "version": 1,
                    "disable_existing_loggers": False,
                    "formatters": {"mask": {"()": MaskingFormatter}},
                    "handlers": {"stderr": stderr},
                    "root": {"handlers": ["stderr"]},
                }
            )
        case "a logger's filter and the root's level":
            logger.addFilter(mask_record)
            logging.root.setLevel(logging.WARNING)
        case "the root's level and its function":
            logging.root.addFilter(mask_record)
            logging.root.setLevel(logging.INFO)
            logging.info("password hunter2")
            logger.disabled = True
    logger.debug("debug hunter2")
    logger.info("info hunter2")
    logger.warning("password hunter2")
    structlog.get_logger().debug("from structlog", size=3)


def fail():
    raise ValueError("no such region")


def malformed_message():
    struct_pb2.Struct.FromString(b"\x0a\x7f")


def open_socket():
    try:
        socket.create_connection(("127.0.0.1", 1))
    except OSError as error:
        return str(error)


def import_ssl():
    try:
        importlib.import_module("ssl")
    except ImportError as error:
        return str(error)


def fetch(client, url, method="GET", body=None, chunked=False, timeout=None, **tls):
    data = body and body.encode()
    if chunked:
        data = iter([data[:2], data[2:]])
    headers = {"X-Client": client}
    try:
        if client == "httpx":
            rsp = httpx.request(
                method, url, content=data, headers=headers, timeout=timeout, **tls
            )
            return _summary(rsp.status_code, rsp.headers, rsp.content)
        if client == "requests":
            rsp = requests.request(
                method, url, data=data, headers=headers, timeout=timeout, **tls
            )
            return _summary(rsp.status_code, rsp.headers, rsp.content)
        request = urllib.request.Request(url, data, headers, method=method)
        try:
            rsp = urllib.request.urlopen(request, timeout=timeout)
        except urllib.error.HTTPError as error:
            rsp = error
        return _summary(rsp.status, rsp.headers, rsp.read())
    except (OSError, httpx.TransportError) as error:
        return {"error": type(error).__name__, "message": str(error)}


def fetch_async(url):
    async def main():
        async with httpx.AsyncClient() as client:
            return (await client.post(url, content="async")).text

    return asyncio.run(main())


def read_response(client, url, method="GET", timeout=None, headers=None, **options):
    """Returns what a client makes of a response."""
    headers = headers or {}
    try:
        if client in ("requests", "httpx"):
            with (
                requests.Session()
                if client == "requests"
                else httpx.Client() as session
            ):
                rsp = session.request(
                    method, url, headers=headers, timeout=timeout, **options
                )
                history = [each.status_code for each in rsp.history]
                details = [str(rsp.url), history, dict(session.cookies), rsp.text]
                status = rsp.status_code
        elif client == "urllib3":
            rsp = urllib3.request(
                method,
                url,
                headers=headers,
                timeout=timeout,
                retries=urllib3.Retry(read=False),
            )
            status, details = rsp.status, [rsp.url, rsp.data.hex()]
        elif client == "urllib":
            request = urllib.request.Request(url, headers=headers, method=method)
            rsp = urllib.request.urlopen(request, timeout=timeout)
            status, details = rsp.status, [rsp.url, rsp.read().hex()]
        else:
            _, _, authority, target = url.split("/", 3)
            connection = http.client.HTTPConnection(authority, timeout=timeout)
            connection.request(method, f"/{target}", headers=headers)
            rsp = connection.getresponse()
            status, details = rsp.status, [rsp.read().hex()]
    except Exception as error:
        return type(error).__name__
    return [status, *details, *map(rsp.headers.get, ("content-encoding", "x-text"))]


def wait_for_requests(url):
    """Gives up on one request, while a later one succeeds."""

    async def main():
        async with httpx.AsyncClient(base_url=url, timeout=None) as client:
            hanging = asyncio.create_task(client.get("/hang"))
            status = (await client.get("/json")).status_code
            try:
                await asyncio.wait_for(hanging, 0.01)
            except TimeoutError:
                return [status, "timeout", (await client.get("/json")).status_code]

    return asyncio.run(main())


def poll_intervals(url):
    """Returns the first interval and the 50th, for a response that never arrives."""
    sleep, intervals = asyncio.sleep, []

    async def record(seconds):
        intervals.append(seconds)
        await sleep(0)

    async def main():
        async with httpx.AsyncClient(timeout=None) as client:
            request = asyncio.create_task(client.get(url + "/hang"))
            while len(intervals) < 50:
                await sleep(0)
            request.cancel()

    asyncio.sleep = record
    asyncio.run(main())
    return [intervals[0], intervals[49]]


async def _notify(url):
    async with httpx.AsyncClient() as client:
        await client.post(url)


def notify_in_background(url):
    return bool(asyncio.get_event_loop().create_task(_notify(url)))


def wait_for_threads():
    """The jobs only meet the timeout together if they overlap."""

    async def main():
        jobs = [asyncio.to_thread(time.sleep, 0.1) for _ in range(25)]
        return len(await asyncio.wait_for(asyncio.gather(*jobs), 2))

    return asyncio.run(main())


def _summary(status, headers, body):
    return {"status": status, "echo": headers.get("x-echo"), "body": body.decode()}
