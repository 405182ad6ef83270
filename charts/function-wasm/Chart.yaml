apiVersion: v2
name: function-wasm
description: A Crossplane composition function that runs untrusted WebAssembly modules in a sandbox
type: application
# scripts/build-chart.mjs sets the version of a release.
version: 0.0.0
keywords: [crossplane, webassembly]
