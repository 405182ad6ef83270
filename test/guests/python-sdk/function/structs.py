"""Compares the adapter's `MessageToDict` with protobuf's own, on generated Structs."""

import math
import random
import struct

from google.protobuf import json_format, struct_pb2

TEXTS = ["", "a", "__proto__", '"\\/', "\0\n\x7f", "ü€😀", "\u2028\ufeff", "1", "NaN"]
NUMBERS = [0.0, -0.0, 1.0, -7.0, 0.1, 2.0**53, 2.0**63, 1e21, 1e-7, 5e-324, 1.7e308]


class CountingPrinter(json_format._Printer):
    """protobuf's own conversion creates one of these."""

    count = 0

    def __init__(self, *arguments, **options):
        CountingPrinter.count += 1
        super().__init__(*arguments, **options)


def differences(seed, count):
    """Returns the Structs that differ, and how often the runtime's result was used."""
    json_format._Printer = CountingPrinter
    source = random.Random(seed)
    generated = [generate(source) for _ in range(int(count))]
    parsed = [
        struct_pb2.Struct.FromString(each.SerializeToString()) for each in generated
    ]
    found, converted = [], 0
    for message in [*edge_cases(), *generated, *parsed]:
        # A repr shows the order of keys, the types of numbers, and -0.0.
        want = outcome(json_format.MessageToDict.__wrapped__, message)
        printers = CountingPrinter.count
        got = outcome(json_format.MessageToDict, message)
        converted += CountingPrinter.count == printers
        if got != want:
            found.append([got[:500], want[:500]])
    return {"found": found[:3], "converted": converted}


def outcome(convert, message):
    try:
        return repr(convert(message, preserving_proto_field_name=True))
    except ValueError as error:
        return repr(error)


def edge_cases():
    """Yields the Structs that the runtime refuses."""
    for value in (math.nan, math.inf, "a" * (5 << 20)):
        message = struct_pb2.Struct()
        message.update({"a": {"b": value}})
        yield message
    unset = struct_pb2.Struct()
    unset.fields.get_or_create("a")
    yield unset
    deep = inner = struct_pb2.Struct()
    for _ in range(130):
        inner = inner.get_or_create_struct("a")
    yield deep


def generate(source):
    message = struct_pb2.Struct()
    message.update(an_object(source, 3))
    # Removed keys leave gaps in the map's table.
    for key in sorted(message.keys()):
        if source.random() < 0.1:
            del message[key]
    return message


def an_object(source, depth):
    size = source.choice([0, 1, 2, 3, 7, 40] if depth > 2 else [0, 1, 2, 5])
    return {
        f"{source.choice(TEXTS)}{source.choice(['', index])}": a_value(source, depth)
        for index in range(size)
    }


def a_value(source, depth):
    match source.randrange(6 if depth else 4):
        case 0:
            return source.choice([None, True, False])
        case 1:
            return source.choice(TEXTS)
        case 2:
            return source.choice(NUMBERS)
        case 3:
            [number] = struct.unpack("d", source.randbytes(8))
            return number
        case 4:
            return [a_value(source, depth - 1) for _ in range(source.randrange(4))]
    return an_object(source, depth - 1)
