{{- $v := .Values }}
{{- $hasKeys := include "function-wasm.keys" . }}
{{- $peerPort := include "function-wasm.peerPort" . }}
{{- $annotations := deepCopy $v.podAnnotations }}
{{- with $v.files }}{{ $_ := set $annotations "checksum/files" (toJson . | sha256sum) }}{{ end }}
apiVersion: pkg.crossplane.io/v1beta1
kind: DeploymentRuntimeConfig
metadata:
  name: {{ $v.name | quote }}
spec:
  deploymentTemplate:
    spec:
      replicas: {{ int $v.replicas }}
      # Required, but Crossplane fills it in.
      selector: {}
      template:
        {{- if or $v.podLabels $annotations }}
        metadata:
          labels: {{ toJson $v.podLabels }}
          annotations: {{ toJson $annotations }}
        {{- end }}
        spec:
          {{- if include "function-wasm.hasServiceAccount" . }}
          serviceAccountName: {{ $v.name | quote }}
          {{- end }}
          # The runtime never calls the Kubernetes API.
          automountServiceAccountToken: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 2000
            runAsGroup: 2000
            fsGroup: 2000
            seccompProfile:
              type: RuntimeDefault
          {{- range $field := list "nodeSelector" "tolerations" "affinity" }}
          {{- with index $v $field }}
          {{ $field }}: {{ toJson . }}
          {{- end }}
          {{- end }}
          {{- if or (not $v.cache.persistence) $v.credentialHelper }}
          initContainers:
          {{- end }}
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
                {{- toYaml $v.resources | nindent 16 }}
              securityContext:
                {{- include "function-wasm.securityContext" . | nindent 16 }}
              volumeMounts:
                - name: artifact-key
                  mountPath: /artifact-key
                {{- if $peerPort }}
                # Crossplane adds this volume.
                - { name: tls-server-certs, mountPath: /tls, readOnly: true }
                {{- end }}
            {{- end }}
            {{- with $v.credentialHelper }}
            - name: credential-helper
              image: {{ .image | quote }}
              command: [cp, /usr/local/bin/docker-credential-{{ .name }}, /helpers/]
              resources:
                {{- toYaml $v.resources | nindent 16 }}
              securityContext:
                {{- include "function-wasm.securityContext" $ | nindent 16 }}
              volumeMounts:
                - name: helpers
                  mountPath: /helpers
            {{- end }}
          containers:
            # Crossplane looks for this name, and adds the image, the TLS certificates and the ports.
            - name: package-runtime
              args:
                - --cache-dir=/cache
                - --max-cache-size={{ int $v.cache.maxSize }}
                - --artifact-key-file=/artifact-key/artifact.key
                - --sandbox-policy-file=/policy/policy.cedar
                - --max-total-run-memory={{ int $v.maxTotalRunMemory }}
                - --max-total-compile-memory={{ int $v.maxTotalCompileMemory }}
                - --max-cached-code-size={{ int $v.maxCachedCodeSize }}
                {{- /* `helm upgrade --reuse-values` leaves newer values unset, and this flag has no 0. */}}
                {{- with $v.maxRequestMemory }}
                - --max-request-memory={{ int . }}
                {{- end }}
                - --max-concurrent-runs={{ int $v.maxConcurrentRuns }}
                {{- if $peerPort }}
                - --peer-address=:{{ $peerPort }}
                # Crossplane's headless Service, which resolves to the ready pods of the active revision.
                - --peers={{ $v.name }}.{{ .Release.Namespace }}.svc:{{ $peerPort }}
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
                - --compiled-code-public-key=/keys/compiled-code.pub
                {{- end }}
                {{- with $v.signedManifests }}
                - --signed-manifests={{ .mode }}
                - {{ print "--host-coordinate=" .hostCoordinate | quote }}
                - --signed-manifest-keys=/keys/signed-manifest-keys.yaml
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
                {{- range $v.args }}
                - {{ quote . }}
                {{- end }}
              {{- if or $v.credentialHelper $v.extraEnv }}
              env:
                {{- if $v.credentialHelper }}
                - { name: DOCKER_CONFIG, value: /keys }
                - { name: PATH, value: /helpers }
                # Helpers cache their tokens in the home directory.
                - { name: HOME, value: /tmp }
                {{- end }}
                {{- range $v.extraEnv }}
                - {{ toJson . }}
                {{- end }}
              {{- end }}
              readinessProbe:
                httpGet:
                  path: /readyz
                  port: 8081
                periodSeconds: 5
              livenessProbe:
                httpGet:
                  path: /livez
                  port: 8081
                periodSeconds: 20
                failureThreshold: 3
              resources:
                {{- toYaml $v.resources | nindent 16 }}
              securityContext:
                {{- include "function-wasm.securityContext" . | nindent 16 }}
              volumeMounts:
                - { name: cache, mountPath: /cache }
                # Used when the cache is not writable.
                - { name: tmp, mountPath: /tmp }
                - name: artifact-key
                  mountPath: /artifact-key
                  readOnly: true
                - { name: policy, mountPath: /policy, readOnly: true }
                {{- if $hasKeys }}
                - { name: keys, mountPath: /keys, readOnly: true }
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
              secret: { secretName: {{ quote .artifactKeySecret }}, defaultMode: 288 } # 0440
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
            {{- if $hasKeys }}
            - name: keys
              configMap: { name: {{ $v.name }}-keys }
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
