{{- range $block := list "signatures" "compiledCode" "signedManifests" "files" }}
{{- range $field, $value := index $.Values $block }}
{{- if contains "PRIVATE KEY-----" (toString $value) }}
{{- fail (printf "%s.%s: found a private key, expected only public data: it is stored in a ConfigMap" $block $field) }}
{{- end }}
{{- end }}
{{- end }}
{{- $policy := .Values.policy }}
{{- if and .Values.signatures (dig "requireForAll" true .Values.signatures) }}
{{- $policy = printf "%s\npermit (principal, action == Action::\"requireSignature\", resource);\n" $policy }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Values.name }}-policy
  namespace: {{ .Release.Namespace | quote }}
data:
  {{- toYaml (dict "policy.cedar" $policy) | nindent 2 }}
{{- with include "function-wasm.keys" . }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $.Values.name }}-keys
  namespace: {{ $.Release.Namespace | quote }}
data:
  {{- . | nindent 2 }}
{{- end }}
{{- with .Values.files }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $.Values.name }}-files
  namespace: {{ $.Release.Namespace | quote }}
data:
  {{- toYaml . | nindent 2 }}
{{- end }}
