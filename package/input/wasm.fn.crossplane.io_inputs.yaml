# The schema of this function's Input, for editors and tools. Crossplane 1.17 to 2.1 installs
# it, later versions leave it out, and none holds a step's Input to it. So the runtime refuses on its own
# whatever is refused here, and more: what depends on the operator's flags, and what a schema cannot say.
# Both versions have one schema, written out twice because Kubernetes tools need not keep YAML anchors.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: inputs.wasm.fn.crossplane.io
spec:
  group: wasm.fn.crossplane.io
  names:
    kind: Input
    listKind: InputList
    plural: inputs
    singular: input
    categories: [crossplane]
  scope: Namespaced
  versions:
    - name: v1
      served: true
      storage: true
      schema:
        openAPIV3Schema:
          type: object
          description: >-
            What a Composition's step gives function-wasm: the WebAssembly module to run, and how far it may
            go. Everything but the objects that module.from and configFrom name is read from here only.
          required: [apiVersion, kind, module]
          x-kubernetes-validations:
            - rule: "self.module.type == 'Path' || !has(self.module.from) || has(self.compositionPolicy)"
              message: compositionPolicy is required when module.from names an OCI or HTTP source
            - rule: "!has(self.config) || !has(self.configFrom)"
              message: config and configFrom are both set, expected one of them
          properties:
            apiVersion:
              type: string
              description: The version of this schema. v1beta1 has the same fields as v1 and is deprecated.
              enum: [wasm.fn.crossplane.io/v1, wasm.fn.crossplane.io/v1beta1]
            kind:
              type: string
              description: Always Input.
              enum: [Input]
            metadata:
              type: object
            module:
              type: object
              description: >-
                The module to run. Exactly one of oci, http, path and from is set; unless it is from, it is
                the one that goes with type.
              required: [type]
              x-kubernetes-validations:
                - rule: "self.type == 'OCI' ? has(self.oci) != has(self.from) : !has(self.oci)"
                  message: module.type OCI needs exactly one of oci and from, and other types have no oci
                - rule: "self.type == 'HTTP' ? has(self.http) != has(self.from) : !has(self.http)"
                  message: module.type HTTP needs exactly one of http and from, and other types have no http
                - rule: "self.type == 'Path' ? has(self.path) != has(self.from) : !has(self.path)"
                  message: module.type Path needs exactly one of path and from, and other types have no path
                - rule: "has(self.from) || !has(self.allowEmpty) || !self.allowEmpty"
                  message: module.allowEmpty is set but module.from is not
                - rule: "self.type == 'Path' || !has(self.manifestPath)"
                  message: module.manifestPath goes with module.type Path only
              properties:
                type:
                  type: string
                  description: >-
                    What kind of source the module comes from: an OCI registry, an HTTP server, or a Path, a
                    file that the operator put under --module-dir.
                  enum: [OCI, HTTP, Path]
                oci:
                  type: object
                  description: A module in an OCI registry.
                  required: [ref]
                  x-kubernetes-validations:
                    - rule: "!has(self.expectedDigest) || !self.expectedDigest.startsWith('sha256:') || !self.ref.contains('@') || self.ref.endsWith('@' + self.expectedDigest)"
                      message: expectedDigest differs from the digest that ref is pinned to
                  properties:
                    ref:
                      type: string
                      description: >-
                        The reference, such as registry.example.com/team/network:v1@sha256:<64 hex digits>.
                        With a digest, that is what is fetched and the tag is for people only. A tag alone
                        needs expectedDigest, or an operator who runs with --allow-unpinned-tags.
                      maxLength: 1024
                      pattern: '^((\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9_][A-Za-z0-9_.-]*)(:[1-9][0-9]{0,4})?/)?[a-z0-9]+((\.|_|__|-+)[a-z0-9]+)*(/[a-z0-9]+((\.|_|__|-+)[a-z0-9]+)*)*(:[A-Za-z0-9_][A-Za-z0-9._-]{0,127}(@sha256:[0-9a-f]{64})?|@sha256:[0-9a-f]{64})$'
                    expectedDigest:
                      type: string
                      description: >-
                        Digest of the manifest that the tag must resolve to; while it resolves to another one,
                        nothing runs. Beside a ref with a digest it must be the same one. Blank is none.
                      maxLength: 71
                      pattern: '^(sha256:[0-9a-f]{64}|[\t-\r ]*)$'
                    credentials:
                      type: string
                      description: >-
                        Name of the step's credential to pull with: a Docker configuration, or username and
                        password. The module never sees it. Blank is none.
                      maxLength: 253
                      pattern: '^([A-Za-z0-9]([A-Za-z0-9._-]{0,251}[A-Za-z0-9])?|[\t-\r ]{0,253})$'
                http:
                  type: object
                  description: A module on an HTTP server.
                  required: [url, digest]
                  x-kubernetes-validations:
                    # Blank ones have no colon.
                    - rule: "(has(self.manifestURL) && self.manifestURL.contains(':')) == (has(self.manifestDigest) && self.manifestDigest.contains(':'))"
                      message: manifestURL and manifestDigest need each other
                  properties:
                    url:
                      type: string
                      description: >-
                        Where the module is, without user name, password and fragment. It must be https,
                        except on the runtime's own machine.
                      maxLength: 4096
                      pattern: '^[Hh][Tt][Tt][Pp][Ss]?://[^\s#\\]+$'
                    digest:
                      type: string
                      description: "Digest of the module's bytes: sha256: and 64 lower-case hex digits."
                      maxLength: 71
                      pattern: "^sha256:[0-9a-f]{64}$"
                    manifestURL:
                      type: string
                      description: >-
                        Where the module's manifest (wasmfn.yaml) is, written like url. It needs
                        manifestDigest. Both blank are none.
                      maxLength: 4096
                      pattern: '^([Hh][Tt][Tt][Pp][Ss]?://[^\s#\\]+|[\t-\r ]*)$'
                    manifestDigest:
                      type: string
                      description: Digest of the manifest's bytes, written like digest. It needs manifestURL.
                      maxLength: 71
                      pattern: '^(sha256:[0-9a-f]{64}|[\t-\r ]{0,71})$'
                path:
                  type: string
                  description: >-
                    The module's file under --module-dir: relative to it, or absolute and beginning with it.
                  minLength: 1
                  maxLength: 4096
                from:
                  type: string
                  description: >-
                    Field of the observed composite resource that names the module, below spec or status:
                    spec.module, status["a.b"].modules[0] or status[a.b].modules[0]. For OCI it holds {ref,
                    credentials}, for HTTP {url, digest} with manifestURL and manifestDigest if need be, for Path
                    a string. For OCI and HTTP the compositionPolicy says which modules it may name.
                  maxLength: 1024
                  pattern: '^(spec|status)(\.[A-Za-z_][A-Za-z0-9_-]*|\["([^"\\\x00-\x1f]|\\(["\\/bfnrt]|u[0-9A-Fa-f]{4}))*"\]|\[(0|[1-9][0-9]{0,3})\]|\[([0-9]+[^\x00-\x20"''*0-9\[\\\]\x7f]|[^\x00-\x20"''*0-9+\[\\\]\x7f-])[^\x00-\x20"''*\[\\\]\x7f]*\]){1,31}$'
                allowEmpty:
                  type: boolean
                  description: >-
                    Whether the composite resource may leave the field that from names unset or empty: then no
                    module runs, and the desired state goes on unchanged.
                manifestPath:
                  type: string
                  description: >-
                    File under --module-dir with the module's manifest (wasmfn.yaml), for type Path. Never
                    chosen by the composite resource. Blank is none.
                  maxLength: 4096
            compositionPolicy:
              type: string
              description: >-
                The Composition author's policy, in Cedar: which modules module.from may name (pullModule)
                and with which credential they are pulled (spendCredential), and what any module may be
                given. It can only narrow what the operator's policy permits. Required when module.from
                names an OCI or HTTP source, and never blank.
              maxLength: 1048576
              pattern: '\S'
            limits:
              type: object
              description: >-
                What a run of this step may use. Each limit may lower the operator's, never raise it; where
                one is left out, the operator's holds, or with the restricted profile 5s and 128Mi.
              properties:
                timeout:
                  type: string
                  description: >-
                    How long the module may compute, waiting for the host not counted: a Go duration such as
                    5s, 1.5s or 1m30s, more than 0 and at most --module-timeout.
                  maxLength: 128
                  pattern: "^\\+?(([0-9]+(\\.[0-9]*)?|\\.[0-9]+)(ns|[mu\u00b5\u03bc]?s|m|h))+$"
                  allOf:
                    - pattern: "[1-9]"
                memory:
                  x-kubernetes-int-or-string: true
                  description: >-
                    Memories and tables of a run together: a Kubernetes quantity such as 128Mi or a number of
                    bytes, more than 0 and at most --module-memory-limit.
                  minimum: 1
                  maxLength: 128
                  pattern: '^\+?([0-9]*[1-9][0-9]*(\.[0-9]*)?|[0-9]*\.[0-9]*[1-9][0-9]*)([numkMGTPE]|[KMGTPE]i|[eE][+-]?0*(1000|[0-9]{1,3}))?$'
                concurrency:
                  type: integer
                  description: How many runs of this step there may be at once. No bound of its own by default.
                  minimum: 1
                  maximum: 9007199254740991
                resources:
                  type: integer
                  description: With the restricted profile, how many resources the module may add. Default 20.
                  minimum: 0
                  maximum: 9007199254740991
                addedData:
                  x-kubernetes-int-or-string: true
                  description: >-
                    With the restricted profile, how much data the module may add to the response: a Kubernetes
                    quantity or a number of bytes, more than 0. Default 256Ki.
                  minimum: 1
                  maxLength: 128
                  pattern: '^\+?([0-9]*[1-9][0-9]*(\.[0-9]*)?|[0-9]*\.[0-9]*[1-9][0-9]*)([numkMGTPE]|[KMGTPE]i|[eE][+-]?0*(1000|[0-9]{1,3}))?$'
                selectors:
                  type: integer
                  description: >-
                    With the restricted profile, how many resource and schema selectors the module may return.
                    Default 10.
                  minimum: 0
                  maximum: 9007199254740991
            profile:
              type: string
              description: >-
                restricted denies every change that the compositionPolicy does not permit, enforces fixed rules,
                and hides secrets from the module. Use it wherever a tenant chooses the module.
              enum: [restricted]
            namePrefix:
              type: string
              description: >-
                With the restricted profile, the start of the composition resource name of each resource that
                the module adds. Default hook-.
              maxLength: 63
              pattern: "^[A-Za-z0-9][A-Za-z0-9_./-]*$"
            env:
              type: array
              description: >-
                Literal environment variables for the module, as in a Kubernetes container. They are not secret,
                and need no grant. At most 16 KiB in total.
              maxItems: 128
              items:
                type: object
                required: [name]
                properties:
                  name:
                    type: string
                    description: Printable ASCII characters other than =, unique in the list.
                    maxLength: 253
                    pattern: "^[ -<>-~]+$"
                  value:
                    type: string
                    description: >-
                      Default empty. $(NAME) is replaced by the value of an earlier variable, and $$ by $.
                    maxLength: 16384
                    pattern: '^[^\x00]*$'
            ttl:
              type: string
              description: >-
                Replaces the TTL of the step's responses, except after a transient failure: a Go duration such as
                10m, or 0s.
              maxLength: 128
              pattern: "^\\+?(0|(([0-9]+(\\.[0-9]*)?|\\.[0-9]+)(ns|[mu\u00b5\u03bc]?s|m|h))+)$"
            responseCache:
              type: object
              description: >-
                Reuses the module's response when a request repeats, instead of running it again. Policies are
                still evaluated on every call.
              required: [maxAge]
              properties:
                maxAge:
                  type: string
                  description: >-
                    How long a response may be reused: a Go duration such as 10m or 1h, more than 0.
                  maxLength: 128
                  pattern: "^\\+?(([0-9]+(\\.[0-9]*)?|\\.[0-9]+)(ns|[mu\u00b5\u03bc]?s|m|h))+$"
                  allOf:
                    - pattern: "[1-9]"
            config:
              type: object
              description: >-
                Anything; it reaches the module as it is, inside the request. A module whose manifest has a
                schema for it refuses what does not match.
              x-kubernetes-preserve-unknown-fields: true
            configFrom:
              type: string
              description: >-
                Field of the observed composite resource that holds the config, an object, written like
                module.from: spec.addOnConfig. The module finds it in config.
              maxLength: 1024
              pattern: '^(spec|status)(\.[A-Za-z_][A-Za-z0-9_-]*|\["([^"\\\x00-\x1f]|\\(["\\/bfnrt]|u[0-9A-Fa-f]{4}))*"\]|\[(0|[1-9][0-9]{0,3})\]|\[([0-9]+[^\x00-\x20"''*0-9\[\\\]\x7f]|[^\x00-\x20"''*0-9+\[\\\]\x7f-])[^\x00-\x20"''*\[\\\]\x7f]*\]){1,31}$'
    - name: v1beta1
      served: true
      storage: false
      deprecated: true
      deprecationWarning: wasm.fn.crossplane.io/v1beta1 Input is deprecated, use wasm.fn.crossplane.io/v1, which has the same fields
      schema:
        openAPIV3Schema:
          type: object
          description: >-
            What a Composition's step gives function-wasm: the WebAssembly module to run, and how far it may
            go. Everything but the objects that module.from and configFrom name is read from here only.
          required: [apiVersion, kind, module]
          x-kubernetes-validations:
            - rule: "self.module.type == 'Path' || !has(self.module.from) || has(self.compositionPolicy)"
              message: compositionPolicy is required when module.from names an OCI or HTTP source
            - rule: "!has(self.config) || !has(self.configFrom)"
              message: config and configFrom are both set, expected one of them
          properties:
            apiVersion:
              type: string
              description: The version of this schema. v1beta1 has the same fields as v1 and is deprecated.
              enum: [wasm.fn.crossplane.io/v1, wasm.fn.crossplane.io/v1beta1]
            kind:
              type: string
              description: Always Input.
              enum: [Input]
            metadata:
              type: object
            module:
              type: object
              description: >-
                The module to run. Exactly one of oci, http, path and from is set; unless it is from, it is
                the one that goes with type.
              required: [type]
              x-kubernetes-validations:
                - rule: "self.type == 'OCI' ? has(self.oci) != has(self.from) : !has(self.oci)"
                  message: module.type OCI needs exactly one of oci and from, and other types have no oci
                - rule: "self.type == 'HTTP' ? has(self.http) != has(self.from) : !has(self.http)"
                  message: module.type HTTP needs exactly one of http and from, and other types have no http
                - rule: "self.type == 'Path' ? has(self.path) != has(self.from) : !has(self.path)"
                  message: module.type Path needs exactly one of path and from, and other types have no path
                - rule: "has(self.from) || !has(self.allowEmpty) || !self.allowEmpty"
                  message: module.allowEmpty is set but module.from is not
                - rule: "self.type == 'Path' || !has(self.manifestPath)"
                  message: module.manifestPath goes with module.type Path only
              properties:
                type:
                  type: string
                  description: >-
                    What kind of source the module comes from: an OCI registry, an HTTP server, or a Path, a
                    file that the operator put under --module-dir.
                  enum: [OCI, HTTP, Path]
                oci:
                  type: object
                  description: A module in an OCI registry.
                  required: [ref]
                  x-kubernetes-validations:
                    - rule: "!has(self.expectedDigest) || !self.expectedDigest.startsWith('sha256:') || !self.ref.contains('@') || self.ref.endsWith('@' + self.expectedDigest)"
                      message: expectedDigest differs from the digest that ref is pinned to
                  properties:
                    ref:
                      type: string
                      description: >-
                        The reference, such as registry.example.com/team/network:v1@sha256:<64 hex digits>.
                        With a digest, that is what is fetched and the tag is for people only. A tag alone
                        needs expectedDigest, or an operator who runs with --allow-unpinned-tags.
                      maxLength: 1024
                      pattern: '^((\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9_][A-Za-z0-9_.-]*)(:[1-9][0-9]{0,4})?/)?[a-z0-9]+((\.|_|__|-+)[a-z0-9]+)*(/[a-z0-9]+((\.|_|__|-+)[a-z0-9]+)*)*(:[A-Za-z0-9_][A-Za-z0-9._-]{0,127}(@sha256:[0-9a-f]{64})?|@sha256:[0-9a-f]{64})$'
                    expectedDigest:
                      type: string
                      description: >-
                        Digest of the manifest that the tag must resolve to; while it resolves to another one,
                        nothing runs. Beside a ref with a digest it must be the same one. Blank is none.
                      maxLength: 71
                      pattern: '^(sha256:[0-9a-f]{64}|[\t-\r ]*)$'
                    credentials:
                      type: string
                      description: >-
                        Name of the step's credential to pull with: a Docker configuration, or username and
                        password. The module never sees it. Blank is none.
                      maxLength: 253
                      pattern: '^([A-Za-z0-9]([A-Za-z0-9._-]{0,251}[A-Za-z0-9])?|[\t-\r ]{0,253})$'
                http:
                  type: object
                  description: A module on an HTTP server.
                  required: [url, digest]
                  x-kubernetes-validations:
                    # Blank ones have no colon.
                    - rule: "(has(self.manifestURL) && self.manifestURL.contains(':')) == (has(self.manifestDigest) && self.manifestDigest.contains(':'))"
                      message: manifestURL and manifestDigest need each other
                  properties:
                    url:
                      type: string
                      description: >-
                        Where the module is, without user name, password and fragment. It must be https,
                        except on the runtime's own machine.
                      maxLength: 4096
                      pattern: '^[Hh][Tt][Tt][Pp][Ss]?://[^\s#\\]+$'
                    digest:
                      type: string
                      description: "Digest of the module's bytes: sha256: and 64 lower-case hex digits."
                      maxLength: 71
                      pattern: "^sha256:[0-9a-f]{64}$"
                    manifestURL:
                      type: string
                      description: >-
                        Where the module's manifest (wasmfn.yaml) is, written like url. It needs
                        manifestDigest. Both blank are none.
                      maxLength: 4096
                      pattern: '^([Hh][Tt][Tt][Pp][Ss]?://[^\s#\\]+|[\t-\r ]*)$'
                    manifestDigest:
                      type: string
                      description: Digest of the manifest's bytes, written like digest. It needs manifestURL.
                      maxLength: 71
                      pattern: '^(sha256:[0-9a-f]{64}|[\t-\r ]{0,71})$'
                path:
                  type: string
                  description: >-
                    The module's file under --module-dir: relative to it, or absolute and beginning with it.
                  minLength: 1
                  maxLength: 4096
                from:
                  type: string
                  description: >-
                    Field of the observed composite resource that names the module, below spec or status:
                    spec.module, status["a.b"].modules[0] or status[a.b].modules[0]. For OCI it holds {ref,
                    credentials}, for HTTP {url, digest} with manifestURL and manifestDigest if need be, for Path
                    a string. For OCI and HTTP the compositionPolicy says which modules it may name.
                  maxLength: 1024
                  pattern: '^(spec|status)(\.[A-Za-z_][A-Za-z0-9_-]*|\["([^"\\\x00-\x1f]|\\(["\\/bfnrt]|u[0-9A-Fa-f]{4}))*"\]|\[(0|[1-9][0-9]{0,3})\]|\[([0-9]+[^\x00-\x20"''*0-9\[\\\]\x7f]|[^\x00-\x20"''*0-9+\[\\\]\x7f-])[^\x00-\x20"''*\[\\\]\x7f]*\]){1,31}$'
                allowEmpty:
                  type: boolean
                  description: >-
                    Whether the composite resource may leave the field that from names unset or empty: then no
                    module runs, and the desired state goes on unchanged.
                manifestPath:
                  type: string
                  description: >-
                    File under --module-dir with the module's manifest (wasmfn.yaml), for type Path. Never
                    chosen by the composite resource. Blank is none.
                  maxLength: 4096
            compositionPolicy:
              type: string
              description: >-
                The Composition author's policy, in Cedar: which modules module.from may name (pullModule)
                and with which credential they are pulled (spendCredential), and what any module may be
                given. It can only narrow what the operator's policy permits. Required when module.from
                names an OCI or HTTP source, and never blank.
              maxLength: 1048576
              pattern: '\S'
            limits:
              type: object
              description: >-
                What a run of this step may use. Each limit may lower the operator's, never raise it; where
                one is left out, the operator's holds, or with the restricted profile 5s and 128Mi.
              properties:
                timeout:
                  type: string
                  description: >-
                    How long the module may compute, waiting for the host not counted: a Go duration such as
                    5s, 1.5s or 1m30s, more than 0 and at most --module-timeout.
                  maxLength: 128
                  pattern: "^\\+?(([0-9]+(\\.[0-9]*)?|\\.[0-9]+)(ns|[mu\u00b5\u03bc]?s|m|h))+$"
                  allOf:
                    - pattern: "[1-9]"
                memory:
                  x-kubernetes-int-or-string: true
                  description: >-
                    Memories and tables of a run together: a Kubernetes quantity such as 128Mi or a number of
                    bytes, more than 0 and at most --module-memory-limit.
                  minimum: 1
                  maxLength: 128
                  pattern: '^\+?([0-9]*[1-9][0-9]*(\.[0-9]*)?|[0-9]*\.[0-9]*[1-9][0-9]*)([numkMGTPE]|[KMGTPE]i|[eE][+-]?0*(1000|[0-9]{1,3}))?$'
                concurrency:
                  type: integer
                  description: How many runs of this step there may be at once. No bound of its own by default.
                  minimum: 1
                  maximum: 9007199254740991
                resources:
                  type: integer
                  description: With the restricted profile, how many resources the module may add. Default 20.
                  minimum: 0
                  maximum: 9007199254740991
                addedData:
                  x-kubernetes-int-or-string: true
                  description: >-
                    With the restricted profile, how much data the module may add to the response: a Kubernetes
                    quantity or a number of bytes, more than 0. Default 256Ki.
                  minimum: 1
                  maxLength: 128
                  pattern: '^\+?([0-9]*[1-9][0-9]*(\.[0-9]*)?|[0-9]*\.[0-9]*[1-9][0-9]*)([numkMGTPE]|[KMGTPE]i|[eE][+-]?0*(1000|[0-9]{1,3}))?$'
                selectors:
                  type: integer
                  description: >-
                    With the restricted profile, how many resource and schema selectors the module may return.
                    Default 10.
                  minimum: 0
                  maximum: 9007199254740991
            profile:
              type: string
              description: >-
                restricted denies every change that the compositionPolicy does not permit, enforces fixed rules,
                and hides secrets from the module. Use it wherever a tenant chooses the module.
              enum: [restricted]
            namePrefix:
              type: string
              description: >-
                With the restricted profile, the start of the composition resource name of each resource that
                the module adds. Default hook-.
              maxLength: 63
              pattern: "^[A-Za-z0-9][A-Za-z0-9_./-]*$"
            env:
              type: array
              description: >-
                Literal environment variables for the module, as in a Kubernetes container. They are not secret,
                and need no grant. At most 16 KiB in total.
              maxItems: 128
              items:
                type: object
                required: [name]
                properties:
                  name:
                    type: string
                    description: Printable ASCII characters other than =, unique in the list.
                    maxLength: 253
                    pattern: "^[ -<>-~]+$"
                  value:
                    type: string
                    description: >-
                      Default empty. $(NAME) is replaced by the value of an earlier variable, and $$ by $.
                    maxLength: 16384
                    pattern: '^[^\x00]*$'
            ttl:
              type: string
              description: >-
                Replaces the TTL of the step's responses, except after a transient failure: a Go duration such as
                10m, or 0s.
              maxLength: 128
              pattern: "^\\+?(0|(([0-9]+(\\.[0-9]*)?|\\.[0-9]+)(ns|[mu\u00b5\u03bc]?s|m|h))+)$"
            responseCache:
              type: object
              description: >-
                Reuses the module's response when a request repeats, instead of running it again. Policies are
                still evaluated on every call.
              required: [maxAge]
              properties:
                maxAge:
                  type: string
                  description: >-
                    How long a response may be reused: a Go duration such as 10m or 1h, more than 0.
                  maxLength: 128
                  pattern: "^\\+?(([0-9]+(\\.[0-9]*)?|\\.[0-9]+)(ns|[mu\u00b5\u03bc]?s|m|h))+$"
                  allOf:
                    - pattern: "[1-9]"
            config:
              type: object
              description: >-
                Anything; it reaches the module as it is, inside the request. A module whose manifest has a
                schema for it refuses what does not match.
              x-kubernetes-preserve-unknown-fields: true
            configFrom:
              type: string
              description: >-
                Field of the observed composite resource that holds the config, an object, written like
                module.from: spec.addOnConfig. The module finds it in config.
              maxLength: 1024
              pattern: '^(spec|status)(\.[A-Za-z_][A-Za-z0-9_-]*|\["([^"\\\x00-\x1f]|\\(["\\/bfnrt]|u[0-9A-Fa-f]{4}))*"\]|\[(0|[1-9][0-9]{0,3})\]|\[([0-9]+[^\x00-\x20"''*0-9\[\\\]\x7f]|[^\x00-\x20"''*0-9+\[\\\]\x7f-])[^\x00-\x20"''*\[\\\]\x7f]*\]){1,31}$'
