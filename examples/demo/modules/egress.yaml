# yaml-language-server: $schema=../../../package/schemas/module-manifest.json
# The module author's part: a module manifest that requires a capability. It grants nothing.
abi: 2
name: egress
requires:
  egress:
    http:
      - host: api.example.org
        methods: [GET]
