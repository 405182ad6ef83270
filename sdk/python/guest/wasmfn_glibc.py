"""Gives functions of the C library the results that they have in a glibc image."""

import re
import socket
import time
from typing import Any

_real_inet_ntop = socket.inet_ntop
_real_strftime = time.strftime

_DIRECTIVE = re.compile(r"%([-_0^#]*)([0-9]*)([EO]?)(.?)", re.DOTALL)
# wasi-libc formats these as glibc does.
_PORTABLE = frozenset(f"%{letter}" for letter in "aAbBCdDeFgGhHIjmMnpRStTuUVwWyY%")
# By letter: the directive that gives the number, its digits and its padding flag.
_NUMBERS = {
    **{letter: (f"%{letter}", 2, "0") for letter in "CdgHImMSUVWy"},
    **{letter: (f"%{letter}", 1, "0") for letter in "GuwY"},
    "e": ("%d", 2, "_"),
    "j": ("%j", 3, "0"),
    "k": ("%H", 2, "_"),
    "l": ("%I", 2, "_"),
}
# By letter: a portable format that gives the text in the C locale.
_TEXTS = {
    **{letter: f"%{letter}" for letter in "aAbBDFhnpRtT%"},
    "c": "%a %b %e %T %Y",
    "P": "%p",
    "r": "%I:%M:%S %p",
    "x": "%D",
    "X": "%T",
}
_LETTERS = frozenset({*_NUMBERS, *_TEXTS, *"szZ"})
# The letters that accept each modifier. A modifier has no effect in the C locale.
_MODIFIED = {
    "": _LETTERS,
    "E": frozenset("cCnpPrRstTuxXyYzZ%"),
    "O": _LETTERS - frozenset("aAcDFxXY"),
}


def install() -> None:
    """Replaces the functions. Call it before a library keeps a reference to one.

    `strftime` and `format` of date, time and datetime call `time.strftime`.
    """
    # Like a built-in function, a static method is not bound as a class attribute.
    time.strftime = staticmethod(_strftime)  # type: ignore[assignment]
    socket.inet_ntop = staticmethod(_inet_ntop)  # type: ignore[assignment]


def _inet_ntop(family: int, packed: Any, /) -> str:
    """Writes an IPv4-compatible IPv6 address as `::1.2.3.4`."""
    text = _real_inet_ntop(family, packed)
    if family == socket.AF_INET6 and not any(packed[:12]) and any(packed[12:14]):
        return f"::{_real_inet_ntop(socket.AF_INET, packed[12:])}"
    return text


def _strftime(template: str, /, *when: Any) -> str:
    """Adds glibc's directives, flags and widths, for which wasi-libc returns ""."""
    if not isinstance(template, str) or all(
        match[0] in _PORTABLE for match in _DIRECTIVE.finditer(template)
    ):
        return _real_strftime(template, *when)
    _real_strftime("", *when)  # Validates the arguments.
    moment = when[0] if when else time.localtime()
    return _DIRECTIVE.sub(lambda match: _format(match, moment), template)


def _format(match: re.Match[str], moment: Any) -> str:
    if match[0] in _PORTABLE:
        return _real_strftime(match[0], moment)
    flags, digits, modifier, letter = match.groups()
    padding = re.sub("[#^]", "", flags)[-1:]
    width = int(digits or 0)
    if letter not in _MODIFIED[modifier]:
        text = match[0].upper() if "^" in flags else match[0]
    elif letter in _NUMBERS:
        directive, length, default = _NUMBERS[letter]
        number = int(_real_strftime(directive, moment))
        text = _number(number, max(length, width), padding or default)
    elif letter == "s":
        text = str(int(time.mktime(moment)))
    elif letter == "z":
        return _utc_offset(moment, width, padding)
    else:
        text = _with_case(_text(letter, moment), letter, flags)
    return _pad(text, width, padding)


def _number(number: int, length: int, padding: str) -> str:
    if padding == "-":
        return str(number)
    return str(number).rjust(length) if padding == "_" else str(number).zfill(length)


def _pad(text: str, width: int, padding: str) -> str:
    return text.rjust(width, "0" if padding == "0" else " ")


def _utc_offset(moment: Any, width: int, padding: str) -> str:
    if moment[8] < 0:
        return ""  # It is unknown whether daylight saving time applies.
    seconds = getattr(moment, "tm_gmtoff", None) or 0
    hours, minutes = divmod(abs(seconds) // 60, 60)
    digits = _number(hours * 100 + minutes, max(4, width), padding or "0")
    sign = "-" if seconds < 0 else "+"
    return _pad(sign, width, padding) + _pad(digits, width, padding)


def _text(letter: str, moment: Any) -> str:
    if letter != "Z":
        return _real_strftime(_TEXTS[letter], moment)
    # A module's local time zone is UTC.
    return getattr(moment, "tm_zone", None) or ("UTC" if moment[8] >= 0 else "")


def _with_case(text: str, letter: str, flags: str) -> str:
    if letter == "P" or ("#" in flags and letter in "pZ"):
        return text.lower()
    if "^" in flags or ("#" in flags and letter in "aAbBh"):
        return text.upper()
    return text
