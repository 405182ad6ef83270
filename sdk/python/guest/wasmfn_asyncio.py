"""An asyncio event loop that needs neither sockets nor threads."""

import asyncio
import contextlib
import logging
import time
from collections.abc import Callable
from typing import Any, NoReturn

import wasmfn_denials
import wasmfn_frames
import wasmfn_host_http
import wasmfn_log
from wasmfn_denials import Denial

# A gRPC server takes a few iterations of its loop to send a response.
_MAX_FINAL_ITERATIONS = 5
_UNFINISHED = Denial(
    "threads",
    "top-level code left an asyncio task or callback unfinished, but nothing runs "
    "before or between calls: await the work in RunFunction",
)
_SIGNALS = Denial("apis", "a module receives no signals")

# Where the project's top-level code last scheduled work on each loop.
_scheduled_at: dict[Any, str] = {}


def _refusing(denial: Denial) -> Any:
    def refuse(*_arguments: object, **_options: object) -> NoReturn:
        raise wasmfn_denials.refusal(denial)

    return refuse


class EventLoop(asyncio.BaseEventLoop):
    """Runs tasks and timers. Work for an executor runs on the only thread."""

    add_signal_handler = _refusing(_SIGNALS)
    create_unix_connection = create_unix_server = _refusing(wasmfn_denials.SOCKETS)
    subprocess_exec = subprocess_shell = _refusing(wasmfn_denials.PROCESSES)

    def __init__(self) -> None:
        super().__init__()
        self._selector = self
        self._waiting_jobs = 0
        self._overlap = 0.0

    def time(self) -> float:
        """Omits the time that threads would have saved, for the sake of timeouts."""
        return super().time() - self._overlap

    def select(self, timeout: float | None) -> None:
        if timeout is None:
            raise RuntimeError("deadlock: every task waits, and no timer is pending")
        if timeout > 0:
            time.sleep(timeout)

    def _process_events(self, _events: object) -> None:
        pass

    def _check_closed(self) -> None:
        """The base class calls this whenever work is scheduled."""
        super()._check_closed()  # type: ignore[misc]
        if not wasmfn_log.is_connected() and (own := wasmfn_frames.own_caller()):
            _scheduled_at[self] = wasmfn_frames.location(own)

    def _write_to_self(self) -> None:
        pass

    def run_in_executor(  # type: ignore[override]
        self, _executor: object, function: Callable[..., Any], *arguments: Any
    ) -> asyncio.Future[Any]:
        future = self.create_future()
        submitted_at = self.time()

        def call() -> None:
            self._waiting_jobs -= 1
            if future.cancelled():
                return
            # As on another thread, the function sees no loop and may run its own.
            asyncio._set_running_loop(None)
            started_at = self.time()
            try:
                future.set_result(function(*arguments))
            except BaseException as error:
                future.set_exception(error)
            finally:
                asyncio._set_running_loop(self)
            self._overlap += min(started_at - submitted_at, self.time() - started_at)

        self.call_soon(call)
        self._waiting_jobs += 1
        return future

    async def run_executor_jobs(self) -> None:
        """Runs the jobs that a thread would have started by now."""
        if self._waiting_jobs:
            await asyncio.sleep(0)

    async def run_due_callbacks(self) -> None:
        """Runs what could still end a server while it responds, such as `sys.exit`."""
        if unfinished := len(asyncio.all_tasks(self)) - 1:
            logging.warning(
                "RunFunction returned before %d of its tasks finished; "
                "the response lacks their later changes",
                unfinished,
            )
        for _ in range(_MAX_FINAL_ITERATIONS):
            if not (self._ready or self._scheduled or self._stopping):  # type: ignore[attr-defined]
                return
            await asyncio.sleep(0)
        wasmfn_host_http.finish_requests()


def install() -> None:
    """Makes `asyncio.run` and `asyncio.new_event_loop` use this loop."""
    asyncio.events._get_event_loop_policy()._loop_factory = EventLoop  # type: ignore[attr-defined]
    # Before Python 3.14, `asyncio.get_event_loop` created this loop.
    asyncio.set_event_loop(EventLoop())


def server_loop() -> EventLoop:
    """Returns the loop of top-level code, which the SDK's server would run."""
    with contextlib.suppress(RuntimeError):
        loop = asyncio.get_event_loop()
        if isinstance(loop, EventLoop) and not loop.is_closed():
            return loop
    return EventLoop()


def check_top_level() -> None:
    """Records a denial for work that a server would do in the background."""
    for loop, location in _scheduled_at.items():
        if not all(each.cancelled() for each in (*loop._ready, *loop._scheduled)):
            wasmfn_denials.of_project.setdefault(_UNFINISHED, location)
