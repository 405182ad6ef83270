"""A guest (ABI v2) that answers with what a missing file is called."""

import wit_world


class WitWorld(wit_world.WitWorld):
    def run(self, request: bytes) -> bytes:
        try:
            open("optional.yaml")
        except OSError as error:
            message = f"{type(error).__name__}: {error.strerror}".encode()
        # RunFunctionResponse.results[0] = {severity: NORMAL, message}
        result = bytes([0x08, 3, 0x12, len(message)]) + message
        return bytes([0x1A, len(result)]) + result
