"""Reseeds random number generators, whose state would be the same in every call.

The builder initializes a function that has generators twice. One that ends in the
same state both times has a constant seed, and keeps its sequence.
"""

import gc
import hashlib
import random
from collections.abc import Callable, Collection, Iterator
from functools import partial

# The generator behind `random.random()`. componentize-py reseeds it for each call.
_GLOBAL: random.Random = vars(random)["_inst"]

_unused_global = ""
_before_call: list[Callable[[], None]] = []


def install() -> None:
    """Gives top-level code other values in each build, as a new process would."""
    global _unused_global
    _GLOBAL.seed()
    _unused_global = _digest(_GLOBAL)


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
