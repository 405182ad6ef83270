{{/*
The values as JSON, without nulls and with defaults. Templates read this instead of .Values, where any
key can be missing: Helm deletes a key that is set to null, and `helm upgrade --reuse-values` ignores
the new values.yaml.
*/}}
{{- define "function-wasm.values" -}}
{{- $v := deepCopy (omit .Values "global") }}
{{- /* A missing ID was set to null, unless the whole block is missing. */}}
{{- if kindIs "invalid" $v.podSecurityContext }}
{{- $_ := set $v "podSecurityContext" (dict "runAsUser" 2000 "runAsGroup" 2000 "fsGroup" 2000) }}
{{- end }}
{{- include "function-wasm.removeNulls" $v }}
{{- include "function-wasm.addDefaults" (list $v (include "function-wasm.defaults" . | fromYaml)) }}
{{- $_ := set $v "namespace" ($v.namespaceOverride | default .Release.Namespace) }}
{{- toJson $v }}
{{- end }}

{{/* The part of values.yaml that templates cannot do without. A test keeps the two equal. */}}
{{- define "function-wasm.defaults" -}}
enabled: true
admissionPolicy: { kinds: [core/ConfigMap], namePrefixes: [hook-] }
replicas: 2
resources: {}
cache: { maxSize: 3584, sizeLimit: 6Gi }
peers: { enabled: true }
signatures: {}
compiledCode: {}
signedManifests: {}
recording: { maxSize: 256 }
serviceAccount: { create: true }
monitoring: { alerts: true, byModule: true, labels: {}, dashboard: {} }
networkPolicy: {}
podDisruptionBudget: { maxUnavailable: 1 }
openshift: {}
commonLabels: {}
podLabels: {}
podAnnotations: {}
podSecurityContext:
  runAsNonRoot: true
  seccompProfile: { type: RuntimeDefault }
securityContext:
  allowPrivilegeEscalation: false
  privileged: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end }}

{{/* Removes nulls from a map and its nested maps, in place. */}}
{{- define "function-wasm.removeNulls" -}}
{{- range $key, $value := . }}
{{- if kindIs "invalid" $value }}
{{- $_ := unset $ $key }}
{{- else if kindIs "map" $value }}
{{- include "function-wasm.removeNulls" $value }}
{{- end }}
{{- end }}
{{- end }}

{{/* Adds the keys that the first map lacks from the second, in place. Unlike `merge`, it keeps 0 and false. */}}
{{- define "function-wasm.addDefaults" -}}
{{- $map := first . }}
{{- range $key, $default := last . }}
{{- if not (hasKey $map $key) }}
{{- $_ := set $map $key $default }}
{{- else if kindIs "map" $default }}
{{- include "function-wasm.addDefaults" (list (get $map $key) $default) }}
{{- end }}
{{- end }}
{{- end }}
