{{/* Crossplane sets this label on the pods of the Function. */}}
{{- define "function-wasm.selector" -}}
matchLabels:
  pkg.crossplane.io/function: {{ .Values.name | quote }}
{{- end }}

{{- define "function-wasm.metadata" -}}
name: {{ .Values.name | quote }}
namespace: {{ .Release.Namespace | quote }}
{{- end }}

{{/* It replaces Crossplane's default as a whole, and satisfies Pod Security `restricted`. */}}
{{- define "function-wasm.securityContext" -}}
allowPrivilegeEscalation: false
privileged: false
readOnlyRootFilesystem: true
runAsNonRoot: true
runAsUser: 2000
runAsGroup: 2000
capabilities:
  drop: [ALL]
{{- end }}

{{- define "function-wasm.hasServiceAccount" -}}
{{- if or .Values.serviceAccount.annotations .Values.credentialHelper }}true{{ end }}
{{- end }}

{{/* The port on which replicas copy compiled code, or nothing. A persistent cache is shared already. */}}
{{- define "function-wasm.peerPort" -}}
{{- if and (dig "enabled" true (.Values.peers | default dict)) (not .Values.cache.persistence) }}9444{{ end }}
{{- end }}

{{/* The files in /keys, as YAML. The runtime reloads them, so they need no checksum annotation. */}}
{{- define "function-wasm.keys" -}}
{{- $files := dict }}
{{- with .Values.signatures.publicKeys }}{{ $_ := set $files "cosign.pub" . }}{{ end }}
{{- with .Values.signatures.trustedRoot }}{{ $_ := set $files "trusted_root.json" . }}{{ end }}
{{- with .Values.compiledCode.publicKeys }}{{ $_ := set $files "compiled-code.pub" . }}{{ end }}
{{- with .Values.signedManifests.keys }}{{ $_ := set $files "signed-manifest-keys.yaml" . }}{{ end }}
{{- with .Values.credentialHelper }}
{{- $helpers := dict }}
{{- range .registries }}{{ $_ := set $helpers . $.Values.credentialHelper.name }}{{ end }}
{{- $_ := set $files "config.json" (toJson (dict "credHelpers" $helpers)) }}
{{- end }}
{{- if $files }}{{ toYaml $files }}{{ end }}
{{- end }}
