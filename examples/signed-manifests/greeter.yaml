schema: codefly/module-manifest/v1
# The instance's permanent name.
binding: example-org.prod.greeter
# A name that is unique among the host's live bindings.
alias: greeter
# `module` or `solution`. The fields `group` and `frontend` are accepted but unused, and `group` is
# valid only for a solution.
kind: module
# An increasing integer, from 1. Add `removed: true` to withdraw the binding.
generation: 1
# The target host, and the binding's owner there.
host: { coordinate: example-org/prod, domain: example-org }
# The version is a semantic version without `v`.
release: { publisher: example-org, name: greeter, version: 1.0.0 }
# At least one. `service` links it to its endpoints.
workloads:
  - { service: greeter, container: greeter }
# The authorized locations.
endpoints:
  - name: run
    service: greeter
    api: wasm
    address: oci://ghcr.io/example-org/greeter
# The requested scopes.
authority:
  principal: greeter
  bindings:
    - { id: db, audience: db, operations: { headless: [credential:spend] } }
