# `npm run gen` writes from proto/ the messages for src/ and for the TypeScript example. The plugin
# comes from node_modules; nothing is fetched.
version: v2
clean: true
inputs:
  - directory: proto
plugins:
  - local: &es [node, node_modules/@bufbuild/protoc-gen-es/bin/protoc-gen-es]
    out: src/gen
    opt: &es-options
      - target=ts
      - import_extension=js
      - erasable_syntax=true
  - local: *es
    out: examples/typescript/gen
    opt: *es-options
