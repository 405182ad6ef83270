# `npm run gen` writes from proto/ the messages for src/. The plugin
# comes from node_modules; nothing is fetched.
version: v2
clean: true
inputs:
  - directory: proto
plugins:
  - local: [node, node_modules/@bufbuild/protoc-gen-es/bin/protoc-gen-es]
    out: src/gen
    opt:
      - target=ts
      - import_extension=js
      - erasable_syntax=true
