"""Work that fails or stays unfinished outside the main call.

Each case gets `add`, which adds a result to the response, and the gRPC context.
"""

import asyncio
import contextlib
import os
import sys
import threading

import grpc

# The event loop keeps only weak references to tasks.
tasks = []


def start(coroutine):
    tasks.append(asyncio.ensure_future(coroutine))


def fail():
    raise ValueError("no region")


async def after(iterations, function, *arguments):
    for _ in range(iterations):
        await asyncio.sleep(0)
    function(*arguments)


async def failed_task(add, _):
    asyncio.create_task(after(0, fail))  # noqa: RUF006
    await asyncio.sleep(0.001)
    add("main")


async def failed_gather(_add, _):
    await asyncio.gather(after(0, fail), after(1, fail))


async def failed_task_group(_add, _):
    async with asyncio.TaskGroup() as group:
        group.create_task(after(0, fail))


async def unfinished_tasks(add, _):
    for iterations in range(4):
        start(after(iterations, add, str(iterations)))
    await asyncio.sleep(0)


async def coroutine_without_await(add, _):
    after(0, add, "never")


async def failed_callbacks(add, _):
    asyncio.get_running_loop().call_soon(fail)
    asyncio.get_running_loop().call_later(0, fail)
    await asyncio.sleep(0.001)
    add("main")


async def pending_callbacks(add, _):
    asyncio.get_running_loop().call_soon(add, "soon")
    asyncio.get_running_loop().call_later(3600, add, "later")


async def failed_to_thread(_add, _):
    await asyncio.to_thread(fail)


async def failed_executor_jobs(add, _):
    for job in (fail, sys.exit):
        asyncio.get_running_loop().run_in_executor(None, job)
    await asyncio.sleep(0.001)
    add("main")


async def executor_job_without_await(add, _):
    added = threading.Event()
    asyncio.get_running_loop().run_in_executor(None, lambda: (add("job"), added.set()))
    if sys.platform != "wasi":
        added.wait()  # The thread usually finishes first. This makes it certain.


async def failed_thread(add, _):
    thread = threading.Thread(target=fail)
    thread.start()
    thread.join()
    add("main")


async def failed_finalizer(add, _):
    class Resource:
        def __del__(self):
            fail()

    Resource()
    add("main")


async def sys_exit(_add, _):
    sys.exit(0)


async def os_exit(_add, _):
    os._exit(0)


async def keyboard_interrupt(_add, _):
    raise KeyboardInterrupt


async def exit_in_task(_add, _):
    start(after(3, sys.exit, 0))


async def exit_in_callback(_add, _):
    asyncio.get_running_loop().call_later(0, sys.exit, 0)


async def exit_in_to_thread(_add, _):
    await asyncio.to_thread(sys.exit, 0)


async def late_exit(add, _):
    asyncio.get_running_loop().call_later(3600, sys.exit, 0)
    add("main")


async def stopped_loop(_add, _):
    asyncio.get_running_loop().stop()


async def cancelled(_add, _):
    raise asyncio.CancelledError


async def deadlock(_add, _):
    await asyncio.Event().wait()


async def abort(_add, context):
    await context.abort(grpc.StatusCode.INTERNAL, "no region")


async def caught_abort(add, context):
    with contextlib.suppress(Exception):
        await abort(add, context)


async def abort_in_task(add, context):
    start(abort(add, context))
    await asyncio.sleep(0.001)


async def abort_without_await(_add, context):
    context.abort(grpc.StatusCode.INTERNAL, "no region")


async def error_code(_add, context):
    context.set_code(grpc.StatusCode.INTERNAL)
    context.set_details("no region")


async def ok_code(add, context):
    context.set_code(grpc.StatusCode.OK)
    add("main")
