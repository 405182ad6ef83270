# yaml-language-server: $schema=../../../package/schemas/module-manifest.json
# What the module is and what its config looks like. It is checked before each run, and published with the module.
abi: 1
name: "greeter"
version: 0.1.0
config:
  schema:
    type: object
    properties:
      greeting:
        description: what the ConfigMap says to the composite resource
        type: string
        default: hello
      labels:
        description: labels for every desired resource
        type: object
        additionalProperties:
          type: string
    additionalProperties: false
# A function that changes no other kinds can say so. `function-wasm module step` then writes a policy that holds it to that.
# composes:
#   - kind: core/ConfigMap
