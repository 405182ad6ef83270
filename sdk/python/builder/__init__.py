"""Builds a function that uses Crossplane's Python SDK as a WebAssembly module."""
