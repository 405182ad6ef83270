"""Names the function that the WebAssembly module runs."""

from function import fn

runner = fn.FunctionRunner()
