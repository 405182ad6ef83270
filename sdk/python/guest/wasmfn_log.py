"""Sends the output of structlog and logging to the runtime's log."""

import logging
from collections.abc import Iterable, Mapping, MutableMapping
from typing import Any, NoReturn

import wit_world

_LEVELS = {"debug": 0, "info": 1, "msg": 1, "warn": 2, "warning": 2}
_ERROR = 3
_RECORD_FIELDS = vars(logging.makeLogRecord({})).keys() | {"message", "asctime"}

_is_connected = False


def connect() -> None:
    """Starts forwarding. At build time there is no runtime to call."""
    global _is_connected
    _is_connected = True


def is_connected() -> bool:
    """Whether this is a call, and not the build."""
    return _is_connected


def send(message: str, **fields: str) -> None:
    """Sends one of the messages that the runtime reserves for adapters."""
    _log(_LEVELS["debug"], message, fields)


def _log(level: int, message: object, fields: Mapping[str, Any]) -> None:
    if _is_connected:
        pairs = [(_text(name), _text(value)) for name, value in fields.items()]
        wit_world.log(wit_world.LogLevel(level), _text(message), pairs)


def _text(value: object) -> str:
    """Escapes lone surrogates, which would trap on their way to the host."""
    return str(value).encode(errors="backslashreplace").decode()


class _Handler(logging.Handler):
    def emit(self, record: logging.LogRecord) -> None:
        try:
            extra = {k: v for k, v in vars(record).items() if k not in _RECORD_FIELDS}
            level = max(0, min(record.levelno // 10 - 1, _ERROR))
            _log(level, self.format(record), extra)
        except Exception:
            self.handleError(record)


def install() -> None:
    """Configures both libraries. The runtime's log level filters the lines."""
    logging.basicConfig(level=logging.INFO, format="%(message)s", handlers=[_Handler()])
    try:
        import structlog
    except ModuleNotFoundError:
        return  # A function with its own protobuf code needs no SDK.

    def forward(_: object, method: str, event: MutableMapping[str, Any]) -> NoReturn:
        _log(_LEVELS.get(method, _ERROR), event.pop("event", ""), event)
        raise structlog.DropEvent

    structlog.configure(
        processors=[
            structlog.contextvars.merge_contextvars,
            structlog.processors.format_exc_info,
            forward,
        ]
    )


def enable_debug(modules: Iterable[str]) -> None:
    """Enables debug lines for these modules. Those of libraries can contain secrets."""
    for package in {name.partition(".")[0] for name in modules}:
        logger = logging.getLogger(package)
        if logger.level == logging.NOTSET:
            logger.setLevel(logging.DEBUG)
