{{- $v := include "function-wasm.values" . | fromJson }}
{{- if $v.enabled }}
{{- range $block := list "signatures" "compiledCode" "signedManifests" "files" }}
{{- range $field, $value := index $v $block }}
{{- if contains "PRIVATE KEY-----" (toString $value) }}
{{- fail (printf "%s.%s: found a private key, expected only public data: it is stored in a ConfigMap" $block $field) }}
{{- end }}
{{- end }}
{{- end }}
{{- /* These checks read .Values, because $v has lost the bytes that are not UTF-8. */}}
{{- include "function-wasm.requireText" (list "policy" .Values.policy) }}
{{- range $block := list "signatures" "compiledCode" "signedManifests" "files" }}
{{- range $field, $value := index $.Values $block }}
{{- include "function-wasm.requireText" (list (print $block "." $field) $value) }}
{{- end }}
{{- end }}
{{- $policy := $v.policy }}
{{- if and $v.signatures (dig "requireForAll" true $v.signatures) }}
{{- /* The old pods reload this rule too, but only the new ones get the keys. */}}
{{- $policy = printf "%s\npermit (principal, action == Action::\"requireSignature\", resource) unless { context has lacksKeys };\n" $policy }}
{{- else if $v.signatures }}
{{- /* Without a permit, a key requires every signature. This one is for a host that cannot exist. */}}
{{- $policy = printf "%s\n// signatures.requireForAll is false: only a permit requires a signature.\npermit (principal, action == Action::\"requireSignature\", resource in Repository::\"none.invalid\");\n" $policy }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "function-wasm.metadata" (dict "root" . "name" (print $v.name "-policy")) | nindent 2 }}
data:
  {{- toYaml (dict (include "function-wasm.policyFile" $v) $policy) | nindent 2 }}
  {{- /* This file always exists, so that turning compiledCode off also withdraws the keys of the old pods. */}}
  {{- toYaml (dict "compiled-code.pub" ($v.compiledCode.publicKeys | default "# No keys.\n")) | nindent 2 }}
{{- range include "function-wasm.featureVolumes" $v | fromJsonArray }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "function-wasm.metadata" (dict "root" $ "name" .configMap) | nindent 2 }}
data:
  {{- toYaml .files | nindent 2 }}
{{- end }}
{{- with $v.files }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "function-wasm.metadata" (dict "root" $ "name" (print $v.name "-files")) | nindent 2 }}
data:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
