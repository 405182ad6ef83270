"""Reseeds random number generators, whose state would be the same in every call.

The builder initializes a function that has generators twice. One that ends in the
same state both times has a constant seed, and keeps its sequence.
"""

import contextlib
import gc
import hashlib
import linecache
import os
import random
import re
from collections.abc import Callable, Collection, Iterator
from functools import partial
from typing import Any

import wasmfn_frames
import wasmfn_log

# The generator behind `random.random()`. componentize-py reseeds it for each call.
_GLOBAL: random.Random = vars(random)["_inst"]
# A generator that gets a random seed is reseeded for each call.
_SEEDS = re.compile(r"\b(?:Random|seed)\(")

_unused_global = ""
_before_call: list[Callable[[], None]] = []
# The locations at which top-level code drew from the system, and from `_GLOBAL`.
_system_draws: set[str] = set()
_global_draws: set[str] = set()


def install() -> None:
    """Gives top-level code other values in each build, as a new process would."""
    global _unused_global
    _GLOBAL.seed()
    _unused_global = _digest(_GLOBAL)


@contextlib.contextmanager
def recording() -> Iterator[None]:
    """Records where the project's top-level code draws random values."""
    sources = [
        (os, "urandom", _system_draws),
        (random, "_urandom", _system_draws),
        *(
            (owner, name, _global_draws)
            for owner in (random, _GLOBAL)
            for name in ("getrandbits", "random")
        ),
    ]
    with contextlib.ExitStack() as stack:
        for owner, name, draws in sources:
            real = getattr(owner, name)
            setattr(owner, name, staticmethod(partial(_draw, real, draws)))
            stack.callback(setattr, owner, name, real)
        yield


def warnings(previous: Collection[str]) -> Iterator[str]:
    """Yields a warning for each draw, unless it follows a constant seed."""
    is_constant = _digest(_GLOBAL) in previous
    for location in sorted(_system_draws | (set() if is_constant else _global_draws)):
        yield (
            f"{location}: top-level code draws a random value at build time. Every "
            "call gets that value, and anyone who has the module can read it. "
            "Generate secrets in RunFunction."
        )


def _draw(real: Callable[..., Any], draws: set[str], *arguments: Any) -> Any:
    if not wasmfn_log.is_connected() and (own := wasmfn_frames.own_caller()):
        line = linecache.getline(own.f_code.co_filename, own.f_lineno)
        if own.f_code.co_name != "seed" and not _SEEDS.search(line):
            draws.add(wasmfn_frames.location(own))
    return real(*arguments)


def classify(previous: Collection[str]) -> list[str]:
    """Decides which generators to reseed, and returns the digests of their states.

    `previous` is the result of the previous initialization.
    """
    digests = []
    for generator in _generators():
        digest = _digest(generator)
        if digest == _unused_global:
            continue
        digests.append(digest)
        if generator is _GLOBAL:
            if digest in previous:
                _before_call.append(partial(_GLOBAL.setstate, _GLOBAL.getstate()))
        elif digest not in previous:
            # Another subclass's `seed` may have other parameters, or refuse.
            kind = type(generator) if _has_own_algorithm(generator) else random.Random
            _before_call.append(partial(kind.seed, generator, None))
    return digests


def reseed() -> None:
    """Prepares the generators for a call."""
    for prepare in _before_call:
        prepare()


def _generators() -> list[random.Random]:
    return [
        each
        for each in gc.get_referrers(*_with_subclasses(random.Random))
        # Unlike isinstance, this runs no code of a proxy object.
        if issubclass(type(each), random.Random)
        and not issubclass(type(each), random.SystemRandom)
    ]


def _with_subclasses(kind: type[random.Random]) -> Iterator[type]:
    yield kind
    for subclass in kind.__subclasses__():
        yield from _with_subclasses(subclass)


def _has_own_algorithm(generator: random.Random) -> bool:
    """Whether it keeps its state elsewhere, and never seeded the Mersenne Twister."""
    _version, (*words, _position), _gauss = random.Random.getstate(generator)
    return not any(words)


def _digest(generator: random.Random) -> str:
    state: object = random.Random.getstate(generator)
    if _has_own_algorithm(generator):
        state = generator.getstate(), vars(generator)
    return hashlib.sha256(repr(state).encode()).hexdigest()
