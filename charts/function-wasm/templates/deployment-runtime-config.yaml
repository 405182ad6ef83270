{{- $v := include "function-wasm.values" . | fromJson }}
{{- if $v.enabled }}
apiVersion: pkg.crossplane.io/v1beta1
kind: DeploymentRuntimeConfig
metadata:
  {{- include "function-wasm.metadata" (dict "root" . "clusterScoped" true) | nindent 2 }}
spec:
  {{- with $v.commonLabels }}
  serviceTemplate:
    metadata:
      labels: {{ toJson . }}
  serviceAccountTemplate:
    metadata:
      labels: {{ toJson . }}
  {{- end }}
  deploymentTemplate:
    metadata:
      annotations:
        checksum/spec: {{ include "function-wasm.specChecksum" . | quote }}
      {{- with $v.commonLabels }}
      labels: {{ toJson . }}
      {{- end }}
    spec:
      {{- include "function-wasm.deploymentSpec" . }}
{{- end }}

{{- define "function-wasm.deploymentSpec" }}
{{- $v := include "function-wasm.values" . | fromJson }}
{{- $featureVolumes := include "function-wasm.featureVolumes" $v | fromJsonArray }}
{{- $peerPort := include "function-wasm.peerPort" $v }}
{{- $security := include "function-wasm.securityContexts" $v | fromJson }}
{{- $resources := include "function-wasm.resources" $v }}
{{- $labels := mergeOverwrite (deepCopy $v.commonLabels) $v.podLabels }}
{{- $annotations := deepCopy $v.podAnnotations }}
{{- with $v.files }}{{ $_ := set $annotations "checksum/files" (toJson . | sha256sum) }}{{ end }}
      replicas: {{ int $v.replicas }}
      {{- /* Always written, because Crossplane 2.3 and older cannot remove it. */}}
      revisionHistoryLimit: {{ dig "revisionHistoryLimit" 10 $v | int }}
      # Required, but Crossplane fills it in.
      selector: {}
      template:
        {{- if or $labels $annotations }}
        metadata:
          labels: {{ toJson $labels }}
          annotations: {{ toJson $annotations }}
        {{- end }}
        spec:
          {{- with include "function-wasm.serviceAccountName" $v }}
          serviceAccountName: {{ quote . }}
          {{- end }}
          # The runtime never calls the Kubernetes API.
          automountServiceAccountToken: false
          securityContext:
            {{- toYaml $security.pod | nindent 12 }}
          {{- range $field := list "nodeSelector" "tolerations" "affinity" "priorityClassName" "runtimeClassName" "hostAliases" "dnsConfig" }}
          {{- with index $v $field }}
          {{ $field }}: {{ toJson . }}
          {{- end }}
          {{- end }}
          topologySpreadConstraints:
            {{- $acrossNodes := dict "maxSkew" 1 "topologyKey" "kubernetes.io/hostname" "whenUnsatisfiable" "ScheduleAnyway" "matchLabelKeys" (list "pod-template-hash") }}
            {{- range $v.topologySpreadConstraints | default (list $acrossNodes) }}
            {{- $selector := .labelSelector | default (include "function-wasm.selector" $v | fromYaml) }}
            {{- list (set . "labelSelector" $selector) | toYaml | nindent 12 }}
            {{- end }}
          {{- /*
          This list must never be empty. Crossplane's merge patch would omit it, and the Deployment would
          keep the old init containers without their volumes.
          */}}
          initContainers:
            {{- if not $v.cache.persistence }}
            {{- if $peerPort }}
            # Derives a key that only the pods of this package revision share.
            {{- else }}
            # One random key per pod, so that a restarted container trusts the code that it compiled.
            {{- end }}
            - name: artifact-key
              image: {{ $v.initImage | default $v.package | quote }}
              command:
                - /nodejs/bin/node
                - --eval
                - |
                  const key = "/artifact-key/artifact.key";
                  if (!fs.existsSync(key)) {
                    {{- if $peerPort }}
                    const [secret, revision] = [fs.readFileSync("/tls/tls.key"), process.env.REVISION];
                    if (secret.length === 0 || !revision) throw new Error("expected a TLS key and a package revision");
                    const bytes = Buffer.from(require("node:crypto").hkdfSync("sha256", secret, revision, "function-wasm artifact key", 32));
                    {{- else }}
                    const bytes = require("node:crypto").randomBytes(32);
                    {{- end }}
                    fs.writeFileSync(key + ".new", bytes, { mode: 0o600 });
                    fs.renameSync(key + ".new", key);
                  }
              {{- if $peerPort }}
              env:
                - name: REVISION
                  valueFrom:
                    fieldRef:
                      fieldPath: metadata.labels['pkg.crossplane.io/revision']
              {{- end }}
              resources:
                {{- $resources | nindent 16 }}
              securityContext:
                {{- toYaml $security.container | nindent 16 }}
              volumeMounts:
                - name: artifact-key
                  mountPath: /artifact-key
                {{- if $peerPort }}
                # Crossplane adds this volume.
                - { name: tls-server-certs, mountPath: /tls, readOnly: true }
                {{- end }}
            {{- else if not $v.credentialHelper }}
            # Replaces the init containers of earlier values, which Crossplane would otherwise keep.
            - name: check-artifact-key
              image: {{ $v.initImage | default $v.package | quote }}
              command: [/nodejs/bin/node, --eval, 'fs.readFileSync("/artifact-key/artifact.key")']
              resources:
                {{- $resources | nindent 16 }}
              securityContext:
                {{- toYaml $security.container | nindent 16 }}
              volumeMounts:
                - { name: artifact-key, mountPath: /artifact-key, readOnly: true }
            {{- end }}
            {{- with $v.credentialHelper }}
            - name: credential-helper
              image: {{ .image | quote }}
              command: [cp, /usr/local/bin/docker-credential-{{ .name }}, /helpers/]
              resources:
                {{- $resources | nindent 16 }}
              securityContext:
                {{- toYaml $security.container | nindent 16 }}
              volumeMounts:
                - name: helpers
                  mountPath: /helpers
            {{- end }}
          containers:
            # Crossplane looks for this name, and adds the image, the TLS certificates and the ports.
            - name: package-runtime
              args:
                - --cache-dir=/cache
                - --max-cache-size={{ include "function-wasm.maxCacheSize" $v }}
                - --artifact-key-file=/artifact-key/artifact.key
                - --sandbox-policy-file=/policy/{{ include "function-wasm.policyFile" $v }}
                {{- range list "maxTotalRunMemory" "maxTotalCompileMemory" "maxCachedCodeSize" "maxRequestMemory" "maxConcurrentRuns" }}
                {{- if hasKey $v . }}
                - --{{ kebabcase . }}={{ get $v . | int }}
                {{- end }}
                {{- end }}
                {{- if $peerPort }}
                - --peer-address=:{{ $peerPort }}
                - --peers={{ include "function-wasm.peerService" $v }}.{{ $v.namespace }}.svc:{{ $peerPort }}
                {{- end }}
                {{- range $v.ownRepositories }}
                - {{ print "--own-repository=" . | quote }}
                {{- end }}
                {{- with $v.moduleFromProfile }}
                - --module-from-profile={{ . }}
                {{- end }}
                {{- if $v.signatures.publicKeys }}
                - --cosign-key=/keys/cosign.pub
                {{- end }}
                {{- if $v.signatures.trustedRoot }}
                - --cosign-trusted-root=/keys/trusted_root.json
                {{- end }}
                {{- if $v.compiledCode }}
                - --compiled-code-public-key=/policy/compiled-code.pub
                {{- end }}
                {{- with $v.signedManifests }}
                - --signed-manifests={{ .mode }}
                - {{ print "--host-coordinate=" .hostCoordinate | quote }}
                - --signed-manifest-keys=/signed-manifest-keys/{{ include "function-wasm.manifestKeysFile" $v }}
                - --signed-manifest-dir=/signed-manifests
                - --signed-manifest-state-dir=/signed-manifest-state
                {{- range .reservedAliases }}
                - {{ print "--reserved-alias=" . | quote }}
                {{- end }}
                {{- end }}
                {{- if $v.recording.enabled }}
                - --record-dir=/cache/recorded
                - --record-max-size={{ int $v.recording.maxSize }}
                {{- end }}
                {{- /* The flag would override the user's variable. */}}
                {{- if and $v.monitoring.enabled $v.monitoring.byModule (not (contains "METRICS_BY_MODULE" (toJson $v.extraEnv))) }}
                - --metrics-by-module
                {{- end }}
                {{- range $v.args }}
                - {{ quote . }}
                {{- end }}
              {{- with include "function-wasm.env" $v | fromJsonArray }}
              env:
                {{- toYaml . | nindent 16 }}
              {{- end }}
              # A pod that is short of CPU may take minutes to start, and must not fail its liveness probe.
              startupProbe:
                httpGet:
                  path: /livez
                  port: 8081
                periodSeconds: 1
                timeoutSeconds: 10
                failureThreshold: 600
              # The probes share the server's one thread with every call, so a busy pod responds late.
              readinessProbe:
                httpGet:
                  path: /readyz
                  port: 8081
                periodSeconds: 5
                timeoutSeconds: 10
              livenessProbe:
                httpGet:
                  path: /livez
                  port: 8081
                periodSeconds: 20
                timeoutSeconds: 20
                failureThreshold: 3
              # The runtime reads its memory limit only at startup.
              resizePolicy:
                - { resourceName: memory, restartPolicy: RestartContainer }
              resources:
                {{- $resources | nindent 16 }}
              securityContext:
                {{- toYaml $security.container | nindent 16 }}
              volumeMounts:
                - { name: cache, mountPath: /cache }
                # Used when the cache is not writable.
                - { name: tmp, mountPath: /tmp }
                - name: artifact-key
                  mountPath: /artifact-key
                  readOnly: true
                - { name: policy, mountPath: /policy, readOnly: true }
                {{- range $featureVolumes }}
                - { name: {{ .name }}, mountPath: /{{ .name }}, readOnly: true }
                {{- end }}
                {{- if $v.files }}
                - { name: files, mountPath: /config, readOnly: true }
                {{- end }}
                {{- if $v.signedManifests }}
                - { name: signed-manifests, mountPath: /signed-manifests, readOnly: true }
                - { name: signed-manifest-state, mountPath: /signed-manifest-state }
                {{- end }}
                {{- if $v.recording.enabled }}
                - { name: recorded, mountPath: /cache/recorded }
                {{- end }}
                {{- if $v.credentialHelper }}
                - { name: helpers, mountPath: /helpers, readOnly: true }
                {{- end }}
                {{- range $v.extraVolumeMounts }}
                - {{ toJson . }}
                {{- end }}
          volumes:
            {{- with $v.cache.persistence }}
            - name: cache
              persistentVolumeClaim: { claimName: {{ quote .existingClaim }} }
            - name: artifact-key
              {{- /* The file belongs to root. Its mode is 0440 with an fsGroup, otherwise 0444. */}}
              secret: { secretName: {{ quote .artifactKeySecret }}, defaultMode: {{ hasKey $security.pod "fsGroup" | ternary 288 292 }} }
            {{- else }}
            - name: cache
              emptyDir: { sizeLimit: {{ toJson $v.cache.sizeLimit }} }
            - name: artifact-key
              emptyDir: { medium: Memory, sizeLimit: 1Mi }
            {{- end }}
            - name: tmp
              emptyDir: { sizeLimit: 512Mi }
            - name: policy
              configMap: { name: {{ $v.name }}-policy }
            {{- range $featureVolumes }}
            - name: {{ .name }}
              configMap: { name: {{ .configMap }} }
            {{- end }}
            {{- if $v.files }}
            - name: files
              configMap: { name: {{ $v.name }}-files }
            {{- end }}
            {{- with $v.signedManifests }}
            - name: signed-manifests
              configMap: { name: {{ quote .existingConfigMap }} }
            - name: signed-manifest-state
              persistentVolumeClaim: { claimName: {{ quote .existingClaim }} }
            {{- end }}
            {{- if $v.recording.enabled }}
            - name: recorded
              emptyDir: { sizeLimit: {{ mul 2 (int $v.recording.maxSize) }}Mi }
            {{- end }}
            {{- if $v.credentialHelper }}
            - name: helpers
              emptyDir: { sizeLimit: 256Mi }
            {{- end }}
            {{- range $v.extraVolumes }}
            - {{ toJson . }}
            {{- end }}
{{- end }}
