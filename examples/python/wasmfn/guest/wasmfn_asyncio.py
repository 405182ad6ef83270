"""An asyncio event loop that needs neither sockets nor threads."""

import asyncio
import time
from collections.abc import Callable
from typing import Any


class EventLoop(asyncio.BaseEventLoop):
    """Runs tasks and timers. Work for an executor runs on the only thread."""

    def __init__(self) -> None:
        super().__init__()
        self._selector = self

    def select(self, timeout: float | None) -> None:
        if timeout is None:
            raise RuntimeError("deadlock: every task waits, and no timer is pending")
        if timeout > 0:
            time.sleep(timeout)

    def _process_events(self, _events: object) -> None:
        pass

    def _write_to_self(self) -> None:
        pass

    def run_in_executor(  # type: ignore[override]
        self, _executor: object, function: Callable[..., Any], *arguments: Any
    ) -> asyncio.Future[Any]:
        future = self.create_future()

        def call() -> None:
            if future.cancelled():
                return
            # As on another thread, the function sees no loop and may run its own.
            asyncio._set_running_loop(None)
            try:
                future.set_result(function(*arguments))
            except Exception as error:
                future.set_exception(error)
            finally:
                asyncio._set_running_loop(self)

        self.call_soon(call)
        return future


def install() -> None:
    """Makes `asyncio.run` and `asyncio.new_event_loop` use this loop."""
    asyncio.events._get_event_loop_policy()._loop_factory = EventLoop  # type: ignore[attr-defined]
