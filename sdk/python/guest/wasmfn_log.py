"""Sends the output of structlog and logging to the runtime's log.

Once the function adds a handler or sets a level, `logging` works as in its server.
Until then, the runtime gets the project's lines and the warnings of libraries.
"""

import logging
from collections.abc import Callable, Iterable, Mapping, MutableMapping
from typing import Any, NoReturn

import wasmfn_frames
import wit_world

_LEVELS = {"debug": 0, "info": 1, "msg": 1, "warn": 2, "warning": 2}
_ERROR = 3
_RECORD_FIELDS = vars(logging.makeLogRecord({})).keys() | {"message", "asctime"}
_ROOT_FUNCTIONS = ("critical", "debug", "error", "exception", "info", "log", "warning")

_is_connected = False
_is_configured = False
_debug_packages: set[str] = set()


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


def _uses_defaults(logger: logging.Logger) -> bool:
    """Whether the function has no logging setup, and no handler prints this logger."""
    if _is_configured or not logger.propagate:
        return False
    if any(type(handler) is not logging.NullHandler for handler in logger.handlers):
        return False
    return logger.parent is None or _uses_defaults(logger.parent)


def _has_debug(logger: logging.Logger) -> bool:
    return logger.name.partition(".")[0] in _debug_packages


def _detect_setup(method: Callable[..., None]) -> Callable[..., None]:
    def detect(*arguments: Any, **keywords: Any) -> None:
        global _is_configured
        if wasmfn_frames.is_called_directly(skipped=["logging"]):
            _is_configured = True
        method(*arguments, **keywords)

    return detect


def _root_function(name: str) -> Callable[..., None]:
    """The original calls basicConfig, which must not count as the function's setup."""
    original, method = getattr(logging, name), getattr(logging.root, name)

    def log(*arguments: Any, stacklevel: int = 1, **keywords: Any) -> None:
        function = original if _is_configured else method
        function(*arguments, stacklevel=stacklevel + 1, **keywords)

    return log


def _patch_logging() -> None:
    """Provides the defaults without a handler or level, which would outlast a setup."""
    runtime = logging.lastResort = _Handler(logging.WARNING)
    original_is_enabled_for = logging.Logger.isEnabledFor
    original_call_handlers = logging.Logger.callHandlers

    def is_enabled_for(self: logging.Logger, level: int) -> bool:
        if _uses_defaults(self) and self.getEffectiveLevel() == logging.WARNING:
            lowest = logging.DEBUG if _has_debug(self) else logging.INFO
            is_disabled = self.disabled or level <= self.manager.disable
            return level >= lowest and not is_disabled
        return original_is_enabled_for(self, level)

    def call_handlers(self: logging.Logger, record: logging.LogRecord) -> None:
        is_own = _has_debug(self) or wasmfn_frames.is_own_file(record.pathname)
        if not _uses_defaults(self):
            original_call_handlers(self, record)
        elif is_own or record.levelno >= logging.WARNING:
            runtime.handle(record)

    for name, method in {
        "addHandler": _detect_setup(logging.Logger.addHandler),
        "setLevel": _detect_setup(logging.Logger.setLevel),
        "isEnabledFor": is_enabled_for,
        "callHandlers": call_handlers,
    }.items():
        setattr(logging.Logger, name, method)
    for name in _ROOT_FUNCTIONS:
        setattr(logging, name, _root_function(name))


def install() -> None:
    """Configures both libraries. The runtime's log level filters the lines."""
    _patch_logging()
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
    _debug_packages.update(name.partition(".")[0] for name in modules)
