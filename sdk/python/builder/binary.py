"""Edits WebAssembly binaries."""

import re
from collections.abc import Iterator

from .errors import BuildError

_HEADER_SIZE = 8
_PAGE_SIZE = 65536
# Section IDs of a component, and of a core module.
_CORE_MODULE = 1
_CUSTOM, _MEMORY, _DATA, _DATA_COUNT = 0, 5, 11, 12
_I32_CONST, _END = b"\x41", b"\x0b"
# Data segments omit runs of zeros from this length. It doubles until few enough remain.
_MIN_GAP = 64
_MAX_SEGMENTS = 10_000


def custom_section(name: str, content: bytes) -> bytes:
    """Returns a section that can be appended to a module."""
    return _section(_CUSTOM, _sized(name.encode()) + content)


def with_memory(component: bytes, memory: bytes) -> bytes:
    """Returns the component, with other initial contents for its only memory."""
    parts, memories = [component[:_HEADER_SIZE]], 0
    for kind, content in _sections(component):
        if kind == _CORE_MODULE and _MEMORY in dict(_sections(content)):
            memories += 1
            parts.append(_section(kind, _module_with_memory(content, memory)))
        else:
            parts.append(_section(kind, content))
    if memories != 1:
        raise BuildError(f"the interpreter defines {memories} memories, expected 1")
    return b"".join(parts)


def _module_with_memory(module: bytes, memory: bytes) -> bytes:
    segments = _data_segments(memory)
    replaced = {
        # One memory, without a maximum size.
        _MEMORY: b"\x01\x00" + _leb128(len(memory) // _PAGE_SIZE),
        _DATA: _leb128(len(segments)) + b"".join(segments),
        _DATA_COUNT: _leb128(len(segments)),
    }
    return module[:_HEADER_SIZE] + b"".join(
        _section(kind, replaced.get(kind, content))
        for kind, content in _sections(module)
    )


def _data_segments(memory: bytes) -> list[bytes]:
    gap = _MIN_GAP
    while len(ranges := list(_used_ranges(memory, gap))) > _MAX_SEGMENTS:
        gap *= 2
    return [
        b"\x00" + _I32_CONST + _leb128(start) + _END + _sized(memory[start:end])
        for start, end in ranges
    ]


def _used_ranges(memory: bytes, gap: int) -> Iterator[tuple[int, int]]:
    """Yields the ranges between runs of at least `gap` zeros."""
    nonzero, zeros, end = re.compile(rb"[^\0]"), bytes(gap), 0
    while first := nonzero.search(memory, end):
        found = memory.find(zeros, first.start())
        end = len(memory) if found < 0 else found
        yield first.start(), end


def _sections(binary: bytes) -> Iterator[tuple[int, bytes]]:
    position = _HEADER_SIZE
    while position < len(binary):
        size, start = _read_leb128(binary, position + 1)
        yield binary[position], binary[start : start + size]
        position = start + size


def _section(kind: int, content: bytes) -> bytes:
    return bytes([kind]) + _sized(content)


def _sized(content: bytes) -> bytes:
    return _leb128(len(content)) + content


def _leb128(number: int) -> bytes:
    """Encodes a number below 2**31, so that it is valid as signed and as unsigned."""
    encoded = bytearray()
    while number >= 0x40:
        encoded.append(number & 0x7F | 0x80)
        number >>= 7
    return bytes([*encoded, number])


def _read_leb128(binary: bytes, position: int) -> tuple[int, int]:
    """Returns an unsigned number, and the position after it."""
    number = shift = 0
    while binary[position] & 0x80:
        number |= (binary[position] & 0x7F) << shift
        position, shift = position + 1, shift + 7
    return number | binary[position] << shift, position + 1
