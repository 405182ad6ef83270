# Install this chart into Crossplane's namespace; README.md has the command and the common values.
# docs/restarts.md explains how to change values, and which settings an upgrade cannot remove.
#
# null selects a value's default, with these exceptions:
# - It removes resources or one of its CPU or memory entries, an ID in podSecurityContext,
#   networkPolicy.egress and networkPolicy.metricsFrom.
# - It is an error for name, package, policy, networkPolicy.crossplaneFrom, and any setting that an
#   enabled feature requires.

# false renders nothing. A parent chart can use it as the dependency's condition.
enabled: true
# Crossplane's namespace, if the release is in another one.
namespaceOverride: ""
# Labels for every object of the chart, and for the Deployment, pods, Service and ServiceAccount that
# Crossplane creates.
commonLabels: {}
# Annotations for every object of the chart, such as Argo CD's sync options.
commonAnnotations: {}

# The name of the Function, which Compositions use in functionRef.
name: function-wasm

# The Function package, preferably with a digest. Required. `npm run package` prints it, and a
# packaged chart has it as the default.
package: ""
# Always, IfNotPresent or Never; default: IfNotPresent.
packagePullPolicy: ""
# Names of Secrets for pulling the package.
packagePullSecrets: []
# Set it for every installation after the first, which needs Crossplane 2.2 or later; see
# docs/install.md. No Configuration can then have this Function in its dependsOn.
skipDependencyResolution: false
# The image of the init container; default: the package. Set it if an ImageConfig rewrites the
# package, because Crossplane does not rewrite init containers.
initImage: ""

# The operator policy in Cedar. The default grants modules nothing beyond the sandbox.
policy: |
  // No grants.

# Repositories or path prefixes that hold only your own code, such as ghcr.io/example-org/functions.
# Their modules have a much shorter cold start, because a faster but less safe compiler
# runs first. Never list one that a tenant can push to; see "Winch" in docs/sandbox.md.
ownRepositories: []

# "restricted" applies the restricted profile to every module.from step, in every CompositionRevision.
# Set it if tenants choose modules; see docs/restricted-profile.md.
moduleFromProfile: ""
# A ValidatingAdmissionPolicy that stops tenants from editing the objects of their claims' hooks. It
# needs Kubernetes 1.30.
#   enabled: true  # default: whether moduleFromProfile is set
#   namespaceSelector: {}  # the tenants' namespaces; default: all but kube-* and Crossplane's
admissionPolicy:
  # The kinds that hooks may add, written as in Cedar. `example.org/*` covers a group.
  kinds: [core/ConfigMap]
  # The namePrefix of each hook step.
  namePrefixes: [hook-]

# More flags for `serve`; see docs/flags.md. They override the chart's flags.
args: []
# Text files to mount in /config, such as a CA bundle for --egress-ca. A change restarts the pods.
files: {}

replicas: 2
# The number of old ReplicaSets to keep; default: 10.
# revisionHistoryLimit: 3

# The runtime divides limits.memory among runs, compiles and caches. docs/operating.md says which limit
# each language needs. If you set a limit below its request, the chart lowers the request to match.
# Unless you request ephemeral-storage, its request and limit are the size of the pod's emptyDir
# volumes and logs, by default 7Gi.
resources:
  requests:
    cpu: 500m
    memory: 512Mi
  limits:
    memory: 4Gi
# Each of these overrides one limit that the runtime otherwise derives from limits.memory; see
# "Memory budget" in docs/sandbox.md. Sizes are in MB.
# maxTotalRunMemory: 1024
# maxTotalCompileMemory: 2048
# maxCachedCodeSize: 2560
# maxRequestMemory: 64
# maxConcurrentRuns: 32

cache:
  # The upper bound of the cache, in MB. Kubernetes evicts a pod whose volume exceeds sizeLimit or
  # resources.limits.ephemeral-storage, so the chart lowers --max-cache-size to keep a quarter of
  # that free, up to 2560 MB. With persistence, or a --cache-dir on another volume, keep it below
  # the capacity yourself. --max-cache-size in args overrides it; MAX_CACHE_SIZE in extraEnv does not.
  maxSize: 3584
  # The size of the emptyDir, such as 2Gi or 1500M. For a smaller cache, lower only this value: 2Gi
  # gives 1536 MB. For a larger cache, raise maxSize too.
  sizeLimit: 6Gi
  # A cache that outlives the pod:
  #   existingClaim: function-wasm-cache  # ReadWriteMany for more than one replica
  #   artifactKeySecret: function-wasm-artifact-key  # 32 or more random bytes in artifact.key
  persistence: {}

# A new pod copies compiled code from a running replica before it becomes ready; see
# docs/restarts.md. A persistent cache replaces this.
peers:
  enabled: true

# Cosign signatures; see docs/signatures.md. Set at least one of the first two:
#   publicKeys: <PEM>
#   trustedRoot: <trusted_root.json>
#   requireForAll: true  # false: only where a permit for requireSignature in the policy applies
signatures: {}

# Precompiled code; see docs/compiled-code.md.
#   publicKeys: <PEM>
compiledCode: {}

# Signed module manifests; see docs/signed-module-manifests.md.
#   mode: audit  # or enforce
#   hostCoordinate: example-org/prod
#   keys: <the keys file>
#   existingConfigMap: signed-manifests  # holds the manifests
#   existingClaim: signed-manifest-state  # ReadWriteMany for more than one replica
#   reservedAliases: []
signedManifests: {}

# Records requests for `module compare`; see docs/module-compare.md.
recording:
  enabled: false
  # In MB.
  maxSize: 256

# A Docker credential helper, for pulling modules with the pod's cloud identity; see
# docs/cloud-registries.md.
#   name: ecr-login  # or gcr, acr-env
#   image: <an image with cp and /usr/local/bin/docker-credential-NAME>
#   registries: [123456789012.dkr.ecr.eu-west-1.amazonaws.com]
credentialHelper: {}

# With a name, annotations or a credential helper, the chart creates a ServiceAccount. Otherwise
# Crossplane creates one for each revision.
serviceAccount:
  # false uses an existing ServiceAccount, and requires its name.
  create: true
  # Default: the Function's name.
  name: ""
  annotations: {}

# A PodMonitor and a PrometheusRule for the Prometheus operator.
monitoring:
  enabled: false
  alerts: true
  # Labels that your Prometheus selects them by.
  labels: {}
  # Metrics for each module, which reveal module locations to anyone who can scrape the pods.
  byModule: true
  # The URL of the directory that contains docs/, for each alert's runbook_url. A released chart has a default.
  runbookBaseUrl: ""
  # A ConfigMap for Grafana's dashboard sidecar, with the label grafana_dashboard: "1" and these labels.
  dashboard:
    enabled: false
    labels: {}

# Admits Crossplane, Prometheus and replicas, and allows connections to replicas, to DNS in
# kube-system or on a link-local address, and by the egress rules below.
networkPolicy:
  enabled: false
  crossplaneFrom:
    - podSelector:
        matchLabels:
          app: crossplane
  metricsFrom:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: monitoring
  # Narrow this to your registries, your proxy and the servers that modules call.
  egress:
    - ports:
        - port: 443
    # NodeLocal DNSCache can listen on the kube-dns Service's IP, which no selector matches. Narrow
    # this to that IP, or omit it if you do not use the cache.
    - ports:
        - { port: 53, protocol: UDP }
        - { port: 53, protocol: TCP }

podDisruptionBudget:
  enabled: false
  maxUnavailable: 1
  # Replaces maxUnavailable:
  # minAvailable: 1

# Omits the user and group IDs below so that OpenShift assigns them, and allows OpenShift's DNS in the
# NetworkPolicy. If you enable it later, delete the Deployment so that the old IDs are removed, and
# give a persistent cache an empty claim, because its files belong to the old user. In a parent
# chart, use it instead of null IDs, which some Helm versions, including 4.2, ignore there. The chart
# has not been tested on OpenShift itself.
openshift:
  enabled: false

# The defaults satisfy Pod Security `restricted`. Any non-root user works. Set an ID to null to omit it.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 2000
  runAsGroup: 2000
  fsGroup: 2000
  seccompProfile:
    type: RuntimeDefault
# For every container. The user and group default to the pod's.
securityContext:
  allowPrivilegeEscalation: false
  privileged: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

# A RuntimeClass, such as gvisor.
runtimeClassName: ""
priorityClassName: ""
# If empty, the scheduler prefers a different node for each replica. A constraint without a
# labelSelector selects the Function's pods.
topologySpreadConstraints: []

podLabels: {}
podAnnotations: {}
nodeSelector: {}
tolerations: []
affinity: {}
hostAliases: []
dnsConfig: {}
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
