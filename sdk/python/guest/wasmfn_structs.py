"""Speeds up the SDK's `struct_to_dict`, which is protobuf's `MessageToDict`.

That function is pure Python. The runtime and json's C decoder give the same result.
"""

import contextlib
import functools
import json
from typing import Any

import wasmfn_log
import wit_world
from componentize_py_types import Err

_DECODER = json.JSONDecoder(
    parse_int=float,
    # protobuf writes a map's entries in the reverse of the order in which it iterates.
    object_pairs_hook=lambda pairs: dict(reversed(pairs)),
)


def install() -> None:
    """Wraps the function. Call it before the project keeps a reference to it."""
    from google.protobuf import json_format
    from google.protobuf.struct_pb2 import Struct

    original = json_format.MessageToDict

    @functools.wraps(original)
    def message_to_dict(message: Any, *arguments: Any, **options: Any) -> Any:
        is_plain = not arguments and options.keys() <= {"preserving_proto_field_name"}
        if type(message) is Struct and is_plain and wasmfn_log.is_connected():
            # The runtime refuses what JSON cannot represent, and too large a Struct.
            with contextlib.suppress(Err):
                text = wit_world.struct_to_json(message.SerializeToString())
                return _DECODER.raw_decode(text)[0]
        return original(message, *arguments, **options)

    json_format.MessageToDict = message_to_dict
